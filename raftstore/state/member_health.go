package state

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"supd/supervisor/spec"
)

// Phase returns the member's phase as users see it: the one reported for its current epoch, or Lost if its node is.
func (v *View) Phase(m *Member) string {
	if n := v.Node(m.Node); n == nil || n.State == spec.NodeLost {
		return spec.MemberLost
	}
	switch {
	case m.Stopping() && !m.Down():
		return spec.MemberStopping
	case m.Epoch == 0:
		return spec.MemberPending
	case m.Seen.Epoch != m.Epoch || m.Seen.Phase == "":
		return spec.MemberStarting
	}
	return m.Seen.Phase
}

// Stopping reports whether the log requires the member to stop.
func (m *Member) Stopping() bool { return m.Desired == DesiredStop || m.Desired == DesiredGone }

// Down reports whether the member is known not to run and not about to start: it was never started, or it was asked to
// stop and its node has reported it stopped.
func (m *Member) Down() bool {
	if m.Epoch == 0 {
		return true
	}
	return m.Stopping() && m.Seen.Epoch == m.Epoch && m.Seen.Phase == spec.MemberStopped
}

// Ready reports whether the member was reported ready in its current epoch and has not been asked to stop. It ignores
// the state of the node.
func (m *Member) Ready() bool {
	reported := m.Epoch != 0 && m.Seen.Epoch == m.Epoch
	return m.Desired == DesiredRun && reported && m.Seen.Phase == spec.MemberRunning && m.Seen.Ready
}

// Flapping reports whether the member is ready only between crashes, so that the set cannot rely on it.
func (m *Member) Flapping() bool { return m.Ready() && m.Seen.Dying() }

// Dying reports whether the member's processes keep crashing.
func (o *Observation) Dying() bool { return !o.Steady && (o.Crashing || o.ExitedEarly) }

// CannotRun reports whether the member has failed or keeps crashing.
func (o *Observation) CannotRun() bool { return o.Phase == spec.MemberFailed || o.Dying() }

// MayStop reports whether the member's last mayStop answer in its present epoch is yes. No answer counts as no.
func (m *Member) MayStop() bool {
	c := m.Seen.MayStop
	return m.Seen.Epoch == m.Epoch && c != nil && c.Answer == spec.Yes
}

// Healthy reports whether a member is fully healthy. If not, it returns a CamelCase reason and a clause that explains it.
func (v *View) Healthy(m *Member) (ok bool, reason, message string) {
	n := v.Node(m.Node)
	switch {
	case n == nil:
		return false, spec.ReasonNodeUnknown, fmt.Sprintf("node %s is not in the cluster", m.Node)
	case n.State != spec.NodeReady:
		return false, "Node" + n.State, fmt.Sprintf("node %s has been %s since %s", m.Node, n.State, clockTime(n.Since))
	case m.Down() && m.Desired != DesiredGone && v.HoldingStop(m) != nil:
		return false, spec.ReasonStoppedByUser, "the member is " + v.HoldingStop(m).Sentence(m.Namespace)
	case m.Desired == DesiredReserved:
		return false, spec.ReasonNotStarted, "the member has not been started yet"
	case m.StoppedForMove() && m.Down():
		return false, spec.ReasonMovingData, "the member is stopped for its " + m.Move.Noun()
	case m.Desired == DesiredStop && m.Down() && v.DrainStops(m):
		return false, spec.ReasonDrained, "node " + n.Name + " is drained, and the member stays stopped until you run: supctl node uncordon " + n.Name
	case m.Stopping():
		return false, spec.ReasonStopping, "the member is being stopped (" + string(m.Why) + ")"
	case m.Seen.Epoch != m.Epoch:
		return false, spec.ReasonStarting, "the node has not reported the member as started yet"
	case m.Seen.Phase != spec.MemberRunning:
		return false, cmp.Or(m.Seen.Reason, m.Seen.Phase), cmp.Or(m.Seen.Message, "the member is in phase "+m.Seen.Phase)
	case !m.Seen.Ready:
		return false, cmp.Or(m.Seen.Reason, spec.ReasonNotReady), cmp.Or(m.Seen.Message, "the readiness probe is failing")
	case m.Seen.Dying():
		return false, spec.ReasonCrashLoop, fmt.Sprintf("the member keeps crashing (restart count %d%s)", m.Seen.Restarts, describeLastExit(m))
	case m.IsReloading() && m.Seen.Reason == "":
		return false, spec.ReasonReloading, "the member is reloading"
	case m.Trying && m.Seen.Reason == "":
		return false, spec.ReasonProbesUntried, "the updated probes have not passed yet"
	case !m.Seen.Steady:
		return false, cmp.Or(m.Seen.Reason, spec.ReasonNotSteady),
			cmp.Or(m.Seen.Message, "the member has not been running long enough since its last start to count as healthy")
	}
	return true, "", ""
}

// Unhealthy names an unhealthy member, or a desired ordinal that is not assigned to a node yet, and gives the cause.
type Unhealthy struct {
	Name            string  // "web-1"
	Member          *Member // nil for an unassigned ordinal
	Reason, Message string  // as Healthy returns them
}

// String is "web-1: Reason, message".
func (u Unhealthy) String() string { return u.Name + ": " + u.Reason + ", " + u.Message }

// Unhealthy lists what keeps s from being healthy as a whole: first its unhealthy members, then the unassigned desired
// ordinals, each in order. It omits the names in accepted, and members that are being removed or have run onLeave.
// healthy evaluates the others: it is View.Healthy, plus any information that the caller has beyond the View.
func (v *View) Unhealthy(s *Set, accepted []string, healthy func(*Member) (ok bool, reason, message string)) []Unhealthy {
	return v.UnhealthyAmong(v.SetMembers(s.Meta.Namespace, s.Meta.Name), s, accepted, healthy)
}

// UnhealthyAmong is Unhealthy for a caller that knows all members but the suspects to be healthy.
func (v *View) UnhealthyAmong(suspects []*Member, s *Set, accepted []string, healthy func(*Member) (ok bool, reason, message string)) []Unhealthy {
	var out []Unhealthy
	for _, m := range suspects {
		if m.BeingRemoved() || (len(accepted) > 0 && slices.Contains(accepted, m.Name())) {
			continue
		}
		if ok, reason, message := healthy(m); !ok {
			out = append(out, Unhealthy{Name: m.Name(), Member: m, Reason: reason, Message: message})
		}
	}
	for _, ordinal := range v.unplaced(s) {
		if name := spec.MemberName(s.Meta.Name, ordinal); !slices.Contains(accepted, name) {
			out = append(out, Unhealthy{Name: name, Reason: spec.ReasonNotReserved, Message: "the member is not assigned to a node yet"})
		}
	}
	return out
}

// Available reports whether a member has been ready for the set's minReady at now. A member on a suspect or lost node
// is not.
func (v *View) Available(s *Set, m *Member, now time.Time) bool {
	if !m.Ready() {
		return false
	}
	if n := v.Node(m.Node); n == nil || n.State != spec.NodeReady {
		return false
	}
	return now.Sub(m.ReadySince) >= s.Spec.ReadyFor()
}

// NeedsRestart reports whether a member is due for a restart: it runs a different revision from the set's (at or above
// the partition), or a restart was requested.
func (s *Set) NeedsRestart(m *Member) bool {
	return m.Epoch != 0 && (s.RestartDue(m) || s.Outdated(m)) && !s.Follows(m)
}

// RestartDue reports whether m must restart regardless of its revision, at a user's request or because files changed.
func (s *Set) RestartDue(m *Member) bool { return m.RestartUpTo >= m.Epoch || s.RestartsForChange(m) }

// RestartsForChange reports whether files that m uses have changed on its node, and the set requires a restart then. A
// member whose program or secret is missing keeps running, because it might not start again.
func (s *Set) RestartsForChange(m *Member) bool {
	seen := &m.Seen
	if !seen.ChangesSettled || seen.Epoch != m.Epoch {
		return false
	}
	if spec.ProgramMissing(seen.OutdatedFiles) || spec.AnySecretMissing(seen.StaleSecrets) {
		return false
	}

	forPrograms := len(seen.OutdatedFiles) > 0 && spec.RestartsOn(s.Meta.Annotations, spec.ChangedPrograms)
	forSecrets := spec.AnySecretChanged(seen.StaleSecrets) && spec.RestartsOn(s.Meta.Annotations, spec.ChangedSecrets)
	return forPrograms || forSecrets
}

// Follows reports whether the rollout still has to update m and can do so without a restart, because the revisions
// differ only in probes, reloaded files and other settings that can be applied to a running member.
func (s *Set) Follows(m *Member) bool { return !s.RestartDue(m) && s.couldFollow(m) }

// FollowsUndo reports whether a working member returns in place to a revision that has worked. It does so even if a restart is due,
// because that restart may wait for an absent host, and the member would keep the wrong files until then.
func (v *View) FollowsUndo(s *Set, m *Member) bool {
	works := m.Ready() && !m.Flapping()
	return works && s.couldFollow(m) && v.WasRolledOut(s, s.Revision) && v.Supports(TrialRecords)
}

func (s *Set) couldFollow(m *Member) bool {
	needsUpdate := m.Epoch != 0 && s.Outdated(m) && !s.belowPartition(m.Ordinal)
	return needsUpdate && spec.SameStart(m.Revision, s.DesiredRevision(m.Ordinal))
}

// Outdated reports whether the member's revision is not the one its ordinal should have.
func (s *Set) Outdated(m *Member) bool { return m.Revision != s.DesiredRevision(m.Ordinal) }

// Behind reports whether the rollout still has to restart m. Members below the partition are never behind. One that
// already runs a later revision (from before the partition was raised, or by OnDelete) keeps it until something else
// restarts it.
func (s *Set) Behind(m *Member) bool {
	return s.Outdated(m) && !s.belowPartition(m.Ordinal) && !s.Follows(m)
}

// belowPartition reports whether rollouts skip the ordinal.
func (s *Set) belowPartition(ordinal int) bool {
	r := s.Spec.UpdateStrategy.RollingUpdate
	return r != nil && ordinal < r.Partition && s.Current != ""
}

// DesiredRevision returns the revision that an ordinal should run.
func (s *Set) DesiredRevision(ordinal int) string {
	if s.belowPartition(ordinal) {
		return s.Current
	}
	return s.Revision
}

func clockTime(t time.Time) string { return t.UTC().Format("15:04:05") }
