package agent

import (
	"slices"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
)

func imageProcess(image string, timeout time.Duration, command ...string) spec.Process {
	p := spec.Process{Name: "main", Exec: spec.Exec{Image: image, Command: command}}
	if timeout != 0 {
		p.Stop.Timeout = new(spec.Duration(timeout))
	}
	return p
}

func (w *fixture) wantStopTimeout(want time.Duration) {
	w.t.Helper()
	if got := w.keeper.startOf("default/web-0", "main").StopTimeout; got != want {
		w.t.Errorf("the keeper has the stop timeout %s, want %s", got, want)
	}
}

// The keeper applies the timeout to every stop, including the one at a host's shutdown, when supd has already exited.
func TestRedisHasAnHourToSaveUnlessAUserHasChosenATimeout(t *testing.T) {
	t.Parallel()
	const usual = 30 * time.Second
	plain := func() *spec.ProgramSpec { return &spec.ProgramSpec{Command: []string{"/bin/sleep"}} }
	withTimeout := plain()
	withTimeout.Stop.Timeout = new(spec.Duration(usual))

	for name, c := range map[string]struct {
		process spec.Process
		program *spec.ProgramSpec
		want    time.Duration
	}{
		"built-in Redis":               {imageProcess("redis:7", 0), builtin.For("redis").Spec(), time.Hour},
		"built-in Valkey":              {imageProcess("valkey/valkey", 0), builtin.For("valkey").Spec(), time.Hour},
		"copy of the built-in Program": {imageProcess("cache", 0), builtin.For("redis").Spec(), time.Hour},
		"image of another vendor":      {imageProcess("docker.io/bitnami/redis:8", 0), plain(), time.Hour},
		"server in another image":      {imageProcess("cache", 0, "/usr/bin/redis-server"), plain(), time.Hour},
		"other software":               {imageProcess("redis-exporter", 0), plain(), usual},
		"shorter timeout in the set":   {imageProcess("redis", time.Second), builtin.For("redis").Spec(), time.Second},
		"usual timeout in the set":     {imageProcess("redis", usual), builtin.For("redis").Spec(), usual},
		"usual timeout in a Program":   {imageProcess("redis", 0), withTimeout, usual},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inBubble(t, func(t *testing.T, w *fixture) {
				if c.program == withTimeout {
					w.apply(&state.PutProgram{Namespace: "default", Name: "redis", UID: "p1", Spec: *c.program})
				}
				defer w.oneRunning(withRedis(t, c.program), c.process)()
				w.wantStopTimeout(c.want)
			})
		})
	}
}

func TestRedisThatDoesNotExitIsReportedAndCanBeHurried(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		resolve := withRedis(t, builtin.For("redis").Spec())
		defer w.oneRunning(resolve, imageProcess("redis", 0))()
		w.keeper.mu.Lock()
		w.keeper.hang = true
		w.keeper.mu.Unlock()

		w.stop(0)
		settle(time.Second)
		w.keeper.mu.Lock()
		record := w.keeper.rows[row("default/web-0", "main")]
		record.StopTimeout, record.KillAt = time.Hour, time.Now().Add(time.Hour)
		w.keeper.bumpLocked()
		w.keeper.mu.Unlock()

		settle(20 * time.Second)
		if got := w.member(0).Seen.Reason; got != "" {
			t.Errorf("got the reason %q during the usual stop timeout, want none", got)
		}
		settle(20 * time.Second)
		w.wantReason(0, spec.ReasonSlowShutdown, "process main has not exited within 30s")

		// The member still has its earlier revision.
		changed := imageProcess("redis", time.Second)
		changed.Args = []string{"--appendonly", "yes"}
		w.put(resolve, changed)
		settle(time.Second)
		w.wantStopTimeout(time.Second)
	})
}

func TestRedisOfAnEarlierReleaseGetsTimeToSaveWithoutARestart(t *testing.T) {
	t.Parallel()
	for name, isStopping := range map[string]bool{"running member": false, "member whose stop is already due": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inBubble(t, func(t *testing.T, w *fixture) {
				resolve := withRedis(t, builtin.For("redis").Spec())
				w.oneRunning(resolve, imageProcess("redis", 30*time.Second))()
				w.put(resolve, imageProcess("redis", 0))
				w.keeper.did()
				w.keeper.hang = true
				if isStopping {
					w.stop(0)
				}

				defer w.running(nil)()
				settle(2 * time.Second)
				w.wantStopTimeout(time.Hour)

				calls := w.keeper.did()
				update, stop := slices.Index(calls, "update default/web-0 main 1h0m0s"), slices.Index(calls, "stop default/web-0 main")
				if update < 0 || (stop >= 0) != isStopping || (isStopping && stop < update) {
					t.Errorf("got the calls %q, want the update first, and a stop: %t", calls, isStopping)
				}
			})
		})
	}
}
