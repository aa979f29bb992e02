package state

import (
	"time"

	"supd/supervisor/spec"
)

// A promotion is tentative until the member has reported its success. The replicas stay detached until then, so the
// member cannot acknowledge a commit, and the promotion can be taken back.

// Predecessor is a primary that gave up its role on purpose, with the term that its directories still have.
type Predecessor struct {
	Ordinal int    `json:"ordinal"`
	Term    uint64 `json:"term"`
}

// Halt records that a member with the set's new revision could not be promoted.
type Halt struct {
	Revision string    `json:"revision"`
	Ordinal  int       `json:"ordinal"`
	At       time.Time `json:"at"`
}

// Halted returns what has halted the rollout of s, or nil. Another revision ends the halt, and so does the successful
// promotion of a member with this one.
func (s *Set) Halted() *Halt {
	if r := s.Replication; r != nil && r.Halt != nil && r.Halt.Revision == s.Revision {
		return r.Halt
	}
	return nil
}

// tentativePrimary returns the record for a member that is about to be promoted, and moves the floor to a winner's position.
func (r replicated) tentativePrimary(m *Member, returns bool) Primary {
	p := Primary{Tentative: true}
	if returns {
		return p
	}

	planned := r.Cause == PrimaryStopped || r.Cause == Requested
	if planned && r.t.LastHasData(r.s) && !r.LastIsBehind() {
		p.Predecessor = &Predecessor{Ordinal: r.Last, Term: r.LastTerm}
	}

	report := m.Report()
	p.Process = report.Process
	r.forgetFloor()
	r.Floor = &CommitMark{Position: report.Status.Position, History: report.Status.History}
	return p
}

// confirmPromotion lets the replicas follow. The caller has copied r.Primary.
func (r replicated) confirmPromotion(m *Member) {
	if r.Primary.Tentative && r.Protection == Protected {
		r.unprotect()
	}
	if r.Halt != nil && (m.Revision == r.Halt.Revision || r.s.Halted() == nil) {
		r.Halt = nil
	}
	r.Primary.Serving, r.Primary.Tentative, r.Primary.Predecessor = true, false, nil
}

// Fallback returns the former primary that could get its role back from a tentative one, or nil.
func (v *View) Fallback(s *Set) *Member {
	p := ReplicationOf(s).Primary
	if p == nil || p.Predecessor == nil || v.RoleOf(s, p.Predecessor.Ordinal) != (VolumeRole{Term: p.Predecessor.Term}) {
		return nil
	}
	return v.Member(s.Meta.Namespace, s.Meta.Name, p.Predecessor.Ordinal)
}

// revertPromotion makes the former primary the last one again. The member that failed may have begun a history of its
// own, so it must rejoin.
func (r replicated) revertPromotion() *spec.Error {
	former, failed := r.t.Fallback(r.s), r.member(r.Last)
	if former == nil || failed == nil {
		return stale("the promotion of member %s can no longer be reverted", r.name(r.Last))
	}

	r.beginElection(PromotionFailed)
	r.makeLast(former.Ordinal)
	if r.s.Outdated(former) && failed.Revision == r.s.Revision {
		r.Halt = &Halt{Revision: r.s.Revision, Ordinal: failed.Ordinal, At: r.t.now}
	}
	r.save()

	r.t.warn(failed.Namespace, "statefulset/"+failed.Set, spec.ReasonPromotionFailed,
		"member %s could not be promoted%s. Returning the role of primary to %s", failed.Name(), detail(failed.Seen.Message), former.Name())
	return nil
}
