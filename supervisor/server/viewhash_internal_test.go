package server

import (
	"sync"
	"testing"

	"supd/raftstore/state"
)

// The hash is computed once for each View, regardless of the number of callers.
func TestViewHashIsComputedOnce(t *testing.T) {
	t.Parallel()
	var h viewHash
	v := state.New()
	var all sync.WaitGroup
	for range 10 {
		all.Go(func() {
			if got := h.get(v); got != hashOf(v.Digest()) {
				t.Errorf("the hash is %s, want %s", got, hashOf(v.Digest()))
			}
		})
	}
	all.Wait()
	next, _ := v.Apply(1, state.Entry{Cmd: &state.InitCluster{ID: "c", Incarnation: "1", Plan: "none", Zone: "cluster.local"}})
	if got := h.get(next); got != hashOf(next.Digest()) || got == hashOf(v.Digest()) || h.made != 2 {
		t.Errorf("the next View's hash is %s, want %s; %d hashes were computed, want 2", got, hashOf(next.Digest()), h.made)
	}
}
