// Package servertest is for tests: a node of a pretended cluster whose log is a
// slice and whose agents obey at once, behind the interfaces that package server
// declares. Entries go through the real state.Apply and the real planner.
package servertest

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/explain"
	"supd/supervisor/core/ideal"
	"supd/supervisor/core/known"
	"supd/supervisor/core/plan"
	"supd/supervisor/pki"
	"supd/supervisor/server"
	"supd/supervisor/spec"
)

// Epoch is the time at which every pretended cluster begins.
var Epoch = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// Node is one node of the pretended cluster: the store, Raft, control and agent of
// one server. The zero value is not useful; make it with New.
type Node struct {
	Name     string
	Patience time.Duration // Settle of server.Options; nearly nothing by default

	keys pki.Keyring

	mu      sync.Mutex
	view    *state.View   // guarded by mu, as all below
	changed chan struct{} // closed when view changes
	now     time.Time
	status  explain.NodeReport
	apis    map[string]string
	silent  map[string]bool
	known   known.Facts
	err     error // what Propose answers instead
	uids    int
	asleep  map[string]bool // nodes whose agents do nothing

	keeperUpgrades int
}

var (
	_ server.Store   = (*Node)(nil)
	_ server.Cluster = (*Node)(nil)
	_ server.Control = (*Node)(nil)
	_ server.Agent   = (*Node)(nil)
)

// New makes a node that leads a cluster with no nodes yet.
func New(name string) *Node {
	n := &Node{
		Name: name, view: state.New(), changed: make(chan struct{}), now: Epoch, keys: pki.NewSeed().Keyring(),
		apis: map[string]string{}, silent: map[string]bool{}, asleep: map[string]bool{},
	}
	n.status = explain.NodeReport{Leader: name, Leading: true, Term: 3, Voters: []string{name}, DNS: "127.0.0.1:7953"}
	return n
}

// Options are the options of a server on this node.
func (n *Node) Options() server.Options {
	return server.Options{
		Node:    n.Name,
		Store:   n,
		Cluster: n,
		Control: n,
		Agent:   n,
		Keeper:  keeperOf{n},
		Meter:   n,
		Sealer:  n.keys,
		Scheme:  "http",
		Version: "test",
		Now:     n.Now,
		Settle:  max(n.Patience, 1),
	}
}

// Now is the pretended time.
func (n *Node) Now() time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.now
}

// Advance lets time pass.
func (n *Node) Advance(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.now = n.now.Add(d)
}

// View is the newest View.
func (n *Node) View() *state.View {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.view
}

// Changed is closed when a newer View is there.
func (n *Node) Changed() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.changed
}

// Propose applies an entry at once, or fails as FailWith says.
func (n *Node) Propose(_ context.Context, e state.Entry) (state.Result, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.err != nil {
		return state.Result{}, n.err
	}
	return n.applyLocked(e)
}

// ProposeAll proposes one entry after the other.
func (n *Node) ProposeAll(ctx context.Context, entries []state.Entry) (results []state.Result, _ error) {
	for _, e := range entries {
		res, err := n.Propose(ctx, e)
		if err != nil {
			return results, err
		}
		results = append(results, res)
	}
	return results, nil
}

// applyLocked sends the entry through the codec, as a real log does.
func (n *Node) applyLocked(e state.Entry) (state.Result, error) {
	b, err := state.Encode(e)
	if err != nil {
		return state.Result{}, err
	}
	if e, err = state.Decode(b); err != nil {
		return state.Result{}, err
	}
	v, res := n.view.Apply(n.view.Index+1, e)
	n.view = v
	close(n.changed)
	n.changed = make(chan struct{})
	return res, nil
}

// FailWith makes Propose fail; nil: not any more.
func (n *Node) FailWith(err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.err = err
}

// Do proposes a command at the pretended time, and panics when it is refused.
func (n *Node) Do(c state.Command) {
	n.mu.Lock()
	defer n.mu.Unlock()
	res, err := n.applyLocked(state.Entry{At: n.now, Who: "unix:root", Cmd: c})
	if err != nil || res.Err != nil {
		panic(fmt.Sprintf("servertest: %T was refused: %v %v; the story is wrong", c, err, res.Err))
	}
}

// Barrier does nothing: all is applied.
func (n *Node) Barrier(context.Context) error { return nil }

// Verify fails when the node does not lead.
func (n *Node) Verify(context.Context) error {
	if !n.Status().Leading {
		return &spec.Error{Code: spec.CodeNoLeader, Reason: api.ReasonNoLeader, Message: "not the leader"}
	}
	return nil
}

// Status is what SetStatus said, with the View's index.
func (n *Node) Status() explain.NodeReport {
	n.mu.Lock()
	defer n.mu.Unlock()
	st := n.status
	st.Applied = n.view.Index
	st.Last = n.view.Index
	st.Commit = n.view.Index
	return st
}

// Lead is Status.
func (n *Node) Lead() explain.NodeReport { return n.Status() }

// SetStatus changes what Raft is pretended to know.
func (n *Node) SetStatus(change func(*explain.NodeReport)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change(&n.status)
}

// SetAPI says where another node's API is.
func (n *Node) SetAPI(node, addr string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.apis[node] = addr
}

// NodeAPI is what SetAPI said.
func (n *Node) NodeAPI(node string) (string, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	addr, ok := n.apis[node]
	return addr, ok
}

// Transfer makes another voter the leader as this node knows it.
func (n *Node) Transfer(_ context.Context, node string) (string, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, v := range n.status.Voters {
		if v != n.Name && (node == "" || node == v) {
			n.status.Leader, n.status.Leading = v, false
			return v, nil
		}
	}
	return "", spec.Errorf(spec.CodeRefused, "there is no other voter")
}

// Heartbeat answers with a fixed lease.
func (n *Node) Heartbeat(context.Context, api.Heartbeat) (api.HeartbeatAnswer, error) {
	return api.HeartbeatAnswer{Leader: n.Name, Term: 3, Index: n.View().Index, Lease: 10 * time.Second}, nil
}

// SetSilent makes a node silent, or not.
func (n *Node) SetSilent(node string, silent bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.silent[node] = silent
}

// Silent is what SetSilent said.
func (n *Node) Silent(node string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.silent[node]
}

// Unconfirmed is what SetUnconfirmed said, or that the node is silent.
func (n *Node) Unconfirmed(node string) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, d := range n.known.Doubts {
		if d.Node == node {
			return known.Clause(d)
		}
	}
	if n.silent[node] {
		return known.Clause(api.Doubt{Node: node, Reason: spec.ReasonNodeSilent, Since: n.now})
	}
	return ""
}

// SetKnown says what is known beside the View; Self and Now are this node's.
func (n *Node) SetKnown(f known.Facts) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.known = f
}

// Known is what SetKnown said.
func (n *Node) Known(_ *state.View, now time.Time) known.Facts {
	voters := n.Status().Voters
	n.mu.Lock()
	defer n.mu.Unlock()
	f := n.known
	f.Self = n.Name
	f.Now = now
	f.Voters = voters
	return f
}

// Admit lets every machine in.
func (n *Node) Admit(state.Registration) error { return nil }

// Claims returns none, because Admit lets every machine in.
func (n *Node) Claims() []state.Node { return nil }

// Leases last ten seconds from now for every node of the View.
func (n *Node) Leases() map[string]time.Time {
	out := map[string]time.Time{}
	for x := range n.View().Nodes() {
		out[x.Name] = n.Now().Add(10 * time.Second)
	}
	return out
}

// Logs are three lines; a follower's log then stays open until it is closed.
func (n *Node) Logs(_ context.Context, ns, member string, o api.LogOptions) (io.ReadCloser, error) {
	lines := []string{"one", "two", "three"}
	if o.Previous {
		lines = []string{"earlier"}
	}
	if o.Since > 0 || !o.SinceTime.IsZero() {
		lines = []string{"since " + o.From(time.Unix(3600, 0)).UTC().Format(time.RFC3339)}
	}
	if o.Tail >= 0 && o.Tail < len(lines) {
		lines = lines[len(lines)-o.Tail:]
	}
	var text strings.Builder
	for _, l := range lines {
		if o.Timestamps {
			text.WriteString(Epoch.Format(time.RFC3339) + " ")
		}
		fmt.Fprintf(&text, "%s/%s %s %s\n", ns, member, o.Process, l)
	}
	if !o.Follow {
		return io.NopCloser(strings.NewReader(text.String())), nil
	}
	r, w := io.Pipe()
	go func() { _, _ = io.WriteString(w, text.String()) }() // ends when the reader has it, or has closed
	return r, nil
}

// Usage is always one page.
func (n *Node) Usage(context.Context, string, string) (int64, error) { return 4096, nil }

// Probes is always one that passes.
func (n *Node) Probes(string, string) ([]spec.ProbeStatus, error) {
	at := time.Unix(3600, 0).UTC()
	return []spec.ProbeStatus{{
		Process: "main", Probe: spec.ProbeReadiness, Passing: true, Result: "pass", InARow: 3, At: &at,
		Took: spec.Duration(2 * time.Millisecond), Output: "fine",
	}}, nil
}

// MayStop is always yes.
func (n *Node) MayStop(context.Context, api.MayStopRequest) (api.MayStop, error) {
	return api.MayStop{MayStop: true}, nil
}

// Sleep stops the agent of a node from doing anything, or lets it go on.
func (n *Node) Sleep(node string, asleep bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.asleep[node] = asleep
}

// Settle runs the planner and the agents until nothing is left to be done now.
func (n *Node) Settle() {
	for range 10_000 {
		if !n.plan() && !n.agents() {
			return
		}
	}
	panic("servertest: the cluster does not come to rest; the story is wrong")
}

func (n *Node) plan() (moved bool) {
	p := plan.Make(n.View(), n.Now(), plan.Facts{Silent: n.Silent, Unconfirmed: n.Unconfirmed, UID: n.uid})
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, c := range p.Commands {
		res, err := n.applyLocked(state.Entry{At: n.now, Who: "plan", Cmd: c})
		if err != nil {
			panic(fmt.Sprintf("servertest: cannot encode %T: %v", c, err))
		}
		moved = moved || (res.Err == nil && res.Changed)
	}
	return moved
}

func (n *Node) uid() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.uids++
	return fmt.Sprintf("%08d-0000-4000-8000-000000000000", n.uids)
}

// agents do what every awake node would, and tell whether that was anything.
func (n *Node) agents() (moved bool) {
	for _, s := range n.View().ArtifactSets() {
		for _, r := range ideal.Downloads(n.View(), s) {
			n.mu.Lock()
			asleep := n.asleep[r.Node]
			n.mu.Unlock()
			if !asleep {
				n.Do(r)
				moved = true
			}
		}
	}
	for m := range n.View().Members("") {
		n.mu.Lock()
		asleep := n.asleep[m.Node]
		n.mu.Unlock()
		if seen, acts := n.agent().Next(m); acts && !asleep {
			n.See(m, n.withProcesses(m, seen))
			moved = true
		} else if seen, acts := ideal.Replicate(n.View(), m); acts && !asleep {
			n.See(m, seen)
			moved = true
		}
	}
	for vol := range n.View().Volumes("") {
		if event := volumeEvent(vol); event != "" {
			path := fmt.Sprintf("/var/lib/supd/volumes/%s/%s.%s/data", vol.Namespace, vol.Name(), vol.UID[:8])
			n.Do(ideal.Report(n.View().Node(vol.Node), ideal.VolumeEvent(vol, event, path)))
			moved = true
		}
	}
	return moved
}

func volumeEvent(vol *state.Volume) string {
	switch {
	case vol.Phase == spec.VolumePending && !vol.Made:
		return state.VolumeMade
	case vol.Phase == spec.VolumeReleasing:
		return vol.DueEvent()
	}
	return ""
}

// agent only stops and starts members, so that a test can supply the results of hooks and probes.
func (n *Node) agent() ideal.Agent { return ideal.Agent{Now: n.Now(), Manual: true} }

// withProcesses adds the member's processes to the observation of a start.
func (n *Node) withProcesses(m *state.Member, o state.Observation) state.Observation {
	if !o.Started {
		return o
	}
	rev := n.View().Revision(m.Namespace, m.Set, m.Revision)
	for i, p := range rev.Template.Processes {
		o.Processes = append(o.Processes, spec.ProcessStatus{
			Name: p.Name, PID: 1000 + int(m.Epoch)*10 + i, State: spec.ProcessRunning, Started: true, Ready: true, StartedAt: new(o.StartedAt),
		})
	}
	return o
}

// See reports an observation of a member in its present epoch.
func (n *Node) See(m *state.Member, seen state.Observation) {
	seen.Epoch = m.Epoch
	n.Do(ideal.MemberReport(n.View(), m, seen))
}

// Sicken makes a member's readiness fail with a message.
func (n *Node) Sicken(ns, member, message string) {
	m := n.View().MemberNamed(ns, member)
	seen := m.Seen
	seen.Ready = false
	seen.Steady = false
	seen.Reason = spec.ReasonNotReady
	seen.Message = message
	seen.Processes = slices.Clone(seen.Processes)
	for i := range seen.Processes {
		seen.Processes[i].Ready, seen.Processes[i].Message = false, message
	}
	n.See(m, seen)
}

// Heal makes it pass again.
func (n *Node) Heal(ns, member string) {
	m := n.View().MemberNamed(ns, member)
	n.See(m, n.withProcesses(m, n.agent().Running(m)))
}

// Trusting serves h with full rights for every caller on TCP: a test's own client, and nodes that forward to each
// other.
func Trusting(h http.Handler) http.Handler {
	return As(server.Caller{Who: "tcp:127.0.0.1", Role: spec.RoleAdmin, Node: "test"}, h)
}

// As serves h as if c always asked.
func As(c server.Caller, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.ServeHTTP(w, r.WithContext(server.WithCaller(r.Context(), c)))
	})
}
