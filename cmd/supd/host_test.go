package main

import (
	"testing"

	"supd/configs"
	"supd/supervisor/api"
	"supd/supervisor/node/identity"
	"supd/supervisor/spec"
)

func TestReplacementIsNotReadyByItsPredecessorsRecord(t *testing.T) {
	t.Parallel()
	h := &hostSetup{cfg: configs.Daemon{Name: "h2", DataDir: t.TempDir(), API: "192.0.2.2:7950"}}
	id, err := identity.Open(h.cfg.DataDir, h.cfg.Name)
	if err != nil {
		t.Fatal(err)
	}
	for uid, want := range map[string]bool{id.ID: true, "h2.earlier": false} {
		n := spec.Node{Metadata: spec.Meta{Name: "h2", UID: uid}, Spec: spec.NodeSpec{Address: h.cfg.MemberIP()}, Status: spec.NodeStatus{State: spec.NodeReady}}
		if got, err := h.isReady(&spec.ClusterStatus{Leader: "h1", Nodes: []spec.Node{n}}); got != want || err != nil {
			t.Errorf("with a ready node %s: got %t, %v, want %t", uid, got, err, want)
		}
	}
}

func TestANodeThatHasStoppedApplyingTheLogIsNotReady(t *testing.T) {
	t.Parallel()
	h := &hostSetup{cfg: configs.Daemon{Name: "h2", DataDir: t.TempDir(), API: "192.0.2.2:7950"}}
	for trouble, want := range map[string]bool{"a snapshot has failed": true, api.TroubleTooOld + " (log entry 7)": false} {
		status := spec.NodeStatus{State: spec.NodeReady, Trouble: &trouble}
		n := spec.Node{Metadata: spec.Meta{Name: "h2"}, Spec: spec.NodeSpec{Address: h.cfg.MemberIP()}, Status: status}
		if got, err := h.isReady(&spec.ClusterStatus{Leader: "h1", Nodes: []spec.Node{n}}); got != want || err != nil {
			t.Errorf("with the trouble %q: got %t, %v, want %t", trouble, got, err, want)
		}
	}
}
