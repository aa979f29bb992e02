package main

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"supd/supervisor/test/buildtest"
	"supd/supervisor/test/waittest"
)

// supd dev also stops a keeper that the daemon started just before it exited, and that does not respond yet.
func TestDevStopsAStartingKeeper(t *testing.T) {
	t.Parallel()
	bin := t.TempDir()
	if err := buildtest.Copy(bin); err != nil {
		t.Fatal(err)
	}
	n := &devNode{name: nodeName(1), dir: t.TempDir()}
	n.cfg.DataDir, n.cfg.Socket = n.dir, filepath.Join(n.dir, "supd.sock")
	if err := n.connect(); err != nil {
		t.Fatal(err)
	}
	dir := filepath.Dir(n.cfg.KeeperSocket())
	if err := os.Mkdir(dir, 0o711); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("sh", "-c", `sleep 0.3; exec "$0" run --dir "$1"`, filepath.Join(bin, "supd-keeper"), dir)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill() }) // the keeper has already exited, unless the test failed
	if err := os.WriteFile(filepath.Join(n.dir, "keeper.pid"), fmt.Appendln(nil, cmd.Process.Pid), 0o644); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	c := &devCluster{app: &app{stdout: io.Discard, stderr: io.Discard}, nodes: []*devNode{n}}
	if err := c.stop(t.Context(), false); err != nil {
		t.Fatal(err)
	}
	select {
	case <-ended:
	case <-time.After(waittest.Patience):
		t.Error("the keeper is still running")
	}
	if pid := n.recordedKeeperPID(); pid != 0 {
		t.Errorf("the recorded keeper PID is %d, want 0", pid)
	}
}
