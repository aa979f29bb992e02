package sim

import (
	"maps"
	"math/rand/v2"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// enableInterventions lets operators stop, start and undelete, and abandon and adopt directories, in this world.
func (w *World) enableInterventions() { w.interventions = rand.New(rand.NewPCG(w.seed, 6)) }

// intervene sometimes sends one of those commands.
func (w *World) intervene() {
	r := w.interventions
	if r == nil || r.Float64() > 0.2 {
		return
	}

	o := w.ops[r.IntN(len(w.ops))]
	switch n := r.IntN(20); {
	case n < 4:
		w.submit(w.stop(o.name, r))
	case n < 6:
		if starts := w.starts(); len(starts) > 0 {
			w.submit(starts[r.IntN(len(starts))])
		}
	case n < 7:
		w.submit(w.deletion(o.name))
	case n < 12:
		w.undelete(o.name)
	case n < 16:
		w.abandonTogether()
	default:
		w.adopt()
	}
}

// stop returns the stop of a set or of one of its members. It often accepts the unhealthy members.
func (w *World) stop(set string, r *rand.Rand) *state.SetStopped {
	c := &state.SetStopped{Namespace: namespace, Set: set, Stopped: true, Unconfirmed: w.silentMembers()}
	if r.IntN(2) == 0 {
		c.Ordinal = new(r.IntN(3))
	}
	accepts := r.IntN(3) > 0
	for _, m := range w.check.setMembers(namespace + "/" + set) {
		if accepts && !w.check.healthy(m) {
			c.AcceptUnhealthy = append(c.AcceptUnhealthy, m.name())
		}
	}
	return c
}

// starts returns the commands that end every stop. A snapshot or restore must end without that help.
func (w *World) starts() (out []state.Command) {
	for _, o := range w.ops {
		k := namespace + "/" + o.name
		s := w.check.sets[k]
		if s == nil || s.deleting {
			continue
		}
		if s.stop != nil && (!w.faultsOver || w.check.ref.SetCopyOf(namespace, o.name) == nil) {
			out = append(out, &state.SetStopped{Namespace: namespace, Set: o.name})
		}
		ordinals := slices.Sorted(maps.Keys(s.keptStops))
		for _, m := range w.check.setMembers(k) {
			if m.stop != nil {
				ordinals = append(ordinals, m.ordinal)
			}
		}
		for _, ordinal := range ordinals {
			out = append(out, &state.SetStopped{Namespace: namespace, Set: o.name, Ordinal: &ordinal})
		}
	}
	return out
}

// stopRecord is an operator's stop of a set or a member. It is replaced, never changed, because snapshots share it.
type stopRecord struct {
	accepted []string
	begun    bool // the stop of a set has reached its first member
	kept     bool // the stop of a member has outlived its record
}

// after returns the stop as a command leaves it.
func (old *stopRecord) after(x *state.SetStopped) *stopRecord {
	if !x.Stopped {
		return nil
	}
	var next stopRecord
	if old != nil {
		next = *old
	}
	next.accepted = slices.Concat(next.accepted, x.AcceptUnhealthy)
	return &next
}

func (c *checker) takeSetStopped(x *state.SetStopped) {
	s := c.sets[x.Namespace+"/"+x.Set]
	if x.Ordinal == nil {
		s.stop = s.stop.after(x)
	} else if m := c.members[key(x.Namespace, x.Set, *x.Ordinal)]; m != nil {
		m.stop = m.stop.after(x)
	} else {
		s.takeKeptStop(*x.Ordinal)
	}
}

// keepStop remembers the stop of a member whose record goes although its definition still has the ordinal.
func (s *setRecord) keepStop(m *memberRecord) {
	if m.stop == nil || m.ordinal < s.start || m.ordinal >= s.start+s.replicas {
		return
	}
	stops := map[int]*stopRecord{}
	maps.Copy(stops, s.keptStops)
	stops[m.ordinal] = &stopRecord{accepted: m.stop.accepted, kept: true}
	s.keptStops = stops
}

func (s *setRecord) takeKeptStop(ordinal int) *stopRecord {
	stop := s.keptStops[ordinal]
	s.keptStops = maps.Clone(s.keptStops)
	delete(s.keptStops, ordinal)
	return stop
}

// passesOver reports whether higher ordinals may start for the first time while m stays stopped.
func (s *setRecord) passesOver(m *memberRecord) bool {
	if m == nil || m.stop == nil {
		return false
	}
	return m.epoch == 0 && m.stop.kept && s.marked
}

// stopHolds reports whether the stop of a set keeps its members down: it has begun, or no member is left to refuse it.
func (c *checker) stopHolds(k string) bool {
	stop := c.sets[k].stop
	return stop != nil && (stop.begun || !slices.ContainsFunc(c.setMembers(k), (*memberRecord).ready))
}

// checkNotStopped checks that no member starts while an operator wants it stopped.
func (c *checker) checkNotStopped(k string, m *memberRecord) {
	if m.stop != nil || c.stopHolds(k) {
		c.fail("stop", "%s may be started although an operator has stopped it", m.name())
	}
}

// takeRequested checks that a member is stopped for an operator only if one has asked for that.
func (c *checker) takeRequested(s *setRecord, m *memberRecord, x *state.StopMember) {
	m.requested = true
	if s.stop != nil && !x.StopPending {
		s.stop = &stopRecord{accepted: s.stop.accepted, begun: true}
	} else if m.stop == nil {
		c.fail("stop", "%s is stopped although no operator has asked for that", m.name())
	}
}

// waivesConsent reports whether an operator's stop needs no consent of m: it names m, or it has begun.
func (s *setRecord) waivesConsent(m *memberRecord, x *state.StopMember) bool {
	stop := s.stop
	if stop == nil || x.StopPending {
		stop = m.stop
	}
	return x.Why == state.WhyRequested && stop != nil && (stop.begun || slices.Contains(stop.accepted, m.name()))
}

// allAgreed checks that every member said yes just before the stop of its set began (S15).
func (c *checker) allAgreed(x *state.StopMember) {
	k := x.Namespace + "/" + x.Set
	if s := c.sets[k]; s == nil || s.stop == nil || x.Why != state.WhyRequested || x.StopPending {
		return
	}
	for _, m := range c.setMembers(k) {
		c.agreed(&state.StopMember{Namespace: x.Namespace, Set: x.Set, Ordinal: m.ordinal, Why: x.Why})
	}
}

// refuses reports whether the log shows that a member withholds the consent that a stop for this reason needs.
func (c *checker) refuses(m *memberRecord, why state.StopReason) bool {
	_, asked := c.asked(&state.StopMember{Namespace: namespace, Set: m.set, Ordinal: m.ordinal, Why: why})
	return asked && (m.seen.MayStop == nil || m.seen.MayStop.Answer != spec.Yes)
}

// wouldMixRevisions reports whether a set with the Recreate strategy runs only other revisions than that of m, which is down.
func (c *checker) wouldMixRevisions(s *setRecord, m *memberRecord) bool {
	hasOwnRevision := func(other *memberRecord) bool { return !other.down() && spec.SameStart(other.revision, m.revision) }
	return s.spec.UpdateStrategy.Type == spec.Recreate && !s.paused && !slices.ContainsFunc(c.setMembers(namespace+"/"+m.set), hasOwnRevision)
}

// needsRepair reports whether a set's members must be repaired now. A stop and a Recreate rollout suspend that, but not
// while a member refuses them.
func (c *checker) needsRepair(k string) bool {
	s, members := c.sets[k], c.setMembers(k)
	if c.stopping || c.frozen || s.deleting {
		return false
	}
	if s.stop != nil && !slices.ContainsFunc(members, func(m *memberRecord) bool { return c.refuses(m, state.WhyRequested) }) {
		return false
	}
	return s.spec.UpdateStrategy.Type != spec.Recreate || s.paused || slices.ContainsFunc(members, func(m *memberRecord) bool {
		behind := s.wants(m.ordinal) && !s.kept(m.ordinal) && !spec.SameStart(m.revision, s.hash)
		return behind && c.nodeReady(m) && c.refuses(m, state.WhyRollout)
	})
}
