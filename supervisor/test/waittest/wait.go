// Package waittest says, for tests only, how long they wait, and which of them are left to make test-long. A machine that is busy
// with other work gets to everything, but late.
package waittest

import (
	"context"
	"testing"
	"time"
)

// Patience ends the wait for what never comes. It decides nothing: what a test wants to know by time it measures itself.
const Patience = 5 * time.Minute

// Context ends with the test, or when its patience does.
func Context(t testing.TB) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), Patience)
	t.Cleanup(cancel)
	return ctx
}

// Until tries f until it gives nil.
func Until(t testing.TB, what string, f func() error) {
	t.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	late := time.After(Patience)
	for {
		err := f()
		if err == nil {
			return
		}
		select {
		case <-tick.C:
		case <-late:
			t.Fatalf("%s: %v", what, err)
		}
	}
}
