package trust

import (
	"testing"

	"supd/raftstore/state"
)

func TestRotationDue(t *testing.T) {
	t.Parallel()
	now := state.Cluster{}.CreatedAt.Add(10 * rotateGossipAfter)
	for name, x := range map[string]struct {
		c   state.Cluster
		due bool
	}{
		"no cluster":                      {state.Cluster{CreatedAt: now.Add(-2 * rotateGossipAfter)}, false},
		"a young cluster":                 {state.Cluster{ID: "c", CreatedAt: now.Add(-rotateGossipAfter + 1)}, false},
		"an old cluster":                  {state.Cluster{ID: "c", CreatedAt: now.Add(-rotateGossipAfter)}, true},
		"an old cluster with a new key":   {state.Cluster{ID: "c", CreatedAt: now.Add(-2 * rotateGossipAfter), GossipKeyAt: now.Add(-1)}, false},
		"a key that was rotated long ago": {state.Cluster{ID: "c", CreatedAt: now.Add(-3 * rotateGossipAfter), GossipKeyAt: now.Add(-rotateGossipAfter)}, true},
		"a cluster of unknown age":        {state.Cluster{ID: "c"}, false},
	} {
		if got := rotationDue(x.c, now); got != x.due {
			t.Errorf("%s: rotationDue = %t, want %t", name, got, x.due)
		}
	}
}
