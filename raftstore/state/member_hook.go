package state

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"supd/supervisor/spec"
)

// The hooks onFormed, onLeave and afterLeave act on the whole set, so the log records each request and its result. One
// AskHook is one run with one result. The planner asks again after a failure, or if the member was restarted meanwhile.
// So each hook runs at least once, whichever leaders and nodes fail.

// Asked is the last hook that a member's node was asked to run, and its result.
type Asked struct {
	Hook string `json:"hook"`
	// Run is the index of the entry that asked. The node repeats it in its report.
	Run uint64 `json:"run"`
	// Epoch is the member's epoch at the time. The request does not carry over to a later epoch.
	Epoch uint64 `json:"epoch"`
	// Leaver is the member that is gone, for afterLeave.
	Leaver *Leaver `json:"leaver,omitempty"`
	// State is "" until the node has reported: then Succeeded or Failed.
	State   string `json:"state,omitempty"`
	Message string `json:"message,omitempty"`

	// Times counts consecutive requests, and Since is the time of the first. At is when State last changed. Message is
	// the cause of the hook's last failure.
	Times int       `json:"times"`
	Since time.Time `json:"since"`
	At    time.Time `json:"at"`
}

// HookOf returns a hook of the member's main process. A member can run only the hooks of its own revision, which may be older
// than the set's definition.
func (v *View) HookOf(m *Member, name string) (spec.Hook, bool) {
	r := v.Revision(m.Namespace, m.Set, m.Revision)
	if r == nil || len(r.Template.Processes) == 0 {
		return spec.Hook{}, false
	}
	h, ok := r.Template.Processes[0].Hooks[name]
	return h, ok
}

// Runs reports whether the member's node was asked to run the hook, and has not reported a result yet. A request from an earlier
// epoch does not count, because the hook ended with that epoch.
func (m *Member) Runs(hook string) bool {
	isPending := m.Asked != nil && m.Asked.State == "" && m.Asked.Epoch == m.Epoch
	return isPending && m.Asked.Hook == hook
}

// hookOverhead is the time that a node gets for each attempt of a hook, beyond the hook's timeout, to start it, end it and report.
const hookOverhead = 15 * time.Second

// HookDeadline returns the time by which the node must have reported the hook that m was asked to run, allowing for all of its
// attempts. Until then, the planner lets the hook finish before it disrupts the member, and the set does not count as stalled.
// The deadline keeps a hook whose result never arrives from blocking the set forever.
//
// It returns zero if no hook is running, or if no result can be expected because the member has stopped or its node is not Ready.
func (v *View) HookDeadline(m *Member) time.Time {
	awaitsResult := m.Asked != nil && m.Runs(m.Asked.Hook)
	if !awaitsResult || m.Desired != DesiredRun || m.MayStart() {
		return time.Time{}
	}
	if n := v.Node(m.Node); n == nil || n.State != spec.NodeReady {
		return time.Time{}
	}

	hook, _ := v.HookOf(m, m.Asked.Hook)
	attempt := cmp.Or(hook.Timeout, new(spec.DefaultHookTimeout)).D() + hookOverhead
	return m.Asked.At.Add(time.Duration(hook.Retries+1) * attempt)
}

// RanOnLeave reports whether the member's onLeave hook has succeeded, so that the application no longer lists it. Such a member
// need not be healthy, and is removed even if the set wants its ordinal again.
func (m *Member) RanOnLeave() bool {
	return m.Asked != nil && m.Asked.Hook == spec.HookOnLeave && m.Asked.State == spec.HookSucceeded
}

// HookHasFailed reports whether the latest hook that the member was asked to run is this one, and has failed. It stays true while
// the hook is retried, so that a hook that keeps failing does not look like a first attempt each time.
func (m *Member) HookHasFailed(hook string) bool {
	a := m.Asked
	if a == nil || a.Hook != hook {
		return false
	}
	isRetried := a.State == "" && a.Times > 1
	return a.State == spec.HookFailed || isRetried
}

// StillJoins reports whether a member's next start, with the given revision, must run the onJoin hook again. That hook adds a new
// member to the application's cluster, and runs before any process starts. If the last start had to join and no process was
// reported, the hook may not have succeeded. Without another attempt, the member would start although the application does not
// know it. The join is no longer due once the member has got its earlier data back (see regainData).
func (v *View) StillJoins(m *Member, revision string) bool {
	if v.Supports(DefinedDepartures) && v.hasRestoredData(m) {
		return false
	}

	r := v.Revision(m.Namespace, m.Set, revision)
	noProcessReported := m.Seen.Epoch != m.Epoch || m.RunningSince().IsZero()
	mayNotHaveJoined := m.Joining && noProcessReported
	return mayNotHaveJoined && r != nil && r.Template.Hooked(spec.HookOnJoin)
}

// AskHook asks a member's node to run onFormed, onLeave or afterLeave. For onLeave it is refused whenever the removal
// itself would be. Planned.
type AskHook struct {
	Namespace string `json:"namespace"`
	Set       string `json:"set"`
	Ordinal   int    `json:"ordinal"`
	Hook      string `json:"hook"`
	// Leaver is the ordinal that is gone, for afterLeave.
	Leaver       int    `json:"leaver,omitempty"`
	IfEpoch      uint64 `json:"ifEpoch"`
	IfGeneration uint64 `json:"ifGeneration"` // the member's
	IfSet        uint64 `json:"ifSet"`        // the set's generation
	// Silent as in PutSet, for onLeave.
	Silent []string `json:"silent,omitempty"`
	// Unplaced as in StopMember, for onLeave.
	Unplaced bool `json:"unplaced,omitempty"`
	// Again, for onLeave, means that an earlier run may have stopped the server, so the member's own health no longer counts.
	Again bool `json:"again,omitempty"`
}

func (c *AskHook) traits() Traits {
	return Traits{Kind: "AskHook", WhenFrozen: Refused, Scope: WithinSets, Ordinal: &c.Ordinal}
}

// apply records the request to run a hook, which the member's node then executes. The plan may be out of date, so apply checks
// that the set is unchanged, that the member is meant to run, and that the hook is still due. A member has only one request at a
// time, because a second would overwrite the first before its result is known.
func (c *AskHook) apply(t *tx) *spec.Error {
	old, err := t.assignment(c.Namespace, c.Set, c.Ordinal, c.IfEpoch, c.IfGeneration)
	if err != nil {
		return err
	}

	s := t.Set(c.Namespace, c.Set)
	switch {
	case s == nil || s.Deleting || s.Meta.Generation != c.IfSet:
		return stale("statefulset %s was modified concurrently", c.Set)
	case t.Cluster.Stopping:
		return stale("the cluster is shutting down")
	case old.Desired != DesiredRun || old.Epoch == 0:
		return stale("member %s is not supposed to be running", old.Name())
	case old.Asked != nil && old.Asked.State == "" && old.Asked.Epoch == old.Epoch:
		return stale("member %s has not yet reported the result of its %s hook", old.Name(), old.Asked.Hook)
	case old.RanOnLeave():
		return stale("member %s has already completed its onLeave hook", old.Name())
	}

	if _, ok := t.HookOf(old, c.Hook); !ok {
		return stale("member %s has no %s hook", old.Name(), c.Hook)
	}
	leaver, err := t.checkAsk(s, old, c)
	if err != nil {
		return err
	}

	m := *old
	m.Asked = &Asked{Hook: c.Hook, Run: t.Index, Epoch: m.Epoch, Leaver: leaver, Times: 1, Since: t.now, At: t.now}
	// A retry continues the count of attempts, on which the planner's backoff depends, and keeps the cause of the last failure.
	isNewRequest := old.Asked != nil && old.Asked.State == spec.HookSucceeded && t.Supports(LeaveRecords)
	if a := old.Asked; a.isFor(c.Hook, leaver) && !isNewRequest {
		m.Asked.Times = a.Times + 1
		m.Asked.Since = a.Since
		m.Asked.Message = a.Message
	}
	t.saveMember(&m)
	return nil
}

// isFor reports whether a, which may be nil, asked for this hook. If leaver is not nil, a must also be about that member.
func (a *Asked) isFor(hook string, leaver *Leaver) bool {
	if a == nil || a.Hook != hook {
		return false
	}
	return leaver == nil || (a.Leaver != nil && a.Leaver.Ordinal == leaver.Ordinal)
}

// checkAsk refuses a hook that is not due. onLeave takes a member out of the application, so it needs the same conditions as the
// removal itself, above all a healthy set. afterLeave needs a leaver that still awaits it, which checkAsk returns. onFormed runs
// only until it has succeeded once.
func (t *tx) checkAsk(s *Set, m *Member, c *AskHook) (*Leaver, *spec.Error) {
	switch c.Hook {
	case spec.HookOnLeave:
		var leaving []string
		// The earlier attempt may have stopped the member's own server. If a retry required its health, the removal could never
		// finish.
		if c.Again {
			mayHaveLeft := m.hasOpenLeave() && (m.Asked.Epoch == m.Epoch || t.Supports(LeaveRecords))
			if !mayHaveLeft {
				return nil, stale("member %s has no failed onLeave hook to retry", m.Name())
			}
			leaving = []string{m.Name()}
		}
		if err := t.checkRemoval(s, m, c.Silent, c.Unplaced, leaving...); err != nil {
			return nil, err
		}
	case spec.HookAfterLeave:
		leaver, ok := s.LeaverAt(c.Leaver)
		if !ok {
			return nil, stale("no afterLeave hook is pending for member %s", spec.MemberName(c.Set, c.Leaver))
		}
		return &leaver, nil
	case spec.HookOnFormed:
		if s.Formed || s.HookFormed {
			return nil, stale("statefulset %s is already formed", c.Set)
		}
	default:
		return nil, refuse("Invalid", "the %s hook cannot be requested through the Raft log", c.Hook)
	}
	return nil, nil
}

// recordHookResult copies the result of the requested hook from the member's report into m.Asked. It accepts only the result of
// that very request, because the report can still contain the result of an earlier attempt.
func (t *tx) recordHookResult(m *Member) {
	a := m.Asked
	if a == nil || a.State != "" || a.Epoch != m.Epoch {
		return
	}
	i := slices.IndexFunc(m.Seen.Hooks, func(h spec.HookStatus) bool { return h.Run == a.Run })
	if i < 0 {
		return
	}

	next := *a
	next.State = m.Seen.Hooks[i].State
	next.Message = m.Seen.Hooks[i].Message
	next.At = t.now
	m.Asked = &next

	// The success of afterLeave and onFormed is recorded in the set, which outlives this member.
	s := t.Set(m.Namespace, m.Set)
	if s == nil || next.State != spec.HookSucceeded {
		return
	}
	switch next.Hook {
	case spec.HookAfterLeave:
		t.dropLeaver(s, next.Leaver.Ordinal)
	case spec.HookOnFormed:
		formed := *s
		formed.HookFormed = true
		t.noteSet(&formed)
	}
}

// HookFailure turns the message of a failed hook into the rest of a sentence whose subject is that hook, such as "exited
// with status 1". Most messages from nodes begin with the hook's name, which the sentence would otherwise repeat.
func HookFailure(hook, message string) string {
	if rest, ok := strings.CutPrefix(message, "hook "+hook+" "); ok {
		return rest
	}
	return "failed: " + message
}

// hookEvents adds an event for each hook that has run since the member's last report. Each report repeats the latest result of
// every hook, so only a result with a new time is an event.
func (t *tx) hookEvents(old, m *Member) {
	for _, h := range m.Seen.Hooks {
		known := old.Seen.Epoch == m.Epoch && slices.ContainsFunc(old.Seen.Hooks, func(o spec.HookStatus) bool {
			return o.Name == h.Name && o.Process == h.Process && o.At.Equal(h.At)
		})
		if !known {
			t.hookEvent(m, h)
		}
	}
}

func (t *tx) hookEvent(m *Member, h spec.HookStatus) {
	if h.State == spec.HookFailed {
		t.warn(m.Namespace, "member/"+m.Name(), spec.ReasonHookFailed,
			"%s hook of process %s (attempt %d) %s", h.Name, h.Process, h.Attempts, HookFailure(h.Name, h.Message))
		return
	}
	t.event(m.Namespace, "member/"+m.Name(), "HookSucceeded",
		"%s hook of process %s succeeded (attempt %d)%s", h.Name, h.Process, h.Attempts, Because(h.Message))
}
