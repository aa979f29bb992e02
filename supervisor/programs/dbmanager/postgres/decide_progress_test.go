package postgres

import (
	"slices"
	"testing"
	"time"

	"supd/supervisor/programs/dbmanager/manager"
)

func TestOnlyANewReplyCountsAReplica(t *testing.T) {
	t.Parallel()
	var w replyWatch
	w.answering([]string{"a@1", "b@1"}, time.Second)
	if got := w.answering([]string{"a@1", "b@1", "b@2", "b@3"}, time.Second+replyLimit); !slices.Equal(got, []string{"b"}) {
		t.Errorf("got %v, want only b", got)
	}
}

func TestAReplayHangsOnlyIfItIgnoresNewWAL(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		later replicaFacts
		want  string
	}{
		"new WAL":              {replicaFacts{streaming: true, awaitsWAL: true, position: 1, flushed: 9}, "replay"},
		"an incomplete record": {replicaFacts{streaming: true, awaitsWAL: true, position: 1, flushed: 5}, ""},
		"a slow replay":        {replicaFacts{streaming: true, awaitsWAL: true, position: 2, flushed: 9}, ""},
		"a conflicting query":  {replicaFacts{streaming: true, position: 1, flushed: 9}, ""},
	} {
		var s replayStall
		s.hungPart(replicaFacts{streaming: true, awaitsWAL: true, position: 1, flushed: 5}, time.Second)
		if got := s.hungPart(c.later, time.Second+replayLimit); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestAPrimaryCountsEachReplicaThatReplies(t *testing.T) {
	t.Parallel()
	seen := parsePrimary(Row{"position": "9", "free": "50", "replies": "a@1 b@1"}, manager.Refusal{})
	expect(t, "two replicas", decidePrimary(seen, nil, new(serverState), boot).report.String(), "role=primary position=9 replicas=2")
}
