package main

import (
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

func TestASetThatServesIsNotStarting(t *testing.T) {
	t.Parallel()
	o := newOperator(t, webWith(2, "data"))
	for _, node := range []string{"node-1", "node-2", "node-3"} {
		o.n.Sleep(node, true)
	}
	o.run("scale web --replicas 3")
	o.wantText(o.status(), "web has 2 of 3 members ready")
}

func TestAPlanThatCannotPlaceAMemberSaysSo(t *testing.T) {
	t.Parallel()
	set := webWith(3, "data")
	set.Spec.Placement.MaxPerNode = 1
	o := newOperator(t, set)

	set.Spec.Replicas = new(4)
	o.wantText(o.run("plan"+o.applying(set)[len("apply"):]), "no step is possible yet")
}

func TestAPortInUseNamesTheMembersAtTheSameAddress(t *testing.T) {
	t.Parallel()
	set := webWith(3, "data")
	set.Spec.Network.Mode, set.Spec.Processes[0].Ports = spec.NetworkNode, nil
	o := newOperator(t, set)
	set.Metadata.Name, set.Spec.Replicas = "cache", new(1)
	o.run(o.applying(set))

	failed := state.Observation{Phase: spec.MemberFailed, Reason: spec.ReasonPortInUse, Message: "port redis is already in use by another program"}
	o.n.See(o.n.View().MemberNamed(shop, "cache-0"), failed)
	o.wantText(o.status(), "That program may be another member, because web-")
}

func TestAPortInUseNamesTheOutdatedMemberThatHoldsIt(t *testing.T) {
	t.Parallel()
	set := webWith(3, "data")
	o := newOperator(t, set)
	for _, node := range []string{"node-1", "node-2", "node-3"} {
		o.n.Sleep(node, true)
	}
	set.Spec.Processes[0].Command = []string{"/bin/corrected"}
	o.run(o.applying(set))

	member := func(name string) *state.Member { return o.n.View().MemberNamed(shop, name) }
	o.n.See(member("web-2"), state.Observation{Phase: spec.MemberStopped})
	o.settle()
	for _, name := range []string{"web-1", "web-2"} {
		message := "port http (" + member(name).IP + ":8080) of process main is already in use by another program"
		o.n.See(member(name), state.Observation{Phase: spec.MemberFailed, Reason: spec.ReasonPortInUse, Message: message})
	}
	o.settle()

	status := o.status()
	o.wantText(status, "web-0 still has the earlier definition")
	if strings.Contains(status, "rollout undo") || strings.Contains(status, "delete member web-1") {
		t.Errorf("got the status %q, want only the update of web-0 as advice", status)
	}
	o.follow(status, "delete member web-0")
}
