package server

import (
	"bytes"
	"maps"
	"net/http"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/core/explain"
	"supd/supervisor/core/policy"
	"supd/supervisor/spec"
)

// Sealer encrypts and decrypts the values of secrets. A value can be decrypted only with the label that it was encrypted with.
type Sealer interface {
	Seal(label string, value []byte) (string, error)
	Unseal(label, sealed string) ([]byte, error)
}

func allSecrets(rd explain.Reading, ns string) []object {
	users := map[string]map[string][]string{} // by namespace and secret
	return objectsOf(rd, rd.View.Secrets(ns), func(_ explain.Reading, x *state.Secret) object {
		own := x.Meta.Namespace
		if users[own] == nil {
			users[own] = rd.View.SecretUsers(own)
		}
		return metaObject(x.Meta, explain.Secret(rd.View, x, users[own][x.Meta.Name]))
	})
}

func oneSecret(rd explain.Reading, ns, name string) (object, bool) {
	return objectOf(rd, rd.View.Secret(ns, name), func(_ explain.Reading, x *state.Secret) object {
		return metaObject(x.Meta, explain.Secret(rd.View, x, rd.View.SecretUsers(ns)[name]))
	})
}

func (s *Server) putSecret(w http.ResponseWriter, r *http.Request) error {
	return s.putOne(w, r, client.ApplyItem{Secret: &spec.Secret{}})
}

// maxUpdateAttempts bounds the retries of updateSecret. An attempt conflicts only if another write has succeeded.
const maxUpdateAttempts = 32

// updateSecret stores the secret that results from a change. Without If-Match, it starts again if the secret has changed
// meanwhile.
func (s *Server) updateSecret(w http.ResponseWriter, r *http.Request) error {
	var in api.SecretChange
	if err := decode(r, &in); err != nil {
		return err
	}
	version, err := ifVersion(r)
	if err != nil {
		return err
	}

	for attempt := 1; ; attempt++ {
		p, err := s.changedSecret(r, in, version)
		if err != nil {
			return err
		}
		out, err := s.putAll(r, []*put{p}, false)
		if err != nil {
			return err
		}

		changedMeanwhile := version == 0 && out.Error != nil && out.Error.Code == spec.CodeConflict
		if !changedMeanwhile || attempt == maxUpdateAttempts {
			return answerPut(w, p, out)
		}
	}
}

// changedSecret applies a change to the stored secret. The write depends on version, or if that is 0, on the stored version.
func (s *Server) changedSecret(r *http.Request, in api.SecretChange, version uint64) (*put, error) {
	if err := s.opts.Store.Barrier(r.Context()); err != nil { // a new leader's View may lack the secret
		return nil, err
	}
	ns, name := r.PathValue("ns"), r.PathValue("name")
	old := s.opts.Store.View().Secret(ns, name)
	if old == nil {
		return nil, withReason(spec.CodeNotFound, spec.ReasonNotFound, "secret %s not found in namespace %s", name, ns)
	}
	if version == 0 {
		version = old.Meta.ResourceVersion
	}

	next := &spec.Secret{Metadata: spec.Meta{Namespace: ns, Name: name, Annotations: old.Meta.Annotations}, Data: map[string][]byte{}}
	p := newPut(client.ApplyItem{Secret: next, IfVersion: &version}, nil)
	kept := maps.Clone(old.Values)
	for _, key := range in.Remove {
		if _, ok := kept[key]; !ok {
			warn(p, "secret "+name+" has no key "+shorten(key)+" to remove")
		}
		delete(kept, key)
	}
	maps.DeleteFunc(kept, func(key string, _ state.SecretValue) bool { _, set := in.Set[key]; return set })

	data, err := s.unsealAll(ns, name, kept)
	if err != nil {
		return nil, err
	}
	for key, v := range data {
		next.Data[key] = v.Value
	}
	maps.Copy(next.Data, in.Set)
	return p, nil
}

// secretCommand validates a secret and encrypts its values. A value that has not changed keeps its ciphertext, which is
// how Apply and the nodes know that it has not.
func (s *Server) secretCommand(r *http.Request, v *state.View, p *put) (state.Command, error) {
	in, m := p.Secret, p.meta
	cmd := &state.PutSecret{Namespace: m.Namespace, Name: m.Name, UID: newUID(), Sealed: map[string]string{}}
	if _, tooOld := v.Fit(cmd); tooOld != nil {
		return nil, tooOld
	}
	if err := checkKind(in.APIVersion, in.Kind, spec.KindSecret); err != nil {
		return nil, err
	}
	if err := refuseProblems(p, "secret "+m.Name, spec.ValidateSecret(in)); err != nil {
		return nil, err
	}

	warn(p, in.DropUnfitAnnotations()...)
	cmd.Annotations = m.Annotations

	if webhooks := v.WebhooksWithSecret(m.Namespace, m.Name); len(webhooks) > 0 && authorOf(r) != policy.Admin {
		return nil, forbidden("cannot change secret %s: it holds the destination of webhook %s, which only a cluster admin can change", m.Name, webhooks[0])
	}
	if err := s.checkCASecret(in); err != nil {
		return nil, err
	}

	stored := v.SecretValues(m.Namespace, spec.SecretRef{Name: m.Name})
	if r.URL.Path == client.ApplyPath {
		if err := s.keepRequiredKeys(v, p, stored); err != nil {
			return nil, err
		}
		s.omitPlaceholders(r.Context(), v, p)
	}

	for key, value := range in.Data {
		label, sealed := state.SecretLabel(m.Namespace, m.Name, key), stored[key].Sealed
		if was, err := s.opts.Sealer.Unseal(label, sealed); err != nil || !bytes.Equal(was, value) {
			if sealed, err = s.opts.Sealer.Seal(label, value); err != nil {
				return nil, err
			}
		}
		cmd.Sealed[key] = sealed
	}
	return cmd, nil
}

// keepRequiredKeys adds to a secret the stored keys that it omits and that a set or an archive still requires. Otherwise files
// that rename a key and its reference together could never be applied, and new credentials would remove a passphrase.
func (s *Server) keepRequiredKeys(v *state.View, p *put, stored map[string]state.SecretValue) error {
	ns, name := p.meta.Namespace, p.meta.Name
	required, kept := usersOfKeys(v, ns, name), maps.Clone(stored)
	maps.DeleteFunc(kept, func(key string, _ state.SecretValue) bool {
		_, given := p.Secret.Data[key]
		return given || required[key] == ""
	})
	values, err := s.unsealAll(ns, name, kept)
	if err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		p.Secret.Data[key] = values[key].Value
		warn(p, "key "+key+" of secret "+name+" is kept because "+required[key]+" still uses it. "+
			"To remove the key, apply the secret again when nothing uses the key")
	}
	return refuseProblems(p, "secret "+name, spec.ValidateSecret(p.Secret)) // the kept keys count toward the limits
}

// usersOfKeys names a set or an archive for each key of a secret that one of them needs.
func usersOfKeys(v *state.View, ns, name string) map[string]string {
	users := map[string]string{}
	if archive := v.ArchiveEncryptedBy(ns, name); archive != "" {
		users[spec.PassphraseKey] = "the archive in " + archive
	}
	for set := range v.Sets(ns) {
		if a := set.Spec.Archive; a != nil && a.Secret == name {
			users[spec.PassphraseKey] = "the archive of statefulset " + set.Meta.Name
		}
	}
	for key, set := range v.RequiredSecretKeys(ns, name) {
		users[key] = "statefulset " + set
	}
	return users
}

func (s *Server) deleteSecret(w http.ResponseWriter, r *http.Request) error {
	version, err := ifVersion(r)
	if err != nil {
		return err
	}
	cmd := &state.DeleteSecret{Namespace: r.PathValue("ns"), Name: r.PathValue("name"), IfVersion: version}
	if err := s.confirmCommand(w, r, "delete secret "+cmd.Name, cmd); err != nil {
		return err
	}
	_, res, err := s.propose(r, cmd)
	if err != nil {
		return err
	}
	return answer(w, res, nil)
}

// nodeSecret responds with the values that the calling node's members use. It is the only route that returns values.
func (s *Server) nodeSecret(w http.ResponseWriter, r *http.Request) error {
	q := r.URL.Query()
	out, err := s.SecretValues(callerOf(r).Node, q.Get("namespace"), q.Get("name"))
	if err != nil {
		return err
	}
	w.Header().Set("Cache-Control", "no-store")
	return writeJSON(w, http.StatusOK, out)
}

// SecretValues decrypts the values of a secret that the members assigned to a node use.
func (s *Server) SecretValues(node, ns, name string) (api.SecretValues, error) {
	return s.unsealAll(ns, name, s.opts.Store.View().NodeSecretValues(node, ns, name))
}

func (s *Server) unsealAll(ns, name string, values map[string]state.SecretValue) (api.SecretValues, error) {
	out := api.SecretValues{}
	for key, stored := range values {
		value, err := s.opts.Sealer.Unseal(state.SecretLabel(ns, name, key), stored.Sealed)
		if err != nil {
			return nil, refused("NoSecretKey",
				"node %s cannot decrypt secret %s. Restore the files seed and lineage.pem in DATA/pki on that node from a backup, "+
					"or set all of the secret's keys again in a single supctl secret update command", s.opts.Node, name)
		}
		out[key] = api.SecretValue{Value: value, Stamp: stored.Stamp()}
	}
	return out, nil
}
