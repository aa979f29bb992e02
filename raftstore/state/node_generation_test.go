package state_test

import (
	"testing"

	"supd/raftstore/state"
)

// A node's generation counter only grows, even after a registration from a version that has no counter.
func TestAnOlderCopyOfANodeIsRefused(t *testing.T) {
	t.Parallel()
	v := leveled(t, map[string]state.Level{"a": state.OwnLevel()})
	for i, c := range []struct {
		run    string
		count  uint64
		reason string
		known  uint64
	}{
		{"r1", 3, "", 3},
		{"r2", 3, "", 3}, // another run may have the same count
		{"r3", 0, "", 3},
		{"r4", 2, state.OldCopy, 3},
		{"r5", 4, "", 4},
	} {
		next, res := v.Apply(v.Index+1, state.Entry{At: at(9), Cmd: &state.RegisterNode{Node: state.Node{Name: "a", ID: "a.1", Run: c.run, Life: c.count}}})
		reason := ""
		if res.Err != nil {
			reason = res.Err.Reason
		}
		if reason != c.reason || next.Node("a").Life != c.known {
			t.Errorf("registration %d: got the refusal %q and the count %d, want %q and %d", i, reason, next.Node("a").Life, c.reason, c.known)
		}
		v = next
	}
}
