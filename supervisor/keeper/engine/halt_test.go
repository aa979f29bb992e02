package engine_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"supd/supervisor/keeper"
)

// halt runs supd-keeper halt on the fixture's directory.
func (r *fixture) halt(args ...string) string {
	r.t.Helper()
	args = append([]string{"halt", "--dir", r.dir}, args...)
	if r.cgroup != "" {
		args = append(args, "--cgroup", r.cgroup)
	}
	out, err := exec.Command("/proc/self/exe", args...).CombinedOutput()
	if err != nil {
		r.t.Errorf("halt: %v\n%s", err, out)
	}
	return string(out)
}

// startSet starts members that take a moment to stop, and then append their names to the file order.
func (r *fixture) startSet(t *testing.T, members ...string) (order string) {
	t.Helper()
	order = filepath.Join(t.TempDir(), "order")
	for _, m := range members {
		name := m[strings.IndexByte(m, '/')+1:]
		r.mustStart(r.shell(m, `trap 'sleep 0.1; echo $1 >>$2; exit 0' TERM; : >$2.$1; while :; do sleep 1 & wait $!; done`, name, order))
	}
	eventually(t, "all have set their traps", func() bool {
		set, err := filepath.Glob(order + ".*")
		return err == nil && len(set) == len(members)
	})
	return order
}

func TestHaltStopsFromTheLastToTheFirst(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name  string
		crash bool
		says  string
	}{
		{"with a keeper", false, "all members have stopped"},
		{"without a keeper", true, "no keeper is running, adopting its processes to stop them"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			both(t, func(t *testing.T, r *fixture) {
				order := r.startSet(t, "d/a-1", "d/a-2", "d/a-0")
				if c.crash {
					r.crash()
				}
				if out := r.halt(); !strings.Contains(out, c.says) {
					t.Errorf("halt did not print the expected message:\n%s", out)
				}
				b, err := os.ReadFile(order)
				if err != nil || string(b) != "a-2\na-1\na-0\n" {
					t.Errorf("got the stop order %q, %v, want a-2, a-1, a-0", b, err)
				}
				if c.crash {
					r.up()
				}
				tab, err := r.List(t.Context(), 0)
				if err != nil || len(tab.Processes) != 3 || !allGone(tab) {
					t.Errorf("after halt: got %+v, %v, want three processes that are gone", tab, err)
				}
			})
		})
	}
}

// A member that does not stop delays the others only until the --in-order limit.
func TestHaltEndsInTime(t *testing.T) {
	t.Parallel()
	r := newFixture(t, "")
	order := r.startSet(t, "d/a-0", "d/a-1")
	s := r.shell("d/a-2", `trap '' TERM; while :; do sleep 1; done`)
	s.StopTimeout = 3 * time.Second
	r.mustStart(s)
	r.halt("--in-order", "100ms")
	b, err := os.ReadFile(order)
	if err != nil || len(strings.Fields(string(b))) != 2 {
		t.Errorf("got the stopped members %q, %v, want two", b, err)
	}
	tab, err := r.List(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	stubborn, _ := tab.Find("d/a-2", "main")
	patient, _ := tab.Find("d/a-0", "main")
	if !allGone(tab) || stubborn.LastExit.Signal != "SIGKILL" || !patient.LastExit.At.Before(stubborn.LastExit.At) {
		t.Errorf("after halt: got %+v, want d/a-2 killed after d/a-0 had stopped", tab)
	}
}

func TestHaltOfOneMemberLeavesTheOthers(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		order := r.startSet(t, "d/a-0", "d/a-1")
		r.halt("--member", "d/a-0")
		if b, err := os.ReadFile(order); err != nil || string(b) != "a-0\n" {
			t.Errorf("got the stops %q, %v, want only a-0", b, err)
		}
		r.halt("--member", "d/unknown-0")
		if tab, err := r.List(t.Context(), 0); err != nil || tab.Processes[1].State != keeper.Running {
			t.Errorf("got %+v, %v, want a-1 to be running", tab, err)
		}
	})
}
