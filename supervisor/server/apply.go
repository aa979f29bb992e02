package server

import (
	"cmp"
	"encoding/json"
	"net/http"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/core/explain"
	"supd/supervisor/core/policy"
	"supd/supervisor/core/preview"
	"supd/supervisor/core/template"
	"supd/supervisor/spec"
)

// apply stores multiple definitions, or none if one fails validation. Each is a separate log entry, which may still be
// rejected after a concurrent write, so the response reports on each.
func (s *Server) apply(w http.ResponseWriter, r *http.Request) error {
	var in client.ApplyRequest
	checker, err := decodeDefinitions(r, &in)
	if err != nil {
		return err
	}

	switch {
	case r.Header.Get("If-Match") != "" || r.Header.Get("If-None-Match") != "":
		return spec.Errorf(spec.CodeInvalid, "this route does not support If-Match or If-None-Match. Set ifVersion on each item instead")
	case in.Plan && !flag(r, "dryRun"):
		return spec.Errorf(spec.CodeInvalid, "cannot plan and apply in the same request: the plan field requires ?dryRun=1")
	case len(in.Items) > client.MaxApplyObjects:
		return spec.Errorf(spec.CodeInvalid, "cannot apply %d objects: the limit is %d per request", len(in.Items), client.MaxApplyObjects)
	}

	puts, err := admitItems(r, in.Items, checker)
	if err != nil {
		return err
	}
	out, err := s.putAll(r, puts, in.Plan)
	if err != nil {
		return err
	}

	setIndex(w, s.opts.Store.View())
	if out.Error != nil {
		s.counts.errors.Add(1)
		return writeJSON(w, httpStatus(out.Error), out)
	}
	return writeJSON(w, http.StatusOK, out)
}

// admitItems checks each item against the access rules of its single-object route.
func admitItems(r *http.Request, items []client.ApplyItem, checker *template.Checker) ([]*put, error) {
	var puts []*put
	seen := map[string]bool{}
	for i, it := range items {
		_, resource, m := it.Object()
		if m == nil {
			return nil, spec.Errorf(spec.CodeInvalid, "cannot apply item %d: exactly one of namespace, program, secret, service, statefulSet or webhook is required", i)
		}

		rt := Route{Method: http.MethodPut, Pattern: "/v1/namespaces/{name}", Access: Admin}
		if resource.Namespaced() {
			rt.Pattern, rt.Access = "/v1/namespaces/{ns}/"+string(resource)+"/{name}", Write
			m.Namespace = cmp.Or(m.Namespace, spec.DefaultNS)
			if err := spec.CheckLabel(m.Namespace); err != nil {
				return nil, spec.Errorf(spec.CodeInvalid, "invalid namespace: %v", err)
			}
		}
		if resource == api.Webhooks {
			rt.Access = Admin
		}
		if err := cmp.Or(checkPath("/"+m.Name), mayUse(callerOf(r), rt, m.Namespace)); err != nil {
			return nil, err
		}

		p, path := newPut(it, checker), resource.ObjectPath(m.Namespace, m.Name)
		if seen[path] {
			return nil, spec.Errorf(spec.CodeInvalid, "cannot apply: %s %s is defined twice", p.kind.word, m.Key())
		}
		seen[path] = true
		puts = append(puts, p)
	}
	return puts, nil
}

func (s *Server) putSet(w http.ResponseWriter, r *http.Request) error {
	return s.putOne(w, r, client.ApplyItem{StatefulSet: &spec.StatefulSet{}})
}

func (s *Server) putService(w http.ResponseWriter, r *http.Request) error {
	return s.putOne(w, r, client.ApplyItem{Service: &spec.Service{}})
}

func (s *Server) putProgram(w http.ResponseWriter, r *http.Request) error {
	return s.putOne(w, r, client.ApplyItem{Program: &spec.Program{}})
}

func (s *Server) putNamespace(w http.ResponseWriter, r *http.Request) error {
	return s.putOne(w, r, client.ApplyItem{Namespace: &spec.Namespace{}})
}

// putOne reads the request's body into the empty definition of an item, and stores it.
func (s *Server) putOne(w http.ResponseWriter, r *http.Request, it client.ApplyItem) error {
	object, _, m := it.Object()
	checker, err := decodeDefinitions(r, object)
	if err != nil {
		return err
	}
	if err := checkName(r, m); err != nil {
		return err
	}
	it.IfVersion, err = condition(r)
	if err != nil {
		return err
	}
	p := newPut(it, checker)
	p.mayOverwrite = fromEarlierClient(r)
	out, err := s.putAll(r, []*put{p}, false)
	if err != nil {
		return err
	}
	return answerPut(w, p, out)
}

// answerPut responds with the outcome of storing one definition.
func answerPut(w http.ResponseWriter, p *put, out client.ApplyAnswer) error {
	warn(w, out.Items[0].Warnings...)
	warn(w, out.Items[0].Notes...)
	w.Header()[api.HeaderRisk] = p.head.Values(api.HeaderRisk)
	switch {
	case out.Error != nil:
		return out.Error
	case out.Items[0].Object == nil:
		return answer(w, p.res, nil)
	}
	return answer(w, p.res, out.Items[0].Object)
}

// condition reads If-Match and If-None-Match as an item's IfVersion.
func condition(r *http.Request) (*uint64, error) {
	version, err := ifVersion(r)
	switch none := strings.TrimSpace(r.Header.Get("If-None-Match")); {
	case err != nil || (none == "" && version == 0):
		return nil, err
	case none != "" && (none != "*" || version != 0):
		return nil, spec.Errorf(spec.CodeInvalid, "invalid If-None-Match header %q: only * is supported, and it cannot be combined with If-Match", none)
	}
	return &version, nil
}

// putAll checks definitions and, unless one fails or it is a dry run, writes them.
func (s *Server) putAll(r *http.Request, puts []*put, plan bool) (client.ApplyAnswer, error) {
	out := client.ApplyAnswer{Items: make([]client.Applied, len(puts))}
	dry := flag(r, "dryRun")
	if len(puts) > 1 && !dry { // a new leader's View may lag and reject entries that the log would accept
		if err := s.opts.Store.Barrier(r.Context()); err != nil {
			return out, err
		}
	}

	s.settleAll(r, puts)
	before := s.opts.Store.View()
	after, passed := s.checkWithServices(r, before, puts, plan)
	if passed && !dry {
		if err := s.proposeAll(r, puts); err != nil {
			return out, err
		}
		s.generateCAs(r, puts)
		after = s.opts.Store.View()
	}

	if passed {
		after = s.generatePasswords(r, puts, after)
	}
	if passed || plan {
		s.warnMissingFiles(r, puts, before, after, plan)
	}

	rd := s.readingOf(after)
	for i, p := range puts {
		one := &out.Items[i]
		switch {
		case p.res.Err != nil:
			s.counts.refusals.Add(1)
			one.Error, out.Error = p.res.Err, cmp.Or(out.Error, p.res.Err)
		case passed || (dry && out.Error == nil):
			s.warnEffects(p, before, after)
			p.warnOfClients(before, after, puts)
			one.Result = explain.ResultWord(p.res)
			one.Index = p.res.Index
			one.Plan = p.plan
			one.Notes = p.notes(before, after)
			if o, ok := p.kind.one(rd, p.meta.Namespace, p.meta.Name); ok {
				if dry {
					o.value = withVersion(o.value, p.stored(before).ResourceVersion)
				}
				var err error
				one.Object, err = json.Marshal(o.value)
				if err != nil {
					return out, err
				}
			}
		}

		risks, err := api.RisksIn(p.head)
		if err != nil {
			return out, err
		}
		one.Risks = risks
		one.Warnings = p.head.Values(api.HeaderWarning)
		if one.Plan != nil {
			one.Plan.Risks = risks
			one.Plan.Warnings = append(one.Plan.Warnings, one.Warnings...)
		}
	}
	return out, nil
}

// checkAll tries each definition on the View that results from the previous ones, and stops at the first failure.
func (s *Server) checkAll(r *http.Request, before *state.View, puts []*put, plan bool) (after *state.View, passed bool) {
	after = before
	var conflicts explain.ConflictFinder
	for _, p := range puts {
		err := s.prepare(r, before, after, p)
		if err == nil {
			err = s.checkSecretVariables(r, after, p, puts)
		}
		if err == nil {
			err = s.refuseOldVersions(r, after, p.entry.Cmd)
		}
		if cmd, isSet := p.entry.Cmd.(*state.PutSet); err == nil && isSet && preview.FormsSecondCluster(after, cmd) {
			err = refused(spec.ReasonSecondCluster, "cannot create statefulset %s: %s", cmd.Name, preview.SecondCluster)
		}

		next := after
		switch needsTrial := len(puts) > 1 || flag(r, "dryRun") || p.forwards(); {
		case err != nil || p.entry.Cmd == nil:
		case needsTrial:
			next, err = p.try(after, &conflicts, plan)
		default: // the log itself checks any other single write
			next, _ = after.Apply(after.Index+1, p.entry)
		}
		if err == nil && p.entry.Cmd != nil {
			err = s.confirmChange(p, r, "change "+p.kind.word+" "+p.meta.Name, after, next, p.entry.Cmd)
		}
		if err != nil {
			p.res.Err = asError(err)
			return after, false
		}
		after = next
	}
	return after, true
}

// prepare builds the entry for a definition. before is the stored state, and v includes the request's earlier definitions.
func (s *Server) prepare(r *http.Request, before, v *state.View, p *put) error {
	if err := r.Context().Err(); err != nil {
		return err
	}
	cmd, err := s.commandOf(r, v, p)
	if err != nil {
		return err
	}
	if implied, err := p.implied(before); implied || err != nil {
		p.res.Index = before.Index
		return err
	}
	if err := p.refuseDroppedFields(r, v, cmd); err != nil {
		return err
	}
	p.entry, err = s.entry(r, cmd)
	if err != nil {
		return err
	}
	if err := policy.Admit(v, &p.entry, authorOf(r)); err != nil {
		return err
	}
	return p.guard(before, v)
}

// proposeAll puts the entries into the log together, so that they share its syncs.
func (s *Server) proposeAll(r *http.Request, puts []*put) error {
	var entries []state.Entry
	var written []*put
	for _, p := range puts {
		if p.entry.Cmd != nil {
			s.counts.proposals.Add(1)
			entries, written = append(entries, p.entry), append(written, p)
		}
	}
	if len(entries) == 0 {
		return nil
	}

	results, err := s.opts.Store.ProposeAll(r.Context(), entries)
	if err != nil && len(results) > 0 {
		e := spec.Errorf(spec.CodeNoLeader, "leadership was lost after %d of %d objects were processed. "+
			"Some of the remaining objects may also have been applied. Apply the definitions again",
			len(results), len(entries))
		e.Reason, err = api.ReasonUnknown, e
	}

	for i, p := range written {
		if i < len(results) {
			p.res = results[i]
			s.journal(p.entry, p.res, nil)
		} else {
			s.journal(p.entry, state.Result{}, err)
		}
	}
	return err
}
