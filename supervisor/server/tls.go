package server

import (
	"context"
	"fmt"
	"net/http"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/pki"
	"supd/supervisor/spec"
)

// namespaceCA returns the certificate of a namespace's CA. Only a node with the cluster's secret can decrypt it.
func (s *Server) namespaceCA(w http.ResponseWriter, r *http.Request) error {
	ns := r.PathValue("ns")
	if err := s.opts.Store.Barrier(r.Context()); err != nil { // a new leader's View may lack the secret
		return err
	}

	stored := s.opts.Store.View().Secret(ns, spec.CASecret)
	if stored == nil {
		return withReason(spec.CodeNotFound, spec.ReasonNotFound,
			"namespace %s has no CA yet. supd creates it when you apply the namespace's first set with a tls block", ns)
	}
	ca, err := s.openCA(stored)
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, api.CA{Certificate: string(ca.Certificate())})
}

func (s *Server) memberCertificate(w http.ResponseWriter, r *http.Request) error {
	var in api.MemberCertificateRequest
	if err := decodeFromNode(r, &in); err != nil {
		return err
	}
	out, err := s.SignMember(r.Context(), callerOf(r).Node, in)
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, out)
}

// validity returns the period of a member's certificate that is issued now. It covers both this host's time and the cluster's,
// because either can be wrong, and clients would reject a certificate that is dated by the wrong one.
func (s *Server) validity() pki.Validity {
	host, cluster := s.opts.HostNow(), s.opts.Now()
	return pki.Validity{From: spec.Earlier(host, cluster).Add(-pki.Backdate), Until: spec.Later(host, cluster).Add(spec.CertificateLifetime)}
}

// SignMember signs a certificate for a member that runs with TLS on a node. Only the leader may call it. The names come
// from the View, and never from the request.
func (s *Server) SignMember(ctx context.Context, node string, in api.MemberCertificateRequest) (out api.MemberCertificate, err error) {
	pub, err := pki.ParseRequest([]byte(in.Request))
	if err != nil {
		return out, spec.Errorf(spec.CodeInvalid, "%v", err)
	}
	if err := s.opts.Store.Barrier(ctx); err != nil {
		return out, err
	}

	v := s.opts.Store.View()
	m := v.MemberNamed(in.Namespace, in.Member)
	if m == nil || m.Node != node || v.TLSOf(m) == spec.TLSOff {
		return out, forbidden("cannot sign a certificate for member %s: it does not run with TLS on node %s", shorten(in.Member), node)
	}

	// A set can also come from an undelete or a rollback, after its namespace's CA was deleted.
	stored, err := s.ensureCA(ctx, "agent:"+node, m.Namespace)
	if err != nil {
		return out, err
	}
	ca, err := s.openCA(stored)
	if err != nil {
		return out, err
	}

	validity := s.validity()
	if ca.CheckLasts(validity.Until) != nil { // a cluster time that is far ahead must not make an imported CA unusable
		validity.Until = s.opts.HostNow().Add(spec.CertificateLifetime)
	}
	cert, err := ca.SignMember(pub, m.Name(), validity, v.CertificateNames(m))
	if err != nil {
		return out, refused(reasonUnusableCA, "%v. %s", err, replaceCA(m.Namespace))
	}

	s.log.Info("member certificate signed", "namespace", m.Namespace, "member", m.Name(), "node", node)
	return api.MemberCertificate{Certificate: string(cert), CA: string(ca.Certificate()), CAStamp: stored.Values[spec.CACertificateKey].Stamp()}, nil
}

const reasonUnusableCA = "UnusableCA"

func replaceCA(ns string) string {
	command := fmt.Sprintf("supctl secret update %s --from-file %s --from-file %s", spec.CASecret, spec.CACertificateKey, spec.CAPrivateKey)
	return "To replace the CA, run: " + spec.WithNamespace(command, ns)
}

func (s *Server) openCA(stored *state.Secret) (*pki.NamespaceCA, error) {
	ns := stored.Meta.Namespace
	values, err := s.unsealAll(ns, spec.CASecret, stored.Values)
	if err != nil {
		return nil, err
	}
	ca, err := pki.ParseNamespaceCA(values[spec.CACertificateKey].Value, values[spec.CAPrivateKey].Value)
	if err != nil {
		return nil, refused(reasonUnusableCA, "cannot use the CA of namespace %s: %v. %s", ns, err, replaceCA(ns))
	}
	return ca, nil
}

// ensureCA returns the secret with a namespace's CA, and creates it first if necessary.
func (s *Server) ensureCA(ctx context.Context, by, ns string) (*state.Secret, error) {
	if stored := s.opts.Store.View().Secret(ns, spec.CASecret); stored != nil {
		return stored, nil
	}

	cert, key, err := pki.NewNamespaceCA(ns)
	if err != nil {
		return nil, err
	}
	cmd := &state.PutSecret{Namespace: ns, Name: spec.CASecret, UID: newUID(), Sealed: map[string]string{}, IfAbsent: true}
	for name, value := range map[string][]byte{spec.CACertificateKey: cert, spec.CAPrivateKey: key} {
		if cmd.Sealed[name], err = s.opts.Sealer.Seal(state.SecretLabel(ns, spec.CASecret, name), value); err != nil {
			return nil, err
		}
	}

	entry := state.Entry{At: s.opts.Now().UTC(), Who: by, Cmd: cmd}
	s.counts.proposals.Add(1)
	res, err := s.opts.Store.Propose(ctx, entry)
	s.journal(entry, res, err)
	if err != nil {
		return nil, err
	}

	if stored := s.opts.Store.View().Secret(ns, spec.CASecret); stored != nil { // possibly from a concurrent request
		return stored, nil
	}
	if res.Err != nil {
		return nil, refused(res.Err.Reason, "cannot create the CA of namespace %s: %s", ns, res.Err.Message)
	}
	return nil, conflict("the CA of namespace %s was deleted while it was being created. Try again", ns)
}

// generateCAs creates the CA of each stored set with TLS, so that clients can get it before a member has started.
func (s *Server) generateCAs(r *http.Request, puts []*put) {
	for _, p := range puts {
		set, ok := p.entry.Cmd.(*state.PutSet)
		if !ok || p.res.Err != nil || set.Spec.TLS == nil {
			continue
		}
		if _, err := s.ensureCA(r.Context(), who(r), set.Namespace); err != nil {
			warn(p, "failed to create the namespace's CA ("+err.Error()+"). supd tries again when a member starts")
		}
	}
}

// checkCASecret refuses values for a namespace's CA with which the leader could not sign.
func (s *Server) checkCASecret(in *spec.Secret) error {
	if in.Metadata.Name != spec.CASecret {
		return nil
	}

	ca, err := pki.ParseNamespaceCA(in.Data[spec.CACertificateKey], in.Data[spec.CAPrivateKey])
	if err == nil {
		err = ca.CheckLasts(s.opts.HostNow().Add(spec.CertificateLifetime))
	}
	if err != nil {
		return withReason(spec.CodeInvalid, spec.ReasonInvalidDefinition, "secret %s must hold the namespace's CA in the keys %s and %s: %v",
			spec.CASecret, spec.CACertificateKey, spec.CAPrivateKey, err)
	}
	return nil
}
