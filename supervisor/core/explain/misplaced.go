package explain

import (
	"cmp"
	"fmt"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/sys/human"
)

// misplacedReason returns the reason and the cause if the definition no longer allows m's node, or "".
func misplacedReason(v *state.View, s *state.Set, m *state.Member) (reason, why string) {
	if s == nil {
		return "", ""
	}
	switch why = v.Misplaced(s, m); {
	case why == "":
		return "", ""
	case v.HasVolumes(s, m.Ordinal):
		return spec.ReasonMisplacedData, why
	}
	return spec.ReasonMisplaced, why
}

// LeavesAtRestart reports whether a started member will move to another node when it restarts, because its placement has changed.
func LeavesAtRestart(v *state.View, s *state.Set, m *state.Member) bool {
	reason, _ := misplacedReason(v, s, m)
	return reason == spec.ReasonMisplaced && m.Epoch != 0
}

// PlacementWarnings names the members on nodes that the set's definition no longer allows, or warns that the definition
// allows no node at all.
func PlacementWarnings(v *state.View, ns, name string) []string {
	s := v.Set(ns, name)
	if s == nil || s.Deleting {
		return nil
	}

	found := map[string][]string{}
	because := ""
	for _, m := range v.SetMembers(ns, name) {
		if reason, why := misplacedReason(v, s, m); reason != "" && m.Epoch != 0 {
			found[reason] = append(found[reason], m.Name())
			because = cmp.Or(because, why)
		}
	}

	var then []string
	if free := found[spec.ReasonMisplaced]; len(free) > 0 {
		then = append(then, human.ShortList(free)+" will move to an allowed node when restarted ("+spec.WithNamespace("supctl restart "+name, ns)+")")
	}
	if tied := found[spec.ReasonMisplacedData]; len(tied) > 0 {
		stay := human.ListWithVerb(tied,
			"stays on the node that holds its data until you move it",
			"stay on the nodes that hold their data until you move them")
		then = append(then, stay+" ("+spec.WithNamespace("supctl move "+tied[0], ns)+")")
	}

	if len(then) > 0 {
		return []string{fmt.Sprintf("spec.placement: some members are running on nodes that are no longer allowed (%s). %s", because, strings.Join(then, ". "))}
	}
	return noNodeWarning(v, s.Spec.Placement)
}

func noNodeWarning(v *state.View, p spec.Placement) []string {
	if len(p.NodeSelector)+len(p.NodeAffinity) == 0 {
		return nil
	}
	for n := range v.Nodes() {
		if v.UnmatchedLabel(p.NodeSelector, n) == "" && p.AffinityAllows(n.Labels) {
			return nil
		}
	}
	return []string{"spec.placement: no node has the required labels, so no member can be assigned to a node. " +
		"To label a node, run: supctl node label NODE KEY=VALUE"}
}
