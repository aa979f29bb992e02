package main

import (
	"slices"
	"strings"
	"testing"
)

func TestHideTokens(t *testing.T) {
	t.Parallel()
	want := []string{"run", "--token=supd-join-v1.12.34", "--join", "10.0.0.1"}
	var args []string
	for _, a := range want {
		args = append(args, strings.Clone(a)) // unlike literals, the copies are writable, as real arguments are
	}
	if got := hideTokens(args); !slices.Equal(got, want) {
		t.Errorf("the program gets %q, want %q", got, want)
	}
	if shown := []string{"run", "--token=" + strings.Repeat("x", 18), "--join", "10.0.0.1"}; !slices.Equal(args, shown) {
		t.Errorf("other users see %q, want %q", args, shown)
	}
}
