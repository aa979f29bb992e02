package uplink

import (
	"slices"
	"testing"

	"supd/raftstore/state"
)

func TestWithdrawalsLastUntilTheViewHasCaughtUp(t *testing.T) {
	t.Parallel()
	w := &Withdrawals{changed: make(chan struct{}, 1)}
	want := func(situation string, index uint64, services ...string) {
		t.Helper()
		if got := w.In(&state.View{Index: index}); !slices.Equal(got, services) {
			t.Errorf("%s: got %q, want %q", situation, got, services)
		}
	}
	wantNotice := func(situation string, expected bool) {
		t.Helper()
		if got := len(w.Changed()) > 0; got != expected {
			t.Fatalf("%s: got a notice: %t, want %t", situation, got, expected)
		}
		if expected {
			<-w.Changed()
		}
	}

	w.noteLease(10)
	wantNotice("an ordinary lease", false)
	want("the View is behind an ordinary lease", 5)

	w.noteRefusal([]string{"default/rw"})
	wantNotice("a refusal", true)
	want("the disk hangs", 10, "default/rw")

	w.noteLease(20)
	wantNotice("the first lease after a refusal", true)
	want("the disk works again, but the View is still old", 19, "default/rw")

	w.noteLease(30)
	want("the View has caught up with the first lease", 20)

	w.noteRefusal([]string{"default/rw"})
	w.noteRefusal(nil)
	want("the primary has got its role back while the disk hangs", 20)
}
