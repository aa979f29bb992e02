package server

import (
	"net/http"

	"supd/raftstore/state"
	"supd/supervisor/core/explain"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

func (s *Server) stopSet(w http.ResponseWriter, r *http.Request) error {
	return s.setStopped(w, r, &state.SetStopped{Set: r.PathValue("name"), Stopped: true})
}

func (s *Server) startSet(w http.ResponseWriter, r *http.Request) error {
	return s.setStopped(w, r, &state.SetStopped{Set: r.PathValue("name")})
}

func (s *Server) stopMember(w http.ResponseWriter, r *http.Request) error {
	set, ordinal, err := memberInPath(r)
	if err != nil {
		return err
	}
	return s.setStopped(w, r, &state.SetStopped{Set: set, Ordinal: &ordinal, Stopped: true})
}

func (s *Server) startMember(w http.ResponseWriter, r *http.Request) error {
	set, ordinal, err := memberInPath(r)
	if err != nil {
		return err
	}
	return s.setStopped(w, r, &state.SetStopped{Set: set, Ordinal: &ordinal})
}

// setStopped completes cmd from the request and proposes it.
func (s *Server) setStopped(w http.ResponseWriter, r *http.Request, cmd *state.SetStopped) error {
	if err := s.refuseIfMatch(r); err != nil {
		return err
	}

	cmd.Namespace = r.PathValue("ns")
	if cmd.Stopped {
		s.settle(r, cmd.Namespace, cmd.Set, 0, 0)
		cmd.AcceptUnhealthy = acceptUnhealthy(r)
		for _, m := range s.opts.Store.View().SetMembers(cmd.Namespace, cmd.Set) {
			if s.opts.Control.Unconfirmed(m.Node) != "" {
				cmd.Unconfirmed = append(cmd.Unconfirmed, m.Name())
			}
			if cmd.Ordinal == nil && m.Seen.Reason == spec.ReasonUnitStopped { // an operator has already stopped it
				cmd.AcceptUnhealthy = xslices.AppendNew(cmd.AcceptUnhealthy, m.Name())
			}
		}
	}

	before := s.opts.Store.View()
	v, res, err := s.propose(r, cmd)
	if err != nil {
		return err
	}

	warnFrozen(w, v, cmd)
	if res.Changed { // a stop warns too, because the user can then still undo the rollout before the start
		s.warnForced(w, before, cmd.Namespace, cmd.Set, func(m *state.Member) bool { return cmd.Ordinal == nil || *cmd.Ordinal == m.Ordinal })
	}
	if cmd.Stopped && cmd.Ordinal != nil {
		warn(w, explain.StopWarnings(v, v.Set(cmd.Namespace, cmd.Set))...)
	}
	if !cmd.Stopped {
		warnStopped(w, v, cmd.Namespace, cmd.Set)
	}
	if !cmd.Stopped && cmd.Ordinal == nil {
		warn(w, explain.StartWarnings(before, v, cmd.Namespace, cmd.Set)...)
	}
	return answer(w, res, nil)
}

// warnStopped warns of the stops that keep a change of a set from taking effect.
func warnStopped(w warningSink, v *state.View, ns, name string) {
	set := v.Set(ns, name)
	if set == nil {
		return
	}

	if v.RepairsDespiteStop(set) {
		warn(w, "statefulset "+name+" has a pending stop, which begins when the mayStop probes of all members allow it. "+
			"To cancel the stop, run: supctl start "+spec.WithNamespace(name, ns))
	} else if set.Stopped != nil {
		text := "statefulset " + name + " is "
		if set.Revision != set.Current && set.Paused == nil {
			text = "statefulset " + name + " will switch all members to the new revision together when it starts. The set is "
		}
		warn(w, text+set.Stopped.Sentence(ns))
	}

	for _, m := range v.SetMembers(ns, name) {
		if m.Stopped != nil && set.Wants(m.Ordinal) {
			warn(w, "member "+m.Name()+" counts as unavailable because it is "+m.Stopped.Sentence(ns))
		}
		awaitsUnit := m.Seen.Reason == spec.ReasonUnitStopped || m.Seen.Reason == spec.ReasonUnitPending
		if awaitsUnit && m.Seen.Phase == spec.MemberStarting {
			warn(w, "member "+m.Name()+" does not start, because "+m.Seen.Message)
		}
	}
}
