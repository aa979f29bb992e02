package system

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"supd/supervisor/test/waittest"
)

// TestChaosLeavesNothing kills a test binary while its lab is running. All processes of its hosts must exit with it, and the next lab must
// remove the other leftovers.
func TestChaosLeavesNothing(t *testing.T) {
	if why := chaosSkip(); why != "" {
		t.Skip("TestChaosLeavesNothing is NOT run: " + why)
	}
	t.Parallel()
	bin, err := binaries()
	if err != nil {
		t.Fatal(err)
	}
	c := exec.Command("/proc/self/exe", "-test.run=^TestChaosVictim$", "-test.v")
	c.Env = append(os.Environ(), "SUPD_CHAOS_BIN="+bin, "SUPD_CHAOS_VICTIM=1")
	out, err := c.StdoutPipe()
	if err == nil {
		err = c.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	id, said := "", ""
	for lines := bufio.NewScanner(out); id == "" && lines.Scan(); {
		said += lines.Text() + "\n"
		_, id, _ = strings.Cut(lines.Text(), "the lab is ")
	}
	if id == "" {
		t.Fatalf("the child did not report a lab: %v: %s", c.Wait(), said)
	}
	if len(processesWith(id)) < 3 {
		t.Errorf("got the lab processes %v, want at least three", processesWith(id))
	}
	if err := c.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = c.Wait() // killed
	err = waittest.Retry(waittest.Patience, func() error {
		if left := processesWith(id); len(left) > 0 {
			return fmt.Errorf("these processes are still running: %v", left)
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
	root, err := cgroup2()
	if err != nil {
		t.Fatal(err)
	}
	left := []string{filepath.Join(os.TempDir(), labStart+id), filepath.Join(root, labStart+id)}
	for _, path := range left {
		if _, err := os.Stat(path); err != nil {
			t.Errorf("want leftovers of the killed lab, got %v", err)
		}
	}
	removeDeadLabs(t)
	for _, path := range left {
		if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s was not removed: %v", path, err)
		}
	}
}

// TestChaosVictim is the child process that TestChaosLeavesNothing kills.
func TestChaosVictim(t *testing.T) {
	if os.Getenv("SUPD_CHAOS_VICTIM") == "" {
		t.Skip("only TestChaosLeavesNothing runs it")
	}
	l := newLab(t, os.Getenv("SUPD_CHAOS_BIN"))
	if err := l.hosts[0].boot(time.Minute); err != nil {
		t.Fatal(err)
	}
	if err := waittest.Retry(waittest.Patience, func() error {
		if l.hosts[0].supd() == 0 {
			return errors.New("the daemon is not running")
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	fmt.Println("the lab is " + l.id)
	<-t.Context().Done()
}
