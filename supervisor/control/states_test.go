package control

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/supervisor/spec"
)

// digest parses "INDEX WORD" or "INDEX FORM/WORD". Nodes with the same word have the same state.
func digest(t *testing.T, s string) (d spec.Digest) {
	t.Helper()
	var word string
	if _, err := fmt.Sscanf(s, "%d %s", &d.Index, &word); err != nil {
		t.Fatalf("%q: %v", s, err)
	}
	d.Form = "f"
	if form, rest, ok := strings.Cut(word, "/"); ok {
		d.Form, word = form, rest
	}
	d.Parts = map[string]string{"cluster": "c", "member": word}
	return d
}

// describeCheck formats a check as "5", "5: a astray of b+c at 5 in PART" or "5: a+b split at 5 in PART".
func describeCheck(c spec.StateCheck) string {
	out := fmt.Sprint(c.Index)
	if x := c.Differs; x != nil {
		out += ": " + strings.Join(x.Nodes, "+")
		if len(x.Majority) > 0 {
			out += " astray of " + strings.Join(x.Majority, "+")
		} else {
			out += " split"
		}
		out += fmt.Sprintf(" at %d in %s", x.Index, strings.Join(x.Parts, ","))
	}
	return out
}

func TestCompareStates(t *testing.T) {
	t.Parallel()
	diverged := func(node string, index uint64, majority ...string) map[string]spec.StateCheck {
		return map[string]spec.StateCheck{node: {Index: index, Differs: &spec.StateDifference{
			Index: index, Nodes: []string{node}, Majority: majority, Parts: []string{"member"},
		}}}
	}
	for _, c := range []struct {
		name     string
		before   map[string]spec.StateCheck
		reported map[string]string // the digests that each node has reported
		unripe   uint64
		want     map[string]string
	}{
		{"no node has reported", nil, map[string]string{}, 0, map[string]string{}},
		{"a single digest is not compared", nil, map[string]string{"a": "5 x"}, 0, map[string]string{}},
		{"all digests agree", nil, map[string]string{"a": "5 x", "b": "5 x", "c": "5 x"}, 0, map[string]string{"a": "5", "b": "5", "c": "5"}},
		{"the nodes have no index in common", nil, map[string]string{"a": "5 x", "b": "6 x"}, 0, map[string]string{}},
		{"different formats are not compared", nil, map[string]string{"a": "5 x", "b": "5 x", "c": "5 new/y"}, 0, map[string]string{"a": "5", "b": "5"}},
		{"each format is compared separately", nil, map[string]string{"a": "5 x", "b": "5 x", "c": "5 new/y", "d": "5 new/z"}, 0, map[string]string{
			"a": "5", "b": "5", "c": "5: c+d split at 5 in member", "d": "5: c+d split at 5 in member",
		}},
		{"one node diverges", nil, map[string]string{"a": "5 x", "b": "5 y", "c": "5 x"}, 0, map[string]string{
			"a": "5", "b": "5: b astray of a+c at 5 in member", "c": "5",
		}},
		{"two nodes diverge differently", nil, map[string]string{"a": "5 x", "b": "5 y", "c": "5 x", "d": "5 z", "e": "5 x"}, 0, map[string]string{
			"a": "5", "b": "5: b+d astray of a+c+e at 5 in member", "c": "5", "d": "5: b+d astray of a+c+e at 5 in member", "e": "5",
		}},
		{"two nodes differ without a majority", nil, map[string]string{"a": "5 x", "b": "5 y"}, 0, map[string]string{
			"a": "5: a+b split at 5 in member", "b": "5: a+b split at 5 in member",
		}},
		{"two pairs differ without a majority", nil, map[string]string{"a": "5 x", "b": "5 y", "c": "5 x", "d": "5 y"}, 0, map[string]string{
			"a": "5: a+b+c+d split at 5 in member", "b": "5: a+b+c+d split at 5 in member",
			"c": "5: a+b+c+d split at 5 in member", "d": "5: a+b+c+d split at 5 in member",
		}},
		{"a difference waits for the other nodes' digests", nil, map[string]string{"a": "4 x,5 x", "b": "4 x,5 y"}, 5, map[string]string{"a": "4", "b": "4"}},
		{"an agreement does not wait", nil, map[string]string{"a": "5 x", "b": "5 x"}, 5, map[string]string{"a": "5", "b": "5"}},
		{
			"a later index without a majority keeps the earlier result", nil,
			map[string]string{"a": "5 x,6 x", "b": "5 x", "c": "5 y,6 y"},
			0,
			map[string]string{"a": "5", "b": "5", "c": "5: c astray of a+b at 5 in member"},
		},
		{
			"a lasting difference keeps its first index", diverged("c", 3, "a", "b"),
			map[string]string{"a": "5 x", "b": "5 x", "c": "5 y"},
			0,
			map[string]string{"a": "5", "b": "5", "c": "5: c astray of a+b at 3 in member"},
		},
		{
			"a result holds until the node reports a newer index", diverged("c", 3, "a", "b"),
			map[string]string{"a": "5 x", "b": "5 x"},
			0,
			map[string]string{"a": "5", "b": "5", "c": "3: c astray of a+b at 3 in member"},
		},
		{
			"a newer matching digest clears the difference", diverged("c", 3, "a", "b"),
			map[string]string{"a": "3 x,5 x", "b": "3 x,5 x", "c": "5 x"},
			0,
			map[string]string{"a": "5", "b": "5", "c": "5"},
		},
		{
			"a diverged leader is reported like any other node", nil,
			map[string]string{"leader": "5 y", "b": "5 x", "c": "5 x"},
			0,
			map[string]string{"leader": "5: leader astray of b+c at 5 in member", "b": "5", "c": "5"},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			reported := map[string][]spec.Digest{}
			for node, list := range c.reported {
				for d := range strings.SplitSeq(list, ",") {
					reported[node] = append(reported[node], digest(t, d))
				}
			}
			got := map[string]string{}
			for node, check := range compareStates(c.before, reported, func(p position) bool { return p.index != c.unripe }) {
				got[node] = describeCheck(check)
			}
			if !maps.Equal(got, c.want) {
				t.Errorf("for the digests %v, got %v, want %v", c.reported, got, c.want)
			}
		})
	}
}

// A difference is reported once, when it is due. A node that is removed from the log is dropped.
func TestStateDifferenceIsReportedOnce(t *testing.T) {
	t.Parallel()
	s, now := newStates(), time.Unix(1000, 0)
	nodes := []string{"a", "b", "c"}
	known := func(n string) bool { return slices.Contains(nodes, n) }
	report := func(index uint64, words ...string) {
		for i, w := range words {
			s.hear(string(rune('a'+i)), []spec.Digest{digest(t, fmt.Sprint(index, " ", w))}, now)
		}
	}
	expect := func(what string, found int, healed bool, checks map[string]string) {
		t.Helper()
		f, h := s.check(known, now)
		got := map[string]string{}
		for n, c := range s.checks {
			got[n] = describeCheck(c)
		}
		if len(f) != found || h != healed || !maps.Equal(got, checks) {
			t.Errorf("%s: got %d differences, healed=%t and %v; want %d, %t and %v", what, len(f), h, got, found, healed, checks)
		}
	}
	report(10, "x", "x", "x")
	expect("all nodes agree", 0, false, map[string]string{"a": "10", "b": "10", "c": "10"})
	report(20, "x", "y", "x")
	expect("before the difference is due", 0, false, map[string]string{"a": "10", "b": "10", "c": "10"})
	now = now.Add(digestWait)
	diverged := map[string]string{"a": "20", "b": "20: b astray of a+c at 20 in member", "c": "20"}
	expect("when the difference is due", 1, false, diverged)
	expect("at the next check", 0, false, diverged)
	report(30, "x", "y", "x")
	now = now.Add(digestWait)
	diverged = map[string]string{"a": "30", "b": "30: b astray of a+c at 20 in member", "c": "30"}
	expect("at a later index", 0, false, diverged)
	s.hear("b", nil, now)
	expect("after the node has restarted", 0, false, diverged)
	report(40, "x", "x", "x")
	expect("after the repair", 0, true, map[string]string{"a": "40", "b": "40", "c": "40"})
	nodes = []string{"a", "c"}
	expect("after the node is forgotten", 0, false, map[string]string{"a": "40", "c": "40"})
	if len(s.digests) != 2 || len(s.first) != 1 {
		t.Errorf("kept the digests of %d nodes and %d positions, want 2 and 1", len(s.digests), len(s.first))
	}
}
