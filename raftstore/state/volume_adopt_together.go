package state

import (
	"fmt"
	"slices"
	"strings"

	"supd/supervisor/spec"
)

// A member needs all its directories on one node, and directories that were written together belong together. So an
// adoption marks a whole group as Taken, and the group replaces the member's directories in one entry, or not at all.

// adoptTogether adopts vol and its companions.
func (t *tx) adoptTogether(vol *Volume) *spec.Error {
	companions, err := t.Companions(vol)
	if err != nil {
		return err
	}
	group := append([]*Volume{vol}, companions...)
	m := t.Member(vol.Namespace, vol.Set, vol.Ordinal)
	switch {
	case m == nil || !t.inDefinition(vol) || t.unreserveForAdoption(m):
	case m.BeingRemoved(): // if the removal were cancelled, the member would start on a retained directory
		return refuse(spec.ReasonVolumeInUse,
			"cannot adopt volume %s while member %s is being removed. Try again after the removal has finished", vol.Name(), m.Name())
	default:
		return t.replaceVolumes(m, group)
	}

	for _, v := range group {
		if err := t.adoptAlone(v); err != nil {
			return err
		}
	}
	return nil
}

// unreserveForAdoption removes the record of a member that has no directories yet, and reports whether it did. The
// planner then reserves the ordinal again, where the adopted directories are.
func (t *tx) unreserveForAdoption(m *Member) bool {
	own := t.MemberVolumes(m.Namespace, m.Set, m.Ordinal)
	if len(own) == 0 || !t.unreserve(own[0]) {
		return false
	}
	t.keepStop(m)
	return true
}

// replaceVolumes gives m a group of directories instead of its present ones. A running member is stopped first.
func (t *tx) replaceVolumes(m *Member, group []*Volume) *spec.Error {
	if own := t.MemberVolumes(m.Namespace, m.Set, m.Ordinal); len(own) > 0 {
		if err := t.checkReplaceable(group[0], own[0], m); err != nil {
			return err
		}
	}
	if !m.ended() && !slices.ContainsFunc(group, func(v *Volume) bool { return !v.Taken }) {
		return nil // already in progress
	}

	for _, earlier := range t.takenVolumes(m) {
		if earlier.Node != group[0].Node || !t.Adoptable(earlier) || hasTemplate(group, earlier.Template) {
			t.markTaken(earlier, false)
		}
	}
	for _, v := range group {
		t.markTaken(v, true)
	}

	if obstacle := t.adoptionObstacle(m); obstacle != "" {
		if node := group[0].Node; node != m.Node {
			obstacle += ". Move the member to that node (supctl move " + spec.WithNamespace(m.Name()+" --to "+node, m.Namespace) + "), then try again"
		}
		return refuse(spec.ReasonVolumesApart, "cannot adopt volume %s: %s", group[0].Name(), obstacle)
	}

	if m.ended() {
		t.completeAdoption(m)
	} else {
		t.stopForAdoption(m, group...)
	}
	return nil
}

// adoptAfterStops gives the members whose stop c reports the directories that were adopted for them. It runs after the
// report's volumes, because a replaced directory is kept only if the log knows that it was created.
func (t *tx) adoptAfterStops(c *Report) {
	for _, r := range c.Members {
		if r.Seen.Phase != spec.MemberStopped {
			continue
		}
		m := t.Member(r.Namespace, r.Set, r.Ordinal)
		switch {
		case m == nil || m.Node != c.Node || m.Epoch != r.Seen.Epoch || !m.ended():
		case len(t.takenVolumes(m)) == 0 || !t.Supports(GroupAdoption):
		case t.adoptionObstacle(m) != "":
			t.cancelAdoption(m, t.adoptionObstacle(m))
		default:
			t.completeAdoption(m)
		}
	}
}

// adoptionObstacle returns a clause that says why m cannot get the directories that are Taken for it, or "". Much can
// happen to them, and to the definition, while the member stops.
func (t *tx) adoptionObstacle(m *Member) string {
	taken := t.takenVolumes(m)
	node := taken[0].Node
	if n := t.Node(node); n == nil || n.State == spec.NodeLost {
		return "node " + node + " is Lost or no longer in the cluster"
	}

	for _, v := range taken {
		switch own := t.Volume(v.Namespace, v.ClaimName()); {
		case !t.Adoptable(v):
			return "volume " + v.Name() + " was released"
		case v.Node != node:
			return "the adopted volumes are on different nodes"
		case !t.inDefinition(v):
			return "the definition no longer includes volume " + v.Template
		case own != nil && (own.Member() != v.Member() || own.Phase == spec.VolumeReleasing):
			return fmt.Sprintf("the name %s is in use by a %s volume of member %s", own.Name(), own.Phase, own.Member())
		}
	}

	for _, own := range t.MemberVolumes(m.Namespace, m.Set, m.Ordinal) {
		if own.Node != node && !hasTemplate(taken, own.Template) {
			return fmt.Sprintf("member %s also needs volume %s, which is on node %s and has no replacement on node %s", m.Name(), own.Name(), own.Node, node)
		}
	}
	return ""
}

// completeAdoption gives a stopped member the directories that are Taken for it, and moves it to their node.
func (t *tx) completeAdoption(old *Member) {
	m, taken := *old, t.takenVolumes(old)
	m.Fresh = false
	t.moveTo(&m, taken[0].Node)
	for _, v := range taken {
		if t.Volume(v.Namespace, v.ClaimName()) == nil { // the member has no replacement for it yet
			t.makeCurrent(t.revise(v), spec.VolumeBound, adopted)
		}
	}
	t.useTakenVolumes(&m)
}

// cancelAdoption leaves m on its present directories, if others are Taken for it. why is a clause.
func (t *tx) cancelAdoption(m *Member, why string) {
	taken := t.takenVolumes(m)
	if len(taken) == 0 || !t.Supports(GroupAdoption) {
		return
	}
	for _, v := range taken {
		t.markTaken(v, false)
	}
	t.warn(m.Namespace, "member/"+m.Name(), "NotAdopted",
		"cancelled the adoption of %s: %s. The member keeps its current volumes", strings.Join(namesOf(taken), ", "), why)
}

// takenVolumes returns the directories that m will get once it has stopped.
func (v *View) takenVolumes(m *Member) []*Volume {
	return slices.DeleteFunc(v.ordinalVolumes(m.Namespace, m.Set, m.Ordinal), func(vol *Volume) bool { return !vol.Taken })
}

func hasTemplate(volumes []*Volume, template string) bool {
	return slices.ContainsFunc(volumes, func(v *Volume) bool { return v.Template == template })
}
