package preview

import (
	"maps"
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/sys/human"
	"supd/supervisor/sys/xslices"
)

// setSecretUse is a use of a secret by a set.
type setSecretUse struct {
	spec.SecretUse
	set *state.Set
	// isReloaded means that running members get a new value without a restart.
	isReloaded bool
}

// usesOfSecret returns the uses of a secret in all revisions that are in use.
func usesOfSecret(v *state.View, ns, name string) (uses []setSecretUse) {
	for set := range v.Sets(ns) {
		for _, r := range v.RevisionsInUse(set) {
			reloaded := append(r.Template.ReloadedSecrets(), r.Template.Configuration.PasswordSources()...)
			for _, use := range r.Template.SecretUses(ns) {
				if use.Name == name {
					uses = append(uses, setSecretUse{SecretUse: use, set: set, isReloaded: slices.Contains(reloaded, use.Source)})
				}
			}
		}
	}
	return uses
}

// SecretChangedWarnings explains how the existing sets that use a changed key of a secret get its new value.
func SecretChangedWarnings(before, after *state.View, ns, name string) []string {
	if name == spec.CASecret {
		return replacedCAWarnings(ns)
	}

	var sets []string
	for _, use := range usesOfSecret(before, ns, name) {
		if !use.isReloaded && !maps.Equal(before.SecretValues(ns, use.SecretRef), after.SecretValues(ns, use.SecretRef)) {
			sets = xslices.AppendNew(sets, use.set.Meta.Name)
		}
	}

	var warnings []string
	needsRestart := func(setName string) bool {
		set := before.Set(ns, setName)
		restartsItself := spec.RestartsOn(set.Meta.Annotations, spec.ChangedSecrets)
		return set.Stopped == nil && !restartsItself && !changesReplicationPassword(before, after, ns, setName)
	}
	if running := xslices.Filter(sets, needsRestart); len(running) > 0 {
		commands := xslices.Map(running, func(set string) string { return spec.WithNamespace("supctl restart "+set, ns) })
		warnings = append(warnings, "running members of "+human.ShortList(running)+" keep the old values until they are restarted. "+
			"To roll out the change, run: "+strings.Join(commands, " && "))
	}
	for _, set := range sets {
		warnings = append(warnings, PasswordWarnings(before, after, ns, set)...)
	}
	return warnings
}

// UndoNeeds returns the secrets that revision r of a set requires and that the cluster could hold but does not.
func UndoNeeds(v *state.View, s *state.Set, r *state.Revision) Needs {
	undone := *s
	undone.Revision = r.Hash
	return Needs{sets: []*state.Set{s}, Files: xslices.Filter(NeededFiles(v, &undone), func(f NeededFile) bool { return f.Secret.Name != "" })}
}
