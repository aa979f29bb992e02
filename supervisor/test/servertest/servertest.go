// Package servertest provides a node of a fake cluster, which implements the interfaces that package server declares. Its
// state is in memory, and its agents act immediately. Entries go through the real state.Apply and the real planner.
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

// Epoch is the time at which every fake cluster starts.
var Epoch = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// Node is one node of the fake cluster. It provides the store, Raft, control and agent of one server. Create it with New.
type Node struct {
	Name     string
	Patience time.Duration // the value of server.Options.Settle. The default is one nanosecond

	keys pki.Keyring

	mu      sync.Mutex
	view    *state.View   // mu guards this field and all that follow
	changed chan struct{} // closed when view changes
	now     time.Time
	status  explain.NodeReport
	apis    map[string]string
	silent  map[string]bool
	known   known.Facts
	err     error // if set, Propose returns this error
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

// New returns the leader of a cluster that has no registered nodes yet.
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

// Now returns the fake time.
func (n *Node) Now() time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.now
}

// Advance moves the fake time forward.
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

// Changed returns a channel that is closed when the View changes.
func (n *Node) Changed() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.changed
}

// Propose applies an entry immediately, or returns the error that was passed to FailWith.
func (n *Node) Propose(_ context.Context, e state.Entry) (state.Result, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.err != nil {
		return state.Result{}, n.err
	}
	return n.applyLocked(e)
}

// ProposeAll proposes the entries in order.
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

// FailWith makes Propose return err. With nil, Propose succeeds again.
func (n *Node) FailWith(err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.err = err
}

// Do applies a command at the fake time, and panics if the command is refused.
func (n *Node) Do(c state.Command) {
	n.mu.Lock()
	defer n.mu.Unlock()
	res, err := n.applyLocked(state.Entry{At: n.now, Who: "unix:root", Cmd: c})
	if err != nil || res.Err != nil {
		panic(fmt.Sprintf("servertest: the test's setup is invalid, because %T was refused: %v %v", c, err, res.Err))
	}
}

// Barrier does nothing, because every entry is already applied.
func (n *Node) Barrier(context.Context) error { return nil }

// Verify fails if the node is not the leader.
func (n *Node) Verify(context.Context) error {
	if !n.Status().Leading {
		return &spec.Error{Code: spec.CodeNoLeader, Reason: api.ReasonNoLeader, Message: "not the leader"}
	}
	return nil
}

// Status returns the report that SetStatus has set, with the View's index.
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

// SetStatus changes the Raft status that the node reports.
func (n *Node) SetStatus(change func(*explain.NodeReport)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change(&n.status)
}

// SetAPI sets the address of another node's API.
func (n *Node) SetAPI(node, addr string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.apis[node] = addr
}

// NodeAPI returns the address that SetAPI has set.
func (n *Node) NodeAPI(node string) (string, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	addr, ok := n.apis[node]
	return addr, ok
}

// Transfer records another voter as the leader in this node's status.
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

// SetSilent sets whether a node counts as silent.
func (n *Node) SetSilent(node string, silent bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.silent[node] = silent
}

// Silent returns the value that SetSilent has set.
func (n *Node) Silent(node string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.silent[node]
}

// Unconfirmed describes a doubt about the node that SetKnown has set, or else reports that the node is silent.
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

// SetKnown sets the facts that are known in addition to the View. Known overwrites Self, Now and Voters.
func (n *Node) SetKnown(f known.Facts) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.known = f
}

// Known returns the facts that SetKnown has set.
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

// Admit accepts every host.
func (n *Node) Admit(state.Registration) error { return nil }

// Claims returns none, because Admit accepts every host.
func (n *Node) Claims() []state.Node { return nil }

// Leases returns a lease that expires in ten seconds for every node in the View.
func (n *Node) Leases() map[string]time.Time {
	out := map[string]time.Time{}
	for x := range n.View().Nodes() {
		out[x.Name] = n.Now().Add(10 * time.Second)
	}
	return out
}

// Logs returns three lines. A followed log then stays open until the reader closes it.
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
	go func() { _, _ = io.WriteString(w, text.String()) }() // exits when the reader has read the text or closed the log
	return r, nil
}

// Usage always returns 4096 bytes.
func (n *Node) Usage(context.Context, string, string) (int64, error) { return 4096, nil }

// Probes always returns one passing probe.
func (n *Node) Probes(string, string) ([]spec.ProbeStatus, error) {
	at := time.Unix(3600, 0).UTC()
	return []spec.ProbeStatus{{
		Process: "main", Probe: spec.ProbeReadiness, Passing: true, Result: "pass", InARow: 3, At: &at,
		Took: spec.Duration(2 * time.Millisecond), Output: "fine",
	}}, nil
}

// MayStop always allows the stop.
func (n *Node) MayStop(context.Context, api.MayStopRequest) (api.MayStop, error) {
	return api.MayStop{MayStop: true}, nil
}

// Reload always succeeds.
func (n *Node) Reload(context.Context, string, string) error { return nil }

// Sleep pauses or resumes the agent of a node.
func (n *Node) Sleep(node string, asleep bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.asleep[node] = asleep
}

// Settle runs the planner and the agents until neither has anything to do at the current time.
func (n *Node) Settle() {
	for range 10_000 {
		if !n.plan() && !n.agents() {
			return
		}
	}
	panic("servertest: the test's setup is invalid, because the cluster never settles")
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

// agents runs the agent of every node that is not paused, and reports whether any agent acted.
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

// Heal makes a member's readiness pass again.
func (n *Node) Heal(ns, member string) {
	m := n.View().MemberNamed(ns, member)
	n.See(m, n.withProcesses(m, n.agent().Running(m)))
}

// Trusting serves h with full permissions for every TCP caller, which includes the test's own client and nodes that forward
// requests.
func Trusting(h http.Handler) http.Handler {
	return As(server.Caller{Who: "tcp:127.0.0.1", Role: spec.RoleAdmin, Node: "test"}, h)
}

// As serves h as if every request came from c.
func As(c server.Caller, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.ServeHTTP(w, r.WithContext(server.WithCaller(r.Context(), c)))
	})
}
