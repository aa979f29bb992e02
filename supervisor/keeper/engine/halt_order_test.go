package engine_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// startMember starts the named processes of one member in the given order. Each runs script, with its name as $1 and
// the path of the file order as $2.
func (r *fixture) startMember(t *testing.T, script string, timeout time.Duration, names ...string) (order string) {
	t.Helper()
	order = filepath.Join(t.TempDir(), "order")
	for i, name := range names {
		s := r.shell("d/a-0", script, name, order)
		s.Process, s.Place, s.StopTimeout = name, i+1, timeout
		r.mustStart(s)
	}
	eventually(t, "all have set their traps", func() bool {
		set, err := filepath.Glob(order + ".*")
		return err == nil && len(set) == len(names)
	})
	return order
}

// The main process stops last, because the processes that started after it depend on it.
func TestHaltStopsAMembersProcessesFromTheLastToTheFirst(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		order := r.startMember(t, `trap 'sleep 0.1; echo $1 >>$2; exit 0' TERM; : >$2.$1; while :; do sleep 1 & wait $!; done`,
			30*time.Second, "main", "agent", "proxy")
		r.halt()
		b, err := os.ReadFile(order)
		if err != nil || string(b) != "proxy\nagent\nmain\n" {
			t.Errorf("got the stop order %q, %v, want proxy, agent, main", b, err)
		}
	})
}

// Processes that ignore the stop signal share one stop timeout, and each of them receives the signal.
func TestHaltGivesAMemberOneStopTimeout(t *testing.T) {
	t.Parallel()
	r := newFixture(t, "")
	order := r.startMember(t, `trap 'echo $1 >>$2' TERM; : >$2.$1; while :; do sleep 0.1; done`, 4*time.Second, "main", "agent", "proxy")
	began := time.Now()
	r.halt()
	if took := time.Since(began); took > 7*time.Second {
		t.Errorf("halt took %s, want little more than 4s", took)
	}
	b, err := os.ReadFile(order)
	if err != nil || !slices.Equal(strings.Fields(string(b)), []string{"proxy", "agent", "main"}) {
		t.Errorf("got the signal order %q, %v, want proxy, agent, main", b, err)
	}
}
