package system

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"supd/supervisor/keeper"
)

// The unit supd-members runs supd names --background to serve DNS after supd has stopped, until the members have stopped too.
func TestNamesAreServedWithoutSupd(t *testing.T) {
	t.Parallel()
	bin, err := binaries()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	config := "--config=" + filepath.Join(dir, nodeName(1), "supd.yaml")
	names := func() (string, error) {
		said, err := os.Create(filepath.Join(t.TempDir(), "said")) // a pipe would stay open for as long as the background process runs
		if err != nil {
			t.Fatal(err)
		}
		defer said.Close()
		c := exec.Command(filepath.Join(bin, "supd"), "names", "--background", config)
		c.Stdout, c.Stderr = said, said
		err = c.Run()
		out, rerr := os.ReadFile(said.Name())
		return string(out), errors.Join(err, rerr)
	}
	p := startDev(t, dir, "--nodes", "1")
	if out, err := names(); err == nil || !strings.Contains(out, "Stop supd first") {
		t.Errorf("while the daemon runs: got %v: %s, want a refusal", err, out)
	}
	p.end(t)
	if out, err := names(); err != nil || !strings.Contains(out, "serving DNS at 127.") {
		t.Fatalf("%v: %s", err, out)
	}
	pids := slices.DeleteFunc(allPids(), func(pid int) bool {
		args := keeper.Arguments(pid)
		return !slices.Contains(args, "names") || !slices.Contains(args, config)
	})
	if len(pids) != 1 {
		t.Fatalf("got the DNS processes %v, want exactly one", pids)
	}
	if err := syscall.Kill(pids[0], syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(20 * time.Second); alive(pids[0]); {
		if time.Now().After(deadline) {
			t.Fatal("the DNS process is still running after SIGTERM")
		}
		<-time.After(10 * time.Millisecond)
	}
}
