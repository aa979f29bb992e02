package state_test

import (
	"testing"

	"supd/raftstore/state"
)

// TestAnOlderCopyOfANodeIsRefused: the count of a node's lives only grows, also past a node of a
// version that counts none.
func TestAnOlderCopyOfANodeIsRefused(t *testing.T) {
	t.Parallel()
	v := leveled(t, map[string]state.Level{"a": state.OwnLevel()})
	for i, c := range []struct {
		run    string
		life   uint64
		reason string
		known  uint64
	}{
		{"r1", 3, "", 3},
		{"r2", 3, "", 3}, // the same life may begin another run
		{"r3", 0, "", 3},
		{"r4", 2, state.OldCopy, 3},
		{"r5", 4, "", 4},
	} {
		next, res := v.Apply(v.Index+1, state.Entry{At: at(9), Cmd: &state.RegisterNode{Node: state.Node{Name: "a", ID: "a.1", Run: c.run, Life: c.life}}})
		reason := ""
		if res.Err != nil {
			reason = res.Err.Reason
		}
		if reason != c.reason || next.Node("a").Life != c.known {
			t.Errorf("%d: %q, life %d known; want %q, %d", i, reason, next.Node("a").Life, c.reason, c.known)
		}
		v = next
	}
}
