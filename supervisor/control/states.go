package control

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"supd/supervisor/spec"
)

// keptDigests is how many of a node's most recent digests are compared.
const keptDigests = 4

// digestWait is how long the leader waits for the other nodes' digests of an index before it reports a difference. Each
// node computes its own and sends it with its next heartbeat.
const digestWait = 5 * time.Second

// position is a log index and a digest format. Only digests at the same position are comparable.
type position struct {
	index uint64
	form  string
}

// states holds the nodes' digests and the results of comparing them, in one term.
type states struct {
	digests map[string][]spec.Digest // by node, the newest last
	first   map[position]time.Time   // when the first digest for a position arrived
	checks  map[string]spec.StateCheck
}

func newStates() states {
	return states{digests: map[string][]spec.Digest{}, first: map[position]time.Time{}, checks: map[string]spec.StateCheck{}}
}

// hear records a node's digests. A node that sends none, as after its start, keeps the earlier ones.
func (s *states) hear(node string, reported []spec.Digest, now time.Time) {
	if len(reported) == 0 {
		return
	}
	reported = reported[max(0, len(reported)-keptDigests):]
	s.digests[node] = reported
	for _, d := range reported {
		if p := (position{d.Index, d.Form}); s.first[p].IsZero() {
			s.first[p] = now
		}
	}
}

// check compares the digests. It returns the new differences, and whether the last one has just been resolved. It drops
// nodes that are no longer in the log.
func (s *states) check(known func(node string) bool, now time.Time) (found []*spec.StateDifference, healed bool) {
	gone := func(node string) bool { return !known(node) }
	maps.DeleteFunc(s.digests, func(node string, _ []spec.Digest) bool { return gone(node) })
	before := maps.Clone(s.checks)
	maps.DeleteFunc(s.checks, func(node string, _ spec.StateCheck) bool { return gone(node) })

	reported := map[position]bool{}
	for _, list := range s.digests {
		for _, d := range list {
			reported[position{d.Index, d.Form}] = true
		}
	}
	maps.DeleteFunc(s.first, func(p position, _ time.Time) bool { return !reported[p] })

	s.checks = compareStates(s.checks, s.digests, func(p position) bool { return now.Sub(s.first[p]) >= digestWait })
	was, is := differences(before), differences(s.checks)
	for _, d := range is {
		if !slices.ContainsFunc(was, d.Same) {
			found = append(found, d)
		}
	}
	return found, len(was) > 0 && len(is) == 0
}

// differences returns the distinct differences in checks.
func differences(checks map[string]spec.StateCheck) (out []*spec.StateDifference) {
	for _, node := range slices.Sorted(maps.Keys(checks)) {
		if d := checks[node].Differs; d != nil && !slices.ContainsFunc(out, d.Same) {
			out = append(out, d)
		}
	}
	return out
}

// compareStates returns how each node's state compares with the others'. An earlier result holds until a newer position
// overrides it. Digests that differ are judged only when their position is due.
func compareStates(before map[string]spec.StateCheck, digests map[string][]spec.Digest, due func(position) bool) map[string]spec.StateCheck {
	at := map[position]map[string]spec.Digest{}
	for node, list := range digests {
		for _, d := range list {
			p := position{d.Index, d.Form}
			if at[p] == nil {
				at[p] = map[string]spec.Digest{}
			}
			at[p][node] = d
		}
	}

	out := maps.Clone(before)
	if out == nil {
		out = map[string]spec.StateCheck{}
	}
	for _, p := range slices.SortedFunc(maps.Keys(at), func(a, b position) int {
		return cmp.Or(cmp.Compare(a.index, b.index), strings.Compare(a.form, b.form))
	}) {
		compareAt(out, p, at[p], due)
	}
	return out
}

// compareAt compares the digests of one position, and writes the result to checks.
func compareAt(checks map[string]spec.StateCheck, p position, have map[string]spec.Digest, due func(position) bool) {
	groups := groupByDigest(have)
	if len(have) < 2 || (len(groups) > 1 && !due(p)) {
		return
	}
	if len(groups[0]) > len(have)/2 {
		note(checks, p, have, groups)
		return
	}
	// There is no majority. Try without the nodes that had diverged at an earlier position: they keep that result,
	// because a state does not repair itself.
	maps.DeleteFunc(have, func(node string, _ spec.Digest) bool {
		d := checks[node].Differs
		return d != nil && len(d.Majority) > 0
	})
	if len(have) > 1 {
		note(checks, p, have, groupByDigest(have))
	}
}

// groupByDigest puts nodes with the same digest together, the largest group first.
func groupByDigest(have map[string]spec.Digest) (groups [][]string) {
next:
	for _, node := range slices.Sorted(maps.Keys(have)) {
		for i, g := range groups {
			if len(have[g[0]].Differs(have[node])) == 0 {
				groups[i] = append(g, node)
				continue next
			}
		}
		groups = append(groups, []string{node})
	}
	slices.SortStableFunc(groups, func(a, b []string) int { return len(b) - len(a) })
	return groups
}

// note writes each node's result for one position to checks.
func note(checks map[string]spec.StateCheck, p position, have map[string]spec.Digest, groups [][]string) {
	d := &spec.StateDifference{Index: p.index}
	diverged := groups
	if len(groups[0]) > len(have)/2 {
		d.Majority, diverged = groups[0], groups[1:]
	}
	for _, g := range diverged {
		d.Nodes = append(d.Nodes, g...)
	}
	for _, g := range groups[1:] {
		d.Parts = append(d.Parts, have[groups[0][0]].Differs(have[g[0]])...)
	}
	slices.Sort(d.Nodes)
	slices.Sort(d.Parts)
	d.Parts = slices.Compact(d.Parts)

	for node := range have {
		was := checks[node]
		if p.index < was.Index {
			continue
		}
		c := spec.StateCheck{Index: p.index}
		if slices.Contains(d.Nodes, node) {
			mine := *d
			if mine.Same(was.Differs) {
				mine.Index = was.Differs.Index
			}
			c.Differs = &mine
		}
		checks[node] = c
	}
}

// compare compares the nodes' states until the term ends.
func (c *Control) compare(ctx context.Context, t *term) error {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}

		v := c.opts.Store.View()
		t.mu.Lock()
		found, healed := t.states.check(func(node string) bool { return v.Node(node) != nil }, time.Now())
		t.mu.Unlock()

		for _, d := range found {
			if len(d.Majority) > 0 {
				c.log.Error("replicated state differs from the majority", "nodes", d.Nodes, "majority", d.Majority, "index", d.Index, "parts", d.Parts)
			} else {
				c.log.Error("replicated state differs between nodes, and no majority agrees", "nodes", d.Nodes, "index", d.Index, "parts", d.Parts)
			}
		}
		if healed {
			c.log.Info("replicated state is consistent across nodes again", "index", v.Index)
		}
	}
}
