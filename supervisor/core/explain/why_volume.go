package explain

import (
	"cmp"
	"fmt"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
)

// WhyVolume explains the state of the named volume. It reports false if the volume does not exist.
func WhyVolume(rd Reading, ns, name string) (api.Explanation, bool) {
	vol := rd.View.Volume(ns, name)
	if vol == nil {
		return api.Explanation{}, false
	}
	x := explainVolume(rd.View, vol)
	explainStaleView(&x, rd.Known, false)
	return x, true
}

func explainVolume(v *state.View, vol *state.Volume) api.Explanation {
	name := vol.Name()
	x := api.Explanation{Object: "volume/" + name, Actual: vol.Phase + " on node " + vol.Node, Since: timePtr(vol.CreatedAt), Details: []string{}}
	if vol.Path != "" {
		x.Details = append(x.Details, "directory "+vol.Path)
	}

	x.Rule = "supd never deletes a volume that has not been released"
	switch vol.Phase {
	case spec.VolumePending:
		x.Wanted, x.Next = "bound to member "+vol.Member(), "node "+vol.Node+" creates the directory when the member starts"
		x.Command = "supctl explain " + vol.Member()
	case spec.VolumeBound:
		x.Wanted, x.Next = "bound to member "+vol.Member(), "the volume is retained when its member is removed"
		x.Details = append(x.Details, describeLimit(v, vol)...)
	case spec.VolumeRetained:
		x.Wanted = "retained until member " + vol.Member() + " is added back"
		x.Next = "if you scale the set up again, the member reuses this volume on the same node"
		x.Command = "supctl volume release " + name
		explainOrphan(&x, v, vol)
	case spec.VolumeReleasing:
		x.Wanted, x.Next = "deleted", "node "+vol.Node+" deletes the volume after "+vol.ReleaseAt.UTC().Format(time.RFC3339)
		x.Rule, x.Command = "a released volume stays in the trash and can be restored until the retention period ends", "supctl volume undo-release "+name
		if vol.Snapshot != nil {
			x.Command = "supctl volume undo-release --snapshot " + vol.Snapshot.Name + " " + vol.Set
		}
		if vol.Copy != nil {
			x.Rule, x.Command = "supd deletes the unfinished copies of a cancelled move, snapshot or restore", "supctl describe sts "+vol.Set
		}
		if vol.BeingDeleted() {
			x.Rule = "a volume cannot be restored once its deletion has started"
			x.Next = "the volume is removed when its node has finished deleting the data"
			x.Command = "supctl volume describe " + name
		}
		if vol.Returning() {
			x.Wanted = "restored and retained"
			x.Next = "node " + vol.Node + " restores the volume from the trash"
			x.Command = "supctl volume describe " + name
		}
	case spec.VolumeCopying:
		explainCopy(&x, v, vol)
	case spec.VolumeSnapshot:
		explainSnapshot(&x, vol)
	case spec.VolumeFound:
		x.Wanted = "either adopted by " + vol.Member() + " or abandoned"
		x.Next = "the volume is kept until you adopt or abandon it. Until then, supd does not start " + vol.Member() + " with an empty volume"
		x.Rule = "a directory that is found on a node but is not recorded in the cluster is used only after you adopt it"
		x.Command = "supctl volume adopt " + name
		origin := vol.LastUse()
		if vol.From == spec.FromImport {
			x.Rule = "an imported directory is used only after you adopt it"
		} else {
			origin += " (from cluster " + vol.From + ")"
		}
		x.Details = append(x.Details, origin,
			"to keep the data on disk without using it, run: "+spec.WithNamespace("supctl volume abandon "+name, vol.Namespace))
	case spec.VolumeAbandoned:
		x.Wanted, x.Next = "abandoned", "the volume stays on its node, and no member uses it"
		x.Rule, x.Command = "an abandoned volume is kept until you release it by name", "supctl volume release "+name
		x.Details = append(x.Details, vol.LastUse())
		if own := v.Volume(vol.Namespace, vol.ClaimName()); own != nil {
			x.Details = append(x.Details, fmt.Sprintf("%s now uses volume %s on node %s", vol.Member(), own.Name(), own.Node))
		}
		x.Details = append(x.Details, "to switch "+vol.Member()+" to this volume, adopt it ("+
			spec.WithNamespace("supctl volume adopt "+name, vol.Namespace)+"). The replaced volume is kept and can be adopted again")
	}

	if !vol.Current() && vol.Phase == spec.VolumeRetained {
		x.Wanted = "retained alongside the member's newer volume " + vol.ClaimName()
		x.Next = "if you adopt this volume, the member switches to it, and the newer volume is kept"
		x.Command = "supctl volume adopt " + name
	}

	if v.Adoptable(vol) {
		for _, warning := range PathWarnings(v, vol.Namespace, vol.Set, vol.Ordinal, vol.Node) {
			x.Details = append(x.Details, "after an adoption, "+warning)
		}
	}
	if note := v.CopyNote(vol); note != "" {
		x.Details = append(x.Details, note)
	}

	if v.MoveOf(vol) != nil {
		x.Next, x.Command = "the volume is being moved to another node", "supctl status"
	}
	if option := returnOption(v, vol.Node); option != "" {
		x.Details = append(x.Details, option)
	}
	if n := v.Node(vol.Node); n != nil && n.State != spec.NodeReady {
		x.Details = append(x.Details, "node "+vol.Node+" is "+n.State)
		x.Next = "operations on the volume cannot complete until node " + vol.Node + " is reachable again"
	}
	if vol.Reason != "" {
		explainVolumeError(&x, vol)
	}
	if node := v.DiskMovedTo(vol); node != "" && vol.Current() {
		x.Rule = "a volume follows its disk to another node only after you adopt it, because that disk could be a clone"
		x.Next = "node " + node + " has the disk with this volume. To run " + vol.Member() + " there, stop the member, and adopt the volume"
		x.Command = "supctl volume adopt " + name
	}

	if x.Command != "" {
		x.Command = spec.WithNamespace(x.Command, vol.Namespace)
	}
	return x
}

// explainVolumeError replaces the advice in x for a volume whose node reports an error.
func explainVolumeError(x *api.Explanation, vol *state.Volume) {
	x.Actual += ": " + vol.Reason + ", " + vol.Message
	if vol.Reason == spec.ReasonOldVolumeWritten && vol.Phase == spec.VolumeAbandoned {
		explainWritten(x, vol)
		return
	}
	if vol.Phase == spec.VolumeCopying || vol.Reason == spec.ReasonStopNotMarked {
		x.Rule, x.Next = reasonNamed(vol.Reason).Rule, reasonNamed(vol.Reason).Next
		return
	}

	x.Rule = vol.Reason + ": an operation on the volume's directory failed, and the node left the directory unchanged"
	x.Next = "node " + vol.Node + " retries automatically"
	x.Command = "supctl describe volume " + vol.Name()
	if vol.BeingDeleted() {
		x.Rule = vol.Reason + ": the node could delete only part of the directory. Files that were already deleted cannot be restored"
	}
	memberDirectory := vol.Phase != spec.VolumeAbandoned && vol.Copy == nil && vol.Snapshot == nil
	if vol.Reason == spec.ReasonVolumeMissing && memberDirectory {
		x.Rule, x.Command = reasonNamed(spec.ReasonVolumeMissing).Rule, "supctl volume abandon "+vol.Name()
		x.Next = "node " + vol.Node + " retries automatically. If the directory is permanently lost, abandon the volume to free its name"
	}
}

// explainOrphan describes how to restore a retained volume and its deleted set, because the deletion may have been a
// mistake.
func explainOrphan(x *api.Explanation, v *state.View, vol *state.Volume) {
	if s := v.Set(vol.Namespace, vol.Set); s != nil && !s.Deleting {
		return
	}

	if vol.From == spec.FromImport && v.Set(vol.Namespace, vol.Set) == nil &&
		v.LastDeleted(spec.KindStatefulSet, vol.Namespace, vol.Set, "", v.Cluster.Now) == nil {
		x.Wanted, x.Command = "retained until set "+vol.Set+" is created", "supctl apply -f FILE"
		x.Next = "when you apply a set named " + vol.Set + " with a volume named " + vol.Template +
			", member " + vol.Member() + " starts on node " + vol.Node + " with the imported data"
		return
	}

	x.Wanted = "retained until the deleted set " + vol.Set + " is recreated"
	x.Next = "if you apply the set again, it reuses this volume on the same node. If you no longer need the data, run: " +
		spec.WithNamespace("supctl volume release "+vol.Name(), vol.Namespace)
	x.Command = "supctl undelete sts/" + vol.Set
	if d := v.LastDeleted(spec.KindStatefulSet, vol.Namespace, vol.Set, "", v.Cluster.Now); d != nil {
		x.Details = append(x.Details, "statefulset "+vol.Set+" was deleted at "+FormatTime(d.At)+
			" by "+cmp.Or(d.Who, "an unknown user")+". Its definition can be restored until "+FormatTime(d.Until))
	} else if v.Set(vol.Namespace, vol.Set) == nil {
		x.Command = "supctl apply -f FILE"
	}
}
