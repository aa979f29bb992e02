package control

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
)

// leadTerm runs f during a term of a leader that grants leases of the given length.
func leadTerm(t *testing.T, store *fakeStore, length time.Duration, f func(l *fixture)) {
	t.Helper()
	l := &fixture{f: store}
	began := time.Now()
	c, err := New(Options{
		Node: "a", ID: "a.1", Store: store, Peers: noPeers{make(chan struct{})}, Staleness: stale, Lease: length,
		UID:      func() string { return "uid" },
		Boottime: func() time.Duration { return time.Since(began) },
		Init: func(context.Context) (*state.InitCluster, error) {
			return &state.InitCluster{ID: "c", Incarnation: "i", Plan: "none", Zone: "cluster.local"}, nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	l.Control = c
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- c.Run(ctx) }()
	store.lead(true)
	synctest.Wait()
	f(l)
	store.lead(false)
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// register adds a node with the given level.
func register(t *testing.T, f *fakeStore, name string, level state.Level) {
	t.Helper()
	res, err := f.Propose(t.Context(), state.Entry{Cmd: &state.RegisterNode{
		Node: state.Node{Name: name, ID: name + ".1", HostIP: "127.0.0.1", Machine: "m", Run: "r", Level: level},
	}})
	if err != nil || res.Err != nil {
		t.Fatal(err, res.Err)
	}
}

// lostAfter waits until node b is Lost, and returns how long that took.
func lostAfter(t *testing.T, l *fixture) time.Duration {
	t.Helper()
	began := time.Now()
	for l.stateOf("b") != spec.NodeLost {
		if time.Since(began) > 5*time.Minute {
			t.Fatal("node b is not Lost after five minutes")
		}
		time.Sleep(100 * time.Millisecond)
	}
	return time.Since(began)
}

// A node is declared Lost only after its last lease has ended, even if an earlier leader granted a longer one.
func TestLostCountsEarlierLeadersLeases(t *testing.T) {
	old := state.OwnLevel()
	old.Commands = slices.IndexFunc(state.Commands(), func(c state.Command) bool { _, is := c.(*state.NoteLease); return is })
	for name, c := range map[string]struct {
		level    state.Level   // the level of node b
		reported time.Duration // the earlier lease that a node reports to the new leader
		noted    time.Duration // the lease in the log after the term with long leases
	}{
		"the log records the lease":                     {state.OwnLevel(), 0, 40 * time.Second},
		"a node reports the lease beside an older node": {old, 40 * time.Second, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeStore()
				leadTerm(t, f, 10*time.Second, func(*fixture) {
					register(t, f, "a", state.OwnLevel())
					register(t, f, "b", c.level)
				})
				if got := f.View().Cluster.Lease; got != 0 {
					t.Errorf("the default lease was recorded as %s, want no record", got)
				}
				leadTerm(t, f, 40*time.Second, func(l *fixture) {
					ans, err := l.Heartbeat(t.Context(), api.Heartbeat{Node: "b", ID: "b.1", Run: "r"})
					if err != nil || ans.Lease != 40*time.Second {
						t.Fatalf("got %+v and %v, want a lease of 40s", ans, err)
					}
				})
				if got := f.View().Cluster.Lease.D(); got != c.noted {
					t.Errorf("the log records the lease %s, want %s", got, c.noted)
				}
				leadTerm(t, f, 10*time.Second, func(l *fixture) {
					if _, err := l.Heartbeat(t.Context(), api.Heartbeat{Node: "a", ID: "a.1", Run: "r", Granted: c.reported}); err != nil {
						t.Fatal(err)
					}
					if got := lostAfter(t, l); got < 42400*time.Millisecond {
						t.Errorf("the node was Lost after %s, while a lease of 40 s may still run", got)
					}
				})
			})
		})
	}
}

// After longer leases, the leader shortens its grants gradually. It records the shorter lease in the log once the long ones
// have ended.
func TestLeaseIsLowered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeStore()
		leadTerm(t, f, 40*time.Second, func(*fixture) {
			register(t, f, "a", state.OwnLevel())
			register(t, f, "b", state.OwnLevel())
		})
		leadTerm(t, f, 10*time.Second, func(l *fixture) {
			var ends time.Time
			for range 240 {
				ans, err := l.beat(t)
				if err != nil {
					t.Fatal(err)
				}
				if end := time.Now().Add(ans.Lease); end.Before(ends) {
					t.Fatalf("a lease of %s ends before the one that it renews", ans.Lease)
				} else {
					ends = end
				}
				time.Sleep(500 * time.Millisecond)
			}
			if ans, err := l.beat(t); err != nil || ans.Lease != 10*time.Second || f.View().Cluster.Lease.D() != 10*time.Second {
				t.Errorf("after two minutes, got %+v and %v, and the log records %s; want 10s in both", ans, err, f.View().Cluster.Lease)
			}
		})
	})
}
