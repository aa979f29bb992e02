package server

import (
	"crypto/rand"
	"net/http"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/explain"
	"supd/supervisor/spec"
)

func (s *Server) switchOver(w http.ResponseWriter, r *http.Request) error {
	var in api.SwitchoverRequest
	if err := decodeOptional(r, &in); err != nil {
		return err
	}
	return s.requestPrimary(w, r, in.To, state.PrimaryRequest{Switchover: true})
}

func (s *Server) failOver(w http.ResponseWriter, r *http.Request) error {
	var in api.FailoverRequest
	if err := decodeOptional(r, &in); err != nil {
		return err
	}
	if name := r.PathValue("name"); in.AcceptDataLoss && in.Confirm != name && !flag(r, "dryRun") {
		return spec.Errorf(spec.CodeRefused, "cannot force a failover of statefulset %s without confirmation. Set the confirm field to the set's name", name)
	}
	return s.requestPrimary(w, r, in.To, state.PrimaryRequest{AcceptDataLoss: in.AcceptDataLoss})
}

func (s *Server) requestPrimary(w http.ResponseWriter, r *http.Request, to string, asked state.PrimaryRequest) error {
	if err := s.refuseIfMatch(r); err != nil {
		return err
	}
	ns, name := r.PathValue("ns"), r.PathValue("name")
	if to != "" {
		set, ordinal, ok := spec.SplitMember(to)
		if !ok || set != name {
			return spec.Errorf(spec.CodeInvalid, "%q is not a valid member name for statefulset %s (expected a name such as %s)",
				shorten(to), name, spec.MemberName(name, 1))
		}
		asked.To = &ordinal
	}

	v := s.opts.Store.View()
	cmd := &state.RequestPrimary{Namespace: ns, Set: name, PrimaryRequest: asked, Silent: s.silentMembers(v, ns, name)}
	if asked.Switchover {
		if err := s.confirmSwitchover(w, r, v, cmd); err != nil {
			return err
		}
	} else { // a failover replaces a failed primary, so it never waits for a confirmation
		warn(w, explain.DriftWarnings(v, ns, name)...)
	}
	warn(w, explain.SuccessorWarnings(v, ns, name)...)
	return s.proposeAndAnswer(w, r, cmd)
}

// confirmSwitchover refuses a switchover that would lose what only the primary has, unless the request confirms that. The planner
// takes every switchover in the log as confirmed.
func (s *Server) confirmSwitchover(w http.ResponseWriter, r *http.Request, v *state.View, cmd *state.RequestPrimary) error {
	loss := explain.HandoverLoss(v, v.Set(cmd.Namespace, cmd.Set), cmd.To, s.opts.Now())
	if loss.What == "" {
		return nil
	}
	if _, _, err := s.tryCommand(r, v, cmd); err != nil { // a confirmation would not help
		return err
	}
	risk := api.Risk{Reason: api.RiskHandoverLoss, Name: cmd.Set, Harm: loss.What, SafeWay: "To avoid that, " + loss.SafeWay}
	return confirmRisks(w, r, "switch over statefulset "+cmd.Set, []api.Risk{risk})
}

// generatePasswords creates the default replication password of each stored set that uses it, unless that secret exists.
// It returns v with the secrets. A dry run adds them only there.
func (s *Server) generatePasswords(r *http.Request, puts []*put, v *state.View) *state.View {
	for _, p := range puts {
		set, ok := p.entry.Cmd.(*state.PutSet)
		if !ok || p.res.Err != nil || set.Spec.Failover == nil {
			continue
		}
		ref := spec.GeneratedPassword(set.Name)
		used := slices.ContainsFunc(set.Template.SecretUses(set.Namespace), func(u spec.SecretUse) bool { return u.SecretRef == ref })
		if !used || v.Secret(set.Namespace, ref.Name) != nil {
			continue
		}

		next, err := s.generateSecret(r, v, set.Namespace, ref)
		if err != nil {
			warn(p, "failed to generate the replication password ("+err.Error()+"). To create it, run: "+
				spec.WithNamespace("supctl secret create "+ref.Name+" --generate "+ref.Key, set.Namespace))
			continue
		}
		v = next
	}
	return v
}

func (s *Server) generateSecret(r *http.Request, v *state.View, ns string, ref spec.SecretRef) (*state.View, error) {
	sealed, err := s.opts.Sealer.Seal(state.SecretLabel(ns, ref.Name, ref.Key), []byte(rand.Text()))
	if err != nil {
		return nil, err
	}
	cmd := &state.PutSecret{Namespace: ns, Name: ref.Name, UID: newUID(), Sealed: map[string]string{ref.Key: sealed}, IfAbsent: true}
	if flag(r, "dryRun") {
		v, _ = v.Apply(v.Index+1, state.Entry{At: s.opts.Now().UTC(), Cmd: cmd})
		return v, nil
	}
	v, _, err = s.propose(r, cmd)
	if spec.CodeOf(err) == spec.CodeConflict { // a concurrent request has created it
		return s.opts.Store.View(), nil
	}
	return v, err
}
