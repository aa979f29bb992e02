package preview

import (
	"maps"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/core/explain"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// PasswordWarnings names the passwords of a set that a new definition or secret changes, but that a rollout cannot
// put into effect.
func PasswordWarnings(before, after *state.View, ns, name string) (warnings []string) {
	old, set := before.Set(ns, name), after.Set(ns, name)
	if old == nil || set == nil {
		return nil
	}

	if set.Stopped == nil && changesReplicationPassword(before, after, ns, name) {
		warnings = append(warnings, explain.NewReplicationPassword(set))
	}

	was := passwordsOf(before, old)
	for _, p := range passwordsOf(after, set) {
		i := slices.IndexFunc(was, func(w password) bool { return w.process == p.process && w.variable == p.variable })
		isManaged := slices.ContainsFunc(set.Spec.Logins, func(l spec.Login) bool { return l.PasswordSecret == p.source.Secret })
		if i >= 0 && p.differsFrom(was[i]) && !isManaged && hasDirectories(before, old) {
			warnings = xslices.AppendNew(warnings, "the new value of "+p.variable+" does not change the password in the database of "+name+
				", because the server reads that variable only when it creates the database. Unless you have already done so, change the password with "+p.changedBy)
		}
	}
	return warnings
}

// changesReplicationPassword reports whether that password of an existing set has another value or another source afterward.
func changesReplicationPassword(before, after *state.View, ns, name string) bool {
	old, set := before.Set(ns, name), after.Set(ns, name)
	was, is := before.ReplicationPassword(old, old.Revision), after.ReplicationPassword(set, set.Revision)
	if was.NodePath(ns) == "" || is.NodePath(ns) == "" {
		return false
	}
	ref, isStored := is.Ref(ns)
	return was.NodePath(ns) != is.NodePath(ns) || (isStored && !maps.Equal(before.SecretValues(ns, ref), after.SecretValues(ns, ref)))
}

// hasDirectories reports whether a node has created a volume of the set, which may therefore hold a database.
func hasDirectories(v *state.View, set *state.Set) bool {
	for vol := range v.Volumes(set.Meta.Namespace) {
		if vol.Set == set.Meta.Name && vol.Current() && vol.Path != "" {
			return true
		}
	}
	return false
}

// password is a variable of which builtin.InitialPassword is true.
type password struct {
	process, variable, changedBy string
	// literal is the value in the definition, and source the secret that provides it otherwise.
	literal string
	source  spec.SecretSource
	stored  map[string]state.SecretValue
}

// differsFrom is false if the value only moves to another source, because the two values cannot be compared.
func (p password) differsFrom(old password) bool {
	return p.source == old.source && (p.literal != old.literal || !maps.Equal(p.stored, old.stored))
}

func passwordsOf(v *state.View, set *state.Set) (out []password) {
	ns := set.Meta.Namespace
	revision := v.Revision(ns, set.Meta.Name, set.Revision)
	if revision == nil {
		return nil
	}

	for _, process := range revision.Template.Processes {
		for _, variable := range process.Env {
			changedBy, ok := builtin.InitialPassword(process.Exec, variable.Name)
			if !ok {
				continue
			}

			p := password{process: process.Name, variable: variable.Name, changedBy: changedBy, literal: variable.Value, source: process.SourceOf(variable)}
			if ref, ok := p.source.Ref(ns); ok {
				p.stored = v.SecretValues(ns, ref)
			}
			out = append(out, p)
		}
	}
	return out
}
