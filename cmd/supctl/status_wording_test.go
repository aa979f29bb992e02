package main

import (
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/client"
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

func TestAPortInUseBlamesNoMemberAtTheSameAddress(t *testing.T) {
	t.Parallel()
	set := webWith(3, "data")
	set.Spec.Network.Mode, set.Spec.Processes[0].Ports = spec.NetworkNode, nil
	o := newOperator(t, set)
	set.Metadata.Name, set.Spec.Replicas = "cache", new(1)
	o.run(o.applying(set))

	failed := state.Observation{Phase: spec.MemberFailed, Reason: spec.ReasonPortInUse, Message: "port redis is already in use by another program"}
	o.n.See(o.n.View().MemberNamed(shop, "cache-0"), failed)
	if status := o.status(); !strings.Contains(status, failed.Message) || strings.Contains(status, "web-") {
		t.Errorf("got the status %q, want the node's message, and no other member", status)
	}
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

func TestALostMemberYieldsItsRole(t *testing.T) {
	t.Parallel()
	o := newOperator(t, webWith(2, "data"))
	lead := func(name string) *state.Member {
		m := o.n.View().MemberNamed(shop, name)
		seen := m.Seen
		seen.Role = "leader"
		o.n.See(m, seen)
		return m
	}
	o.setNode(lead("web-1").Node, spec.NodeSuspect, spec.NodeLost)
	o.wantText(o.run("get member web-1 -o jsonpath={.status.role}"), "leader")

	lead("web-0")
	if got := o.run("get members"); strings.Count(got, "leader") != 1 {
		t.Errorf("got the members %q, want one leader", got)
	}
}

func TestABlockedDrainSuggestsAPercentage(t *testing.T) {
	t.Parallel()
	o := newOperator(t, webWith(5, "data"))
	o.wantText(o.exec("node drain node-1 --wait=false", exitOK), "maxUnavailable to 40%")
}

func TestAFailedHookDoesNotQuoteTheMainProcess(t *testing.T) {
	t.Parallel()
	o := newOperator(t, webWith(2, "data"))
	c, err := client.New(o.addr, client.Options{RequestTimeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	for reason, wantsLine := range map[string]bool{spec.ReasonNotReady: true, spec.ReasonOnLeaveFailed: false} {
		cause, err := causeOf(t.Context(), c, client.Problem{Reason: reason, Object: client.Ref{Kind: client.RefMember, Namespace: shop, Name: "web-0"}})
		if err != nil || (cause.LastLogLine != "") != wantsLine {
			t.Errorf("%s: got the line %q and the error %v, want a line: %v", reason, cause.LastLogLine, err, wantsLine)
		}
	}
}
