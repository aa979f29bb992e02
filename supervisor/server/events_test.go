package server_test

import (
	"fmt"
	"slices"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/spec"
)

func TestTimelineOfASet(t *testing.T) {
	t.Parallel()
	s := newShop()
	at := s.Now()
	s.put(func(set *spec.StatefulSet) { set.Metadata.Name = "web-two" })
	s.Do(&state.Restart{Namespace: "shop", Set: "web", Ordinals: []int{1}})
	s.rest()
	s.Sicken("shop", "web-0", "too late")
	events, _, err := client.List[spec.Event](t.Context(), s.clientOf(t, anyViewer), client.Events, client.ReadOptions{Namespace: "shop", Set: "web", Since: at, Until: at})
	var got []string
	for _, e := range events {
		got = append(got, fmt.Sprintf("%s/%s/%s", e.State, e.Cause, e.Node))
	}
	want := []string{"//", "Stopping/Restart/", "Stopped//node-2", "Starting//node-2", "Running//node-2", "Ready//"}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestStarts(t *testing.T) {
	t.Parallel()
	s := newShop()
	first := s.member("web-2")
	seen := first.Seen
	seen.Restarts = 2
	s.See(first, seen)
	s.roll()
	got, err := s.clientOf(t, anyViewer).Starts(t.Context(), "shop", "web-2")
	if err != nil || len(got) != 2 {
		t.Fatalf("got %+v, %v; want two starts", got, err)
	}
	if now := got[0]; now.Epoch != s.member("web-2").Epoch || now.EndedAt != nil || now.Node != "node-3" {
		t.Errorf("got the current start %+v, want it running on node-3 in the member's epoch", now)
	}
	if old := got[1]; old.Revision != "web-"+first.Revision || old.Restarts != 2 || old.Ended != "Rollout" || old.EndedAt == nil {
		t.Errorf("got the first start %+v, want it ended by a rollout after 2 restarts", old)
	}
}

// The events of a crash loop do not displace other events. The exception is a cluster with a node of the first release,
// because all nodes must compute the same state.
func TestCrashLoopKeepsOtherEvents(t *testing.T) {
	t.Parallel()
	for _, mixed := range []bool{false, true} {
		s := newShop()
		if mixed {
			s.Do(&state.RegisterNode{Node: state.Node{Name: "old", ID: "old.00000009", Run: "r", Machine: "m", HostIP: "127.0.0.1"}})
		}
		for i := range state.MaxEvents / 2 { // each observation causes two events
			s.See(s.member("web-0"), state.Observation{Phase: spec.MemberRunning, Restarts: i + 1, Ready: i%2 == 1})
		}
		if oldest := slices.Collect(s.View().Events())[0]; (oldest.Seq == 1) == mixed {
			t.Errorf("with an old node: %v; the oldest event is %+v", mixed, oldest)
		}
	}
}
