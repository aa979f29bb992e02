package main

import (
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/core/ideal"
	"supd/supervisor/spec"
)

// withEachRetention runs a test on a member with two volumes, under both retention policies.
func withEachRetention(t *testing.T, test func(o *operator)) {
	for _, retention := range []spec.VolumeRetention{{}, {WhenScaled: spec.Delete, WhenDeleted: spec.Delete}} {
		t.Run("whenScaled="+retention.WhenScaled, func(t *testing.T) {
			t.Parallel()
			set := webWith(1, "data", "wal")
			set.Spec.VolumeRetention = retention
			test(newOperator(t, set))
		})
	}
}

// replaceVolumes gives web-0 empty volumes while its previous ones are in the trash, and returns the warning about that.
func (o *operator) replaceVolumes() string {
	o.t.Helper()
	return o.run("scale web --replicas 0", "volume release data-web-0 wal-web-0", "scale web --replicas 1")
}

func TestAdviceReturnsToAVolumeThatWasReleasedAfterAMove(t *testing.T) {
	t.Parallel()
	withEachRetention(t, func(o *operator) {
		old := o.volume("data-web-0")
		released := o.run("move web-0 --to node-3", "volume release "+old.AsideName())
		moved := o.volume("data-web-0")

		o.follow(o.follow(released, "volume undo-release"), "volume adopt")
		o.wantPhase(old, spec.VolumeBound)
		o.wantPhase(moved, spec.VolumeAbandoned)

		o.follow(o.run("explain volume/"+moved.AsideName()), "volume adopt")
		o.wantPhase(moved, spec.VolumeBound)
	})
}

func TestAdviceOfAScaleUpReturnsToTheReleasedVolumes(t *testing.T) {
	t.Parallel()
	withEachRetention(t, func(o *operator) {
		data := o.served()
		warning := o.replaceVolumes()
		newer := o.volume("data-web-0")

		o.follow(warning, "volume undo-release")
		o.follow(warning, "volume adopt")
		o.wantServed(data)
		o.wantPhase(newer, spec.VolumeAbandoned)
	})
}

func TestAdviceAdoptsTheRetainedVolumesThatBelongTogether(t *testing.T) {
	t.Parallel()
	withEachRetention(t, func(o *operator) {
		first, firstData := o.volume("wal-web-0"), o.served()
		firstWarning := o.replaceVolumes()
		secondData := o.served()
		secondWarning := o.replaceVolumes()
		o.follow(firstWarning, "volume undo-release")

		o.follow(o.follow(secondWarning, "volume undo-release"), "volume adopt")
		o.wantServed(secondData)
		o.follow(o.run("explain volume/"+first.AsideName()), "volume adopt")
		o.wantServed(firstData)
	})
}

func TestAdviceUndoesAReleaseThatPassedTheNameOn(t *testing.T) {
	t.Parallel()
	o := newOperator(t, webWith(1, "data", "wal"))
	o.follow(o.replaceVolumes(), "volume undo-release")
	newer, data := o.volume("data-web-0"), o.served()

	released := o.run("scale web --replicas 0", "volume release data-web-0")
	o.wantText(released, "volume/"+newer.AsideName()+" is released and will be deleted after "+timeWord(&o.volume(newer.AsideName()).ReleaseAt))
	o.follow(o.follow(released, "volume undo-release"), "volume adopt")
	o.run("scale web --replicas 1")
	o.wantServed(data)
}

func TestAdviceUndoesTheRemovalOfAMember(t *testing.T) {
	t.Parallel()
	set := webWith(2, "data", "wal")
	set.Spec.VolumeRetention.WhenScaled = spec.Delete
	o := newOperator(t, set)
	data := o.served()

	o.follow(o.run("scale web --replicas 1"), "volume undo-release")
	o.run("scale web --replicas 2")
	o.wantServed(data)

	o.follow(o.run("delete sts web", "volume release data-web-0", "explain volume/data-web-0"), "volume undo-release")
	o.follow(o.run("explain volume/data-web-0"), "undelete")
	o.wantServed(data)
}

func TestAdoptionKeepsTheRecordOfAVolumeInTheTrash(t *testing.T) {
	t.Parallel()
	for _, removal := range []string{"delete sts web", "scale web --replicas 0"} {
		o := newOperator(t, webWith(1, "data"))
		old := o.volume("data-web-0")
		o.run("move web-0 --to node-3", removal, "volume release data-web-0")
		trashed := o.volume("data-web-0")

		o.run("volume adopt "+old.AsideName(), o.applying(webWith(1, "data")))
		o.wantPhase(old, spec.VolumeBound)
		o.wantPhase(trashed, spec.VolumeReleasing)

		o.follow(o.follow(o.refused("volume adopt "+trashed.AsideName()), "volume undo-release"), "volume adopt")
		o.wantPhase(trashed, spec.VolumeBound)
	}
}

func TestAdviceAddsAVolumeThatStayedOnAnotherNode(t *testing.T) {
	t.Parallel()
	for _, verb := range []string{"move", "volume release"} {
		o := newOperator(t, webWith(1, "data", "wal"))
		data, both := o.served(), o.applying(webWith(1, "data", "wal"))
		o.run(o.applying(webWith(1, "data"))+" --confirm web", "move web-0 --to node-3")

		o.follow(o.refused(both), verb)
		o.run(both)
		if verb == "volume release" {
			data["wal-web-0"] = o.volume("wal-web-0").UID
		}
		o.wantServed(data)
	}
}

func TestAdviceAdoptsAVolumeWhoseNodeLacksTheOthers(t *testing.T) {
	t.Parallel()
	o := newOperator(t, webWith(1, "data"))
	old := o.volume("data-web-0")
	o.run("move web-0 --to node-3", o.applying(webWith(1, "data", "wal")))
	data, adopt := o.served(), "volume adopt "+old.AsideName()

	o.follow(o.refused(adopt), "move")
	o.run(adopt)
	o.wantPhase(old, spec.VolumeBound)
	o.wantServed(data)
}

func TestAdviceReplacesTheVolumesOfALostNodeAndReturnsToThem(t *testing.T) {
	t.Parallel()
	o := newOperator(t, webWith(2, "data"))
	lost, data := o.volume("data-web-1"), o.served()
	o.setNode(lost.Node, spec.NodeSuspect, spec.NodeLost)

	o.follow(o.run("explain web-1"), "volume abandon")
	o.wantServed(map[string]string{"data-web-0": data["data-web-0"], "data-web-1": o.volume("data-web-1").UID})
	o.wantPhase(lost, spec.VolumeAbandoned)

	o.setNode(lost.Node, spec.NodeReady)
	o.follow(o.run("explain volume/"+lost.AsideName()), "volume adopt")
	o.wantServed(data)
}

func TestAdviceReplacesAMissingDirectory(t *testing.T) {
	t.Parallel()
	o := newOperator(t, webWith(1, "data"))
	missing := o.volume("data-web-0")
	report := ideal.VolumeEvent(missing, state.VolumeTrouble, "")
	report.Reason, report.Message = spec.ReasonVolumeMissing, "the directory does not exist"
	o.n.Do(ideal.Report(o.n.View().Node(missing.Node), report))

	o.follow(o.run("explain volume/data-web-0"), "volume abandon")
	o.wantPhase(missing, spec.VolumeAbandoned)
	o.wantServed(map[string]string{"data-web-0": o.volume("data-web-0").UID})
}

func TestAdviceStartsAMemberWhoseDataWasFound(t *testing.T) {
	t.Parallel()
	for verb, phase := range map[string]string{"volume adopt": spec.VolumeBound, "volume abandon": spec.VolumeAbandoned} {
		o := newOperator(t, webWith(0, "data"))
		report := ideal.Report(o.n.View().Node("node-2"))
		report.Strays = []state.StrayVolume{{Namespace: shop, Set: "web", Template: "data", UID: "0123abcd", Path: "/found", Cluster: "earlier"}}
		o.n.Do(report)
		found := o.volume("data-web-0.0123abcd")
		o.run("scale web --replicas 1")

		o.follow(o.status(), verb)
		o.wantPhase(found, phase)
		o.wantServed(map[string]string{"data-web-0": o.volume("data-web-0").UID})
	}
}

func TestARecreatedSetFollowsTheRulesForChangingVolumes(t *testing.T) {
	t.Parallel()
	o := newOperator(t, webWith(1, "data"))
	data := o.served()
	o.run("delete sts web")
	o.wantText(o.refused(o.applying(webWith(1, "store"))), "without the data in data-web-0")

	changed := webWith(1, "data")
	changed.Spec.Volumes[0].Size = "1Gi"
	changed.Spec.Processes[0].User, changed.Spec.Processes[0].WorkingDir = "nobody", "${volume.data}"
	warnings := o.run(o.applying(changed))
	o.wantText(warnings, "cannot shrink")
	o.wantText(warnings, "Change the owner of data-web-0")
	o.wantServed(data)
	if size := o.volume("data-web-0").Size; size != "10Gi" {
		t.Errorf("the retained volume has the size %s, want 10Gi", size)
	}
}

func TestANewSetWarnsIfOnlySomeOfItsClusteredMembersHaveData(t *testing.T) {
	t.Parallel()
	o := newOperator(t, webWith(1, "data"))
	larger := webWith(3, "data")
	larger.Spec.Processes[0].Args = []string{"--join=${set.formed}"}
	larger.Spec.Processes[0].Hooks = spec.Hooks{spec.HookOnJoin: {Command: []string{"/bin/true"}}}
	o.run("delete sts web")

	larger.Spec.PodManagementPolicy = spec.OrderedStarted
	o.wantText(o.refused(o.applying(larger)), "may form a SECOND cluster")
	larger.Spec.Processes[0].Hooks = nil
	o.wantText(o.run(o.applying(larger)), "may form a SECOND cluster")
}

func TestANewSetDoesNotWarnIfItsEmptyMembersJoin(t *testing.T) {
	t.Parallel()
	o := newOperator(t, webWith(1, "data"))
	larger := webWith(3, "data")
	larger.Spec.Processes[0].Hooks = spec.Hooks{spec.HookOnJoin: {Command: []string{"/bin/true"}}}
	o.run("delete sts web")

	if got := o.run(o.applying(larger)); got != "statefulset/web created\n" {
		t.Errorf("got %q, want no warning", got)
	}
}

func TestAdoptingForeignDataIntoAClusterWarns(t *testing.T) {
	t.Parallel()
	clustered := webWith(3, "data")
	clustered.Spec.Processes[0].Args = []string{"--join=${set.formed}"}
	o := newOperator(t, clustered)
	report := ideal.Report(o.n.View().Node("node-2"))
	report.Strays = []state.StrayVolume{{Namespace: shop, Set: "web", Template: "data", UID: "0123abcd", Path: "/found", Cluster: "earlier"}}
	o.n.Do(report)

	o.wantText(o.run("volume adopt data-web-0.0123abcd"), "will form a SECOND cluster")
}
