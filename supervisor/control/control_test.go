package control

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/lease"
	"supd/supervisor/spec"
)

// fakeStore is the log of a single server. The test decides when that server is the leader.
type fakeStore struct {
	mu        sync.Mutex
	view      *state.View
	changed   chan struct{}
	leaderCh  chan struct{}
	term      uint64
	leads     bool
	verified  int
	verifyErr error
	// hold, when not nil, keeps Propose of SetNode from returning.
	hold    chan error
	entries []state.Entry
	// others are the Raft servers besides this node.
	others []Server
	dead   string // the server that does not respond to Raft
	disk   fakeDisk
}

func newFakeStore() *fakeStore {
	return &fakeStore{view: state.New(), changed: make(chan struct{}), leaderCh: make(chan struct{})}
}

func (f *fakeStore) LastResponse(id string) time.Time {
	f.mu.Lock()
	defer f.mu.Unlock()
	if id == f.dead {
		return time.Time{}
	}
	return time.Now()
}

func (f *fakeStore) DiskDelay() (time.Duration, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.disk.delay, f.disk.hung
}

func (f *fakeStore) Resign(uint64) { f.lead(false) }

func (f *fakeStore) Now() time.Time { return time.Now() }

func (f *fakeStore) View() *state.View {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.view
}

func (f *fakeStore) Changed() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.changed
}

func (f *fakeStore) Propose(ctx context.Context, e state.Entry) (state.Result, error) {
	f.mu.Lock()
	hold := f.hold
	f.mu.Unlock()
	var after error
	if set, ok := e.Cmd.(*state.SetNode); ok && set.State == spec.NodeLost && hold != nil {
		select {
		case after = <-hold:
		case <-ctx.Done():
			return state.Result{}, ctx.Err()
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.leads {
		return state.Result{}, &spec.Error{Code: spec.CodeNoLeader, Reason: api.ReasonNoLeader}
	}
	if after != nil {
		return state.Result{}, after
	}
	e.At = f.Now()
	f.entries = append(f.entries, e)
	v, r := f.view.Apply(f.view.Index+1, e)
	f.view = v
	close(f.changed)
	f.changed = make(chan struct{})
	return r, nil
}

func (f *fakeStore) ProposeAll(ctx context.Context, in []state.Entry) ([]state.Result, error) {
	var out []state.Result
	for _, e := range in {
		r, err := f.Propose(ctx, e)
		if err != nil {
			return out, err
		}
		out = append(out, r)
	}
	return out, nil
}

func (f *fakeStore) HearClock(string, time.Time) {}

func (f *fakeStore) KeepTime(context.Context) error { return nil }

func (f *fakeStore) Barrier(context.Context) error { return nil }

func (f *fakeStore) Verify(context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.verified++
	return f.verifyErr
}

func (f *fakeStore) Leading() (uint64, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.term, f.leads
}

func (f *fakeStore) LeaderChanged() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.leaderCh
}

func (f *fakeStore) lead(leads bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.leads = leads; leads {
		f.term++
	}
	close(f.leaderCh)
	f.leaderCh = make(chan struct{})
}

func (f *fakeStore) Servers() []Server {
	f.mu.Lock()
	defer f.mu.Unlock()
	return append([]Server{{ID: "a.1", Addr: "127.0.0.1:1", Voter: true}}, f.others...)
}
func (f *fakeStore) Demote(context.Context, string) error              { return nil }
func (f *fakeStore) Remove(context.Context, string) error              { return nil }
func (f *fakeStore) Transfer(context.Context) error                    { return nil }
func (f *fakeStore) AddVoter(context.Context, string, string) error    { return nil }
func (f *fakeStore) AddNonvoter(context.Context, string, string) error { return nil }

type noPeers struct{ never chan struct{} }

func (noPeers) Peers() []Peer              { return nil }
func (p noPeers) Changed() <-chan struct{} { return p.never }

// fixture runs a Control on a fake store in a synctest bubble.
type fixture struct {
	*Control
	f     *fakeStore
	pause time.Duration
}

func withFixture(t *testing.T, f func(t *testing.T, l *fixture)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		l := &fixture{f: newFakeStore()}
		began := time.Now()
		c, err := New(Options{
			Node: "a", ID: "a.1", Store: l.f, Peers: noPeers{make(chan struct{})}, Staleness: stale,
			UID:      func() string { return "uid" },
			Boottime: func() time.Duration { return time.Since(began) + l.pause },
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
		f(t, l)
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// begin makes this node the leader, and registers node a.
func (l *fixture) begin(t *testing.T) {
	t.Helper()
	l.f.lead(true)
	synctest.Wait()
	l.register(t, "a.1", "127.0.0.1")
}

func (l *fixture) register(t *testing.T, id, ip string) {
	t.Helper()
	l.commit(t, &state.RegisterNode{Node: state.Node{Name: spec.NodeName(id), ID: id, HostIP: ip, Machine: "m", Run: "r"}})
}

func (l *fixture) commit(t *testing.T, c state.Command) {
	t.Helper()
	res, err := l.f.Propose(t.Context(), state.Entry{At: time.Now(), Cmd: c})
	if err != nil || res.Err != nil {
		t.Fatal(err, res.Err)
	}
	synctest.Wait()
}

func (l *fixture) beat(t *testing.T) (api.HeartbeatAnswer, error) {
	t.Helper()
	return l.Heartbeat(t.Context(), api.Heartbeat{Node: "a", ID: "a.1", Run: "r"})
}

func (l *fixture) stateOf(name string) string {
	synctest.Wait()
	return l.f.View().Node(name).State
}

func TestHeartbeatIsAnsweredByAVerifiedLeaderOnly(t *testing.T) {
	withFixture(t, func(t *testing.T, l *fixture) {
		if _, err := l.beat(t); err == nil {
			t.Error("a node that is not the leader granted a lease")
		}
		l.begin(t)
		if l.f.View().Cluster.ID != "c" {
			t.Error("the leader did not form the cluster")
		}
		before := l.f.verified
		ans, err := l.beat(t)
		if err != nil {
			t.Fatal(err)
		}
		if l.f.verified != before+1 {
			t.Errorf("got %d verifications for one heartbeat, want 1", l.f.verified-before)
		}
		if ans.Leader != "a" || ans.Term != 1 || ans.Lease != 10*time.Second || ans.Index != l.f.View().Index {
			t.Errorf("got the answer %+v, want leader a, term 1, a lease of 10s and the current index", ans)
		}
		if _, err := l.Heartbeat(t.Context(), api.Heartbeat{Node: "a", ID: "a.2", Run: "r"}); spec.CodeOf(err) != spec.CodeRefused {
			t.Errorf("a heartbeat with another ID returned %v, want a refusal", err)
		}
		if _, err := l.Heartbeat(t.Context(), api.Heartbeat{Node: "a", ID: "a.1", Run: "old"}); spec.CodeOf(err) != spec.CodeConflict {
			t.Errorf("a heartbeat of another run returned %v, want a conflict", err)
		}
		if _, err := l.Heartbeat(t.Context(), api.Heartbeat{Node: "b", ID: "b.1", Run: "r"}); spec.CodeOf(err) != spec.CodeNotFound {
			t.Errorf("a heartbeat of an unknown node returned %v, want not found", err)
		}
		l.f.mu.Lock()
		l.f.verifyErr = errors.New("no quorum")
		l.f.mu.Unlock()
		if _, err := l.beat(t); err == nil {
			t.Error("the leader granted a lease without a quorum")
		}
		l.f.lead(false)
		synctest.Wait()
		if _, err := l.beat(t); err == nil {
			t.Error("the node granted a lease after it had lost leadership")
		}
		if !l.Silent("a") || l.Leases() != nil {
			t.Error("a deposed leader still reports heartbeats or leases")
		}
	})
}

func TestNoAnswerAfterAPause(t *testing.T) {
	withFixture(t, func(t *testing.T, l *fixture) {
		l.begin(t)
		if _, err := l.beat(t); err != nil {
			t.Fatal(err)
		}
		l.pause = 30 * time.Second // the clock that counts suspend jumps
		if _, err := l.beat(t); err == nil {
			t.Error("the leader granted a lease immediately after a pause")
		}
		time.Sleep(stale + beatEvery)
		if _, err := l.beat(t); err != nil {
			t.Error(err)
		}
	})
}

func TestAPausedLeaderDoesNotBlameOthersForItsSilence(t *testing.T) {
	withFixture(t, func(t *testing.T, l *fixture) {
		l.f.others = []Server{{ID: "b.1"}}
		l.begin(t)
		if at := l.raftResponses()("b.1"); !at.Equal(time.Now()) {
			t.Errorf("the last response counts from %s, want the store's", at)
		}
		l.pause += time.Second
		if at := l.raftResponses()("b.1"); !at.After(time.Now()) {
			t.Errorf("after a pause, the last response counts from %s, want it ignored", at)
		}
	})
}

func TestHeartbeatsShareRounds(t *testing.T) {
	withFixture(t, func(t *testing.T, l *fixture) {
		l.begin(t)
		var beats sync.WaitGroup
		for range 100 {
			beats.Go(func() {
				if _, err := l.beat(t); err != nil {
					t.Error(err)
				}
			})
			time.Sleep(10 * time.Millisecond)
		}
		beats.Wait()
		if most := int(time.Second/roundPause) + 1; l.f.verified > most {
			t.Errorf("100 heartbeats in a second took %d rounds, want at most %d", l.f.verified, most)
		}
	})
}

func TestSilentNodeBecomesSuspectThenLost(t *testing.T) {
	withFixture(t, func(t *testing.T, l *fixture) {
		l.begin(t)
		time.Sleep(5 * time.Second) // let the term settle, because that would delay Lost
		if _, err := l.beat(t); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		heard := time.Now()
		if _, err := l.beat(t); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Until(heard.Add(1999 * time.Millisecond)))
		if got := l.stateOf("a"); got != spec.NodeReady {
			t.Errorf("the node is %s before 2 s of silence, want Ready", got)
		}
		time.Sleep(time.Millisecond)
		if got := l.stateOf("a"); got != spec.NodeSuspect {
			t.Errorf("the node is %s after 2 s of silence, want Suspect", got)
		}
		time.Sleep(time.Until(heard.Add(12099 * time.Millisecond)))
		if got := l.stateOf("a"); got != spec.NodeSuspect {
			t.Errorf("the node is %s before its lease and the margin have ended, want Suspect", got)
		}
		hold := make(chan error)
		l.f.mu.Lock()
		l.f.hold = hold
		l.f.mu.Unlock()
		time.Sleep(time.Millisecond)
		synctest.Wait()
		if _, err := l.beat(t); err == nil {
			t.Error("the leader granted a lease while its proposal of Lost was pending")
		}
		hold <- nil
		if got := l.stateOf("a"); got != spec.NodeLost {
			t.Errorf("the node is %s after its lease and the margin, want Lost", got)
		}
		// The heartbeat makes the leader mark the node as Ready again. A lease may be granted from that entry on, but never
		// before.
		if ans, err := l.beat(t); err == nil && ans.Index < l.f.View().Node("a").Index {
			t.Errorf("a lost node got a lease at index %d, before it was marked Ready", ans.Index)
		}
		if got := l.stateOf("a"); got != spec.NodeReady {
			t.Errorf("the lost node is %s after a heartbeat, want Ready", got)
		}
		if _, err := l.beat(t); err != nil {
			t.Error(err)
		}
	})
}

func TestLeavingSuspendsSuspicion(t *testing.T) {
	withFixture(t, func(t *testing.T, l *fixture) {
		l.begin(t)
		if _, err := l.Heartbeat(t.Context(), api.Heartbeat{Node: "a", ID: "a.1", Run: "r", Leaving: true}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(9 * time.Second)
		if got := l.stateOf("a"); got != spec.NodeReady {
			t.Errorf("the node is %s 9 s after it announced a restart, want Ready", got)
		}
		time.Sleep(2 * time.Second)
		if got := l.stateOf("a"); got != spec.NodeSuspect {
			t.Errorf("the node is %s 11 s after it announced a restart, want Suspect", got)
		}
	})
}

func TestRejectedCommandsBackOff(t *testing.T) {
	t.Parallel()
	h := backoffs{}
	cmd := state.Command(&state.Reserve{Namespace: "default", Set: "web", Slots: []state.Slot{{Ordinal: 1, UID: "x"}}})
	again := state.Command(&state.Reserve{Namespace: "default", Set: "web", Slots: []state.Slot{{Ordinal: 1, UID: "y"}}})
	other := state.Command(&state.Reserve{Namespace: "default", Set: "db"})
	now := t0
	h.failed(cmd, now)
	if out, _ := h.free([]state.Command{again, other}, now); len(out) != 2 {
		t.Fatal("a command was delayed after only one refusal")
	}
	tries := 0
	for range 10_000 {
		out, next := h.free([]state.Command{again}, now)
		if len(out) == 1 {
			tries++
			h.failed(again, now)
			continue
		}
		if !next.After(now) {
			t.Fatal("a delayed command has no later due time")
		}
		if now = next; now.After(t0.Add(time.Minute)) {
			break
		}
	}
	if tries > 25 {
		t.Errorf("got %d attempts in a minute, want at most 25", tries)
	}
	if out, _ := h.free([]state.Command{other}, now); len(out) != 1 || len(h) != 0 {
		t.Error("the backoff of a command that is no longer planned was not dropped")
	}
}

// A leader that leaves transfers leadership first, and its successor is asked before it has heard from the other voters.
func TestNewLeaderDoesNotCallVotersUnreachable(t *testing.T) {
	withFixture(t, func(t *testing.T, l *fixture) {
		l.begin(t)
		l.register(t, "b.1", "127.0.0.2")
		l.register(t, "c.1", "127.0.0.3")
		l.f.mu.Lock()
		l.f.others = []Server{{ID: "b.1", Addr: "127.0.0.2:1", Voter: true}, {ID: "c.1", Addr: "127.0.0.3:1", Voter: true}}
		l.f.mu.Unlock()
		for _, want := range []spec.Code{spec.CodeNoLeader, spec.CodeRefused} {
			for verb, err := range map[string]error{"leave": l.MayLeave("c"), "evict": l.MayEvict("c.1")} {
				if spec.CodeOf(err) != want {
					t.Errorf("%s: got %v, want the code %v", verb, err, want)
				}
			}
			time.Sleep(lease.SuspectAfter)
		}
	})
}

func TestReplacementHostDoesNotInheritADoubt(t *testing.T) {
	withFixture(t, func(t *testing.T, l *fixture) {
		l.begin(t)
		l.register(t, "b.1", "127.0.0.2")
		time.Sleep(time.Minute)
		if d, ok := l.doubt("b"); !ok || time.Since(d.Since) < time.Minute {
			t.Fatalf("the doubt about the dead host is %+v, want one that is a minute old", d)
		}
		l.commit(t, &state.ForgetNode{Name: "b", ID: "b.1"})
		l.register(t, "b.2", "127.0.0.2")
		if d, ok := l.doubt("b"); !ok || time.Since(d.Since) != 0 {
			t.Errorf("the doubt about the new host is %+v, want one since %v", d, time.Now())
		}
	})
}
