package server_test

import (
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

func wantText(t *testing.T, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) {
		t.Errorf("got %q, want it to contain %q", got, want)
	}
}

// whileStopped completes snapshots and restores of the set web, and starts it again.
func whileStopped(n *servertest.Node, commands ...state.Command) {
	n.Do(&state.SetStopped{Namespace: spec.DefaultNS, Set: "web", Stopped: true})
	n.Settle()
	for _, c := range commands {
		n.Do(c)
		finishPass(n)
	}
	n.Do(&state.SetStopped{Namespace: spec.DefaultNS, Set: "web"})
	for range 4 {
		n.Settle()
		n.Advance(time.Minute)
	}
}

func TestStatusListsTheVolumesThatARestoreReplaced(t *testing.T) {
	t.Parallel()
	n, c := movable(t)
	whileStopped(n,
		&state.BeginSnapshot{Namespace: spec.DefaultNS, Set: "web", Name: "one", Operation: "snapshot"},
		&state.BeginRestore{Namespace: spec.DefaultNS, Set: "web", Snapshot: "one", Operation: "restore"})
	wantText(t, onlyProblem(t, c, client.SeverityHeld, "OldVolumes").Message, "are the only copies")

	_, res, err := c.DrainMove(t.Context(), "node-3", client.MoveLimits{}, client.WriteOptions{DryRun: true})
	if err != nil {
		t.Fatal(err)
	}
	wantText(t, strings.Join(res.Warnings, "\n"), "snapshot one of web stays on node node-3")
}

func TestOldVolumeIsTheOnlyCopyOnceItsSuccessorIsReleased(t *testing.T) {
	t.Parallel()
	n, c := movable(t)
	moveWeb2(t, c, client.MoveRequest{})
	finishPass(n)
	finishPass(n)
	n.Advance(time.Minute)
	n.Do(&state.ScaleSet{Namespace: spec.DefaultNS, Name: "web", Replicas: 2})
	n.Settle()
	if _, _, err := c.MoveVolume(t.Context(), spec.DefaultNS, "data-web-2", client.MoveRequest{To: "node-1"}, client.WriteOptions{}); err != nil {
		t.Fatal(err)
	}
	finishPass(n)
	leave := func() string { return n.View().MayRemove(n.View().Node("node-3")).Message }
	wantText(t, onlyProblem(t, c, client.SeverityHeld, "OldVolumes").Message, "are not the only copies")
	wantText(t, leave(), "is not the only copy, because its data was moved to data-web-2")

	n.Do(&state.ReleaseVolume{Namespace: spec.DefaultNS, Name: "data-web-2", At: n.Now().Add(time.Hour)})
	wantText(t, onlyProblem(t, c, client.SeverityHeld, "OldVolumes").Message, "are the only copies")
	wantText(t, onlyProblem(t, c, client.SeverityHeld, "OldVolumes").Message, "has since been released or become unavailable")
	wantText(t, leave(), "is the only copy of its data")
}

func TestMoveThereAndBackLeavesNoOnlyCopy(t *testing.T) {
	t.Parallel()
	n, c := movable(t)
	for _, node := range []string{"node-1", "node-3"} {
		moveWeb2(t, c, client.MoveRequest{To: node})
		finishPass(n)
		finishPass(n)
		n.Advance(time.Minute)
	}
	wantText(t, onlyProblem(t, c, client.SeverityHeld, "OldVolumes").Message, "are not the only copies")
}

func TestStatusOmitsTheOldVolumesOfAForgottenNode(t *testing.T) {
	t.Parallel()
	n, c := movable(t)
	moveWeb2(t, c, client.MoveRequest{})
	finishPass(n)
	finishPass(n)
	n.Advance(time.Minute)
	onlyProblem(t, c, client.SeverityHeld, "OldVolumes")

	webShop{Node: n}.lose("node-3")
	n.Do(&state.ForgetNode{Name: "node-3", ID: n.View().Node("node-3").ID})
	n.Settle()

	report, err := c.Problems(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range report.Items {
		if p.Reason == "OldVolumes" {
			t.Errorf("got %+v, want no advice to free space on a forgotten node", p)
		}
	}
}

func TestDrainWaitsForRetainedVolumes(t *testing.T) {
	t.Parallel()
	n, c := movable(t)
	drain := func() {
		t.Helper()
		p, _, err := c.DrainMove(t.Context(), "node-3", client.MoveLimits{}, client.WriteOptions{})
		if err != nil || len(p.Obstacles) > 0 || len(p.Moves) != 1 || !p.Moves[0].Retained {
			t.Fatalf("got the plan %+v and %v, want one move of retained volumes", p, err)
		}
		n.Settle()
	}
	n.Do(&state.ScaleSet{Namespace: spec.DefaultNS, Name: "web", Replicas: 2})
	n.Settle()

	drain()
	if _, _, err := c.CancelVolumeMove(t.Context(), spec.DefaultNS, "data-web-2", client.WriteOptions{}); err != nil {
		t.Fatal(err)
	}
	n.Settle()
	wantText(t, onlyProblem(t, c, client.SeverityError, spec.ReasonDraining).Next, "supctl node drain node-3 --move")

	// A member that returns during the drain waits for its volume.
	n.Advance(time.Minute)
	drain()
	n.Do(&state.ScaleSet{Namespace: spec.DefaultNS, Name: "web", Replicas: 3})
	n.Settle()
	finishPass(n)
	if m := n.View().MemberNamed(spec.DefaultNS, "web-2"); m == nil || m.Node != "node-4" || !n.View().Drained(n.View().Node("node-3")) {
		t.Errorf("got the member %+v, want it on node-4 and node-3 drained", m)
	}
}
