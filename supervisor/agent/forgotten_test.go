package agent

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/uplink"
	"supd/supervisor/spec"
)

// forgetSelf makes the cluster forget the fixture's node.
func (w *fixture) forgetSelf() {
	w.t.Helper()
	for _, s := range []string{spec.NodeSuspect, spec.NodeLost} {
		w.apply(&state.SetNode{Name: "n1", State: s, IfGeneration: w.View().Node("n1").Generation})
	}
	w.apply(&state.ForgetNode{Name: "n1", ID: "n1.1", Keep: spec.Duration(state.ForgetKeep)})
}

// takeBack unforgets the fixture's node, and marks it as ready.
func (w *fixture) takeBack() {
	w.t.Helper()
	w.apply(&state.UnforgetNode{Node: "n1"})
	w.apply(&state.SetNode{Name: "n1", State: spec.NodeReady, IfGeneration: w.View().Node("n1").Generation})
}

func (w *fixture) marked() int {
	w.t.Helper()
	found, err := filepath.Glob(filepath.Join(w.dir, "volumes", "default", "*", "abandoned"))
	if err != nil {
		w.t.Fatal(err)
	}
	return len(found)
}

// A node that has learned that it was forgotten has stopped all members and marked all directories. When it is unforgotten, it
// reports the stops and starts nothing on its own. Its members get their directories back with a new epoch.
func TestUnforgottenNodeResumes(t *testing.T) {
	t.Parallel()
	for _, restarted := range []bool{false, true} {
		inBubble(t, func(t *testing.T, w *fixture) {
			w.put(withVolume, sleeper("main"))
			w.reserve(1)
			end := w.running(nil)
			first := w.start(0)
			settle(2 * time.Second)
			w.want(0, spec.MemberRunning, true)

			w.forgetSelf()
			settle(10 * time.Second)
			if left := w.keeper.did(); !slices.ContainsFunc(left, func(s string) bool { return strings.HasPrefix(s, "stop default/web-0") }) || w.marked() != 1 {
				t.Fatalf("the forgotten node made keeper calls %v and marked %d directories, want a stop and 1 directory", left, w.marked())
			}
			if restarted {
				end()
				end = w.running(nil)
				settle(10 * time.Second)
			}
			w.takeBack()
			settle(10 * time.Second)
			if got := w.keeper.did(); slices.ContainsFunc(got, func(s string) bool { return strings.HasPrefix(s, "start ") }) {
				t.Fatalf("got keeper calls %v, want no start before the log has assigned a new epoch", got)
			}
			if m := w.member(0); m.Epoch != first || m.Seen.Phase != spec.MemberStopped || !m.MayStart() {
				t.Fatalf("the log has %+v, want a stopped member that may start", m.Seen)
			}
			if _, err := os.Stat(filepath.Join(w.dir, uplink.ForgottenFile)); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("the note that the node was forgotten: got Stat error %v, want the file deleted", err)
			}
			w.start(0)
			settle(3 * time.Second)
			w.want(0, spec.MemberRunning, true)
			if n := w.marked(); n != 0 {
				t.Errorf("%d directories are still marked as abandoned, want none", n)
			}
			end()
		})
	}
}

// A node that is cut off until it is unforgotten never learns that it was forgotten, so its member keeps running.
func TestBrieflyForgottenNodeKeepsRunning(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		end := w.oneRunning(withVolume, sleeper("main"))
		w.keeper.did()
		w.setCut(true)
		w.forgetSelf()
		settle(time.Second) // the time that the node needs to receive the rest of the log
		w.takeBack()
		settle(time.Second)
		w.setCut(false)
		settle(10 * time.Second)
		w.want(0, spec.MemberRunning, true)
		if got := w.keeper.did(); slices.ContainsFunc(got, func(s string) bool { return !strings.HasPrefix(s, "update ") }) {
			t.Errorf("got keeper calls %v, want the member left alone", got)
		}
		end()
	})
}

// If no leader answers, a node believes its own copy of the log after a grace period.
func TestNodeIsForgottenByItsOwnLog(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		end := w.oneRunning(withVolume, sleeper("main"))
		w.keeper.did()
		w.setCut(true)
		w.forgetSelf()
		settle(2 * uplink.OwnViewGrace)
		if got := w.keeper.did(); !slices.ContainsFunc(got, func(s string) bool { return strings.HasPrefix(s, "stop default/web-0") }) {
			t.Errorf("got keeper calls %v, want a stop of the member", got)
		}
		end()
	})
}
