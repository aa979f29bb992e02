package state

import "time"

// longTrial is the trial period of a member that has crashed more than once, or after passing its first trial.
const longTrial = time.Minute

// SteadyAfterCrashes is the least time that a member must be ready, after repeated crashes, to count as healthy.
const SteadyAfterCrashes = 10 * time.Second

// Trial returns how long a member must be ready, since the last start of any of its processes, before a rollout moves
// past it. One early crash is tolerated, because a program may exit once while another is not up yet.
func (s *Set) Trial(m *Member) time.Duration {
	need := s.Spec.ProvenAfter()
	if need > 0 && m.diedAgain(need) {
		return max(need, longTrial)
	}
	return need
}

// diedAgain reports whether processes of the member have died more than once in its present epoch, or once after
// running for at least trial.
func (m *Member) diedAgain(trial time.Duration) bool {
	if m.Seen.Epoch != m.Epoch || m.Seen.Restarts == 0 {
		return false
	}
	if m.Reload != nil && m.Seen.Restarts == m.Reload.Restarts && !m.Reload.KeepsCrashes { // earlier crashes say nothing about a reload
		return false
	}
	last := latestExit(m)
	return m.Seen.Restarts > 1 || last == nil || last.At.Sub(m.Seen.StartedAt) >= trial
}

// Unproven reports whether the member's node has yet to report that its latest change has passed the probes.
func (m *Member) Unproven() bool { return m.Trying || m.Seen.OnTrial }

// Proven reports whether a rollout may continue past a member that it has restarted.
func (v *View) Proven(s *Set, m *Member, now time.Time) bool {
	hasPassedTrial := m.Seen.Steady && !m.Seen.OnTrial && now.Sub(m.ReadySince) >= s.Trial(m)
	return v.Available(s, m, now) && hasPassedTrial && !v.AwaitsConfiguration(s, m)
}

// Rolling reports whether the member runs a revision that is being rolled out, or has been ready since a reload.
func (s *Set) Rolling(m *Member) bool {
	isReloaded := m.Reload != nil && !m.Reload.Undone && (m.Unproven() || m.ReadySince.Equal(m.Reload.PassedAt))
	return isReloaded || (s.Current != s.Revision && m.Revision == s.Revision)
}

// SettlesAfter is how long a member has to be ready to count as settled.
func (s *Set) SettlesAfter(m *Member) time.Duration {
	if s.Rolling(m) {
		return s.Trial(m)
	}
	return s.Spec.ReadyFor()
}

// Settled reports whether users see the member as available. A member on the revision being rolled out must be proven,
// and no member may be in a crash loop.
func (v *View) Settled(s *Set, m *Member, now time.Time) bool {
	if s.Rolling(m) {
		return v.Proven(s, m, now)
	}
	return v.Available(s, m, now) && !m.Seen.Dying()
}

// Gap returns an unready observation that a node must report before o, if a ready member has crashed and become ready
// again since known was reported. The log then counts readiness from the newest start.
func (o Observation) Gap(known Observation) (gap Observation, ok bool) {
	if known.Epoch != o.Epoch || !known.Ready || !o.Ready || o.Restarts <= known.Restarts {
		return Observation{}, false
	}
	gap = o
	gap.Ready = false
	gap.Steady = false
	gap.Message = "a process exited and was restarted"
	return gap, true
}
