package plan

import (
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// Minimum and maximum backoff before a failed hook is retried.
const (
	minHookBackoff = time.Second
	maxHookBackoff = time.Minute
)

// ask asks a member's node to run a hook, unless one is running or this one failed a moment ago. It adds a wait with
// the reason running, or the hook's reason for a failure, in those cases.
func (p *planner) ask(w *setPlan, m *state.Member, c state.AskHook, subject, running string) {
	a := m.Asked
	mine := a != nil && a.Hook == c.Hook && (a.Leaver == nil || a.Leaver.Ordinal == c.Leaver)
	if a != nil && m.Runs(a.Hook) {
		p.wait(w.set, subject, running, "is waiting for the %s hook of %s to finish on node %s", a.Hook, m.Name(), m.Node)
		return
	}

	if mine && a.State == spec.HookFailed {
		p.waitBecause(w.set, subject, spec.ReasonOfHook(c.Hook),
			"the %s hook of %s (attempt %d) %s",
			c.Hook, m.Name(), a.Times, state.HookFailure(c.Hook, spec.HintsIn(m.Namespace, a.Message)))
		pause := minHookBackoff
		for i := 1; i < a.Times && pause < maxHookBackoff; i++ {
			pause *= 2
		}
		if at := a.At.Add(min(pause, maxHookBackoff)); p.now.Before(at) {
			p.planAgainAt(at)
			return
		}
	}

	c.Namespace = m.Namespace
	c.Set = m.Set
	c.Ordinal = m.Ordinal
	c.IfEpoch = m.Epoch
	c.IfGeneration = m.Generation
	c.IfSet = w.set.Meta.Generation
	p.propose(&c)
}

// retriesLeave reports whether m's failed onLeave hook is to be retried, whether or not m is healthy.
func (p *planner) retriesLeave(m *state.Member) bool { return m.Leaving() && p.nodeReady(m) }

// askLeave requests m's onLeave hook, and reports whether the removal must wait for it.
func (p *planner) askLeave(w *setPlan, m *state.Member, unplaced bool) bool {
	if !p.view.OwesLeave(w.set, m) {
		return false
	}
	w.going = m
	p.ask(w, m, state.AskHook{Hook: spec.HookOnLeave, Unplaced: unplaced, Again: p.retriesLeave(m)}, m.Name(), spec.ReasonOnLeaveRunning)
	return true
}

// afterLeave asks the lowest healthy member to run the afterLeave hook for a removed one. While the hook runs, no other
// member is asked.
func (p *planner) afterLeave(w *setPlan) {
	if len(w.set.Gone) == 0 {
		return
	}

	gone := w.set.Gone[0]
	subject := spec.MemberName(w.set.Meta.Name, gone.Ordinal)
	var by *state.Member
	for _, m := range w.members {
		if m.Runs(spec.HookAfterLeave) && m.Desired == state.DesiredRun && p.nodeReady(m) {
			by = m
			break
		}
		ok, _, _ := p.view.Healthy(m)
		if _, hooked := p.view.HookOf(m, spec.HookAfterLeave); by == nil && ok && hooked && !m.RanOnLeave() {
			by = m
		}
	}

	if by == nil {
		p.wait(w.set, subject, spec.ReasonAfterLeaveWaits, "was removed, but its afterLeave hook cannot run until another member is healthy")
		return
	}
	p.ask(w, by, state.AskHook{Hook: spec.HookAfterLeave, Leaver: gone.Ordinal}, subject, spec.ReasonAfterLeaveRunning)
}

// afterLeavePending reports whether the afterLeave hook for an earlier member with this ordinal is still due.
func afterLeavePending(s *state.Set, ordinal int) bool {
	return slices.ContainsFunc(s.Gone, func(l state.Leaver) bool { return l.Ordinal == ordinal })
}

// form asks the lowest member of a new set to run onFormed once all members have started. It reports whether the hook
// has yet to succeed.
func (p *planner) form(w *setPlan) bool {
	first := w.wanted[0]
	if _, hooked := p.view.HookOf(first, spec.HookOnFormed); !hooked || w.set.HookFormed {
		return false
	}
	if slices.ContainsFunc(w.wanted, func(m *state.Member) bool { return m.Epoch == 0 || !p.started(m) }) {
		return true
	}
	p.ask(w, first, state.AskHook{Hook: spec.HookOnFormed}, w.set.Meta.Name, spec.ReasonOnFormedRunning)
	return true
}
