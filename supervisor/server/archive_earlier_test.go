package server_test

import (
	"slices"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
)

func (s archivedWeb) wantProblem(when, reason string, want bool) {
	s.t.Helper()
	problems, err := s.api.Problems(s.t.Context(), "shop")
	if err != nil {
		s.t.Fatal(err)
	}
	if got := slices.ContainsFunc(problems.Items, func(p api.Problem) bool { return p.Reason == reason }); got != want {
		s.t.Errorf("%s: got %s = %t, want %t", when, reason, got, want)
	}
}

func TestAnEndedLineageIsExaminedTwiceADay(t *testing.T) {
	t.Parallel()
	s := newFilledWeb(t)
	old := s.status()
	s.run(spec.ArchiveCheck, "another history", state.ArchiveReport{Needs: state.NeedsLineage})
	s.run(spec.ArchiveBase, "", state.ArchiveReport{})
	due := func() int { return len(s.set().Archive.LineagesToExamine(state.BackupRun{StartedAt: s.Now()})) }
	examineAfter := func(pause time.Duration, found ...spec.RecoveryWindow) {
		s.Advance(pause)
		s.Settle()
		before, report := due(), s.covering(s.Now(), 0)
		report.Ended = &[]state.LineageFindings{{ID: old.Lineage, Windows: found}}
		s.run(spec.ArchiveCheck, "", report)
		if before != 1 || due() != 0 {
			t.Errorf("after %s, got %d due lineages before the check and %d after it, want 1 and 0", pause, before, due())
		}
	}

	examineAfter(time.Second, *old.Window)
	s.wantProblem("with the whole window", "ArchiveEarlierLoss", false)
	examineAfter(12 * time.Hour)
	s.wantProblem("without the window", "ArchiveEarlierLoss", true)
	if got := s.status().Earlier[0].Window; !got.From.IsZero() {
		t.Errorf("got the window %+v, want none", got)
	}
	examineAfter(24 * time.Hour)
	s.wantProblem("a day later", "ArchiveEarlierLoss", false)
}
