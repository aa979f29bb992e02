package preview

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/sys/human"
)

// This file warns about the keys that supd ignores in the secrets and selectors that it interprets.
// Such a key may be meant for another program. A misspelled passphrase turns encryption off, so it is a risk instead.

// secretReader is a feature that reads certain keys of a secret.
type secretReader struct {
	secret, feature string
	keys            []string
}

// readersOf returns the features of a set that interpret a secret.
func readersOf(s *state.Set) (readers []secretReader) {
	of := " of statefulset " + s.Meta.Name
	if a := s.Spec.Archive; a != nil {
		readers = append(readers, secretReader{secret: a.Secret, feature: "the archive" + of, keys: slices.Concat(spec.RepositoryKeys(a.To))})
	}
	if r := s.Spec.Restore; r != nil {
		readers = append(readers, secretReader{secret: r.Secret, feature: "the restore" + of, keys: slices.Concat(spec.RepositoryKeys(r.From))})
	}
	for _, secret := range s.Spec.ImagePullSecrets {
		readers = append(readers, secretReader{secret: secret, feature: "the image pull" + of, keys: []string{spec.RegistryKey}})
	}
	return readers
}

// IgnoredKeysOfSet warns about the ignored keys of the secrets that a set's features interpret.
func IgnoredKeysOfSet(v *state.View, ns, name string) []string {
	set := v.Set(ns, name)
	if set == nil {
		return nil
	}
	return ignoredKeys(v, set, readersOf(set))
}

// IgnoredKeysOfSecret is IgnoredKeysOfSet for one secret and all sets that use it.
func IgnoredKeysOfSecret(v *state.View, ns, name string) (warnings []string) {
	secret := v.Secret(ns, name)
	if secret == nil {
		return nil
	}
	if name == spec.CASecret {
		ca := secretReader{secret: name, feature: "the CA", keys: []string{spec.CACertificateKey, spec.CAPrivateKey}}
		return ca.ignored(secret.Keys())
	}

	users := v.SecretUsers(ns)[name]
	for _, user := range users {
		if set := v.Set(ns, user); set != nil {
			readers := slices.DeleteFunc(readersOf(set), func(r secretReader) bool { return r.secret != name })
			warnings = append(warnings, ignoredKeys(v, set, readers)...)
		}
	}
	if len(users) == 0 {
		return misnamedArchiveKeys(secret)
	}
	return warnings
}

// ignoredKeys leaves out the keys that the set names elsewhere, for example in a variable.
func ignoredKeys(v *state.View, set *state.Set, readers []secretReader) (warnings []string) {
	ns := set.Meta.Namespace
	revision := v.Revision(ns, set.Meta.Name, set.Revision)
	if len(readers) == 0 || revision == nil {
		return nil
	}

	named := map[spec.SecretRef]bool{}
	for _, use := range revision.Template.SecretUses(ns) {
		named[use.SecretRef] = true
	}
	for _, reader := range readers {
		if secret := v.Secret(ns, reader.secret); secret != nil {
			keys := slices.DeleteFunc(secret.Keys(), func(key string) bool { return named[spec.SecretRef{Name: reader.secret, Key: key}] })
			warnings = append(warnings, reader.ignored(keys)...)
		}
	}
	return warnings
}

// misnamedArchiveKeys examines a secret that no set uses yet. If it has the keys that S3 requires, it is probably meant
// for an archive, and a key that resembles an optional one is probably a mistake.
func misnamedArchiveKeys(secret *state.Secret) []string {
	required, optional := spec.RepositoryKeys("s3://")
	if slices.ContainsFunc(required, func(key string) bool { _, has := secret.Values[key]; return !has }) {
		return nil
	}
	archive := secretReader{secret: secret.Meta.Name, feature: "an archive", keys: slices.Concat(required, optional)}
	return archive.ignored(slices.DeleteFunc(secret.Keys(), func(key string) bool { return meantKey(key, optional) == "" }))
}

// ignored returns a warning for each of the keys that the feature does not read.
func (r secretReader) ignored(keys []string) (warnings []string) {
	for _, key := range keys {
		if !slices.Contains(r.keys, key) {
			warnings = append(warnings, fmt.Sprintf("%s ignores the key %s of secret %s, because it reads only %s%s",
				r.feature, key, r.secret, human.List(r.keys), suggestKey(key, r.keys)))
		}
	}
	return warnings
}

// meantKey returns the known key that a key resembles, also with a file's extension or without the prefix supd/, or "".
func meantKey(key string, known []string) string {
	stem, _, _ := strings.Cut(key, ".")
	for _, form := range []string{key, stem, "supd/" + key} {
		if meant := spec.Nearest(form, known); meant != "" {
			return meant
		}
	}
	return ""
}

func suggestKey(key string, known []string) string {
	if meant := meantKey(key, known); meant != "" {
		return fmt.Sprintf(". Did you mean %q?", meant)
	}
	return ""
}

// ignoredSelectorKeys warns about each key of a service's selector that has no effect.
func ignoredSelectorKeys(v *state.View, s *state.Service) (warnings []string) {
	known := []string{spec.SelectSet, spec.SelectMember, spec.SelectRole}
	governed := v.Governs(s.Meta.Namespace, s.Meta.Name)
	selection := v.SelectionOf(s, governed)
	if s.Spec.Forwards() {
		selection = v.ForwardedTo(s)
	}

	for _, key := range slices.Sorted(maps.Keys(s.Spec.Selector)) {
		value := s.Spec.Selector[key]
		var why string
		switch {
		case !slices.Contains(known, key) && allHaveLabel(governed, key, value):
			continue // as in a Kubernetes manifest, the service leads to the members that the key selects
		case !slices.Contains(known, key):
			why = "supd reads only " + human.List(known) + suggestKey(key, known)
		case value == "":
			why = "its value is empty"
		case key == spec.SelectSet && selection.Member != "":
			why = spec.SelectMember + " takes its place"
		case key == spec.SelectMember && selection.Member == "":
			why = "the service is the serviceName of a set, and lists all of its members"
		default:
			continue
		}
		warnings = append(warnings, fmt.Sprintf("the key %s in the selector of service %s has no effect, because %s", key, s.Meta.Name, why))
	}
	return warnings
}

// allHaveLabel reports whether there are sets, and each of them gives a label to its members.
func allHaveLabel(sets []*state.Set, key, value string) bool {
	lacksLabel := func(set *state.Set) bool {
		own, has := set.Meta.MemberLabels()[key]
		return !has || own != value
	}
	return len(sets) > 0 && !slices.ContainsFunc(sets, lacksLabel)
}
