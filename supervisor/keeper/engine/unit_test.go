package engine_test

import (
	"encoding/json"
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

// markImported gives a member a unit, whose stop adds a line to the file events.
func (r *fixture) markImported(member, events string) {
	r.t.Helper()
	file := keeper.OwnShutdownFile(r.dir, member)
	text, err := json.Marshal(keeper.OwnShutdown{Statuses: []int{0}, StopUnit: []string{"/bin/sh", "-c", "echo stop >>$0", events}})
	if err := errors.Join(err, os.Mkdir(filepath.Dir(file), 0o700), os.WriteFile(file, text, 0o600)); err != nil {
		r.t.Fatal(err)
	}
}

func TestAnnouncedShutdownStopsTheUnitAndOutlastsAFailedProbe(t *testing.T) {
	t.Parallel()
	r, events := newFixture(t, ""), filepath.Join(t.TempDir(), "events")
	r.markImported("a", events)
	r.teller("a", func(s *keeper.Start) { s.Unit = new(keeper.Unit) })("tell STOPPING=1")
	server := r.seeNotify("a", "STOPPING", func(n keeper.NotifyStatus) bool { return n.Stopping })
	awaitPrefix(t, events, "stop\n")

	err := r.Update(t.Context(), "a", server.Process, keeper.Settings{RestartingPID: server.PID})
	if err := errors.Join(err, r.Restart(t.Context(), "a", server.Process, time.Minute, "the liveness probe failed")); err != nil {
		t.Fatal(err)
	}
	r.seeState("a", keeper.Failed)
}

func TestChildCannotAnnounceTheShutdownOfAUnit(t *testing.T) {
	t.Parallel()
	r := newFixture(t, "")
	r.teller("a", func(s *keeper.Start) { s.Unit = new(keeper.Unit) })("fork STOPPING=1|READY=1")
	if got := r.seeNotify("a", "the child's READY", isReady); got.Notify.Stopping {
		t.Errorf("got %+v, want the child's STOPPING=1 ignored", got.Notify)
	}
}

func TestRestartedServerIsExpectedToNotifyAgain(t *testing.T) {
	t.Parallel()
	r := newFixture(t, "")
	r.teller("a", nil)("tell READY=1")
	if err := unix.Kill(r.seeNotify("a", "READY", isReady).PID, unix.SIGKILL); err != nil {
		t.Fatal(err)
	}

	got := r.see("a", "the restart", func(s keeper.Status) bool { return s.Restarts > 0 && s.State == keeper.Running })
	if !got.WasReady || got.Notify.Ready {
		t.Errorf("got %+v, want a process that was ready, and is not yet ready again", got)
	}
}

func TestOnlyItsOwnShutdownKeepsAnImportedServerDown(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		events := filepath.Join(t.TempDir(), "events")
		s := r.shell("a", `trap 'exit 0' USR1; echo up >>$1; while :; do sleep 0.05; done`, events)
		s.Unit = &keeper.Unit{SignalAll: true}
		r.markImported("a", events)
		signalAndExpect := func(signal unix.Signal, want string) {
			t.Helper()
			if err := unix.Kill(r.seeState("a", keeper.Running).PID, signal); err != nil {
				t.Fatal(err)
			}
			awaitPrefix(t, events, want)
		}

		s.RestartingPID = r.mustStart(s).PID
		awaitPrefix(t, events, "up\n")
		if err := r.Update(t.Context(), s.Member, s.Process, s.Settings); err != nil {
			t.Fatal(err)
		}
		signalAndExpect(unix.SIGUSR1, "up\nup\n")
		signalAndExpect(unix.SIGKILL, "up\nup\nup\n")
		signalAndExpect(unix.SIGUSR1, "up\nup\nup\nstop\n")
		r.seeState("a", keeper.Failed)
	})
}
