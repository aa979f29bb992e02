package agent

import (
	"context"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
	"supd/volumes"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fixture is a cluster with a single log, which applies every proposal immediately.
type fixture struct {
	t      *testing.T
	dir    string
	keeper *fakeKeeper
	made   func(*Agent) // is called with each agent that running creates

	mu      sync.Mutex // guards what follows
	fault   volumes.Fault
	view    *state.View
	changed chan struct{}
	reports []state.Report
	cut     bool   // the leader does not answer
	deaf    bool   // the leader accepts no reports
	ahead   uint64 // by how much the leader's index exceeds this node's
	beats   []api.Heartbeat
	known   []string // the phase of web-0 in the log at each heartbeat
}

var errCut = &spec.Error{Code: spec.CodeNoLeader, Message: "no leader"}

func newFixture(t *testing.T, dir string) *fixture {
	t.Helper()
	w := &fixture{t: t, dir: dir, keeper: newFakeKeeper(), view: state.New(), changed: make(chan struct{})}
	w.apply(&state.InitCluster{ID: "c1", Incarnation: "i1", Plan: "none", Zone: spec.ClusterZone})
	w.apply(&state.RegisterNode{Node: w.self("earlier")})
	return w
}

func (w *fixture) self(run string) state.Node {
	return state.Node{Name: "n1", ID: "n1.1", API: "127.0.0.1:1", HostIP: "127.0.0.1", Machine: "m", Root: true, Run: run, Level: state.OwnLevel()}
}

func (w *fixture) View() *state.View {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.view
}

func (w *fixture) Changed() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.changed
}

func (w *fixture) propose(cmd state.Command) state.Result {
	w.mu.Lock()
	defer w.mu.Unlock()
	next, res := w.view.Apply(w.view.Index+1, state.Entry{At: time.Now(), Who: "test", Cmd: cmd})
	w.view = next
	close(w.changed)
	w.changed = make(chan struct{})
	return res
}

// apply proposes a command, and fails the test if it is refused.
func (w *fixture) apply(cmd state.Command) {
	w.t.Helper()
	if res := w.propose(cmd); res.Err != nil {
		w.t.Fatalf("%T was refused: %v", cmd, res.Err)
	}
}

func (w *fixture) Heartbeat(_ context.Context, h api.Heartbeat) (api.HeartbeatAnswer, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.cut {
		return api.HeartbeatAnswer{}, errCut
	}
	phase := ""
	if m := w.view.Member("default", "web", 0); m != nil {
		phase = m.Seen.Phase
	}
	w.beats, w.known = append(w.beats, h), append(w.known, phase)
	if n := w.view.Node(h.Node); n == nil || n.Run != h.Run {
		return api.HeartbeatAnswer{}, &spec.Error{Code: spec.CodeConflict, Reason: "RunUnknown", Message: "unknown run"}
	}
	return api.HeartbeatAnswer{Leader: "n1", Term: 1, Index: w.view.Index + w.ahead, Lease: 10 * time.Second}, nil
}

func (w *fixture) Register(_ context.Context, n state.Node) error {
	if w.isCut() {
		return errCut
	}
	if res := w.propose(&state.RegisterNode{Node: n}); res.Err != nil {
		return res.Err
	}
	return nil
}

func (w *fixture) Report(_ context.Context, r state.Report) error {
	w.mu.Lock()
	deaf := w.cut || w.deaf
	w.mu.Unlock()
	if deaf {
		return errCut
	}
	res := w.propose(&r)
	if res.Err != nil {
		return res.Err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.reports = append(w.reports, r)
	return nil
}

func (w *fixture) isCut() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.cut
}

func (w *fixture) setCut(cut bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cut = cut
}

func (w *fixture) setDeaf(deaf bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.deaf = deaf
}

func (w *fixture) setAhead(n uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ahead = n
}

// said returns the reports since its last call.
func (w *fixture) said() []state.Report {
	w.mu.Lock()
	defer w.mu.Unlock()
	out := w.reports
	w.reports = nil
	return out
}

// put creates or updates the set "web" with these processes. f, if set, changes the definition first.
func (w *fixture) put(f func(*spec.StatefulSetSpec, *spec.Template), procs ...spec.Process) {
	w.t.Helper()
	n := 3
	s := &spec.StatefulSet{
		Metadata: spec.Meta{Namespace: "default", Name: "web"},
		Spec:     spec.StatefulSetSpec{Replicas: &n, Processes: procs},
	}
	spec.Default(s)
	tpl := spec.Template{Processes: s.Spec.Processes, Resolve: spec.ResolveHost}
	if f != nil {
		f(&s.Spec, &tpl)
	}
	w.apply(&state.PutSet{Namespace: "default", Name: "web", UID: "u1", Spec: s.Spec, Template: tpl})
}

// reserve creates the records of n members.
func (w *fixture) reserve(n int) {
	w.t.Helper()
	s := w.View().Set("default", "web")
	c := &state.Reserve{Namespace: "default", Set: "web", IfGeneration: s.Meta.Generation}
	for i := range n {
		uids := map[string]string{}
		for _, v := range s.Spec.Volumes {
			uids[v.Name] = "aaaaaaaa-" + v.Name + string(rune('0'+i))
		}
		ports := map[string]int{}
		for _, p := range s.Spec.Processes {
			for _, port := range p.Ports {
				ports[port.Name] = port.Port
			}
		}
		c.Slots = append(c.Slots, state.Slot{
			Ordinal: i, UID: "m" + string(rune('0'+i)), Node: "n1",
			IP: "127.0.0." + string(rune('1'+i)), Ports: ports, VolumeUIDs: uids,
		})
	}
	w.apply(c)
}

func (w *fixture) member(i int) *state.Member { return w.View().Member("default", "web", i) }

// start requests a member's start and returns its epoch.
func (w *fixture) start(i int) uint64 {
	w.t.Helper()
	m := w.member(i)
	s := w.View().Set("default", "web")
	w.apply(&state.StartMember{Namespace: "default", Set: "web", Ordinal: i, Revision: s.DesiredRevision(i), IfEpoch: m.Epoch, IfGeneration: m.Generation})
	return w.member(i).Epoch
}

// stop requests a member's stop.
func (w *fixture) stop(i int) {
	w.t.Helper()
	w.apply(&state.DeleteMember{Namespace: "default", Set: "web", Ordinal: i})
}

// running runs an agent. The returned function stops the agent and waits for it.
func (w *fixture) running(change func(*Options)) (end func()) {
	w.t.Helper()
	pool, err := volumes.OpenPools(volumes.Options{
		Dir:       filepath.Join(w.dir, "volumes"),
		ClusterID: func() string { return "c1" }, Fault: w.faulty,
	}, nil)
	if err != nil {
		w.t.Fatal(err)
	}
	began := time.Now()
	o := Options{
		Node: "n1", Self: func() state.Node { return w.self("") }, Views: w, Leader: w, Keeper: w.keeper, Pools: pool,
		DataDir: w.dir, Privileged: true, Clock: func() time.Duration { return time.Since(began) },
		Logger: slog.New(slog.NewTextHandler(testWriter{w.t}, &slog.HandlerOptions{Level: slog.LevelDebug})),
	}
	if change != nil {
		change(&o)
	}
	a, err := New(o)
	if err != nil {
		w.t.Fatal(err)
	}
	if w.made != nil {
		w.made(a)
	}
	ctx, cancel := context.WithCancel(w.t.Context())
	done := make(chan error, 1)
	go func() { done <- a.Run(ctx) }()
	return func() {
		w.t.Helper()
		cancel()
		if err := <-done; err != nil {
			w.t.Errorf("the agent exited with %v", err)
		}
	}
}

// oneStarting creates the set, runs an agent and requests the start of web-0. The returned function stops the agent.
func (w *fixture) oneStarting(f func(*spec.StatefulSetSpec, *spec.Template), procs ...spec.Process) (end func()) {
	w.t.Helper()
	w.put(f, procs...)
	w.reserve(1)
	end = w.running(nil)
	w.start(0)
	return end
}

// oneRunning calls oneStarting and waits two seconds, in which a member without probes becomes steady.
func (w *fixture) oneRunning(f func(*spec.StatefulSetSpec, *spec.Template), procs ...spec.Process) (end func()) {
	w.t.Helper()
	end = w.oneStarting(f, procs...)
	settle(2 * time.Second)
	return end
}

func (w *fixture) faulty(op, path string) error {
	w.mu.Lock()
	f := w.fault
	w.mu.Unlock()
	if f == nil {
		return nil
	}
	return f(op, path)
}

func (w *fixture) setFault(f volumes.Fault) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fault = f
}

type testWriter struct{ t *testing.T }

func (tw testWriter) Write(p []byte) (int, error) {
	tw.t.Log(strings.TrimSpace(string(p)))
	return len(p), nil
}

// settle advances the fake clock by d, and waits until all goroutines are blocked.
func settle(d time.Duration) {
	time.Sleep(d) // the bubble's clock
	synctest.Wait()
}

// takes simulates work that lasts d on the fake clock.
func takes(d time.Duration) { time.Sleep(d) }

// inBubble runs a test with a fake clock.
func inBubble(t *testing.T, f func(t *testing.T, w *fixture)) {
	t.Helper()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) { f(t, newFixture(t, dir)) })
}

func sleeper(name string) spec.Process {
	return spec.Process{Name: name, Exec: spec.Exec{Command: []string{"/bin/sleep", "inf"}}}
}

func withVolume(s *spec.StatefulSetSpec, _ *spec.Template) {
	s.Volumes = []spec.VolumeSpec{{Name: "data", Mode: "0700"}}
}

func (w *fixture) want(i int, phase string, ready bool) *state.Member {
	w.t.Helper()
	m := w.member(i)
	if m == nil {
		w.t.Fatalf("there is no member %d", i)
	}
	if m.Seen.Phase != phase || m.Seen.Ready != ready || m.Seen.Epoch != m.Epoch {
		w.t.Fatalf("web-%d is %s ready=%v epoch=%d (%s: %s), want %s ready=%v epoch=%d", i, m.Seen.Phase, m.Seen.Ready,
			m.Seen.Epoch, m.Seen.Reason, m.Seen.Message, phase, ready, m.Epoch)
	}
	return m
}

func (w *fixture) wantReason(i int, reason, message string) {
	w.t.Helper()
	m := w.member(i)
	if m.Seen.Reason != reason || !strings.Contains(m.Seen.Message, message) {
		w.t.Fatalf("web-%d has reason %q and message %q, want %q and %q", i, m.Seen.Reason, m.Seen.Message, reason, message)
	}
}
