package ui

import (
	"testing"

	"supd/supervisor/client"
)

func TestOverviewHasOneEntryForOldVolumes(t *testing.T) {
	t.Parallel()
	about := func(set, reason string) cause {
		return cause{Problem: client.Problem{Reason: reason, Object: client.Ref{Name: set}}}
	}

	got := mergeOldVolumes([]cause{about("db", "OldVolumes"), about("web", "CrashLoop"), about("queue", "OldVolumes")})
	if len(got) != 2 || got[0].Reason != "CrashLoop" || got[1].Message != "see the pages of db, queue" || got[1].Namespace() != "" {
		t.Errorf("got %+v, want the crash and one entry for both sets", got)
	}
}
