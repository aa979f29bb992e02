package server

import (
	"net/http"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/explain"
	"supd/supervisor/pki"
	"supd/supervisor/spec"
)

// Authority issues account credentials. Only the leader signs.
type Authority interface {
	// CA is the cluster's CA certificate as PEM, nil while there is none.
	CA() []byte
	// SignAccount signs a certificate for the key in a certificate request (PEM).
	SignAccount(request []byte, name string, from, until time.Time) (certificate []byte, keyHash string, err error)
}

// createAccount creates an account. Its credentials appear only in the response.
func (s *Server) createAccount(w http.ResponseWriter, r *http.Request) error {
	var in api.AccountRequest
	if err := decode(r, &in); err != nil {
		return err
	}

	name := r.PathValue("name")
	kind := spec.AccountToken
	if in.Request != "" {
		kind = spec.AccountCertificate
	}
	if err := spec.CheckAccount(name, in.Role, in.Namespaces, kind); err != nil {
		return spec.Errorf(spec.CodeInvalid, "cannot create the account: %v", err)
	}
	if in.ExpiresIn < 0 {
		return spec.Errorf(spec.CodeInvalid, "cannot create account %s: the expiry time is in the past", name)
	}

	cmd := &state.PutAccount{Name: name, UID: newUID(), Role: in.Role, Namespaces: in.Namespaces, Kind: kind}
	if in.ExpiresIn > 0 {
		cmd.Expires = s.opts.Now().UTC().Add(in.ExpiresIn.D()).Truncate(time.Second)
	}
	out, err := s.credentials(cmd, in.Request)
	if err != nil {
		return err
	}

	view, res, err := s.propose(r, cmd)
	if err != nil {
		return err
	}
	if a := view.Account(name); a != nil {
		out.Account = explain.Account(a, s.opts.Now())
	}
	w.Header().Set("Cache-Control", "no-store")
	return answer(w, res, out)
}

// credentials issues an account's token or certificate, and puts the part that the cluster stores into cmd.
func (s *Server) credentials(cmd *state.PutAccount, request string) (api.Credentials, error) {
	var out api.Credentials
	ca := s.ownCA()
	if ca == nil {
		return out, refused("NoCA", "cannot create account %s: the cluster has no CA yet. "+
			"To check whether the cluster has been formed, run: supctl cluster status", cmd.Name)
	}
	out.CA = string(ca)

	if request == "" {
		pin, err := pki.PinOf(ca)
		if err != nil {
			return out, err
		}
		text, t, err := pki.NewToken(pki.AuthToken, pin)
		if err != nil {
			return out, err
		}
		out.Token = text
		cmd.Token = t.ID
		cmd.Hash = t.Hash
		return out, nil
	}

	until := cmd.Expires
	if until.IsZero() {
		until = pki.EndOfCA() // revoking the account ends the certificate earlier
	}
	cert, hash, err := s.opts.Authority.SignAccount([]byte(request), cmd.Name, s.validity().From, until)
	if err != nil {
		return out, spec.Errorf(spec.CodeRefused, "cannot issue a certificate for account %s: %v", cmd.Name, err)
	}
	out.Certificate, cmd.Hash = string(cert), hash
	return out, nil
}

func (s *Server) revokeAccount(w http.ResponseWriter, r *http.Request) error {
	return s.proposeAndAnswer(w, r, &state.RevokeAccount{Name: r.PathValue("name")})
}

func (s *Server) listAccounts(w http.ResponseWriter, _ *http.Request) error {
	v := s.opts.Store.View()
	items := []spec.Account{}
	for a := range v.Accounts() {
		items = append(items, explain.Account(a, s.opts.Now()))
	}
	setIndex(w, v)
	return writeJSON(w, http.StatusOK, spec.List[spec.Account]{APIVersion: spec.APIVersion, Kind: spec.KindAccount + "List", Items: items})
}

func (s *Server) getAccount(w http.ResponseWriter, r *http.Request) error {
	v := s.opts.Store.View()
	setIndex(w, v)
	a := v.Account(r.PathValue("name"))
	if a == nil {
		return withReason(spec.CodeNotFound, spec.ReasonNotFound, "account %s not found", r.PathValue("name"))
	}
	return writeJSON(w, http.StatusOK, explain.Account(a, s.opts.Now()))
}

// whoami responds with the caller's identity and permissions.
func (s *Server) whoami(w http.ResponseWriter, r *http.Request) error {
	c := callerOf(r)
	out := api.Whoami{Who: c.Who, Role: c.Role, Namespaces: append([]string{}, c.Namespaces...), Account: c.Account, Node: s.opts.Node}
	if a := s.opts.Store.View().Account(c.Account); a != nil && !a.Expires.IsZero() {
		t := a.Expires
		out.Expires = &t
	}
	return writeJSON(w, http.StatusOK, out)
}
