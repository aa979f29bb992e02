package preview

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/explain"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
	"supd/supervisor/sys/human"
	"supd/supervisor/sys/xslices"
)

// dataChange holds the Views before and after a change to one set, to find out what happens to its volumes.
type dataChange struct {
	before, after  *state.View
	namespace, set string
	trash          time.Time // a directory that goes to the trash now stays there at least until then
}

// DataWarnings describes what a change to a set does to its volumes, and how to undo that. A volume that goes to the
// trash now can be restored until trashUntil. Each warning starts with the path of a field.
func DataWarnings(before, after *state.View, ns, set string, trashUntil time.Time) []string {
	c := dataChange{before: before, after: after, namespace: ns, set: set, trash: trashUntil}
	was, is := before.Set(ns, set), after.Set(ns, set)
	if is == nil || (is.Deleting && was != nil && was.Deleting) {
		return nil
	}
	if was == nil {
		return slices.Concat(c.notImported(is), c.recreated(is), c.returning(is, func(int) bool { return false }))
	}
	isAdded := func(ordinal int) bool { return is.Wants(ordinal) && !was.Wants(ordinal) }
	return slices.Concat(c.leaving(was, is), c.rejoining(was, is), c.undeletedData(is, isAdded), c.beyondImports(was, is), c.added(was, is),
		c.ownerChanged(before.Revision(ns, set, was.Revision), is), c.returning(is, was.Wants))
}

// notImported warns about a converted unit that is applied without its data.
func (c dataChange) notImported(is *state.Set) []string {
	needsData := is.Spec.SystemdDefaults && len(is.Spec.Volumes) > 0 && is.Replicas() > 0
	if !needsData || c.before.Volume(c.namespace, spec.VolumeName(is.Spec.Volumes[0].Name, c.set, is.Start())) != nil {
		return nil
	}
	return []string{"spec.systemdDefaults: this set starts with empty volumes, and does not stop the service that it was converted from. " +
		"To move that service in with its data instead, delete the set, and run on its host: supd import --unit NAME -f FILE"}
}

// beyondImports warns about the first member that a scale-up adds to an imported service without an import of its own.
func (c dataChange) beyondImports(was, is *state.Set) []string {
	for ordinal := is.Start(); is.Wants(ordinal) && !is.Deleting; ordinal++ {
		if was.Wants(ordinal) {
			continue
		}
		if warnings := explain.UnimportedHostWarnings(c.after, is, ordinal, ""); warnings != nil {
			return []string{"spec.replicas: " + warnings[0]}
		}
	}
	return nil
}

// leaving warns about the volumes of removed members, if the definition specifies that they are deleted.
func (c dataChange) leaving(was, is *state.Set) []string {
	if !is.DeletesVolumes() {
		return nil
	}

	var names []string
	for _, m := range c.before.SetMembers(c.namespace, c.set) {
		if was.Wants(m.Ordinal) && !is.Wants(m.Ordinal) {
			names = append(names, xslices.Map(c.before.MemberVolumes(c.namespace, c.set, m.Ordinal), (*state.Volume).Name)...)
		}
	}
	if len(names) == 0 {
		return nil
	}

	path := "spec.volumeRetention.whenScaled"
	way := "supctl volume undo-release " + strings.Join(names, " ")
	if is.Deleting {
		path = "spec.volumeRetention.whenDeleted"
	}
	return []string{fmt.Sprintf("%s: this field is set to Delete, so %s will be moved to the trash. You can undo this until %s by running: %s",
		path, human.ShortList(names), explain.FormatTime(c.trash), spec.WithNamespace(way, c.namespace))}
}

// rejoining warns that a scale-up may come too late to keep a member whose onLeave hook has begun.
func (c dataChange) rejoining(was, is *state.Set) (out []string) {
	for _, m := range c.after.SetMembers(c.namespace, c.set) {
		isWantedAgain := is.Wants(m.Ordinal) && !was.Wants(m.Ordinal)
		switch departure := is.Departure(m); {
		case !isWantedAgain, departure == state.Staying, departure == state.Recalled:
		case is.DeletesVolumes() && c.after.HasVolumes(is, m.Ordinal):
			out = append(out, fmt.Sprintf("spec.volumeRetention.whenScaled: the onLeave hook of %s has already begun. "+
				"If it succeeds or the member keeps crashing, supd finishes the removal, moves the member's volumes to the trash, "+
				"and adds it again with empty ones. To keep the volumes, set this field to Retain", m.Name()))
		default:
			out = append(out, fmt.Sprintf("spec.replicas: the onLeave hook of %s has already begun, and may have taken effect. "+
				"If it succeeds or the member stays unready, supd finishes the removal and adds the member again", m.Name()))
		}
	}
	return out
}

// added notes the volumes that existing members gain.
func (c dataChange) added(was, is *state.Set) (out []string) {
	for _, v := range is.Spec.Volumes {
		empty := c.names(is, v.Name, func(vol *state.Volume) bool { return vol != nil && !vol.Made && !vol.Returned })
		if len(empty) > 0 && !definesVolume(&was.Spec, v.Name) {
			out = append(out, fmt.Sprintf("spec.volumes: volume %s is new. Each member gets an empty directory for it the next time it starts (%s)",
				v.Name, human.ShortList(empty)))
		}
	}
	return out
}

// ownerChanged warns about a process whose user changes while its directories keep their owner.
func (c dataChange) ownerChanged(old *state.Revision, is *state.Set) (out []string) {
	now := c.after.Revision(c.namespace, c.set, is.Revision)
	if is.Deleting || old == nil || now == nil {
		return nil
	}

	_, hasFSGroup := builtin.FSGroup(is.Spec.Volumes, &now.Template)
	volumes := xslices.Map(is.Spec.Volumes, func(v spec.VolumeSpec) string { return v.Name })
	for i, p := range now.Template.Processes {
		at := slices.IndexFunc(old.Template.Processes, func(o spec.Process) bool { return o.Name == p.Name })
		if at < 0 || slices.Contains([]string{"", "root", "0"}, p.User) {
			continue
		}
		before := old.Template.Processes[at]
		getsAccess := hasFSGroup && i == 0 // the node gives the group access to the existing files
		if getsAccess || (before.User == p.User && before.Group == p.Group) {
			continue
		}

		used := now.Template.VolumesWritten(p, volumes)
		var names []string
		for _, v := range used {
			names = append(names, c.names(is, v, func(vol *state.Volume) bool {
				return vol != nil && vol.Made && ownerOf(vol, old.Template.Processes[0]) != p.User
			})...)
		}
		if len(names) > 0 {
			out = append(out, fmt.Sprintf("spec.processes[%d].user: process %s will run as %s, but existing directories keep their current owner. "+
				"Change the owner of %s by running chown -R on the node, or add an init step that runs this as root: "+
				"chown -R %s %s",
				i, p.Name, p.User, human.ShortList(names), p.User, pathOfVolume(&now.Template, p, used[0])))
		}
	}
	return out
}

// pathOfVolume returns how a command names a volume. It prefers a mount path, because a Kubernetes manifest has no templates.
func pathOfVolume(t *spec.Template, p spec.Process, volume string) string {
	mount, _ := xslices.Find(p.Mounts, func(m spec.Mount) bool { return m.Volume == volume })
	return cmp.Or(t.VolumeMounts[volume], mount.MountPath, "${volume."+volume+"}")
}

// ownerOf returns the user who owns a directory, as far as the definitions show.
func ownerOf(vol *state.Volume, main spec.Process) string {
	user, _, _ := strings.Cut(vol.Owner, ":")
	return cmp.Or(user, main.User)
}

// returning warns about ordinals that are added back with empty volumes while their previous ones are in the trash.
func (c dataChange) returning(is *state.Set, wanted func(int) bool) []string {
	if !c.after.Supports(state.ReservationsBesideTrash) {
		return nil // the members wait until the trash is emptied
	}
	var members, names []string
	until := time.Time{}
	for o := is.Start(); o < is.Start()+is.Replicas(); o++ {
		if wanted(o) || c.before.Member(c.namespace, c.set, o) != nil {
			continue
		}
		for _, vs := range is.Spec.Volumes {
			v := c.before.Volume(c.namespace, spec.VolumeName(vs.Name, c.set, o))
			if v == nil || !v.Recoverable() || v.Set != c.set {
				continue
			}
			names, until = append(names, v.AsideName()), spec.Earlier(until, v.ReleaseAt)
			members = xslices.AppendNew(members, v.Member())
		}
	}
	if len(names) == 0 {
		return nil
	}

	volumes := spec.WithNamespace(strings.Join(names, " "), c.namespace)
	advice := "To use them instead, restore them (supctl volume undo-release " + volumes + "), then adopt them (supctl volume adopt " + volumes + ")"
	if c.after.PrimaryOf(is) != nil {
		advice = "New members copy their data from the primary"
	}
	return []string{fmt.Sprintf("spec.replicas: %s will start with new, EMPTY volumes. The previously released volumes are in the trash until %s. %s",
		human.ShortList(members), explain.FormatTime(until), advice)}
}

// names lists the volumes of one template that desired, started members have after the change, filtered by fit. For a
// new set, it lists the retained ones.
func (c dataChange) names(s *state.Set, template string, fit func(*state.Volume) bool) (out []string) {
	if c.before.Set(c.namespace, c.set) == nil {
		return c.retainedNames(s, func(vol *state.Volume) bool { return vol.Template == template && fit(vol) })
	}
	for _, m := range c.before.SetMembers(c.namespace, c.set) {
		name := spec.VolumeName(template, c.set, m.Ordinal)
		if s.Wants(m.Ordinal) && m.Epoch != 0 && fit(c.after.Volume(c.namespace, name)) {
			out = append(out, name)
		}
	}
	return out
}
