package engine_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
)

func awaitPrefix(t *testing.T, file, want string) {
	t.Helper()
	eventually(t, "the file begins with "+want, func() bool {
		got, err := os.ReadFile(file)
		return err == nil && strings.HasPrefix(string(got), want)
	})
}

func TestServerBehindAScriptGetsTheStopSignal(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		const server = `trap 'trap "" TERM; echo saved >>$0; exit' TERM; echo up >>$0; while :; do sleep 0.05; done`
		file := filepath.Join(t.TempDir(), "events")
		s := r.shell("a", `trap : TERM; sh -c "$1" "$2"; true`, server, file)
		s.Unit, s.StopTimeout = &keeper.Unit{SignalAll: true}, time.Minute
		script := r.mustStart(s)
		awaitPrefix(t, file, "up\n")

		if err := unix.Kill(script.PID, unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		awaitPrefix(t, file, "up\nsaved\nup\n")

		r.mustStop("a")
		awaitPrefix(t, file, "up\nsaved\nup\nsaved\n")
	})
}

// withInit returns a Start that runs a script before each restart. Both scripts get the same arguments.
func (r *fixture) withInit(step, script string, args ...string) keeper.Start {
	s := r.shell("a", script, args...)
	run := keeper.Run{Member: s.Member, Process: s.Process, Epoch: s.Epoch, Exec: r.shell("a", step, args...).Exec}
	s.Unit = &keeper.Unit{Init: []keeper.InitStep{{Name: "pre", Run: run}}}
	return s
}

func TestUnitRestartsOnlyAfterItsInitSteps(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		file, scratch := filepath.Join(t.TempDir(), "events"), t.TempDir()
		s := r.withInit(`echo init >>$1; ! mkdir $1.failed-once`, `kill -PIPE $$; mkdir $2/lock && echo main >>$1`, file, scratch)
		s.Unit.Scratch, s.IgnoreSIGPIPE = []string{scratch}, true
		r.mustStart(s)
		awaitPrefix(t, file, "main\ninit\ninit\nmain\ninit\nmain\n")
		r.mustStop("a")
	})
}

func TestStopEndsTheInitStepOfARestart(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		file := filepath.Join(t.TempDir(), "events")
		r.mustStart(r.withInit(`echo init >>$1; sleep 1000; true`, "exit 1", file))
		awaitPrefix(t, file, "init\n")

		if got := r.mustStop("a"); got.Restarts != 0 {
			t.Errorf("got %d restarts, want none", got.Restarts)
		}
		eventually(t, "the step has exited", func() bool { return len(copies(t, file)) == 0 })
	})
}

func (r *fixture) awaitUnit(restarts int) keeper.Status {
	r.t.Helper()
	return r.see("a", "the wait for the unit", func(s keeper.Status) bool { return s.AwaitsUnit == "a.service" && s.Restarts == restarts })
}

func TestFailedProbeDoesNotTurnAnAnnouncedShutdownIntoARestart(t *testing.T) {
	t.Parallel()
	r := newFixture(t, "")
	r.teller("a", func(s *keeper.Start) { s.Unit, s.ImportedUnit = new(keeper.Unit), "a.service" })("tell STOPPING=1")
	server := r.seeNotify("a", "STOPPING", func(n keeper.NotifyStatus) bool { return n.Stopping })

	err := r.Update(t.Context(), "a", server.Process, keeper.Settings{RestartingPID: server.PID})
	if err := errors.Join(err, r.Restart(t.Context(), "a", server.Process, time.Minute, "the liveness probe failed")); err != nil {
		t.Fatal(err)
	}
	if got := r.awaitUnit(0).LastExit; got.Why != "" {
		t.Errorf("got the exit %+v, want the server's own", got)
	}
}

func TestChildCannotAnnounceTheShutdownOfAUnit(t *testing.T) {
	t.Parallel()
	r := newFixture(t, "")
	r.teller("a", func(s *keeper.Start) { s.Unit = new(keeper.Unit) })("fork STOPPING=1|READY=1")
	if got := r.seeNotify("a", "the child's READY", isReady); got.Notify.Stopping {
		t.Errorf("got %+v, want the child's STOPPING=1 ignored", got.Notify)
	}
}

func TestImportedServerRestartsOnlyWithItsUnit(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		s := r.shell("a", `while :; do sleep 0.05; done`)
		s.Unit = &keeper.Unit{SignalAll: true}
		first := r.mustStart(s)
		attach := func() keeper.Status {
			t.Helper()
			if err := r.Attach(t.Context(), s.Member, s.Process, "a.service"); err != nil {
				t.Fatal(err)
			}
			return r.seeState("a", keeper.Running)
		}

		if got := attach(); got.PID != first.PID {
			t.Fatalf("got the PID %d after the first attachment, want %d", got.PID, first.PID)
		}
		if err := unix.Kill(first.PID, unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		if got := r.awaitUnit(0); got.LastExit.Signal != "SIGKILL" || got.LastExit.Why != "" {
			t.Errorf("got the exit %+v, want an unprompted SIGKILL", got.LastExit)
		}

		// One attachment allows one restart, in the same epoch.
		if got := attach(); got.Epoch != first.Epoch || got.Restarts != 1 {
			t.Errorf("got %+v, want the first restart of epoch %d", got, first.Epoch)
		}
		if err := r.Restart(t.Context(), s.Member, s.Process, time.Minute, "the probe failed"); err != nil {
			t.Fatal(err)
		}
		if got := r.awaitUnit(1); got.LastExit.Why != "the probe failed" {
			t.Errorf("got the exit %+v, want the probe as its reason", got.LastExit)
		}
		if got := r.mustStop("a"); got.AwaitsUnit != "" {
			t.Errorf("got %+v after the stop, want no wait for the unit", got)
		}
	})
}
