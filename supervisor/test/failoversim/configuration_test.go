package failoversim

import (
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/explain"
)

func TestAPrimaryThatLowersALimitRestartsFirstAndKeepsItsRole(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	before := w.member(2).Epoch
	for ordinal := range 3 {
		w.hostOf(ordinal).database().pendingRestart = []string{"max_connections" + state.LoweredMark}
	}
	w.wait(t, 3*time.Second)

	w.must(t, &state.Restart{Namespace: ns, Set: name})
	w.until(t, "all members were restarted", w.protected)
	w.wantPrimary(t, 0)
	if first := w.member(0).Epoch; first <= before || first > w.member(1).Epoch || first > w.member(2).Epoch {
		t.Errorf("got %s, want the primary to have restarted before both replicas", w.describe())
	}
}

func TestFilesThatDifferFromThePrimarysAreReported(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	report := func(ordinal int, digests string) []string {
		w.hostOf(ordinal).database().notices = state.NoticeList("").With(state.FilesNotice, digests)
		w.wait(t, 3*time.Second)
		return explain.DriftWarnings(w.view(), ns, name)
	}

	report(0, "a b")
	if got := report(1, "a b"); len(got) > 0 {
		t.Errorf("got %q, want no warning for an equal replica and a silent one", got)
	}
	if got := report(2, "a c"); len(got) != 1 || !strings.Contains(got[0], "other settings from ALTER SYSTEM than db-2.") {
		t.Errorf("got %q, want one warning about the settings of db-2", got)
	}
	if got := report(0, "d b"); len(got) != 2 || !strings.Contains(got[0], "pg_ident.conf than db-1 and db-2.") {
		t.Errorf("got %q, want a further warning about the rules of both replicas", got)
	}
	w.wantProblem(t, api.SeverityWarning, "have different access rules")
}
