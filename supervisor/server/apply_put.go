package server

import (
	"fmt"
	"net/http"
	"reflect"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/core/explain"
	"supd/supervisor/core/preview"
	"supd/supervisor/core/resolve"
	"supd/supervisor/core/template"
	"supd/supervisor/spec"
)

// put is one definition on its way into the log.
type put struct {
	client.ApplyItem
	kind kind
	meta *spec.Meta
	// mayOverwrite turns the conflict of an outdated export into a warning.
	mayOverwrite bool
	// checker is shared by the definitions of one request.
	checker *template.Checker
	// obstacle is why a service cannot be opened, if an earlier pass over the request has found a reason.
	obstacle *spec.Error
	// refresh resolves a set's image names again. pinned holds the registries' responses for later passes.
	refresh bool
	pinned  map[string]spec.Image

	entry state.Entry // without a command if there is nothing to write
	res   state.Result
	plan  *api.Preview
	head  http.Header
}

func newPut(it client.ApplyItem, checker *template.Checker) *put {
	_, resource, m := it.Object()
	all := kinds()
	k := all[slices.IndexFunc(all, func(k kind) bool { return k.resource == resource })]
	return &put{ApplyItem: it, kind: k, meta: m, checker: checker, head: http.Header{}, pinned: map[string]spec.Image{}}
}

// Header holds the warnings about this definition, and its risks.
func (p *put) Header() http.Header { return p.head }

// commandOf validates a definition and builds the command that stores it.
func (s *Server) commandOf(r *http.Request, v *state.View, p *put) (state.Command, error) {
	m := p.meta
	check := func(apiVersion, kind string, problems func() []spec.Problem) error {
		if err := checkKind(apiVersion, kind, p.kind.kind); err != nil {
			return err
		}
		return refuseProblems(p, p.kind.word+" "+m.Name, problems())
	}

	if in := p.Namespace; in != nil {
		err := check(in.APIVersion, in.Kind, func() []spec.Problem { return spec.ValidateNamespace(in) })
		return &state.PutNamespace{Name: m.Name, UID: newUID(), Labels: m.Labels, Annotations: m.Annotations, Spec: in.Spec}, err
	}
	if in := p.Program; in != nil {
		err := check(in.APIVersion, in.Kind, func() []spec.Problem { spec.DefaultProgram(in); return spec.ValidateProgram(in) })
		return &state.PutProgram{Namespace: m.Namespace, Name: m.Name, UID: newUID(), Labels: m.Labels, Annotations: m.Annotations, Spec: in.Spec}, err
	}
	if in := p.Webhook; in != nil {
		err := check(in.APIVersion, in.Kind, func() []spec.Problem { spec.DefaultWebhook(in); return spec.ValidateWebhook(in) })
		return &state.PutWebhook{Namespace: m.Namespace, Name: m.Name, UID: newUID(), Labels: m.Labels, Annotations: m.Annotations, Spec: in.Spec}, err
	}
	if p.Secret != nil {
		return s.secretCommand(r, v, p)
	}
	if p.Service != nil {
		return s.serviceCommand(r, v, p)
	}
	return s.checkSet(p, r, v, p, resolve.StoredPrograms(v, m.Namespace))
}

// stored returns the metadata of the object in a View. It is empty if there is none.
func (p *put) stored(v *state.View) spec.Meta {
	ns, name := p.meta.Namespace, p.meta.Name
	switch {
	case p.Namespace != nil && v.Namespace(name) != nil:
		return v.Namespace(name).Meta
	case p.Program != nil && v.Program(ns, name) != nil:
		return v.Program(ns, name).Meta
	case p.Secret != nil && v.Secret(ns, name) != nil:
		return v.Secret(ns, name).Meta
	case p.Service != nil && v.Service(ns, name) != nil:
		return v.Service(ns, name).Meta
	case p.StatefulSet != nil && v.Set(ns, name) != nil:
		return v.Set(ns, name).Meta
	case p.Webhook != nil && v.Webhook(ns, name) != nil:
		return v.Webhook(ns, name).Meta
	}
	return spec.Meta{}
}

// implied reports whether the definition is the unedited export of an implicit object: a set's automatic service, or a
// namespace without rules. If it were stored, the service would outlive its set, and the namespace would get the
// strictest rules.
func (p *put) implied(v *state.View) (bool, error) {
	m := p.meta
	if len(m.Labels)+len(m.Annotations) > 0 || (p.IfVersion != nil && *p.IfVersion != p.stored(v).ResourceVersion) {
		return false, nil
	}
	if in := p.Service; in != nil {
		old := v.Service(m.Namespace, m.Name)
		return old != nil && old.Auto && old.Meta.UID == m.UID && reflect.DeepEqual(old.Spec, in.Spec), nil
	}

	in := p.Namespace
	exportedWithoutRules := in != nil && in.Status != nil && (in.Status.Rules == spec.RulesNone || in.Status.Rules == spec.RulesDefault)
	if !exportedWithoutRules || !reflect.ValueOf(in.Spec).IsZero() {
		return false, nil
	}
	if v.Namespace(m.Name) != nil {
		return false, conflict("rules were added to namespace %s after this definition was exported. "+
			"Export it again, or remove the rules: supctl delete namespace %[1]s", m.Name)
	}
	return true, nil
}

// guard makes the entry depend on the version that the client has seen. An outdated version in the definition itself
// is not a conflict if applying changes nothing, so a file may be applied twice.
func (p *put) guard(before, v *state.View) error {
	if p.IfVersion != nil {
		setCondition(p.entry.Cmd, *p.IfVersion)
		return nil
	}

	stored := p.stored(before)
	if !p.meta.ReadFrom(stored) {
		return nil
	}
	if p.meta.ResourceVersion < stored.ResourceVersion {
		switch _, res := v.Apply(v.Index+1, p.entry); {
		case res.Changed && p.mayOverwrite:
			warn(p, fmt.Sprintf("%s %s was changed after this definition was exported, and applying the definition overwrites that change",
				p.kind.word, p.meta.Name))
		case (res.Changed || res.Err != nil) && !p.mayOverwrite:
			return conflict("%s %s was changed after this definition was exported (resourceVersion is %d, but the definition has %d). Export it again. "+
				"To overwrite the change instead, remove resourceVersion or run: supctl apply --force-conflicts",
				p.kind.word, p.meta.Name, stored.ResourceVersion, p.meta.ResourceVersion)
		}
	}

	if !p.mayOverwrite {
		setCondition(p.entry.Cmd, max(stored.ResourceVersion, p.meta.ResourceVersion))
	}
	return nil
}

func conflict(format string, args ...any) *spec.Error {
	return withReason(spec.CodeConflict, "VersionConflict", format, args...)
}

// setCondition makes a command conditional on a resourceVersion, or on the object's absence if version is 0.
func setCondition(cmd state.Command, version uint64) {
	switch c := cmd.(type) {
	case *state.PutNamespace:
		c.IfVersion, c.IfAbsent = version, version == 0
	case *state.PutProgram:
		c.IfVersion, c.IfAbsent = version, version == 0
	case *state.PutSecret:
		c.IfVersion, c.IfAbsent = version, version == 0
	case *state.PutService:
		c.IfVersion, c.IfAbsent = version, version == 0
	case *state.PutWebhook:
		c.IfVersion, c.IfAbsent = version, version == 0
	case *state.PutSet:
		c.IfVersion, c.IfAbsent = version, version == 0
	}
}

// try returns the View that would result from the entry. On an error it returns v.
func (p *put) try(v *state.View, conflicts *explain.ConflictFinder, plan bool) (*state.View, error) {
	e := p.entry
	var refusal *spec.Error
	e.Cmd, refusal = v.Fit(e.Cmd)
	if refusal != nil {
		return v, refusal
	}

	after, res := v.Apply(v.Index+1, e)
	p.res = res
	if res.Err != nil {
		return v, res.Err
	}

	cmd, ok := e.Cmd.(*state.PutSet)
	if !ok {
		return after, nil
	}
	warnings, refusal := conflicts.Add(after, after.Set(cmd.Namespace, cmd.Name), res.Created)
	warn(p, warnings...)
	if refusal == nil && plan {
		p.plan, refusal = preview.Set(v, e, cmd)
	}
	if refusal != nil {
		return v, refusal
	}
	return after, nil
}

// warnEffects adds warnings about the effects of a definition beyond its own object.
func (s *Server) warnEffects(p *put, before, after *state.View) {
	ns, name := p.meta.Namespace, p.meta.Name
	switch {
	case p.Namespace != nil && after.Namespace(name) != nil:
		warn(p, explain.NamespaceWarnings(after, after.Namespace(name))...)
	case p.Program != nil && p.res.Changed:
		warn(p, preview.ProgramInUseWarnings(after, ns, name)...)
	case p.Secret != nil && p.res.Changed:
		if !p.res.Created {
			warn(p, preview.SecretChangedWarnings(before, after, ns, name)...)
		}
		warn(p, preview.IgnoredKeysOfSecret(after, ns, name)...)
		for set := range after.Sets(ns) {
			warn(p, s.endpointWarnings(after, set, name)...)
		}
		for _, webhook := range after.WebhooksWithSecret(ns, name) {
			s.warnAboutWebhook(p, after, after.Webhook(ns, webhook))
		}
	case p.Webhook != nil && after.Webhook(ns, name) != nil:
		s.warnAboutWebhook(p, after, after.Webhook(ns, name))
	case p.Service != nil:
		warn(p, preview.ServiceWarnings(after, ns, name)...)
	case p.StatefulSet != nil:
		if p.plan == nil { // a plan already shows what it waits for
			warnFrozen(p, after, p.entry.Cmd)
		}
		s.warnData(p, before, after, ns, name)
		warn(p, explain.PlacementWarnings(after, ns, name)...)
		warn(p, explain.FailoverWarnings(after, ns, name)...)
		warn(p, explain.AddedFailoverWarnings(before, after, ns, name)...)
		warn(p, preview.RepairWarnings(before, after, ns, name)...)
		warn(p, preview.NodeLossWarnings(before, after, ns, name)...)
		warn(p, preview.TLSWarnings(before, after, ns, name)...)
		warn(p, preview.AccessWarnings(before, after, ns, name)...)
		warn(p, preview.PasswordWarnings(before, after, ns, name)...)
		warn(p, preview.IgnoredKeysOfSet(after, ns, name)...)
		warn(p, s.endpointWarnings(after, after.Set(ns, name), "")...)
		warnStopped(p, after, ns, name)
		if set := after.Set(ns, name); set != nil && p.res.Changed && p.plan == nil {
			warnPaused(p, after, set)
		}
	}
}

// withVersion returns a definition with another resourceVersion. A dry run shows the stored one, on which the real
// write can be made to depend.
func withVersion(value any, version uint64) any {
	switch o := value.(type) {
	case spec.Namespace:
		o.Metadata.ResourceVersion = version
		return o
	case spec.Program:
		o.Metadata.ResourceVersion = version
		return o
	case spec.Secret:
		o.Metadata.ResourceVersion = version
		return o
	case spec.Service:
		o.Metadata.ResourceVersion = version
		return o
	case spec.Webhook:
		o.Metadata.ResourceVersion = version
		return o
	case spec.StatefulSet:
		o.Metadata.ResourceVersion = version
		return o
	}
	return value
}
