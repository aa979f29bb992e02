package alert

import (
	"slices"

	"supd/supervisor/api"
	"supd/supervisor/core/explain"
	"supd/supervisor/sys/xslices"
)

// group is the entries that one message reports. The first is their cause, or the worst of those with one key.
type group struct {
	key     string
	entries []api.Problem
}

// groupsOf sorts the entries of a status into groups. A node's entry takes in the entries of the sets that it affects,
// except for those that the receiver already knows under their own key.
func groupsOf(problems []api.Problem, isOpen func(key string) bool) []*group {
	var groups []*group
	byKey := map[string]*group{}
	add := func(key string, p api.Problem) {
		if byKey[key] == nil {
			byKey[key] = &group{key: key}
			groups = append(groups, byKey[key])
		}
		byKey[key].entries = append(byKey[key].entries, p)
	}

	isCause := func(p api.Problem) bool { return p.Object.Kind == api.RefNode && p.NeedsAttention() }
	causeOf := map[api.Ref]string{} // by set
	for _, p := range xslices.Filter(problems, isCause) {
		key := explain.KeyOf(p)
		add(key, p)
		for _, m := range p.Members {
			if set := explain.SetOf(m); causeOf[set] == "" {
				causeOf[set] = key
			}
		}
	}

	for _, p := range problems {
		switch key, cause := explain.KeyOf(p), causeOf[explain.SetOf(p.Object)]; {
		case isCause(p):
		case cause != "" && p.NeedsAttention() && !isOpen(key):
			add(cause, p)
		default:
			add(key, p)
		}
	}
	return groups
}

// parts names each way in which the group is at least as bad as the lowest severity: every severity that an entry has
// reached, and every member that shares an entry.
func (g *group) parts(lowest string) (parts []string) {
	for _, p := range g.entries {
		if rank(p.Severity) > rank(lowest) {
			continue
		}

		aspects := api.Severities()[rank(p.Severity) : rank(lowest)+1]
		if explain.ConcernsEachMember(p) {
			aspects = slices.Concat(aspects, xslices.Map(p.Members, func(m api.Ref) string { return m.Name }))
		}
		key := explain.KeyOf(p)
		for _, aspect := range aspects {
			parts = append(parts, key+" "+aspect)
		}
	}
	return union(parts, nil)
}

// rank is 0 for the worst severity.
func rank(severity string) int { return slices.Index(api.Severities(), severity) }

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}
