package main

import (
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

func withFailover(replicas int) *spec.StatefulSet {
	set := servertest.Replicated()
	set.Spec.Replicas = &replicas
	return set
}

func (o *operator) wantPrimary(name string) {
	o.t.Helper()
	v := o.n.View()
	if m := v.PrimaryOf(v.Set(shop, "web")); m == nil || m.Name() != name {
		o.t.Fatalf("the primary is %+v, want %s\n%s", m, name, o.status())
	}
}

// deletedAfterSwitchover returns the retained volumes of two members, of which web-1 was the primary.
func deletedAfterSwitchover(t *testing.T) *operator {
	t.Helper()
	o := newOperator(t, withFailover(2))
	o.run("switchover web --to web-1", "delete sts web")
	return o
}

func TestAdviceRemovesFailoverFromADeletedSet(t *testing.T) {
	t.Parallel()
	o := deletedAfterSwitchover(t)
	single, first := o.applying(webWith(1, "data")), o.volume("data-web-0")
	o.refused(o.applying(webWith(2, "data")))
	o.refused(o.applying(webWith(0, "data")))
	refusal := o.refused(single)
	o.wantText(refusal, "the newest data is in data-web-1. First apply the definition with its failover block and replicas = 2")

	o.run(o.applying(withFailover(2)))
	o.wantPrimary("web-1")
	o.follow(refusal, "scale")
	o.wantPrimary("web-0")
	o.run("delete sts web", single, "delete sts web", single, "delete sts web", "undelete sts/web")
	o.wantServed(map[string]string{"data-web-0": first.UID})
}

func TestAPrimaryThatWaitsForReplicasIsNotServedWithoutFailover(t *testing.T) {
	t.Parallel()
	o := newOperator(t, withFailover(2))
	o.run("delete sts web")
	o.wantText(o.refused(o.applying(webWith(1, "data"))), "the newest data is in data-web-0")
}

func TestRestoredReplicasAreNotServedWithoutFailover(t *testing.T) {
	t.Parallel()
	o := newOperator(t, withFailover(2))
	o.run(stopWeb, snapshotWeb, restoreWeb, "delete sts web")
	single, restored := o.applying(webWith(1, "data")), o.volume("data-web-0")

	o.follow(o.refused(single), "volume release")
	o.run(single)
	o.wantPhase(restored, spec.VolumeReleasing)
}

func TestAdviceScalesUpToTheNewestDataBeforeItAcceptsLoss(t *testing.T) {
	t.Parallel()
	o := deletedAfterSwitchover(t)
	o.run(o.applying(withFailover(1)))
	o.wantText(o.refused(o.applying(webWith(1, "data"))), "the newest data is in data-web-1")

	beforeLoss, _, _ := strings.Cut(o.run("explain web"), "--accept-data-loss")
	o.wantText(beforeLoss, "supctl scale web --replicas 2")
	beforeLoss, _, _ = strings.Cut(o.status(), "--accept-data-loss")
	o.follow(beforeLoss, "scale")
	o.wantPrimary("web-1")
}

func TestUndeleteDoesNotServeAReplicaWithoutFailover(t *testing.T) {
	t.Parallel()
	o := newOperator(t, webWith(1, "data"))
	saved := o.n.View()
	o.run("delete sts web", o.applying(withFailover(1)), "scale web --replicas 2", "switchover web --to web-1", "delete sts web")
	o.wantText(o.refused("undelete sts/web --uid "+saved.Set(shop, "web").Meta.UID), "the newest data is in data-web-1")

	restore, err := state.NewRestore(saved, "2", saved.Cluster.Incarnation)
	if err != nil {
		t.Fatal(err)
	}
	o.n.Do(restore)
	if o.n.View().Set(shop, "web") != nil {
		t.Error("a cluster restore has recreated the set without failover")
	}
}

func TestAdviceScalesUpOverAFormerReplica(t *testing.T) {
	t.Parallel()
	o := newOperator(t, withFailover(2))
	primary, replica := o.volume("data-web-0"), o.volume("data-web-1")
	o.run("scale web --replicas 1", o.applying(webWith(1, "data")))

	o.follow(o.refused("scale web --replicas 2"), "volume release")
	o.run("scale web --replicas 2")
	o.wantPhase(primary, spec.VolumeBound)
	o.wantPhase(replica, spec.VolumeReleasing)
}

func TestRestoreOfReplicasRequiresFailover(t *testing.T) {
	t.Parallel()
	o := newOperator(t, withFailover(2))
	o.run(stopWeb, snapshotWeb, startWeb, "scale web --replicas 1", o.applying(webWith(1, "data")), stopWeb)
	o.wantText(o.refused(restoreWeb), "Apply a definition with the failover block and one member")

	o.run(o.applying(withFailover(1)), restoreWeb)
	if restored := o.volume("data-web-1"); !restored.Restored || restored.Role.Diverged {
		t.Errorf("the volume of web-1 is %+v, want a restored one that can take part in replication", restored)
	}
}

func TestAdviceReplacesAPrimaryManually(t *testing.T) {
	t.Parallel()
	set := withFailover(2)
	set.Spec.Failover.Automatic = new(false)
	o := newOperator(t, set)
	data := o.served()
	o.n.Sicken(shop, "web-0", "the disk is full")
	o.n.Advance(time.Minute)

	o.follow(o.status(), "failover")
	o.n.Heal(shop, "web-0")
	o.settle()
	o.wantPrimary("web-1")
	o.wantServed(data)
}

func TestAdviceForcesAFailoverAndKeepsTheSkippedData(t *testing.T) {
	t.Parallel()
	o := newOperator(t, withFailover(3))
	primary, replica := o.volume("data-web-0"), o.volume("data-web-1")
	o.setNode(replica.Node, spec.NodeSuspect, spec.NodeLost)
	o.n.Sicken(shop, "web-0", "the disk is full")
	o.n.Advance(time.Minute)

	o.follow(o.status(), "failover")
	o.wantPrimary("web-2")
	o.setNode(replica.Node, spec.NodeReady)

	// A real node holds such members before their process starts.
	for _, skipped := range []*state.Volume{primary, replica} {
		held := state.Observation{Phase: spec.MemberStarting, Reason: spec.ReasonDiverged, Message: "its data has diverged"}
		o.n.See(o.n.View().MemberNamed(shop, skipped.Member()), held)
	}
	for _, skipped := range []*state.Volume{primary, replica} {
		o.follow(o.run("explain "+skipped.Member()), "rebuild")
		o.wantPhase(skipped, spec.VolumeAbandoned)
	}
}
