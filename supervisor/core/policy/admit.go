package policy

import (
	"fmt"
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// Author is the kind of caller that requests a change.
type Author int

// The authors.
const (
	Limited  Author = iota // an account that is limited to namespaces, whatever its role
	Operator               // of all namespaces
	Admin                  // of the cluster
)

// Of returns the rules that apply in a namespace, or nil. See state.View.Rules.
func Of(v *state.View, ns string, limited bool) *Rules {
	s := v.Rules(ns, limited)
	if s == nil {
		return nil
	}
	return &Rules{Namespace: ns, NamespaceSpec: *s}
}

// Admit refuses an entry that the rules of its namespace do not allow. It sets the entry's DefaultQuota and the
// command's field Limited, in place.
func Admit(v *state.View, e *state.Entry, by Author) error {
	if err := admitQuota(v, e, by); err != nil {
		return err
	}
	if err := admitReplacement(v, e.Cmd, by); err != nil {
		return err
	}
	if err := admitNodePorts(v, e.Cmd, by); err != nil {
		return err
	}
	if err := admitAddress(v, *e, by); err != nil {
		return err
	}
	return admitRules(v, *e, by)
}

func admitRules(v *state.View, e state.Entry, by Author) error {
	if ns, name, ok := state.RedefinedSet(e.Cmd); ok {
		if err := v.CheckSetLimit(ns, name); err != nil {
			return err
		}
	}

	switch c := e.Cmd.(type) {
	case *state.PutProgram:
		c.Limited = by == Limited && v.Cluster.Restricted
	case *state.PutSet:
		m := spec.Meta{Namespace: c.Namespace, Name: c.Name}
		c.Limited = v.Cluster.Restricted && isLimited(v, m, &c.Spec, by)
		if err := admitHostMounts(v, c, by); err != nil {
			return err
		}
		if err := admitDownloads(v, c, by); err != nil {
			return err
		}
		return admitSet(v, v, &state.Set{Meta: m, Spec: c.Spec, Limited: c.Limited}, by, c.Template)
	case *state.Restart:
		return admitRestart(v, v.Set(c.Namespace, c.Set))
	case *state.BeginMove:
		return admitRestart(v, v.Set(c.Namespace, c.Set))
	case *state.UpgradeDatabase:
		return admitRestart(v, v.Set(c.Namespace, c.Set))
	case *state.SetStopped:
		if !c.Stopped {
			return admitRestart(v, v.Set(c.Namespace, c.Set))
		}
	case *state.ScaleSet:
		if s := v.Set(c.Namespace, c.Name); s != nil && c.Replicas <= s.Replicas() {
			return nil
		}
	}

	// Any other command that redefines a set is applied to a copy of the View, and the resulting definition is checked.
	ns, name, ok := state.RedefinedSet(e.Cmd)
	if !ok {
		return nil
	}
	if old := v.Set(ns, name); by != Limited && old != nil && v.Rules(ns, old.Limited) == nil {
		return nil
	}
	after, res := v.Apply(v.Index+1, e)
	if res.Err != nil {
		return res.Err
	}
	s := after.Set(ns, name)
	if wanted := after.Revision(ns, name, s.Revision); wanted != nil {
		return admitSet(v, after, s, by, wanted.Template)
	}
	return nil
}

// admitSet checks the definition s with its template t. before is the View without the entry, and v has the revisions
// that the set's members may run.
func admitSet(before, v *state.View, s *state.Set, by Author, t spec.Template) error {
	r := Of(v, s.Meta.Namespace, by == Limited || s.Limited)
	if r == nil {
		return nil
	}

	problems := append(r.Check(&s.Spec, t), r.CheckShare(&s.Spec, t)...)
	if s.Spec.Isolation == spec.IsolationHost && !r.Privileged {
		problems = append(problems, spec.Problem{
			Path:    "spec.isolation",
			Message: "isolation: Host requires a privileged namespace, because this setting lets the set's processes see other members",
		})
	}
	if OnHostNetwork(v, s) && !hadHostNetwork(before, v, s) {
		problems = append(problems, spec.Problem{
			Path:    "spec.network.mode",
			Message: "the set uses the host network, but the namespace requires mode: Pool because the namespace's hostNetwork rule is not set",
		})
	}
	if len(problems) > 0 {
		return r.Refusal(s.Meta.Name, problems)
	}

	own := r.OwnUser()
	for other := range v.Sets("") {
		if ns := other.Meta.Namespace; ns != r.Namespace && spec.NamespaceUser(ns) == own {
			return notAllowed("cannot use namespace %s: its user ID %s is already used by another namespace. "+
				"Ask an admin for a namespace with a different name",
				r.Namespace, own)
		}
	}

	// Members of older revisions run the newest mayStop probe, and a partition starts more of them.
	return MayEnter(v, v.Set(r.Namespace, s.Meta.Name), by)
}

// OnHostNetwork reports whether a set shares the nodes' network although a limited account could not request that.
func OnHostNetwork(v *state.View, s *state.Set) bool {
	r := v.Rules(s.Meta.Namespace, true)
	mustUsePool := r != nil && !r.Privileged && !r.HostNetwork && v.Cluster.Pool.IPv4 != ""
	return mustUsePool && s.Spec.Network.Mode != spec.NetworkPool
}

// admitRestart refuses to stop members that their nodes would not start again.
func admitRestart(v *state.View, s *state.Set) error {
	if s == nil {
		return nil
	}
	r, wanted := Of(v, s.Meta.Namespace, s.Limited), v.Revision(s.Meta.Namespace, s.Meta.Name, s.Revision)
	if r == nil || wanted == nil {
		return nil
	}
	if problems := r.Check(&s.Spec, wanted.Template); len(problems) > 0 {
		return r.Refusal(s.Meta.Name, problems)
	}
	return nil
}

// MayEnter refuses a limited account that wants to run commands in a set that exceeds the rules. s may be nil.
func MayEnter(v *state.View, s *state.Set, by Author) error {
	if by != Limited || s == nil {
		return nil
	}
	if why := Beyond(v, s); why != "" {
		return notAllowed("a namespace-limited account cannot change or run commands in statefulset %s, "+
			"because the set violates the rules of namespace %s: %s. "+
			"A cluster admin can change the set or the rules (supctl describe namespace %[2]s)",
			s.Meta.Name, s.Meta.Namespace, why)
	}
	return nil
}

// Beyond returns the first violation of a limited account's rules in the set's revisions in use, or "".
func Beyond(v *state.View, s *state.Set) string {
	r := Of(v, s.Meta.Namespace, true)
	if r == nil {
		return ""
	}
	for _, rev := range v.RevisionsInUse(s) {
		if problems := r.Check(&s.Spec, rev.Template); len(problems) > 0 {
			return problems[0].Message
		}
	}
	return ""
}

// Refusal is the error for a set with problems. Its details have their paths.
func (r Rules) Refusal(set string, problems []spec.Problem) *spec.Error {
	var messages, details []string
	for _, p := range problems {
		messages, details = append(messages, p.Message), append(details, p.String())
	}
	e := notAllowed("statefulset %s is not allowed in namespace %s: %s. "+
		"A cluster admin can change the rules (supctl describe namespace %[2]s)",
		set, r.Namespace, strings.Join(messages, ". Also, "))
	e.Details = details
	return e
}

func notAllowed(format string, args ...any) *spec.Error {
	return &spec.Error{Code: spec.CodeRefused, Reason: spec.ReasonNotAllowed, Message: fmt.Sprintf(format, args...)}
}

// isLimited reports whether a limited account writes the definition, wrote it earlier, or wrote one of its Programs.
func isLimited(v *state.View, m spec.Meta, set *spec.StatefulSetSpec, by Author) bool {
	for _, use := range set.Images() {
		for _, name := range spec.ProgramNames(use.Image) {
			if p := v.Program(m.Namespace, name); p != nil && p.Limited {
				return true
			}
		}
	}
	old := v.Set(m.Namespace, m.Name)
	return by == Limited || (old != nil && old.Limited)
}

// admitHostMounts lets only admins add mounts of host paths in a namespace without rules. Existing ones may stay.
func admitHostMounts(v *state.View, c *state.PutSet, by Author) error {
	if by == Admin || v.Rules(c.Namespace, c.Limited) != nil {
		return nil
	}

	var has []spec.Mount
	if old := v.Set(c.Namespace, c.Name); old != nil {
		for _, rev := range v.RevisionsInUse(old) {
			for _, e := range rev.Template.Execs() {
				has = append(has, e.Mounts...)
			}
		}
	}

	for _, e := range c.Template.Execs() {
		for _, m := range e.Mounts {
			if m.HostPath != "" && !slices.Contains(has, m) {
				return notAllowed("statefulset %s mounts hostPath %s. "+
					"A cluster admin must either apply the set or add the path to the hostPaths rule of namespace %s "+
					"(supctl explain namespace.spec)",
					c.Name, m.HostPath, c.Namespace)
			}
		}
	}
	return nil
}
