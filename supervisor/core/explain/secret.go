package explain

import (
	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// Secret returns the API object of a secret, which has no values. usedBy names the sets that use it.
func Secret(v *state.View, s *state.Secret, usedBy []string) spec.Secret {
	out := spec.Secret{APIVersion: spec.APIVersion, Kind: spec.KindSecret, Metadata: s.Meta, Status: &spec.SecretStatus{UsedBy: append([]string{}, usedBy...)}}
	for _, name := range v.WebhooksWithSecret(s.Meta.Namespace, s.Meta.Name) {
		out.Status.UsedBy = append(out.Status.UsedBy, "webhook/"+name)
	}
	for _, key := range s.Keys() {
		out.Spec.Keys = append(out.Spec.Keys, spec.SecretKey{Name: key, Version: s.Values[key].Version})
	}
	return out
}

// SecretCommand returns the command that stores a key that the cluster lacks.
func SecretCommand(v *state.View, ns string, ref spec.SecretRef) string {
	verb, from := "create", "DIRECTORY"
	if v.Secret(ns, ref.Name) != nil {
		verb = "update"
	}
	if ref.Key != "" {
		from = ref.Key + "=FILE"
	}
	return spec.WithNamespace("supctl secret "+verb+" "+ref.Name+" --from-file "+from, ns)
}
