package plan

import (
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// A step in a large set affects a few members, and all others form long runs of equivalent members. So a plan skips each
// quiet block that is between two quiet blocks of the same class. A search for the first, the last, any or all members
// gives the same result on the rest. If the plan then acts on a member next to a gap, it might have acted on members in
// the gap too, so it is recomputed with all members.

// skim caches the quiet blocks of one set. It is valid while the set, the nodes and the Facts do not change.
type skim struct {
	quiet map[int]quietBlock // by Block.First
	// trials means that the last plan checked whether members are proven, so unproven ones cannot be skipped.
	trials bool
}

// quietBlock is a full block whose members are of one class, and for which the last plan had no command or wait.
type quietBlock struct {
	block *state.Block
	class memberClass
}

// memberClass holds every property that the planner uses to compare quiet members. It is zero for one that needs attention.
type memberClass struct {
	desired                      state.Desired
	revision, next, role         string
	wanted, due, follows, behind bool
	hasData, unproven            bool
}

// gap is a range of ordinals that a plan skips. end is exclusive.
type gap struct {
	first, end int
	class      memberClass
}

// maySkim reports whether a set is large enough for gaps, and is not in a state in which every member matters.
func (p *planner) maySkim(s *state.Set) bool {
	if len(p.view.Blocks(s.Meta.Namespace, s.Meta.Name)) < 3 { // a gap needs a block on each side
		return false
	}

	stopPending := s.Stopped != nil && !s.Stopped.Begun
	suspended := p.view.Cluster.Frozen != nil || s.Paused != nil || s.FailedReload != nil || stopPending
	limitsPlacement := s.Spec.Placement.MaxPerNode != 0 || s.Spec.Placement.OnePer != ""
	actsOnAllMembers := s.Spec.UpdateStrategy.Type == spec.Recreate || s.Spec.Failover != nil
	return !suspended && !limitsPlacement && !actsOnAllMembers
}

// abridge returns the members that a plan must see, and the gaps between them.
func (k *skim) abridge(blocks []*state.Block) (members []*state.Member, gaps []gap) {
	classes := make([]memberClass, len(blocks))
	for i, b := range blocks {
		if q := k.quiet[b.First]; q.block == b {
			classes[i] = q.class
		}
	}

	for i, b := range blocks {
		quiet := classes[i] != memberClass{}
		adjoinsTwo := i > 0 && i+1 < len(blocks) && blocks[i+1].First-blocks[i-1].First == 2*state.BlockSize
		inner := quiet && adjoinsTwo && classes[i-1] == classes[i] && classes[i+1] == classes[i]
		switch last := len(gaps) - 1; {
		case !inner:
			members = append(members, b.Members()...)
		case last >= 0 && gaps[last].end == b.First:
			gaps[last].end += state.BlockSize
		default:
			gaps = append(gaps, gap{b.First, b.First + state.BlockSize, classes[i]})
		}
	}
	return members, gaps
}

// forget makes the next plan examine an ordinal's block.
func (k *skim) forget(ordinal int) { delete(k.quiet, state.FirstOfBlock(ordinal)) }

// skimSet is planner.set for a Memory. It returns false if it skipped too much. The whole plan is then invalid, and k is reset.
func (p *planner) skimSet(s *state.Set, k *skim) bool {
	before, blocks := p.out, p.view.Blocks(s.Meta.Namespace, s.Meta.Name)
	members, gaps := k.abridge(blocks)
	w := newSetPlan(s, members, gaps)
	p.steps(w)

	touched := touchedOrdinals(s, p.out.Commands[len(before.Commands):], p.out.Waits[len(before.Waits):])
	mayAffect := func(g gap) bool { return touched[g.first-1] || touched[g.end] || (g.class.unproven && w.trials) }
	if slices.ContainsFunc(gaps, mayAffect) {
		*k = skim{}
		return false
	}

	if k.quiet == nil || (w.trials && !k.trials) {
		k.quiet = map[int]quietBlock{}
	}
	k.trials = w.trials
	for _, b := range blocks {
		if k.quiet[b.First].block != b {
			k.quiet[b.First] = p.classifyBlock(w, b)
		}
	}
	for ordinal := range touched {
		k.forget(ordinal)
	}
	return true
}

// touchedOrdinals returns the members that commands or waits of a set are about.
func touchedOrdinals(s *state.Set, commands []state.Command, waits []Wait) map[int]bool {
	touched := map[int]bool{}
	for _, c := range commands {
		if ordinal := state.TraitsOf(c).Ordinal; ordinal != nil {
			touched[*ordinal] = true
		}
	}
	for _, w := range waits {
		if set, ordinal, ok := spec.SplitMember(w.Subject); ok && set == s.Meta.Name {
			touched[ordinal] = true
		}
	}
	return touched
}

// classifyBlock returns b with its class, or zero if its members differ or need attention.
func (p *planner) classifyBlock(w *setPlan, b *state.Block) quietBlock {
	members := b.Members()
	class := p.classOf(w, members[0])
	if len(members) < state.BlockSize || class == (memberClass{}) {
		return quietBlock{}
	}
	if slices.ContainsFunc(members, func(m *state.Member) bool { return p.classOf(w, m) != class }) {
		return quietBlock{}
	}
	return quietBlock{b, class}
}

func (p *planner) classOf(w *setPlan, m *state.Member) memberClass {
	if !p.isQuiet(w, m) {
		return memberClass{}
	}
	class := memberClass{
		desired: m.Desired, revision: m.Revision, next: w.set.NextRevision(m), role: m.Seen.Role, wanted: w.set.Wants(m.Ordinal),
		follows: w.set.Follows(m), behind: w.set.Behind(m), hasData: p.view.HasPosition(w.set, m),
	}
	if m.Desired != state.DesiredRun {
		return class
	}
	class.due = p.due(w, m)
	class.unproven = !p.view.Proven(w.set, m, p.now)
	if (class.unproven && w.trials) || (class.due && !p.keepsAddress(w, m)) {
		return memberClass{}
	}
	return class
}

// isQuiet reports whether m needs nothing until its turn, however much time passes: it is available, or it is assigned
// and was never started, or it is down because the whole set is stopped.
func (p *planner) isQuiet(w *setPlan, m *state.Member) bool {
	n := p.view.Node(m.Node)
	nodeQuiet := n != nil && n.State == spec.NodeReady && !n.Draining && p.factsOf(m.Node) == nodeFacts{}
	hasOperation := m.Stopped != nil || m.Move != nil || m.Held || m.Asked != nil || m.ReloadDue()
	if !nodeQuiet || hasOperation || acceptedAsLost(w.set, m) {
		return false
	}

	switch m.Desired {
	case state.DesiredRun:
		return p.whyReloadFailed(w, m) == "" && p.view.Available(w.set, m, p.now) && m.Seen.Started && m.Seen.Steady && !m.Unproven()
	case state.DesiredReserved:
		return m.Epoch == 0 && !n.Cordoned && p.view.Misplaced(w.set, m) == "" && p.view.AbandonedVolume(w.set, m) == ""
	case state.DesiredStop:
		return m.Down() && (w.set.Stopped != nil || p.view.Cluster.Stopping)
	case state.DesiredGone:
	}
	return false
}

// keepsAddress reports whether m's next start has the address and ports of its present one, and so depends on no other set.
func (p *planner) keepsAddress(w *setPlan, m *state.Member) bool {
	return !p.entersPool(w, m) && p.newAddress(w, m) == "" && hasPorts(m, p.revisionPorts(w.set, w.set.NextRevision(m)))
}
