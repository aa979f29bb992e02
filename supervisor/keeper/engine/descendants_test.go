package engine_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
)

// startAmbiguousDaemon starts member "a" without cgroups. Its main process daemonizes a helper after its sidecar has
// started, so the keeper cannot determine which of the two owns the helper.
func startAmbiguousDaemon(t *testing.T) (r *fixture, sidecar, helper int) {
	t.Helper()
	r = newFixture(t, "")
	word, dir := uniqueWord(), t.TempDir()
	fifo, detached := filepath.Join(dir, "go"), filepath.Join(dir, "detached")
	if err := unix.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	r.good(t)
	r.mustStart(r.withoutDescriptors(t, "a", `read line <`+fifo+`; (setsid $IDLE &); : >`+detached+`; exec sleep 1000`, word))
	s := r.withoutDescriptors(t, "a", "exec sleep 1000", word)
	s.Process = "sidecar"
	sidecar = r.mustStart(s).PID
	mustSignal(t, r.cmd.Process.Pid, unix.SIGSTOP) // the keeper must not see the helper while it has a parent
	defer mustSignal(t, r.cmd.Process.Pid, unix.SIGCONT)
	if err := unix.Waitid(unix.P_PID, r.cmd.Process.Pid, new(unix.Siginfo), unix.WSTOPPED, nil); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(fifo, []byte("\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the helper is an orphan", func() bool {
		pids := copies(t, word)
		if _, err := os.Stat(detached); err != nil || len(pids) != 1 {
			return false
		}
		helper = pids[0]
		return len(keeper.Arguments(helper)) == 2 // setsid and env have finished
	})
	return r, sidecar, helper
}

func (r *fixture) awaitProcess(t *testing.T, process, what string, ok func(keeper.Status) bool) {
	t.Helper()
	eventually(t, process+" "+what, func() bool {
		tab, err := r.List(t.Context(), 0)
		if err != nil {
			t.Fatal(err)
		}
		s, found := tab.Find("a", process)
		return found && ok(s)
	})
}

func (r *fixture) stopProcess(t *testing.T, process string) {
	t.Helper()
	if err := r.Stop(t.Context(), "a", process); err != nil {
		t.Fatal(err)
	}
	r.awaitProcess(t, process, "has stopped", func(s keeper.Status) bool { return s.State == keeper.Stopped })
}

func TestAmbiguousOrphanEndsWithTheLastProcess(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, first, last string
		newKeeper         bool
	}{
		{"sidecar first", "sidecar", "main", false},
		{"main first", "main", "sidecar", false},
		{"under a new keeper", "sidecar", "main", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			r, _, helper := startAmbiguousDaemon(t)
			if c.newKeeper {
				// A search during the sidecar's start may have written the file already, with only the sidecar in it.
				eventually(t, "the helper is recorded", func() bool {
					recorded, err := os.ReadFile(filepath.Join(r.dir, "escaped.json"))
					return err == nil && bytes.Contains(recorded, fmt.Appendf(nil, `"pid":%d,`, helper))
				})
				r.crash()
				r.up()
			}
			r.stopProcess(t, c.first)
			if !alive(helper) {
				t.Fatalf("the helper ended with %s, while %s runs", c.first, c.last)
			}
			r.stopProcess(t, c.last)
			if alive(helper) {
				t.Error("the helper outlives the member")
			}
		})
	}
}

func TestAmbiguousOrphanSurvivesASidecarCrashAndStaysTethered(t *testing.T) {
	t.Parallel()
	r, sidecar, helper := startAmbiguousDaemon(t)
	mustSignal(t, sidecar, unix.SIGKILL)
	r.awaitProcess(t, "sidecar", "has restarted", func(s keeper.Status) bool { return s.State == keeper.Running && s.Restarts == 1 })
	r.stopProcess(t, "sidecar")
	if !alive(helper) {
		t.Fatal("the helper ended with the sidecar")
	}
	killOrders["guard first"](t, r, onlyGuard(t, r))
	eventually(t, "the helper is dead", func() bool { return !alive(helper) })
	r.up()
}
