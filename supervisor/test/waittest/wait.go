// Package waittest defines how long tests wait, and which tests make test leaves out. The limits are generous, because
// a busy machine completes everything, but late.
package waittest

import (
	"context"
	"testing"
	"time"
)

// Patience limits how long a test waits for a condition. A test that checks a duration must measure it itself.
const Patience = 5 * time.Minute

// Context returns a context that ends with the test, or after Patience.
func Context(t testing.TB) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), Patience)
	t.Cleanup(cancel)
	return ctx
}

// Until retries f until it returns nil, and fails the test after Patience.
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
