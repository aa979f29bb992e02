package agent

import (
	"slices"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// back resets the log to v. All later entries are lost, including their changes to the epoch counter.
func (w *fixture) back(v *state.View) {
	w.mu.Lock()
	defer w.mu.Unlock()
	lost := *v
	lost.Index = w.view.Index
	w.view = &lost
	close(w.changed)
	w.changed = make(chan struct{})
}

// The log has lost entries, so its epoch counter is too low. A member that stopped during the lost part is not shown as
// running. It starts automatically, with a higher epoch than its keeper and its directory have seen.
func TestEpochsAreNotReusedAfterLogLoss(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		volumes     func(*spec.StatefulSetSpec, *spec.Template)
		keeperIsNew bool // the keeper's epochs are lost too
	}{
		"without a volume":               {},
		"with a volume":                  {volumes: withVolume},
		"with a volume and a new keeper": {volumes: withVolume, keeperIsNew: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inBubble(t, func(t *testing.T, w *fixture) {
				end := w.oneRunning(c.volumes, sleeper("main"))
				w.want(0, spec.MemberRunning, true)
				file := w.View()
				for range 5 {
					w.stop(0)
					settle(time.Second)
					w.start(0)
					settle(2 * time.Second)
				}
				known := w.want(0, spec.MemberRunning, true).Epoch
				end()
				w.keeper.reboot(false) // the keeper's fence would have the same effect
				if c.keeperIsNew {
					w.keeper = newFakeKeeper()
				}
				w.back(file)
				defer w.running(nil)()
				for range 3 { // as the planner does
					settle(3 * time.Second)
					if w.member(0).MayStart() {
						w.start(0)
					}
				}
				settle(3 * time.Second)
				if m := w.want(0, spec.MemberRunning, true); m.Epoch <= known || len(w.keeper.rows) != 1 {
					t.Errorf("the member runs with epoch %d, want an epoch above %d", m.Epoch, known)
				}
			})
		})
	}
}

// A member that was restarted in the lost part of the log keeps running with its revision, even if the log has lost that
// revision too. A member of a set that the log shows as deleted is stopped.
func TestRunningOrphansAreAdopted(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name    string
		volumes func(*spec.StatefulSetSpec, *spec.Template)
		change  bool
		delete  bool
	}{{name: "without a volume"}, {name: "with a volume", volumes: withVolume}, {name: "of a lost revision", change: true}, {name: "of a deleted set", delete: true}} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			inBubble(t, func(t *testing.T, w *fixture) {
				end := w.oneRunning(c.volumes, sleeper("main"))
				if c.delete {
					w.apply(&state.DeleteSet{Namespace: "default", Name: "web"})
				}
				file := w.View()
				w.stop(0)
				settle(time.Second)
				if c.change {
					changed := sleeper("main")
					changed.Command = []string{"/bin/sleep", "7"}
					w.put(c.volumes, changed)
				}
				if !c.delete {
					w.start(0)
					settle(2 * time.Second)
				}
				epoch := w.member(0).Epoch
				end()
				if c.delete {
					w.keeper.set(keeper.Status{Member: "default/web-0", Process: "main", Epoch: 7, PID: 9, State: keeper.Running})
				}
				w.keeper.did()
				w.back(file.Recovered("i2", "test", time.Now()))
				defer w.running(nil)()
				settle(20 * time.Second)
				stopped := slices.Contains(w.keeper.did(), "stop default/web-0 main")
				if stopped != c.delete {
					t.Errorf("stopped: %v, want %v", stopped, c.delete)
				}
				if m := w.member(0); !c.delete && (m.Epoch != epoch || !m.Ready()) {
					t.Errorf("got %+v, want a ready member with epoch %d", m, epoch)
				}
			})
		})
	}
}
