package engine_test

import (
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
)

// renewWithoutGuard updates lease.json as a keeper without a guard does at a renewal.
func (r *fixture) renewWithoutGuard(t *testing.T) {
	t.Helper()
	edit(t, filepath.Join(r.dir, "lease.json"), func(m map[string]any) { m["deadline"] = int64(sinceBoot(t) + time.Hour) })
}

// When a keeper of a version without a guard takes over, the earlier guard ends, and neither its deadline nor the tether
// kills a process. The next keeper with a guard tethers the processes again.
func TestGuardYieldsToAKeeperWithoutOne(t *testing.T) {
	t.Parallel()
	for name, script := range map[string]string{"plain": `exec $IDLE`, "with a daemon": `(setsid $IDLE &); exec $IDLE`} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			both(t, func(t *testing.T, r *fixture) {
				word, want := uniqueWord(), 1
				r.good(t)
				s := r.withoutDescriptors(t, "a", script, word)
				if name == "plain" {
					s.Argv = s.Argv[1:] // it keeps the end of the tether that it inherits
				} else {
					want = 2
				}
				pid := r.mustStart(s).PID
				eventually(t, "its processes run", func() bool { return len(copies(t, word)) == want })
				awaitTethered(t, r.cmd.Process.Pid, want)
				guard := onlyGuard(t, r)
				mustSignal(t, r.cmd.Process.Pid, unix.SIGTERM)
				if err := r.cmd.Wait(); err != nil {
					t.Fatal(err)
				}
				r.renewWithoutGuard(t)
				eventually(t, "the guard has ended", func() bool { return !alive(guard) })
				r.up()
				if got := r.status("a"); got.State != keeper.Running || got.PID != pid || len(copies(t, word)) != want {
					t.Fatalf("got %+v and processes %v, want pid %d and %d processes", got, copies(t, word), pid, want)
				}
				killOrders["guard first"](t, r, onlyGuard(t, r))
				eventually(t, "all of its processes are dead", func() bool { return len(copies(t, word)) == 0 })
				r.up()
			})
		})
	}
}
