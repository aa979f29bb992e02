package server_test

import (
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// If one of a member's volumes remained claimed on the lost node, the member would keep waiting for that node.
func TestDirectoriesAreAbandonedTogether(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(3)
	set := servertest.Web(3)
	set.Spec.Volumes = append(set.Spec.Volumes, spec.VolumeSpec{Name: "log"})
	n.Put(set)
	n.Settle()
	was := n.View().Member("default", "web", 1)
	log := n.View().Volume("default", "log-web-1")
	for _, s := range []string{spec.NodeSuspect, spec.NodeLost} {
		n.Do(&state.SetNode{Name: was.Node, State: s, IfGeneration: n.View().Node(was.Node).Generation})
	}
	api, _ := serve(t, n)
	_, res, err := api.AbandonVolume(t.Context(), "default", "data-web-1", client.ConfirmRequest{Confirm: "data-web-1"}, client.WriteOptions{})
	if err != nil || !strings.Contains(strings.Join(res.Warnings, ""), "log-web-1 was abandoned too") {
		t.Fatalf("got %+v, %v, want a warning that log-web-1 was abandoned too", res, err)
	}
	n.Settle()
	if m := n.View().Member("default", "web", 1); m == nil || m.Node == was.Node || !m.Ready() {
		t.Errorf("web-1 is %+v, want it running on another node than %s", m, was.Node)
	}
	if kept := n.View().Volume("default", "log-web-1."+log.UID[:min(8, len(log.UID))]); kept == nil || kept.Phase != spec.VolumeAbandoned {
		t.Errorf("the old log volume is %+v, want it kept as abandoned", kept)
	}
}
