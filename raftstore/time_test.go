package raftstore_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"supd/raftstore"
	"supd/raftstore/state"
)

// A leader writes with a clock that is ahead. After the clock is corrected, the log's time still advances.
func TestTimeAdvancesAfterAWrongClock(t *testing.T) {
	t.Parallel()
	var wrong atomic.Int64
	o := options(t.TempDir(), "a")
	o.Now = func() time.Time { return time.Now().Add(time.Duration(wrong.Load())) }
	s := start(t, o, "127.0.0.1:0")
	if err := s.Bootstrap(t.Context(), []raftstore.Server{{ID: "a", Addr: s.addr, Voter: true}}); err != nil {
		t.Fatal(err)
	}
	leader(t, s)
	initCluster(t, s)
	n := 0
	write := func() time.Time {
		t.Helper()
		n++
		keepTime(t, s)
		cmd := &state.PutService{Namespace: "default", Name: "x", Labels: map[string]string{"n": fmt.Sprint(n)}}
		if res, err := s.Propose(testContext(t), state.Entry{Who: "test", Cmd: cmd}); err != nil || res.Err != nil {
			t.Fatal(err, res.Err)
		}
		return s.View().Cluster.Now
	}
	wrong.Store(int64(20 * time.Hour))
	if ahead := write(); ahead.Before(time.Now().Add(19 * time.Hour)) {
		t.Fatalf("the log's time is %v, want it 20 hours ahead", ahead)
	}
	wrong.Store(0)
	last := s.Now() // planners and readers call Now all the time
	for range 5 {
		<-time.After(10 * time.Millisecond) // this is the interval that the test measures
		now := write()
		if d := now.Sub(last); d < 5*time.Millisecond || d > 15*time.Hour {
			t.Errorf("the log's time has advanced by %v, want roughly the 10ms that have passed", d)
		}
		last = now
	}
}

func keepTime(t *testing.T, s *running) {
	t.Helper()
	if err := s.KeepTime(testContext(t)); err != nil {
		t.Fatal(err)
	}
}

// Whichever node wins the election finds that its own clock is 20 hours ahead, and has only the introductions to compare with.
func TestALeaderWithAWrongClockWritesTheVotersTime(t *testing.T) {
	t.Parallel()
	var wrong atomic.Value
	var nodes []*running
	var servers []raftstore.Server
	for _, id := range []string{"a", "b", "c"} {
		o := options(t.TempDir(), id)
		o.Now = func() time.Time {
			if wrong.Load() == id {
				return time.Now().Add(20 * time.Hour)
			}
			return time.Now()
		}
		n := start(t, o, "127.0.0.1:0")
		nodes, servers = append(nodes, n), append(servers, raftstore.Server{ID: id, Addr: n.addr, Voter: true})
	}
	for _, n := range nodes {
		n.bootstrap(t, servers)
	}

	lead := leader(t, nodes...)
	wrong.Store(lead.id)
	initCluster(t, lead)
	keepTime(t, lead)
	if got := lead.View().Cluster.Now; time.Since(got).Abs() > time.Hour {
		t.Errorf("the log's time is %s, want the present", got)
	}
}
