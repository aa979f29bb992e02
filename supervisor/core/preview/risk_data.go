package preview

import (
	"fmt"
	"maps"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/explain"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
	"supd/supervisor/sys/human"
	"supd/supervisor/sys/xslices"
)

// layout is a definition with its template. Together they decide which data the members see.
type layout struct {
	// definition is nil, and template is empty, if only the volumes of a deleted set are left.
	definition *spec.StatefulSetSpec
	template   *spec.Template
}

// relayout is the change of a set from one layout to another.
type relayout struct {
	before   *state.View
	set      *state.Set
	from, to layout
	// data names the directories that may hold data, by their volume in the definition.
	data map[string][]string
}

// dataRisks returns the ways in which a set's new definition would cut its members off from their data.
func dataRisks(before, after *state.View, set *state.Set) []api.Risk {
	ns, name := set.Meta.Namespace, set.Meta.Name
	c := relayout{before: before, set: set, data: directoriesOf(before, ns, name)}
	c.from.definition, c.from.template = EarlierDefinition(before, ns, name)
	c.to.definition, c.to.template = EarlierDefinition(after, ns, name)
	if c.from.template == nil || c.to.template == nil {
		return nil
	}

	risks := c.hiddenData()
	if len(risks) > 0 && c.revertsFailedRevision(after) {
		risks = nil
	}
	return slices.Concat(risks, c.unkeptData(after), c.leftHostPath(after), c.skippedLeaves())
}

func directoriesOf(v *state.View, ns, name string) map[string][]string {
	directories := map[string][]string{}
	for vol := range v.SetVolumes(ns, name) {
		if mayHoldData(vol) {
			directories[vol.Template] = append(directories[vol.Template], vol.Name())
		}
	}
	return directories
}

func mayHoldData(vol *state.Volume) bool {
	return vol.Made && vol.Current() && vol.Phase != spec.VolumeReleasing
}

// revertsFailedRevision reports whether the change leaves a revision that has worked on no member, and shows all the data of
// the last revision that all members ran. Without this rule, the way back from a failed rollout would need a confirmation.
func (c relayout) revertsFailedRevision(after *state.View) bool {
	ns, name := c.set.Meta.Namespace, c.set.Meta.Name
	old := c.before.Set(ns, name)
	if old == nil {
		return false
	}
	left, working := after.Revision(ns, name, old.Revision), c.before.Revision(ns, name, old.Current)
	if left == nil || working == nil || !after.HasFailed(c.set, left) {
		return false
	}

	definition, _ := c.before.Definition(old, working) // the present one, if the revision lacks its source
	c.from = layout{definition: &definition, template: &working.Template}
	return len(c.hiddenData()) == 0
}

func (c relayout) risk(reason api.RiskReason, harm, safeWay string) api.Risk {
	return api.Risk{Reason: reason, Name: c.set.Meta.Name, Harm: harm, SafeWay: safeWay}
}

// hiddenData returns the risks of members that start without data that stays on their disks.
func (c relayout) hiddenData() []api.Risk {
	if len(c.data) == 0 {
		return c.changedDirectories() // a database may be on a hostPath
	}
	return slices.Concat(c.droppedVolumes(), c.shiftedOrdinals(), c.changedImageMode(), c.changedDirectories())
}

// droppedVolumes covers both a removal and a new name, which differ only in whether an empty volume takes the place.
func (c relayout) droppedVolumes() (risks []api.Risk) {
	for _, volume := range slices.Sorted(maps.Keys(c.data)) {
		wasInUse := c.from.definition == nil || definesVolume(c.from.definition, volume)
		if wasInUse && !definesVolume(c.to.definition, volume) {
			risks = append(risks, c.risk(api.RiskVolumeDropped,
				fmt.Sprintf("the definition has no volume %s, so the members would start without the data in %s", volume, human.ShortList(c.data[volume])),
				"To keep using that data, keep the volume under the name "+volume))
		}
	}
	return risks
}

// shiftedOrdinals covers a new first ordinal that leaves no member with its data. Members that replicate or join get the data from
// the earlier ones.
func (c relayout) shiftedOrdinals() []api.Risk {
	handsOverData := c.to.template.Replication() != nil || c.to.template.Hooked(spec.HookOnJoin)
	if c.from.definition == nil || handsOverData {
		return nil
	}

	// A set without members counts as having one, because a later scale-up would otherwise pass unchecked.
	was, is := &state.Set{Spec: *c.from.definition}, &state.Set{Spec: *c.to.definition}
	has := func(s *state.Set, ordinal int) bool { return s.Wants(ordinal) || ordinal == s.Start() }
	var left []string
	for vol := range c.before.SetVolumes(c.set.Meta.Namespace, c.set.Meta.Name) {
		switch {
		case !mayHoldData(vol) || !has(was, vol.Ordinal):
		case has(is, vol.Ordinal):
			return nil
		default:
			left = append(left, vol.Name())
		}
	}
	if len(left) == 0 || was.Start() == is.Start() {
		return nil
	}
	return []api.Risk{c.risk(api.RiskDataHidden,
		fmt.Sprintf("the ordinals would start at %d, so no member would have the data in %s", is.Start(), human.ShortList(left)),
		fmt.Sprintf("Keep ordinals.start at %d", was.Start()))}
}

func definesVolume(definition *spec.StatefulSetSpec, name string) bool {
	return slices.ContainsFunc(definition.Volumes, func(v spec.VolumeSpec) bool { return v.Name == name })
}

func (c relayout) changedImageMode() []api.Risk {
	pulled, hadImages := c.from.template.PullsImages(), slices.ContainsFunc(c.from.template.Execs(), spec.Exec.IsContainer)
	if len(c.from.template.Processes) == 0 {
		pulled, hadImages = ModeOfForgotten(c.before, c.set.Meta.Namespace, c.set.Meta.Name) == spec.ImagesPull, true
	}
	if !hadImages || len(c.to.definition.Images()) == 0 || pulled == c.to.template.PullsImages() {
		return nil
	}

	modes := map[bool]string{false: spec.ImagesHost, true: spec.ImagesPull}
	return []api.Risk{c.risk(api.RiskImageModeChanged,
		fmt.Sprintf("the set has data that was written with images = %s. With %s, the user IDs, collations and even the product can differ, "+
			"so the members may be unable to use that data", modes[pulled], modes[!pulled]),
		"To change the mode safely, restore a backup or a dump into a new set")}
}

// unkeptData protects a database that was created without a volume. Any restart empties it, including the one that adds a volume.
func (c relayout) unkeptData(after *state.View) []api.Risk {
	ns, name := c.set.Meta.Namespace, c.set.Meta.Name
	old := c.before.Set(ns, name)
	if old == nil || old.Revision == c.set.Revision || c.from.definition == nil {
		return nil
	}
	restarted := xslices.Filter(after.SetMembers(ns, name), func(m *state.Member) bool { return m.Ready() && c.set.NeedsRestart(m) })
	if len(restarted) == 0 {
		return nil
	}

	for i := range c.from.definition.Processes {
		next := successorOf(c.from.definition.Processes, c.to.definition.Processes, i)
		if next >= 0 && c.needsUnkeptData(i, next) {
			return []api.Risk{c.risk(api.RiskDataNotKept,
				"the running database has no volume, so this change would delete its data when it restarts "+
					human.ShortList(xslices.Map(restarted, (*state.Member).Name)),
				"To keep the data, dump it into a new set that has a volume. If it is disposable, set "+builtin.EphemeralVariable+"=true")}
		}
	}
	return nil
}

// needsUnkeptData reports whether a process has data outside any volume, and its successor does not treat that data as disposable.
// A Redis may be a cache without saying so, but not if it gains a volume.
func (c relayout) needsUnkeptData(i, next int) bool {
	if builtin.IsDisposable(c.from.definition.Processes[i].Exec) || builtin.IsDisposable(c.to.definition.Processes[next].Exec) {
		return false
	}

	was, wasKnown := builtin.DataDirectory(c.from.definition, i)
	is, _ := builtin.DataDirectory(c.to.definition, next)
	gainsVolume := len(c.from.definition.Volumes) == 0 && wasKnown && was.Volume == "" && definesVolume(c.to.definition, is.Volume)
	return gainsVolume || builtin.LacksVolume(c.from.definition, i)
}

// leftHostPath covers a new placement of a database that is on a hostPath. No volume ties its member to the node.
func (c relayout) leftHostPath(after *state.View) (risks []api.Risk) {
	ns, name := c.set.Meta.Namespace, c.set.Meta.Name
	old := c.before.Set(ns, name)
	if old == nil {
		return nil
	}

	for _, m := range c.before.SetMembers(ns, name) {
		if !c.set.Wants(m.Ordinal) || !explain.LeavesAtRestart(after, c.set, m) || explain.LeavesAtRestart(c.before, old, m) {
			continue
		}
		if dir, isKnown := builtin.DataDirectory(&old.Spec, 0); isKnown && dir.HostPath != "" {
			risks = append(risks, c.risk(api.RiskDataHidden,
				fmt.Sprintf("%s would leave node %s at its next restart, but its database stays there in %s", m.Name(), m.Node, dir.HostPath),
				"Keep a placement that allows that node"))
		}
	}
	return risks
}

// skippedLeaves covers a set that is created with fewer members than the deleted one whose volumes it reuses. An afterLeave
// hook is the program's own way to do without onLeave.
func (c relayout) skippedLeaves() []api.Risk {
	dependsOnHook := c.to.template.Hooked(spec.HookOnLeave) && !c.to.template.Hooked(spec.HookAfterLeave)
	if !dependsOnHook || c.before.Set(c.set.Meta.Namespace, c.set.Meta.Name) != nil {
		return nil
	}

	deleted := LastDeletedSet(c.before, c.set.Meta.Namespace, c.set.Meta.Name)
	var omitted []string
	for _, leaver := range c.set.Gone {
		hadLeftBefore := deleted != nil && slices.ContainsFunc(deleted.Set.Gone, func(l state.Leaver) bool { return l.Ordinal == leaver.Ordinal })
		if !hadLeftBefore {
			omitted = append(omitted, spec.MemberName(c.set.Meta.Name, leaver.Ordinal))
		}
	}
	if len(omitted) == 0 {
		return nil
	}
	return []api.Risk{c.risk(api.RiskLeaveSkipped,
		"the set reuses the data of a deleted set, but leaves out "+human.ShortList(omitted)+". No onLeave hook would hand that data over",
		"Apply the earlier number of replicas, and scale down afterward")}
}
