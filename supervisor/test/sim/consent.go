package sim

import (
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/core/plan"
	"supd/supervisor/spec"
)

// answerHolds is how long a leader plans by a member's answer, from when it asked.
const answerHolds = 2 * time.Second

// word is a member's answer to the leader's mayStop question.
type word struct {
	asked     time.Duration
	done, yes bool
}

// ask sends a question to each member that the plan wants to hear, if none is on its way.
func (l *leader) ask(w *World, asks []plan.Ask) {
	for _, q := range asks {
		if x := l.words[q]; x != nil && w.now-x.asked <= answerHolds {
			continue
		}
		x := &word{asked: w.now}
		l.words[q] = x

		for _, h := range w.hosts {
			if h.name != q.Node {
				continue
			}
			w.send(&message{kind: "question to " + key(q.Namespace, q.Set, q.Ordinal), from: l.host, to: h, arrive: func() {
				p := h.procs[key(q.Namespace, q.Set, q.Ordinal)]
				yes := p != nil && p.epoch == q.Epoch && !p.stopping && !p.unwilling
				w.send(&message{kind: "answer of " + key(q.Namespace, q.Set, q.Ordinal), from: h, to: l.host, arrive: func() {
					x.done, x.yes = true, yes
				}})
			}})
		}
	}
}

// said returns a function that gives a member's answer to the leader, if that answer is recent.
func (l *leader) said(w *World) func(*state.Member) plan.Answer {
	return func(m *state.Member) plan.Answer {
		x := l.words[plan.Ask{Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal, Node: m.Node, Epoch: m.Epoch}]
		switch {
		case x == nil || !x.done || (w.now-x.asked > answerHolds && !w.planted.UsesOldConsent):
			return plan.NotAsked
		case x.yes:
			return plan.SaidYes
		}
		return plan.SaidNo
	}
}

// changeConsent lets a process that is asked change its mind about being stopped.
func (p *process) changeConsent(w *World) {
	was := p.unwilling
	switch {
	case w.faultsOver:
		p.unwilling = false
	case p.hasMayStop && w.chance(0.08):
		p.unwilling = !p.unwilling
	}
	if !was || !p.unwilling {
		p.willingAt = w.now
	}
}

// consent returns the mayStop answer of a running member, or the zero value if its set has no such probe.
func (a *agent) consent(part reconcile.Part, p *process) spec.Consent {
	switch _, probe := part.MayStopProbe(); {
	case probe == nil:
		return spec.Consent{}
	case p.unwilling && !a.host.world.planted.UsesOldConsent:
		return spec.Consent{Answer: spec.No}
	}
	return spec.Consent{Answer: spec.Yes}
}

// asked reports whether a stop needs consent: it is voluntary, and the member is ready, has a mayStop probe, is not
// accepted as lost and has not left.
func (c *checker) asked(x *state.StopMember) (*memberRecord, bool) {
	s, m := c.sets[x.Namespace+"/"+x.Set], c.members[key(x.Namespace, x.Set, x.Ordinal)]
	if s == nil || m == nil {
		return nil, false
	}
	if s.deleting || x.Why == state.WhyShutdown || s.waivesConsent(m, x) {
		return nil, false
	}

	lost := slices.Contains(s.accept, m.name()) && !s.wants(m.ordinal)
	return m, m.ready() && s.spec.Processes[0].MayStop != nil && !lost && !m.left
}

// agreed checks that a member whose consent is needed said yes just before its stop was planned (S15).
func (c *checker) agreed(x *state.StopMember) {
	if m, asked := c.asked(x); asked {
		c.agreedTo(m, "be stopped ("+string(x.Why)+")")
	}
}

// agreedToLeave checks the same for onLeave, which begins a removal.
func (c *checker) agreedToLeave(x *state.AskHook) {
	if x.Hook != spec.HookOnLeave {
		return
	}
	if m, asked := c.asked(&state.StopMember{Namespace: x.Namespace, Set: x.Set, Ordinal: x.Ordinal}); asked {
		c.agreedTo(m, "leave its set")
	}
}

func (c *checker) agreedTo(m *memberRecord, what string) {
	for _, h := range c.world.hosts {
		p := h.procs[key(namespace, m.set, m.ordinal)]
		if h.name == m.node && p != nil && p.epoch == m.epoch && c.world.now-p.willingAt > answerHolds {
			c.fail("S15", "%s is to %s though it last agreed %s ago", m.name(), what, c.world.now-p.willingAt)
		}
	}
}

// lastWord checks that no stop commits after a no that is already in the log (S15).
func (c *checker) lastWord(x *state.StopMember) {
	if m, asked := c.asked(x); asked && (m.seen.MayStop == nil || m.seen.MayStop.Answer != spec.Yes) {
		c.fail("S15", "%s is stopped (%s) though its last word in the log is not yes: %+v", m.name(), x.Why, m.seen.MayStop)
	}
}
