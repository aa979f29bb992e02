package agent

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/api"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

var errToolRan = errors.New("the tool was started")

// stoppedByUser runs web-0 and stops it as supctl stop does. It returns a function that opens a session.
func (w *fixture) stoppedByUser(f func(*spec.StatefulSetSpec, *spec.Template), procs ...spec.Process) (exec func() error, end func()) {
	w.t.Helper()
	var a *Agent
	w.made = func(made *Agent) { a = made }
	w.keeper.onTool = func(keeper.Tool) error { return errToolRan }
	end = w.oneRunning(f, procs...)
	w.setStopped(true)
	m := w.member(0)
	w.apply(&state.StopMember{Namespace: "default", Set: "web", IfEpoch: m.Epoch, IfGeneration: m.Generation, Why: state.WhyRequested})
	settle(time.Second)
	w.want(0, spec.MemberStopped, false)
	return func() error {
		_, err := a.Exec(w.t.Context(), "default", "web-0", api.ExecOptions{Command: []string{"ls"}})
		return err
	}, end
}

func (w *fixture) setStopped(stopped bool) {
	w.t.Helper()
	w.apply(&state.SetStopped{Namespace: "default", Set: "web", Ordinal: new(0), Stopped: stopped, AcceptUnhealthy: []string{"web-1", "web-2"}})
}

func wantExecError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want %q", err, text)
	}
}

func TestSessionOnStoppedMemberRunsLikeItsProcess(t *testing.T) {
	inBubble(t, func(t *testing.T, w *fixture) {
		main := sleeper("main")
		main.User, main.WorkingDir = "65534", "/usr"
		exec, end := w.stoppedByUser(withVolume, main, sleeper("side"))
		defer end()
		w.keeper.mu.Lock()
		start, side := w.keeper.starts[row("default/web-0", "main")], w.keeper.starts[row("default/web-0", "side")]
		w.keeper.mu.Unlock()
		var got keeper.Tool
		w.keeper.onTool = func(tool keeper.Tool) error { got = tool; return errToolRan }
		wantExecError(t, exec(), errToolRan.Error())
		if got.UID != 65534 || got.Dir != "/usr" || !slices.Equal(got.Env, start.Env) || !slices.Equal(got.Argv, []string{"ls"}) ||
			!slices.Equal(got.Locks, []string{start.Lock, side.Lock}) || got.Background {
			t.Errorf("got session %+v\nwant the user, directory, environment and locks of process %+v", got, start)
		}
	})
}

func TestStartWaitsForSessionOnStoppedMember(t *testing.T) {
	inBubble(t, func(t *testing.T, w *fixture) {
		exec, end := w.stoppedByUser(withVolume, sleeper("main"))
		defer end()
		over := make(chan struct{})
		w.keeper.onTool = func(keeper.Tool) error { <-over; return errToolRan }
		go func() { wantExecError(t, exec(), errToolRan.Error()) }()
		settle(time.Second)
		wantExecError(t, exec(), "another exec or cp session")
		w.setStopped(false)
		w.start(0)
		settle(time.Minute / 2)
		w.wantReason(0, spec.ReasonStillLocked, "starts when the session ends")
		close(over)
		settle(time.Second / 10)
		w.want(0, spec.MemberRunning, true)
	})
}

func TestSessionOnStoppedMemberIsRefused(t *testing.T) {
	for want, change := range map[string]func(*fixture){
		"cannot confirm with the leader": func(w *fixture) { w.setAhead(5); settle(time.Second) },
		"supctl stop web-0":              func(w *fixture) { w.setStopped(false) },
		"being removed":                  func(w *fixture) { w.apply(&state.DeleteSet{Namespace: "default", Name: "web"}) },
		"is now missing": func(w *fixture) {
			volumeDir := filepath.Dir(w.View().Volume("default", "data-web-0").Path)
			if err := os.Rename(volumeDir, filepath.Join(w.dir, "elsewhere")); err != nil {
				w.t.Fatal(err)
			}
		},
	} {
		t.Run(want, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *fixture) {
				exec, end := w.stoppedByUser(withVolume, sleeper("main"))
				defer end()
				change(w)
				wantExecError(t, exec(), want)
			})
		})
	}
	inBubble(t, func(t *testing.T, w *fixture) {
		exec, end := w.stoppedByUser(nil, sleeper("main"))
		defer end()
		wantExecError(t, exec(), "has no volumes")
	})
}

func TestSessionOnStoppedMemberEndsWithItsVolumes(t *testing.T) {
	inBubble(t, func(t *testing.T, w *fixture) {
		_, end := w.stoppedByUser(withVolume, sleeper("main"))
		end()
		v := w.View()
		was := reconcile.SessionPart(v, "n1", reconcile.KeyOfMember(w.member(0)))
		if why := reconcile.WhyNoSession(v, "n2", was); !strings.Contains(why, "no longer assigned") {
			t.Errorf("on another node: got reason %q, want that the member is no longer assigned", why)
		}
		replaced := *was.Volumes[0]
		replaced.UID, was.Volumes = "earlier", []*state.Volume{&replaced}
		if why := reconcile.WhyNoSession(v, "n1", was); !strings.Contains(why, "volumes have changed") {
			t.Errorf("after a switch of volumes: got reason %q, want that the volumes have changed", why)
		}
		was = reconcile.SessionPart(v, "n1", was.Key)
		w.apply(&state.SetStopped{Namespace: "default", Set: "web", Stopped: true, AcceptUnhealthy: []string{"web-1", "web-2"}})
		w.apply(&state.BeginSnapshot{Namespace: "default", Set: "web", Name: "before", Operation: "o1"})
		if why := reconcile.WhyNoSession(w.View(), "n1", was); !strings.Contains(why, "being copied") {
			t.Errorf("during a snapshot: got reason %q, want that the volumes are being copied", why)
		}
		if why := reconcile.WhyEndSession(w.View(), "n1", was); why != "" {
			t.Errorf("a snapshot ends an open session: %q", why)
		}
	})
}
