package main

import (
	"testing"

	"supd/supervisor/spec"
)

func TestWaitEndsWhenItsDrainHasEnded(t *testing.T) {
	t.Parallel()
	uncordoned, plain := new(spec.Node), new(spec.Node)
	plain.Spec.Draining, plain.Status.Drained = true, true
	for _, n := range []*spec.Node{uncordoned, plain} {
		if v, err := judgeDrainMove(t.Context(), nil, n); v.done || spec.CodeOf(err) != spec.CodeRefused {
			t.Errorf("%+v: verdict %+v, %v, want a refusal, because follow retries a conflict", n.Spec, v, err)
		}
	}
}
