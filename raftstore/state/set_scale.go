package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"supd/supervisor/spec"
)

// ScaleSet changes only the number of replicas, under the same rules.
type ScaleSet struct {
	Namespace       string   `json:"namespace"`
	Name            string   `json:"name"`
	Replicas        int      `json:"replicas"`
	IfReplicas      *int     `json:"ifReplicas,omitempty"`
	IfVersion       uint64   `json:"ifVersion,omitempty"`
	AcceptUnhealthy []string `json:"acceptUnhealthy,omitempty"`
	Silent          []string `json:"silent,omitempty"`
	// KeepMembership sets Member.KeepsMembership for the members that this command removes.
	KeepMembership bool `json:"keepMembership,omitempty"`
}

func (c *ScaleSet) traits() Traits {
	return Traits{Kind: "ScaleSet", WhenFrozen: Accepted, Scope: WithinSets, Set: c.Name, Redefines: true}
}

// apply changes the number of replicas. resize refuses a scale-down while any member is unhealthy, unless the operator has accepted
// that member as lost. The same number with AcceptUnhealthy is not ignored, because that is how an operator unblocks a scale-down
// that is already under way.
func (c *ScaleSet) apply(t *tx) *spec.Error {
	old := t.Set(c.Namespace, c.Name)
	if old == nil {
		return notFound("statefulset", c.Namespace, c.Name)
	}
	if err := checkVersion("statefulset", c.Name, c.IfVersion, old.Meta.ResourceVersion); err != nil {
		return err
	}
	if old.Deleting {
		return refuse(spec.ReasonDeleting, "statefulset %s is being deleted", c.Name)
	}

	if c.Replicas < 0 {
		return &spec.Error{
			Code:    spec.CodeInvalid,
			Reason:  "Invalid",
			Message: fmt.Sprintf("cannot scale statefulset %s to %d: replicas must not be negative", c.Name, c.Replicas),
		}
	}
	if c.IfReplicas != nil && *c.IfReplicas != old.Replicas() {
		return &spec.Error{
			Code: spec.CodeConflict, Reason: "ReplicasConflict",
			Message: fmt.Sprintf("the replica count of statefulset %s is %d, not %d. Check the current count and try again",
				c.Name, old.Replicas(), *c.IfReplicas),
		}
	}
	if c.Replicas == old.Replicas() && len(c.AcceptUnhealthy) == 0 {
		return nil
	}

	s := *old
	n := c.Replicas
	s.Spec.Replicas = &n
	if err := t.resize(old, &s, c.AcceptUnhealthy, c.Silent); err != nil {
		return err
	}
	if c.KeepMembership {
		t.keepMemberships(old, &s)
	}
	t.noteLeftOut(&s, nil)
	s.Meta.Generation++
	t.saveSet(&s)
	return nil
}

// resize checks and records a change of a set's desired ordinals from old to s. It first refuses a size that does not fit the set's
// failover, archive or TLS settings.
//
// Dropping any ordinal is a scale-down, even if the number of replicas stays the same. It needs all members to be healthy, because an
// unhealthy one may need data that only a leaving member has. The operator can accept members as lost by name. An earlier acceptance
// carries over only for a member that is still leaving, so that it cannot excuse a later failure of a member that stays.
func (t *tx) resize(old, s *Set, accept, silent []string) *spec.Error {
	if err := cmp.Or(t.checkFailoverChange(old, s), checkArchiveSize(s)); err != nil {
		return err
	}

	if err := t.checkTLSChange(old, s); err != nil {
		return err
	}

	// Find the members outside the new range, and carry over the acceptance of those that were already leaving.
	ns, name := old.Meta.Namespace, old.Meta.Name
	removalsPending := false // some member outside the new range is not being removed yet
	named := slices.Clone(accept)
	for _, m := range t.SetMembers(ns, name) {
		if m.hasOpenLeave() || m.LeaveCancelled || m.KeepsMembership {
			t.noteCancelledLeave(old, s, m)
		}
		if s.Wants(m.Ordinal) {
			continue
		}
		removalsPending = removalsPending || m.Desired != DesiredGone
		acceptedEarlier := !old.Wants(m.Ordinal) && slices.Contains(old.AcceptLost, m.Name())
		if acceptedEarlier && !slices.Contains(named, m.Name()) {
			named = append(named, m.Name())
		}
	}

	// Accepting more members as lost during a scale-down is checked like a new scale-down.
	dropsLowest := old.Start() < s.Start()
	dropsHighest := old.Start()+old.Replicas() > s.Start()+s.Replicas()
	scalesDown := old.Replicas() > 0 && (dropsLowest || dropsHighest)
	acceptsMore := removalsPending && len(accept) > 0
	if scalesDown || acceptsMore {
		if err := t.checkScaleDown(old, s.Replicas(), named, silent, "cannot scale down"); err != nil {
			return err
		}
		if err := t.checkDataKept(old, s, named); err != nil {
			return err
		}
		s.AcceptLost = named
	}

	if old.Replicas() != s.Replicas() || old.Start() != s.Start() {
		s.AcceptLost = named
		s.ScaledAt = t.now
		t.readmitLeftOut(s)
		t.event(ns, "statefulset/"+name, "Scaled", "scaled replicas from %d to %d%s", old.Replicas(), s.Replicas(), accepted(accept))
	}
	return nil
}

func accepted(names []string) string {
	if len(names) == 0 {
		return ""
	}
	return ". Accepted as lost: " + strings.Join(names, ", ")
}

// checkAccepted refuses a name in --accept-unhealthy that is not a member of s, so that a mistyped name is reported instead of being
// ignored. A desired ordinal that is not assigned to a node yet counts as a member, because it can block the operation too.
func (t *tx) checkAccepted(s *Set, accept []string) *spec.Error {
	ns, name := s.Meta.Namespace, s.Meta.Name
	for _, a := range accept {
		set, ordinal, ok := spec.SplitMember(a)
		namesThisSet := ok && set == name
		isMember := namesThisSet && (t.Member(ns, set, ordinal) != nil || s.Wants(ordinal))
		if !isMember {
			return &spec.Error{
				Code:    spec.CodeInvalid,
				Reason:  "Invalid",
				Message: fmt.Sprintf("cannot accept %s as lost: statefulset %s has no such member", a, name),
			}
		}
	}
	return nil
}

// checkScaleDown refuses to shrink s to replicas while any member is unhealthy, unless the operator accepts that member
// as lost by name. Members that are already being removed do not count.
//
// An unhealthy member may need data that only a leaving member has. For the same reason, a stopped set cannot shrink, and a member in
// silent counts as unhealthy, because its node may have just failed.
func (t *tx) checkScaleDown(s *Set, replicas int, accept, silent []string, what string) *spec.Error {
	ns, name := s.Meta.Namespace, s.Meta.Name
	if s.Stopped != nil {
		return refuse(spec.ReasonStoppedByUser, "cannot scale down: %s is %s", s.Stopped.Name, s.Stopped.Sentence(ns))
	}
	if err := t.checkAccepted(s, accept); err != nil {
		return err
	}

	// A member whose node has just become silent still looks healthy in the log, so it is not among the suspects.
	suspects := t.suspects(s)
	if len(silent) > 0 {
		suspects = t.SetMembers(ns, name)
	}
	unhealthy := t.UnhealthyAmong(suspects, s, accept, func(m *Member) (bool, string, string) {
		ok, reason, message := t.Healthy(m)
		if ok && slices.Contains(silent, m.Name()) {
			return false, spec.ReasonNodeSilent, "node " + m.Node + " has not responded in the last second"
		}
		return ok, reason, message
	})
	if len(unhealthy) == 0 {
		return nil
	}

	// The refusal suggests a command, which must name the members that were already accepted too.
	names := slices.Clone(accept)
	details := make([]string, len(unhealthy))
	for i, u := range unhealthy {
		names = append(names, u.Name)
		details[i] = u.String()
	}
	slices.SortFunc(names, func(a, b string) int {
		_, x, _ := spec.SplitMember(a)
		_, y, _ := spec.SplitMember(b)
		return x - y
	})

	// The condition ScaleDownBlocked announces this refusal in advance, with the reason UnhealthyMembers.
	fix := "Fix the unhealthy members first (supctl explain " + spec.WithNamespace(name, ns) + ")"
	err := refuse("Unhealthy", "%s statefulset %s: not all members are healthy (%s). %s",
		what, name, strings.Join(details, "; "), t.ScaleDownAdvice(s, replicas, names, fix))
	err.Details = details

	onlySilent := !slices.ContainsFunc(unhealthy, func(u Unhealthy) bool { return u.Reason != spec.ReasonNodeSilent })
	if onlySilent {
		err.Reason = spec.ReasonNodeSilent
	}
	return err
}

// ScaleDownAdvice returns the end of the message that refuses a scale-down. It offers the safe way first, and only then the command
// that accepts the named members as lost, which can lose data. If that command would skip leave hooks, the message says so first.
func (v *View) ScaleDownAdvice(s *Set, replicas int, names []string, safeWay string) string {
	command := fmt.Sprintf("supctl scale %s --replicas %d --accept-unhealthy %s", s.Meta.Name, replicas, strings.Join(names, ","))
	advice := safeWay + ", or accept them as lost: " + spec.WithNamespace(command, s.Meta.Namespace)
	if skipped := v.SkippedLeaveNote(s, replicas, names); skipped != "" {
		return skipped + ". " + advice
	}
	return advice
}
