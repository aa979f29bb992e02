package state

import (
	"slices"
	"strings"

	"supd/supervisor/spec"
)

// An encrypted archive stays in its repository after its set has been deleted or has moved on, and only the passphrase in its
// secret can open it. The secret therefore remembers such an archive, so that the server can refuse to destroy the passphrase.

// HasPassphrase reports whether the cluster holds a passphrase in a secret.
func (v *View) HasPassphrase(ns, name string) bool {
	secret := v.Secret(ns, name)
	return secret != nil && !secret.Values[spec.PassphraseKey].IsEmpty()
}

// ArchiveEncryptedBy returns the path of an archive whose backups need the passphrase in a secret, or "" if supd knows of none.
func (v *View) ArchiveEncryptedBy(ns, name string) string {
	if !v.HasPassphrase(ns, name) {
		return ""
	}

	sets := slices.Collect(v.Sets(ns))
	for d := range v.Deleted(ns, v.Cluster.Now) { // a release before 0.10.0 recorded nothing in the secret
		if d.Set != nil {
			sets = append(sets, d.Set)
		}
	}
	for _, s := range sets {
		if s.HasBackups() && s.Spec.Archive.Secret == name {
			return s.ArchivePath()
		}
	}
	return v.Secret(ns, name).LeftArchive
}

// ArchivePath returns the set's own part of its repository. The set must have an archive.
func (s *Set) ArchivePath() string {
	return strings.TrimSuffix(s.Spec.Archive.To, "/") + "/" + s.Meta.Namespace + "/" + s.Meta.Name
}

// HasBackups reports whether the set's archive has a base backup, or is receiving one.
func (s *Set) HasBackups() bool {
	if s.Archive == nil || s.Spec.Archive == nil {
		return false
	}
	isWritten := func(r BackupRecord) bool {
		return r.Name == spec.ArchiveBase && (r.LastSuccess != nil || r.Running != nil)
	}
	canBeRestored := func(l spec.EarlierLineage) bool { return l.Window != spec.RecoveryWindow{} }
	return s.Archive.Window != spec.RecoveryWindow{} || slices.ContainsFunc(s.Backups, isWritten) || slices.ContainsFunc(s.Archive.Earlier, canBeRestored)
}

// noteLeftArchive runs before s is stored. If the set leaves an encrypted archive behind, it records that in the archive's secret.
func (t *tx) noteLeftArchive(s *Set) {
	ns := s.Meta.Namespace
	old := t.Set(ns, s.Meta.Name)
	if old == nil || !old.HasBackups() || !t.Supports(LeftArchives) {
		return
	}
	leavesArchive := s.Deleting || !old.Spec.Archive.SameLocation(s.Spec.Archive)
	if !leavesArchive || !t.HasPassphrase(ns, old.Spec.Archive.Secret) {
		return
	}

	secret := *t.Secret(ns, old.Spec.Archive.Secret)
	secret.LeftArchive = old.ArchivePath()
	put(t, &t.secrets, secret.Meta.Key(), &secret)
}
