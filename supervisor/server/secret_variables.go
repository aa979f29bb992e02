package server

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/core/preview"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// sealedValues returns the encrypted values of a secret, by key.
type sealedValues func(secret string) map[string]state.SecretValue

func storedValues(v *state.View, ns string) sealedValues {
	return func(secret string) map[string]state.SecretValue {
		return v.SecretValues(ns, spec.SecretRef{Name: secret})
	}
}

// badVariable is a value of the cluster that a set uses as a variable, although no variable can hold it.
type badVariable struct {
	spec.SecretRef
	nodePath, message string
}

// checkSecretVariables refuses a set or a secret that would give a member a badVariable. all is the whole request.
func (s *Server) checkSecretVariables(r *http.Request, v *state.View, p *put, all []*put) error {
	switch cmd := p.entry.Cmd.(type) {
	case *state.PutSet:
		return s.refuseVariables(p, r, v, s.badVariables(*p.meta, cmd.Template, storedValues(v, cmd.Namespace)))
	case *state.PutSecret:
		return s.refuseVariables(p, r, v, s.brokenBy(v, cmd, all[slices.Index(all, p):]))
	}
	return nil
}

// brokenBy returns the bad variables that a change of a secret causes. It skips the sets that later definitions replace.
func (s *Server) brokenBy(v *state.View, cmd *state.PutSecret, later []*put) (bad []badVariable) {
	stored, next := storedValues(v, cmd.Namespace), map[string]state.SecretValue{}
	for key, sealed := range cmd.Sealed {
		next[key] = state.SecretValue{Sealed: sealed}
	}
	values := func(secret string) map[string]state.SecretValue {
		if secret == cmd.Name {
			return next
		}
		return stored(secret)
	}

	for _, name := range v.SecretUsers(cmd.Namespace)[cmd.Name] {
		set := v.Set(cmd.Namespace, name)
		if slices.ContainsFunc(later, func(p *put) bool { return p.StatefulSet != nil && p.meta.Key() == set.Meta.Key() }) {
			continue
		}
		for _, revision := range v.RevisionsInUse(set) {
			bad = append(bad, s.badVariables(set.Meta, revision.Template, values)...)
		}
	}
	return xslices.Filter(bad, func(b badVariable) bool {
		return b.Name == cmd.Name && stored(b.Name)[b.Key].Sealed != cmd.Sealed[b.Key]
	})
}

// badVariables checks the variables that a template takes from the cluster.
func (s *Server) badVariables(set spec.Meta, t spec.Template, values sealedValues) (bad []badVariable) {
	ns, checked := set.Namespace, map[spec.SecretUse]bool{}
	for _, e := range t.Execs() {
		variables := secretVariables(ns, e, values)
		for _, name := range slices.Sorted(maps.Keys(variables)) {
			use := variables[name]
			if checked[use] {
				continue
			}
			checked[use] = true

			value, err := s.opts.Sealer.Unseal(state.SecretLabel(ns, use.Name, use.Key), values(use.Name)[use.Key].Sealed)
			if err != nil {
				continue // members can still run from their copies, and their nodes check those
			}
			if err := spec.CheckSecretVariable(name, value, os.Getpagesize()); err != nil {
				message := fmt.Sprintf("statefulset %s cannot use secret %s as the variable %s: %v", set.Name, use.SecretRef, name, err)
				bad = append(bad, badVariable{SecretRef: use.SecretRef, nodePath: use.Source.NodePath(ns), message: message})
			}
		}
	}
	return bad
}

// secretVariables returns the key that provides each of a program's variables. A later entry replaces an earlier one.
func secretVariables(ns string, e spec.Exec, values sealedValues) map[string]spec.SecretUse {
	variables := map[string]spec.SecretUse{}
	for _, entry := range e.Env {
		delete(variables, entry.Name)
		source := e.SourceOf(entry)
		ref, inCluster := source.Ref(ns)
		if !inCluster {
			continue
		}

		for key := range values(ref.Name) {
			use := spec.SecretUse{SecretRef: spec.SecretRef{Name: ref.Name, Key: key}, Source: source}
			if key == ref.Key {
				variables[entry.Name] = use
			} else if ref.Key == "" && spec.IsVarName(entry.Prefix+key) {
				variables[entry.Prefix+key] = use
			}
		}
	}
	return variables
}

// refuseVariables fails for the first bad variable. It only warns about a value that files on the nodes override.
func (s *Server) refuseVariables(w warningSink, r *http.Request, v *state.View, bad []badVariable) error {
	if len(bad) == 0 {
		return nil
	}
	paths := xslices.Map(bad, func(b badVariable) string { return b.nodePath })
	found, _ := s.askMissingFiles(r.Context(), v, client.Paths{Overrides: paths}) // a node that does not respond counts as having no files
	findings := slices.Collect(maps.Values(found))

	for _, b := range bad {
		if !slices.ContainsFunc(findings, func(f preview.Findings) bool { return slices.Contains(f.Overriding, b.nodePath) }) {
			return refused(spec.ReasonSecretInvalid, "%s. Correct the value, or change the set to read the secret from a file", b.message)
		}
		warn(w, b.message+". Members can start only on nodes that have "+b.nodePath)
	}
	return nil
}
