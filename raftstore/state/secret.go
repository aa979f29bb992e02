package state

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"iter"
	"maps"
	"slices"
	"strings"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// Secret is a stored secret. Its values are encrypted before they are proposed, and Apply never has a key.
type Secret struct {
	Meta   spec.Meta              `json:"meta"`
	Values map[string]SecretValue `json:"values"`
	// LeftArchive is the last archive that a set has left behind, and that is encrypted with the present passphrase, or "".
	LeftArchive string `json:"leftArchive,omitempty"`
}

// SecretValue is the encrypted value of one key. Sealed stays the same until the value changes, and Version counts the changes.
type SecretValue struct {
	Sealed  string `json:"sealed"`
	Version uint64 `json:"version"`
}

// Stamp returns an identifier of the value, with which a node can notice that a secret has changed. It is a hash of the encrypted
// form, so it reveals nothing about the value. Version would not do, because it can repeat after a recovery or a deletion.
func (s SecretValue) Stamp() string {
	sum := sha256.Sum256([]byte(s.Sealed))
	return hex.EncodeToString(sum[:16])
}

// sealOverhead is the size of the nonce and the tag that encryption adds to a value.
const sealOverhead = 28

// IsEmpty reports whether the secret's value is the empty string. It needs no key, because encryption adds a fixed number of bytes,
// so the length of Sealed gives the answer.
func (s SecretValue) IsEmpty() bool {
	return len(strings.TrimRight(s.Sealed, "=")) <= base64.RawStdEncoding.EncodedLen(sealOverhead)
}

// SecretLabel returns the text that is authenticated together with an encrypted value, so that the value cannot be decrypted under
// another namespace, secret or key. The format must never change, or stored secrets could no longer be decrypted.
func SecretLabel(ns, name, dataKey string) string { return key(ns, name) + "/" + dataKey }

// Keys returns the secret's keys in order.
func (s *Secret) Keys() []string { return slices.Sorted(maps.Keys(s.Values)) }

// Secret returns a secret or nil.
func (v *View) Secret(ns, name string) *Secret { return get(v.secrets, key(ns, name)) }

// Secrets yields the secrets of a namespace, or of all namespaces if ns is "".
func (v *View) Secrets(ns string) iter.Seq[*Secret] { return walk(v.secrets, nsPrefix(ns)) }

// SecretValues returns the stored values that ref names, by key. It is empty if the cluster has none of them.
func (v *View) SecretValues(ns string, ref spec.SecretRef) map[string]SecretValue {
	s := v.Secret(ns, ref.Name)
	if s == nil {
		return nil
	}
	if ref.Key == "" {
		return s.Values
	}
	if value, ok := s.Values[ref.Key]; ok {
		return map[string]SecretValue{ref.Key: value}
	}
	return nil
}

// NodeSecretValues returns the values of a secret that a node may read: those that the revisions of its members use, and the registry
// credentials for the images that it must pull. A node gets no others, so a compromised worker cannot read the secrets of members
// that run elsewhere.
func (v *View) NodeSecretValues(node, ns, name string) map[string]SecretValue {
	out, seen := map[string]SecretValue{}, map[*Revision]bool{}
	for m := range v.membersIn(v.byNode, node+"/"+ns+"/") {
		r := v.Revision(ns, m.Set, m.Revision)
		if r == nil || seen[r] {
			continue
		}
		seen[r] = true
		for _, use := range r.Template.SecretUses(ns) {
			if use.Name == name {
				maps.Copy(out, v.SecretValues(ns, use.SecretRef))
			}
		}
	}
	if slices.Contains(v.nodePullSecrets(node, ns), name) {
		maps.Copy(out, v.SecretValues(ns, spec.SecretRef{Name: name, Key: spec.RegistryKey}))
	}
	return out
}

// secretUses yields the name of each set of a namespace with each use of a secret in its revisions in use.
func (v *View) secretUses(ns string) iter.Seq2[string, spec.SecretUse] {
	return func(yield func(string, spec.SecretUse) bool) {
		for s := range v.Sets(ns) {
			for _, r := range v.RevisionsInUse(s) {
				for _, use := range r.Template.SecretUses(ns) {
					if !yield(s.Meta.Name, use) {
						return
					}
				}
			}
		}
	}
}

// SecretUsers returns, for each secret of a namespace, the names of the sets that need it. DeleteSecret refuses to delete such a
// secret. Besides the references in the revisions in use, a set needs its image pull secrets, and the namespace's CA if it uses TLS.
func (v *View) SecretUsers(ns string) map[string][]string {
	out := map[string][]string{}
	for set, use := range v.secretUses(ns) {
		out[use.Name] = xslices.AppendNew(out[use.Name], set)
	}
	for s := range v.Sets(ns) {
		if v.usesTLS(s) {
			out[spec.CASecret] = append(out[spec.CASecret], s.Meta.Name)
		}
		for _, name := range s.Spec.ImagePullSecrets {
			out[name] = xslices.AppendNew(out[name], s.Meta.Name)
		}
	}
	return out
}

// RequiredSecretKeys returns the keys of a secret without which a member could not start, each with a set that needs it. PutSecret
// refuses to remove them. An optional reference, or a reference to the whole secret, requires no particular key.
func (v *View) RequiredSecretKeys(ns, name string) map[string]string {
	out := map[string]string{}
	for set, use := range v.secretUses(ns) {
		if use.Name == name && use.Key != "" && !use.Source.Optional {
			out[use.Key] = set
		}
	}
	return out
}

// PutSecret creates a secret or replaces all its values. It affects only the members that reload a changed value.
type PutSecret struct {
	Namespace   string            `json:"namespace"`
	Name        string            `json:"name"`
	UID         string            `json:"uid"`
	Annotations map[string]string `json:"annotations,omitempty"`
	// Sealed holds the encrypted values by key.
	Sealed    map[string]string `json:"sealed"`
	IfVersion uint64            `json:"ifVersion,omitempty"`
	IfAbsent  bool              `json:"ifAbsent,omitempty"`
}

func (c *PutSecret) traits() Traits {
	return Traits{Kind: "PutSecret", WhenFrozen: Accepted, Scope: WithinSets, Object: "secret " + c.Name}
}

// apply replaces all values of the secret, and refuses to remove a key without which a member could not start. Only a key whose value
// has changed gets a new version, so only the members that reload such a key are affected.
func (c *PutSecret) apply(t *tx) *spec.Error {
	now := t.now
	next := &Secret{
		Meta:   spec.Meta{Namespace: c.Namespace, Name: c.Name, UID: c.UID, Generation: 1, ResourceVersion: t.Index, CreatedAt: &now, Annotations: c.Annotations},
		Values: map[string]SecretValue{},
	}

	old := t.Secret(c.Namespace, c.Name)
	switch {
	case old == nil:
		old, t.created = &Secret{}, true
	case c.IfAbsent:
		return notAbsent("secret", old.Meta)
	default:
		next.Meta.UID = old.Meta.UID
		next.Meta.CreatedAt = old.Meta.CreatedAt
		next.Meta.Generation = old.Meta.Generation + 1
	}
	if err := checkVersion("secret", c.Name, c.IfVersion, old.Meta.ResourceVersion); err != nil {
		return err
	}

	var changed []string
	for _, k := range slices.Sorted(maps.Keys(c.Sealed)) {
		next.Values[k] = old.Values[k]
		if old.Values[k].Sealed != c.Sealed[k] {
			next.Values[k] = SecretValue{Sealed: c.Sealed[k], Version: old.Values[k].Version + 1}
			changed = append(changed, k)
		}
	}

	if next.Values[spec.PassphraseKey] == old.Values[spec.PassphraseKey] {
		next.LeftArchive = old.LeftArchive
	}

	removed := xslices.Filter(old.Keys(), func(k string) bool { _, kept := c.Sealed[k]; return !kept })
	if err := t.checkKeysUnused(c.Namespace, c.Name, removed); err != nil {
		return err
	}
	if len(changed)+len(removed) == 0 && !t.created && sameMetadata(old.Meta, next.Meta) {
		return nil
	}

	put(t, &t.secrets, next.Meta.Key(), next)
	t.event(c.Namespace, "secret/"+c.Name, createdReason(t.created), "secret saved (keys set: %s, keys removed: %s)", listKeys(changed), listKeys(removed))
	t.reloadUsersOf(c.Namespace, c.Name, changed)
	return nil
}

// listKeys names a few keys, or counts many.
func listKeys(keys []string) string {
	const most = 4
	switch {
	case len(keys) == 0:
		return "none"
	case len(keys) > most:
		return countText(int64(len(keys)))
	}
	return strings.Join(keys, " ")
}

// checkKeysUnused refuses to remove keys from a secret while a revision in use requires one of them. The running members would not
// notice the removal, but they would fail at their next start. Optional references do not count.
func (t *tx) checkKeysUnused(ns, name string, keys []string) *spec.Error {
	if len(keys) == 0 {
		return nil
	}
	for set, use := range t.secretUses(ns) {
		if use.Name == name && !use.Source.Optional && slices.Contains(keys, use.Key) {
			return refuse("InUse",
				"cannot remove key %s from secret %s: statefulset %s uses it. "+
					"Remove the reference from the set and wait for the rollout to finish first",
				use.Key, name, set)
		}
	}
	return nil
}

// DeleteSecret deletes a secret that no set or webhook uses.
type DeleteSecret struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	IfVersion uint64 `json:"ifVersion,omitempty"`
}

func (*DeleteSecret) traits() Traits {
	return Traits{Kind: "DeleteSecret", WhenFrozen: Accepted, Scope: WithinSets}
}

// apply deletes the secret unless a set or a webhook still uses it. The set's members would fail at their next start, and the webhook
// could no longer send its messages.
func (c *DeleteSecret) apply(t *tx) *spec.Error {
	old := t.Secret(c.Namespace, c.Name)
	if old == nil {
		return notFound("secret", c.Namespace, c.Name)
	}
	if err := checkVersion("secret", c.Name, c.IfVersion, old.Meta.ResourceVersion); err != nil {
		return err
	}
	if sets := t.SecretUsers(c.Namespace)[c.Name]; len(sets) > 0 {
		return refuse("InUse",
			"cannot delete secret %s: it is in use by statefulset %s. "+
				"Remove the references and wait for the rollout to finish, or delete the sets first",
			c.Name, strings.Join(sets, ", "))
	}
	if webhooks := t.WebhooksWithSecret(c.Namespace, c.Name); len(webhooks) > 0 {
		return refuse("InUse", "cannot delete secret %s: it is in use by webhook %s. Delete the webhook first", c.Name, strings.Join(webhooks, ", "))
	}
	del(t, &t.secrets, old.Meta.Key())
	t.event(c.Namespace, "secret/"+c.Name, "Deleted", "secret deleted")
	return nil
}

// restoredSecrets returns the secrets that a restore of the cluster snapshot s must store. The restore brings back the secrets and
// keys that were deleted after the snapshot, because the restored definitions may need them.
//
// A key that still exists keeps its present value. The restore does not roll back the databases, so they would reject an older
// password.
func (v *View) restoredSecrets(s *View) (out []*Secret) {
	for old := range s.Secrets("") {
		next, had := *old, 0
		if now := v.Secret(old.Meta.Namespace, old.Meta.Name); now != nil {
			next.Meta = now.Meta
			next.LeftArchive = cmp.Or(now.LeftArchive, old.LeftArchive)
			next.Values = maps.Clone(old.Values)
			had = len(now.Values)
			maps.Copy(next.Values, now.Values)
		}
		if len(next.Values) > had {
			out = append(out, &next)
		}
	}
	return out
}

// restoreSecrets brings back the secrets and keys that were deleted after the cluster snapshot s was saved (see restoredSecrets).
func (t *tx) restoreSecrets(s *View) {
	for _, next := range t.restoredSecrets(s) {
		next.Meta.ResourceVersion = t.Index
		next.Meta.Generation++
		put(t, &t.secrets, next.Meta.Key(), next)
		t.event(next.Meta.Namespace, "secret/"+next.Meta.Name, "Restored", "deleted keys restored from the snapshot")
	}
}
