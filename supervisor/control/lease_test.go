package control

import (
	"maps"
	"slices"
	"testing"
	"time"

	"go.uber.org/goleak"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var t0 = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func at(s float64) time.Time { return t0.Add(time.Duration(s * float64(time.Second))) }

const stale = 2 * time.Second

// view returns a View in which node a has passed through the given states.
func view(t *testing.T, states ...string) *state.View {
	t.Helper()
	v := state.New()
	apply := func(cmd state.Command) {
		t.Helper()
		var r state.Result
		if v, r = v.Apply(v.Index+1, state.Entry{At: t0, Cmd: cmd}); r.Err != nil {
			t.Fatal(r.Err)
		}
	}
	apply(&state.InitCluster{ID: "c", Incarnation: "i", Plan: "none", Zone: "cluster.local"})
	apply(&state.RegisterNode{Node: state.Node{Name: "a", ID: "a.1", Run: "r"}})
	for _, s := range states {
		apply(&state.SetNode{Name: "a", State: s, IfGeneration: v.Node("a").Generation})
	}
	return v
}

// respondedAt returns the last response to Raft of every node.
func respondedAt(seconds float64) func(string) time.Time {
	return func(string) time.Time { return at(seconds) }
}

func responding(string) time.Time   { return at(1e6) }
func unresponsive(string) time.Time { return time.Time{} }

// verdictAt returns the state that judge proposes for node a at a time, or "".
func verdictAt(t *testing.T, l *leases, v *state.View, now time.Time, responded func(string) time.Time) string {
	t.Helper()
	out, _ := l.judge(v, now, responded)
	if len(out) == 0 {
		return ""
	}
	if out[0].Generation != v.Node("a").Generation {
		t.Errorf("the verdict has generation %d, want the node's %d", out[0].Generation, v.Node("a").Generation)
	}
	return out[0].State
}

func TestJudge(t *testing.T) {
	t.Parallel()
	ready, suspect, lost := view(t), view(t, spec.NodeSuspect), view(t, spec.NodeSuspect, spec.NodeLost)
	cases := map[string]struct {
		v         *state.View
		heard     float64 // seconds after the barrier, or negative for never
		leaving   bool
		responded func(string) time.Time
		now       float64
		want      string
	}{
		"heard a moment ago":                                    {ready, 20, false, responding, 21.9, ""},
		"silent for 2 s":                                        {ready, 20, false, responding, 22, spec.NodeSuspect},
		"no Raft response, after 1 s":                           {ready, 20, false, unresponsive, 21, spec.NodeSuspect},
		"no Raft response, but a fresh beat":                    {ready, 20, false, unresponsive, 20.9, ""},
		"a late Raft response delays suspicion":                 {ready, 20, false, respondedAt(20.5), 21.39, ""},
		"0.9 s after the last Raft response":                    {ready, 20, false, respondedAt(20.5), 21.4, spec.NodeSuspect},
		"never heard since the barrier":                         {ready, -1, false, responding, 1.9, ""},
		"never heard, 2 s after the barrier":                    {ready, -1, false, responding, 2, spec.NodeSuspect},
		"a restarting node is not suspected during its lease":   {ready, 20, true, unresponsive, 29.9, ""},
		"a restarting node is suspected when its lease ends":    {ready, 20, true, unresponsive, 30, spec.NodeSuspect},
		"not Lost before the lease and the margin end":          {suspect, 20, false, unresponsive, 32.09, ""},
		"Lost after 1.01 leases and the margin":                 {suspect, 20, false, responding, 32.1, spec.NodeLost},
		"a new leader counts from its barrier":                  {suspect, -1, false, unresponsive, 14.09, ""},
		"Lost one lease and margin after the term settles":      {suspect, -1, false, unresponsive, 14.1, spec.NodeLost},
		"an early heartbeat counts from when the term settles":  {suspect, 0.5, false, unresponsive, 14.09, ""},
		"a Ready node becomes Suspect before Lost":              {ready, -1, false, unresponsive, 100, spec.NodeSuspect},
		"a Suspect node sends a heartbeat":                      {suspect, 20, false, responding, 20.1, spec.NodeReady},
		"a Lost node sends a heartbeat":                         {lost, 20, false, responding, 20.1, spec.NodeReady},
		"a silent Lost node stays Lost":                         {lost, -1, false, unresponsive, 100, ""},
		"a Suspect node that announces a restart stays Suspect": {suspect, 20, true, responding, 20.1, ""},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLeases(10*time.Second, stale, t0)
			if c.heard >= 0 {
				if why := l.hear(api.Heartbeat{Node: "a", Leaving: c.leaving}, at(c.heard)); why != "" {
					t.Fatal(why)
				}
			}
			if got := verdictAt(t, &l, c.v, at(c.now), c.responded); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestJudgeReturnsItsNextDeadline(t *testing.T) {
	t.Parallel()
	l := newLeases(10*time.Second, stale, t0)
	l.hear(api.Heartbeat{Node: "a"}, at(20))
	v := view(t)
	for now, want := range map[float64]float64{20.2: 22, 21: 22} {
		if out, next := l.judge(v, at(now), responding); len(out) > 0 || !next.Equal(at(want)) {
			t.Errorf("at %v: verdicts %v, next %v, want %v", now, out, next, at(want))
		}
	}
	if out, next := l.judge(v, at(21), respondedAt(20.5)); len(out) > 0 || !next.Equal(at(21.4)) {
		t.Errorf("after a Raft response: verdicts %v, next %v, want %v", out, next, at(21.4))
	}
	if out, next := l.judge(view(t, spec.NodeSuspect), at(22), responding); len(out) > 0 || !next.Equal(at(32.1)) {
		t.Errorf("suspect: verdicts %v, next %v, want %v", out, next, at(32.1))
	}
}

// A lease that any leader may have granted must have ended when Lost is proposed.
func TestNoLeaseOutlivesLost(t *testing.T) {
	t.Parallel()
	l := newLeases(10*time.Second, stale, t0)
	v := view(t, spec.NodeSuspect)
	// The node counts its lease from when it sent the heartbeat, which is before the leader received it.
	for _, heard := range []float64{0, 0.1, 1.9, 2, 5, 100} {
		l.hear(api.Heartbeat{Node: "a"}, at(heard))
		until, ok := l.until("a")
		if !ok {
			t.Fatal("the node has no lease after a heartbeat")
		}
		if old := at(stale.Seconds()).Add(10 * time.Second); until.Before(old) {
			until = old // what a deposed leader may still have granted
		}
		// Allow for a node's clock that is 1% slow, and one second for the kill.
		ends := until.Add(100*time.Millisecond + time.Second)
		if got := verdictAt(t, &l, v, ends, unresponsive); got == spec.NodeLost {
			t.Errorf("heard at %v: lost at %v although a lease may last until %v", heard, ends, until)
		}
	}
}

func TestNoAnswerWhileLosing(t *testing.T) {
	t.Parallel()
	l := newLeases(10*time.Second, stale, t0)
	l.node("a").losing = true
	if l.hear(api.Heartbeat{Node: "a"}, at(30)) == "" {
		t.Error("a heartbeat was accepted while the proposal of Lost was pending")
	}
	if out, _ := l.judge(view(t, spec.NodeSuspect), at(31), responding); len(out) > 0 {
		t.Errorf("got the verdicts %v while the proposal of Lost was pending, want none", out)
	}
	l.node("a").losing = false
	if why := l.hear(api.Heartbeat{Node: "a"}, at(32)); why != "" {
		t.Error(why)
	}
}

func TestSilent(t *testing.T) {
	t.Parallel()
	l := newLeases(10*time.Second, stale, t0)
	if !l.silent("a", at(0.1)) {
		t.Error("a node that has sent no heartbeat does not count as silent")
	}
	l.hear(api.Heartbeat{Node: "a"}, at(5))
	if l.silent("a", at(6)) || !l.silent("a", at(6.1)) {
		t.Error("silence does not begin after one second")
	}
}

// A node whose supd announces that it is stopping may be shutting down, so its members no longer count as confirmed.
func TestAnnouncedStopCountsAsSilence(t *testing.T) {
	t.Parallel()
	l := newLeases(10*time.Second, time.Second, at(0))
	l.hear(api.Heartbeat{Node: "a"}, at(1))
	if reason, _ := l.doubt("a", at(1)); reason != "" || l.silent("a", at(1)) {
		t.Errorf("after a heartbeat, got the doubt %s, want a node that is neither silent nor in doubt", reason)
	}
	l.hear(api.Heartbeat{Node: "a", Leaving: true}, at(1))
	if reason, _ := l.doubt("a", at(1)); reason != spec.ReasonNodeSilent || !l.silent("a", at(1)) {
		t.Errorf("after the announcement, got the doubt %q, want a silent node", reason)
	}
}

func TestUnsettled(t *testing.T) {
	t.Parallel()
	l := newLeases(10*time.Second, stale, t0)
	if !l.unsettled("a", at(0.1)) {
		t.Error("a node that has sent no heartbeat counts as settled")
	}
	l.hear(api.Heartbeat{Node: "a", Unsettled: true}, at(5))
	if !l.unsettled("a", at(5)) || l.silent("a", at(5)) {
		t.Error("a node whose heartbeat says Unsettled must be unsettled and not silent")
	}
	l.hear(api.Heartbeat{Node: "a"}, at(5.5))
	if l.unsettled("a", at(6)) || !l.unsettled("a", at(6.6)) {
		t.Error("a settled node must stay settled for one second after its heartbeat, and no longer")
	}
}

func TestCheckLease(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		lease, heartbeat time.Duration
		ok               bool
	}{
		{10 * time.Second, 500 * time.Millisecond, true},
		{3500 * time.Millisecond, 500 * time.Millisecond, true},
		{3499 * time.Millisecond, 500 * time.Millisecond, false},
		{10 * time.Second, 0, false},
	} {
		if err := CheckLease(c.lease, c.heartbeat); (err == nil) != c.ok {
			t.Errorf("lease %s with heartbeat %s: got %v, want valid=%v", c.lease, c.heartbeat, err, c.ok)
		}
	}
}

// The leader reports why a node's members are unconfirmed, and since when.
func TestDoubt(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		about string
		beats map[float64]api.Heartbeat // by arrival time
		at    float64
		want  string
		since float64
	}{
		{"never heard in this term", nil, 0.3, spec.ReasonNodeSilent, 0},
		{"heard just now", map[float64]api.Heartbeat{5: {}}, 5.4, "", 0},
		{"silent", map[float64]api.Heartbeat{5: {}}, 9, spec.ReasonNodeSilent, 5},
		{"the node is back but has not reported its members", map[float64]api.Heartbeat{5: {}, 20: {Unsettled: true}}, 20.1, spec.ReasonNotReported, 5},
		{"the node is back and has reported its members", map[float64]api.Heartbeat{5: {}, 20: {Unsettled: true}, 20.5: {}}, 20.6, "", 0},
		{"the keeper is down", map[float64]api.Heartbeat{5: {}, 20: {NoKeeper: 15 * time.Second}}, 20.1, spec.ReasonKeeperDown, 5},
		{"the keeper has been down since before this term", map[float64]api.Heartbeat{5: {NoKeeper: time.Minute}}, 5.1, spec.ReasonKeeperDown, -55},
	} {
		l := newLeases(10*time.Second, stale, t0)
		for _, when := range slices.Sorted(maps.Keys(c.beats)) {
			h := c.beats[when]
			h.Node = "a"
			l.hear(h, at(when))
		}
		reason, since := l.doubt("a", at(c.at))
		if reason != c.want || (c.want != "" && !since.Equal(at(c.since))) {
			t.Errorf("%s: got %q since %v, want %q since %v", c.about, reason, since, c.want, at(c.since))
		}
	}
}

func TestSilenceCountsFromTheJoin(t *testing.T) {
	t.Parallel()
	l := newLeases(10*time.Second, stale, t0)
	l.judge(state.New(), at(0), responding)
	v := view(t)
	if got := verdictAt(t, &l, v, at(50), responding); got != "" {
		t.Errorf("a node that has just joined got the verdict %s, want none", got)
	}
	if out, _ := l.judge(v, at(52), responding); len(out) != 1 || out[0].Reason != "no heartbeat for 2s" {
		t.Errorf("two seconds after the join, got the verdicts %+v, want one for 2s without a heartbeat", out)
	}
	if got := verdictAt(t, &l, view(t, spec.NodeSuspect), at(53), responding); got != "" {
		t.Errorf("three seconds after the join, got the verdict %s, want none", got)
	}
}
