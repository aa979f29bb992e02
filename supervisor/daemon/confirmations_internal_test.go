package daemon

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// A response from the leader confirms a View, but only after the node has applied the log up to that response.
func TestConfirmations(t *testing.T) {
	t.Parallel()
	began := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	at := func(s int) time.Time { return began.Add(time.Duration(s) * time.Second) }
	file := filepath.Join(t.TempDir(), "heard")
	h := newConfirmations(file, began, slog.New(slog.DiscardHandler))
	expect := func(about string, now int, applied uint64, reason string, since int) {
		t.Helper()
		old := h.facts("n1", at(now), applied).View()
		if old == nil {
			old = &spec.Unconfirmed{Since: at(since)}
		}
		if old.Reason != reason || !old.Since.Equal(at(since)) {
			t.Errorf("%s: got %+v, want %q since %v", about, old, reason, at(since))
		}
	}
	expect("just after the start", 1, 5, "", 0)
	expect("without a leader since the start", 10, 5, spec.ReasonNoLeader, 0)
	h.record(at(11), client.HeartbeatAnswer{Index: 7}, 6)
	expect("after a response whose entries are not applied yet", 12, 6, spec.ReasonBehind, 0)
	expect("after those entries are applied", 13, 7, "", 0)
	expect("without a leader since that response", 20, 7, spec.ReasonNoLeader, 11)
	h.record(at(30), client.HeartbeatAnswer{Index: 8, Doubts: []client.Doubt{{Node: "n2", Reason: spec.ReasonKeeperDown, Since: at(22)}}}, 8)
	if got := h.facts("n1", at(31), 8).Node(&state.Node{Name: "n2", State: spec.NodeReady}); got == nil || got.Reason != spec.ReasonKeeperDown || !got.Since.Equal(at(22)) {
		t.Errorf("the doubt about a node without a keeper is %+v, want KeeperDown with the leader's time", got)
	}
	if a, b := h.of("n1"), h.of("n2"); !a.Equal(at(30)) || !b.Equal(at(22)) {
		t.Errorf("n1 was last confirmed at %v and n2 at %v, want %v and %v", a, b, at(30), at(22))
	}
	if _, err := os.Stat(file); err == nil {
		t.Error("recording a response wrote the file, so a hung disk would block heartbeats")
	}
	h.save()
	h = newConfirmations(file, at(50), slog.New(slog.DiscardHandler))
	expect("after a restart", 50, 8, spec.ReasonNoLeader, 30)
}
