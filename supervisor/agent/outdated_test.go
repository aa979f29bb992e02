package agent

import (
	"context"
	"slices"
	"testing"
	"time"

	"supd/supervisor/agent/reconcile"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

func (k *fakeKeeper) Outdated(context.Context) ([]keeper.OutdatedProcess, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.down {
		return nil, keeper.ErrDown
	}
	return k.outdated, nil
}

func TestOutdatedFilesAreReported(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		end := w.oneRunning(nil, sleeper("main"))
		pid := w.member(0).Seen.Processes[0].PID
		answer := func(p keeper.OutdatedProcess) {
			w.keeper.mu.Lock()
			defer w.keeper.mu.Unlock()
			p.Member = "default/web-0"
			w.keeper.outdated = []keeper.OutdatedProcess{p}
		}
		want := func(when string, after time.Duration, settled bool, files ...spec.OutdatedFile) {
			t.Helper()
			settle(after)
			if seen := w.member(0).Seen; !slices.Equal(seen.OutdatedFiles, files) || seen.ChangesSettled != settled {
				t.Errorf("%s: got %v, settled %v; want %v, settled %v", when, seen.OutdatedFiles, seen.ChangesSettled, files, settled)
			}
		}
		const soon = outdatedPeriod + time.Second
		program, library := spec.OutdatedFile{Path: "/bin/a", State: spec.FileMissing}, spec.OutdatedFile{Path: "/lib/b.so", State: spec.FileReplaced}
		answer(keeper.OutdatedProcess{PID: pid, Files: []keeper.OutdatedFile{{Path: library.Path}}})
		want("after a change", soon, false, library)
		want("later", settleTime, true, library)
		answer(keeper.OutdatedProcess{PID: pid, Files: []keeper.OutdatedFile{{Path: program.Path, Main: true, Removed: true}, {Path: library.Path}}})
		want("after another change", soon, false, program, library)

		end()
		answer(keeper.OutdatedProcess{PID: pid, Unknown: true})
		defer w.running(nil)()
		want("after a restart of supd", time.Second, false, program, library)
		want("while a new keeper has not examined the process", soon, false, program, library)
		answer(keeper.OutdatedProcess{PID: pid + 1000, Files: []keeper.OutdatedFile{{Path: library.Path}}})
		want("when only an earlier process was outdated", soon, false)
	})
}

func TestNewReplicationPasswordNeverAsksForARestart(t *testing.T) {
	t.Parallel()
	v := servertest.Protected().View()
	for path, want := range map[string]bool{"secret/web-replication/password": false, "secret/app/password": true} {
		m := *v.MemberNamed(spec.DefaultNS, "web-1")
		m.Seen.StaleSecrets = []spec.StaleSecret{{Path: path, State: spec.SecretChanged}}
		r, obs := &runtime{part: reconcile.Part{Member: &m}}, m.Seen
		for _, after := range []time.Duration{0, settleTime} {
			new(Agent).observeChanges(r, v, &obs, time.Now().Add(after))
		}
		if obs.ChangesSettled != want {
			t.Errorf("%s: got settled %t, want %t", path, obs.ChangesSettled, want)
		}
	}
}
