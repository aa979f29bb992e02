package server

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// settlePoll is how often settle rechecks the facts that are not in the View.
const settlePoll = 50 * time.Millisecond

// settle delays a write that removes ordinals from a set, for at most Options.Settle, while the only obstacles are
// transient:
//   - members that are running but not steady yet
//   - a node whose heartbeat is late
//
// This lets a script scale down as soon as --wait has returned. Apply makes the final decision in any case.
func (s *Server) settle(r *http.Request, ns, name string, start, replicas int) {
	end := time.NewTimer(s.opts.Settle)
	defer end.Stop()
	again := time.NewTicker(settlePoll)
	defer again.Stop()

	for {
		v := s.opts.Store.View()
		set := v.Set(ns, name)
		if set == nil || !losesOrdinals(set, start, replicas) || !s.settling(v, ns, name) {
			return
		}
		select {
		case <-r.Context().Done():
			return
		case <-s.ending:
			return
		case <-end.C:
			return
		case <-again.C:
		}
	}
}

// settleAll calls settle for each set among the definitions, with one shared timeout.
func (s *Server) settleAll(r *http.Request, puts []*put) {
	ctx, cancel := context.WithTimeout(r.Context(), s.opts.Settle)
	defer cancel()
	for _, p := range puts {
		if old := s.opts.Store.View().Set(p.meta.Namespace, p.meta.Name); old != nil && p.StatefulSet != nil {
			wanted := p.StatefulSet.Spec
			s.settle(r.WithContext(ctx), p.meta.Namespace, p.meta.Name, (&state.Set{Spec: wanted}).Start(), *cmp.Or(wanted.Replicas, new(old.Replicas())))
		}
	}
}

// losesOrdinals reports whether a set would lose ordinals.
func losesOrdinals(set *state.Set, start, replicas int) bool {
	return start > set.Start() || start+replicas < set.Start()+set.Replicas()
}

// settling reports whether some members are not steady yet or on a late node, and no member has a worse problem.
func (s *Server) settling(v *state.View, ns, name string) bool {
	some := false
	for _, m := range v.SetMembers(ns, name) {
		ok, reason, _ := v.Healthy(m)
		switch {
		case ok:
			some = some || s.opts.Control.Unconfirmed(m.Node) != ""
		case reason == spec.ReasonNotSteady && m.Seen.Phase == spec.MemberRunning:
			some = true
		default:
			return false
		}
	}
	return some
}

// refuseUnconfirmed rejects a scale-down while a member is healthy according to the log but its node has not confirmed
// that. Members that the log records as unhealthy are left to Apply.
func (s *Server) refuseUnconfirmed(ns, name string, start, replicas int, accept []string) error {
	v := s.opts.Store.View()
	set := v.Set(ns, name)
	if set == nil || !losesOrdinals(set, start, replicas) {
		return nil
	}

	var names, details []string
	reason := spec.ReasonNodeSilent
	for _, m := range v.SetMembers(ns, name) {
		if !set.Wants(m.Ordinal) || m.RanOnLeave() || slices.Contains(accept, m.Name()) {
			continue
		}
		if ok, _, _ := v.Healthy(m); !ok {
			return nil
		}
		why := s.opts.Control.Unconfirmed(m.Node)
		if why == "" {
			continue
		}
		names, details = append(names, m.Name()), append(details, m.Name()+": "+why)
		if !s.opts.Control.Silent(m.Node) {
			reason = spec.ReasonUnconfirmed
		}
	}
	if len(names) == 0 {
		return nil
	}

	wait := "Wait until the status of the listed members is confirmed (" + spec.WithNamespace("supctl explain "+names[0], ns) + ")"
	e := refused(reason, "cannot scale down statefulset %s: not all members are confirmed to be running (%s). All members must be healthy to scale down. %s",
		name, strings.Join(details, "; "), v.ScaleDownAdvice(set, replicas, slices.Concat(accept, names), wait))
	e.Details = details
	return e
}
