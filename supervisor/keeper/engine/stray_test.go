package engine_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"supd/supervisor/keeper"
)

// A program that leaves its cgroup and closes its lock is still killed at a restart and at a stop.
func TestLeavesItsCgroup(t *testing.T) {
	t.Parallel()
	t.Run("host", func(t *testing.T) { leavesItsCgroup(t, func(*keeper.Start) {}) })
	t.Run("isolated", func(t *testing.T) { leavesItsCgroup(t, isolate) })
}

func leavesItsCgroup(t *testing.T, change func(*keeper.Start)) {
	t.Helper()
	r := newCgroupFixture(t)
	info, err := r.Hello(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	away := filepath.Join(filepath.Dir(filepath.Dir(info.Cgroup)), fmt.Sprintf("away-%d", os.Getpid()))
	if err := os.Mkdir(away, 0o755); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.Remove(away); err != nil {
			t.Error(err)
		}
	})
	word := uniqueWord()
	s := r.shell("a", `echo $$ >"$1/cgroup.procs"; setsid bash -c 'exec 731>&-; echo up; while :; do read -t 1000 <>/dev/null || :; sleep 1000; done' "$2" & wait`, away, word)
	s.Argv[0] = "/bin/bash"
	s.Env = append(s.Env, "SUP_NAMESPACE=default", "SUP_MEMBER=a", "SUP_EPOCH=1")
	change(&s)
	st := r.mustStart(s)
	r.logHas("up")
	old := copies(t, word)
	kill9(t, st.PID)
	r.see("a", "a restart", func(s keeper.Status) bool { return s.State == keeper.Running && s.Restarts == 1 })
	for _, pid := range old {
		if alive(pid) {
			t.Errorf("process %d of the first execution runs alongside the second", pid)
		}
	}
	if err := r.Stop(t.Context(), "a", "main"); err != nil {
		t.Fatal(err)
	}
	r.seeState("a", keeper.Stopped)
	if left := copies(t, word); len(left) > 0 {
		t.Errorf("processes %v still run after the stop", left)
	}
}
