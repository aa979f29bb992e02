package sim

import (
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// checkTrial checks that a serving member is restarted only while fewer others than the budget are down or on trial. It
// judges the plan, because another member may die before the stop commits.
func (c *checker) checkTrial(x *state.StopMember, now time.Time) {
	k := x.Namespace + "/" + x.Set
	s, m := c.sets[k], c.members[key(x.Namespace, x.Set, x.Ordinal)]
	if s == nil || m == nil || !m.ready() {
		return
	}
	relocates := x.Why == state.WhyDrain || x.Why == state.WhyMove
	exempt := x.Gone || x.Flapping || x.Budget <= 0
	if relocates || exempt {
		return
	}

	var doubted []string
	for _, o := range c.setMembers(k) {
		hasItsRevision := o.revision == s.hash || s.halted
		updated := o.epoch != 0 && hasItsRevision && o.restartUpTo < o.epoch
		runs := o != m && s.wants(o.ordinal) && updated
		if runs && (!c.available(s, o, now) || now.Sub(o.readySince) < c.trial(s, o)) {
			doubted = append(doubted, o.name())
		}
	}
	if len(doubted) >= s.budget() {
		c.fail("trial", "%s is stopped (%s) while %v have not proved themselves, a budget of %d", m.name(), x.Why, doubted, s.budget())
	}
}

// trial is how long a member has to be ready: minReady, or a minute once it has died again.
func (c *checker) trial(s *setRecord, m *memberRecord) time.Duration {
	need := 10 * time.Second
	if s.spec.MinReady != nil {
		need = s.spec.MinReady.D()
	}
	if need == 0 || m.seen.Restarts == 0 {
		return need
	}
	early := m.seen.Restarts == 1 && slices.ContainsFunc(m.seen.Processes, func(p spec.ProcessStatus) bool {
		return p.LastExit != nil && p.LastExit.At.Sub(m.seen.StartedAt) < need
	})
	if early {
		return need
	}
	return max(need, time.Minute)
}
