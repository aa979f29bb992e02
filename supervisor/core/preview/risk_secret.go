package preview

import (
	"fmt"
	"path"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
	"supd/supervisor/sys/human"
	"supd/supervisor/sys/xslices"
)

const howToRotate = "To use another passphrase, create a second secret, and give the set's archive that secret and another to"

// secretRisks returns the risks of a secret's change or deletion.
func secretRisks(before, after *state.View, ns, name string) (risks []api.Risk) {
	changes := func(key string) bool {
		ref := spec.SecretRef{Name: name, Key: key}
		return before.SecretValues(ns, ref)[key].Sealed != after.SecretValues(ns, ref)[key].Sealed
	}

	if archive := before.ArchiveEncryptedBy(ns, name); archive != "" && changes(spec.PassphraseKey) {
		risks = append(risks, api.Risk{
			Reason: api.RiskPassphraseDestroyed, Name: name,
			Harm:    "the backups in " + archive + " can be restored only with the present passphrase, and the cluster keeps no earlier value",
			SafeWay: "Keep this secret for as long as you need those backups. " + howToRotate,
		})
	}

	wasMisspelled := misspelledPassphrase(before, ns, name) != ""
	for set := range after.Sets(ns) {
		if a := set.Spec.Archive; a != nil && a.Secret == name && !wasMisspelled {
			risks = append(risks, misspelledRisks(after, set, name)...)
		}
	}
	return append(risks, overriddenRisks(before, ns, name, changes)...)
}

// overriddenRisks covers a new value that members would never get, because files on their nodes take precedence. If a file
// already differs from the cluster's value, status reports that, and the change may be the correction that it suggests.
func overriddenRisks(v *state.View, ns, name string, changes func(key string) bool) []api.Risk {
	var nodes, files []string
	for _, set := range v.SecretUsers(ns)[name] {
		for _, m := range v.SetMembers(ns, set) {
			for _, c := range m.Seen.SecretComparisons {
				isCurrent := m.Desired == state.DesiredRun && m.Seen.Epoch == m.Epoch
				switch {
				case !isCurrent || c.Secret != name || !changes(c.Key):
				case c.Result == spec.ValueDiffers:
					return nil
				case c.Result == spec.ValueSame:
					nodes, files = xslices.AppendNew(nodes, m.Node), xslices.AppendNew(files, c.Path)
				}
			}
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	return []api.Risk{{
		Reason: api.RiskSecretOverridden, Name: name,
		Harm: fmt.Sprintf("the members on %s would keep the old value, because they read %s instead of the cluster's secret",
			human.ShortList(nodes), human.ShortList(files)),
		SafeWay: "The files have the cluster's present values, so remove them from the nodes first",
	}}
}

// archiveRisks returns the risks of giving a set's archive a secret.
func archiveRisks(before, after *state.View, set *state.Set, isSame SamePassphrase) ([]api.Risk, error) {
	ns, is := set.Meta.Namespace, set.Spec.Archive
	old := before.Set(ns, set.Meta.Name)
	if is == nil || (old != nil && is.SameLocation(old.Spec.Archive)) {
		return nil, nil
	}

	risks := misspelledRisks(after, set, set.Meta.Name)
	continuesArchive := old != nil && old.HasBackups() && path.Clean(old.Spec.Archive.To) == path.Clean(is.To)
	isOnNodes := is.Secret != "" && after.Secret(ns, is.Secret) == nil // so its passphrase is unknown
	if !continuesArchive || isOnNodes || !after.HasPassphrase(ns, old.Spec.Archive.Secret) {
		return risks, nil
	}

	if same, err := isSame(after, ns, old.Spec.Archive.Secret, is.Secret); same || err != nil {
		return risks, err
	}
	return append(risks, api.Risk{
		Reason: api.RiskPassphraseDiffers, Name: set.Meta.Name,
		Harm: fmt.Sprintf("the archive in %s is encrypted with the passphrase of secret %s. Without it, the set could neither continue nor restore that archive",
			old.ArchivePath(), old.Spec.Archive.Secret),
		SafeWay: "Give the archive a secret with the same passphrase. " + howToRotate,
	}), nil
}

// misspelledRisks covers an archive that would be written in the clear, although its secret evidently has a passphrase for it.
// name confirms the risk.
func misspelledRisks(v *state.View, set *state.Set, name string) []api.Risk {
	secret := set.Spec.Archive.Secret
	key := misspelledPassphrase(v, set.Meta.Namespace, secret)
	if key == "" {
		return nil
	}
	return []api.Risk{{
		Reason: api.RiskPassphraseMisspelled, Name: name,
		Harm:    fmt.Sprintf("the backups of statefulset %s would not be encrypted, because an archive ignores the key %s of secret %s", set.Meta.Name, key, secret),
		SafeWay: "Store the value under the key " + spec.PassphraseKey,
	}}
}

// misspelledPassphrase returns the key that is probably meant as the passphrase of a secret that has none, or "".
func misspelledPassphrase(v *state.View, ns, name string) string {
	secret := v.Secret(ns, name)
	if secret == nil || v.HasPassphrase(ns, name) {
		return ""
	}
	key, _ := xslices.Find(secret.Keys(), func(key string) bool {
		return key != spec.PassphraseKey && meantKey(key, []string{spec.PassphraseKey}) != ""
	})
	return key
}
