package server

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/pki"
	"supd/supervisor/spec"
)

// Certificates identifies the peer of a TLS connection by its certificate.
type Certificates interface {
	PeerOf(cs tls.ConnectionState) (pki.Peer, error)
}

var _ Certificates = (*pki.Store)(nil)

// identify authenticates the caller. It fails for invalid credentials. A request without credentials gets a Caller
// without a role.
func (s *Server) identify(r *http.Request) (Caller, *spec.Error) {
	c, err := s.directCaller(r)
	if err != nil {
		return c, err
	}

	if c.Node != "" && c.expired == "" && r.Header.Get(api.HeaderForwarded) != "" {
		user, err := s.forwardedCaller(r, c)
		user.peer = c.peer
		if c.worker != "" {
			user = user.onWorker(c.worker)
		}
		return user, err
	}

	if self := s.opts.Store.View().Node(s.opts.Node); self != nil && self.Worker && c.Role != "" {
		c = c.onWorker(self.Name)
	}

	// Only a node may forward requests for others.
	for _, h := range []string{api.HeaderForwarded, api.HeaderWho, api.HeaderRole, api.HeaderName, api.HeaderNamespaces} {
		r.Header.Del(h)
	}
	return c, nil
}

// directCaller identifies the other end of the connection.
func (s *Server) directCaller(r *http.Request) (Caller, *spec.Error) {
	if c, ok := r.Context().Value(callerKey{}).(Caller); ok {
		return c, nil
	}
	if p, ok := r.Context().Value(peerKey{}).(Peer); ok {
		c := localCaller(p, uint32(os.Geteuid()), s.opts.SocketGroup, s.opts.SocketRead)
		c.Who = onHost(c.Who, s.opts.Node)
		return c, nil
	}

	from := remoteHost(r)
	anonymous := Caller{Who: "tcp:" + from}
	shown := r.TLS != nil && len(r.TLS.PeerCertificates) > 0
	text, bearer, err := bearerOf(r.Header)
	switch {
	case err != nil:
		return anonymous, err
	case shown && bearer:
		return anonymous, unauthenticated("the request has both a client certificate and a token. Use only one of them")
	case shown:
		return s.byCertificate(r, from, anonymous)
	case bearer:
		return s.byToken(text, from, anonymous)
	}
	return anonymous, nil
}

// remoteHost is the address of the other end.
func remoteHost(r *http.Request) string {
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		return r.RemoteAddr
	}
	return host
}

// bearerOf extracts the token from a request's header. Its errors never quote the header.
func bearerOf(h http.Header) (text string, has bool, err *spec.Error) {
	all := h.Values("Authorization")
	if len(all) == 0 {
		return "", false, nil
	}
	scheme, text, ok := strings.Cut(all[0], " ")
	if len(all) > 1 || !ok || !strings.EqualFold(scheme, "Bearer") || text == "" {
		return "", false, unauthenticated("invalid Authorization header: " +
			"expected a single header of the form \"Bearer TOKEN\", with a token from supctl auth create")
	}
	return text, true, nil
}

func (s *Server) byToken(text, from string, anonymous Caller) (Caller, *spec.Error) {
	t, err := pki.ParseToken(text)
	if err != nil {
		return anonymous, unauthenticated("%v", err)
	}
	if t.Kind != pki.AuthToken {
		return anonymous, unauthenticated("invalid token: this is a join token for nodes, not an account token. " +
			"To create an account token, run: supctl auth create")
	}
	a := s.opts.Store.View().AccountByToken(t.ID)
	if a == nil || a.Kind != spec.AccountToken || !t.Matches(a.Hash) {
		return anonymous, unauthenticated("invalid token: it does not match any account in this cluster and may have been revoked. " +
			"Ask an admin for a new token (supctl auth create)")
	}
	return s.account(a, from, anonymous)
}

// account returns the Caller of an existing account, unless the account has expired.
func (s *Server) account(a *state.Account, from string, anonymous Caller) (Caller, *spec.Error) {
	if a.Expired(s.opts.Now()) {
		return anonymous, unauthenticated("account %s expired at %s. "+
			"An admin can recreate it with supctl auth revoke %s followed by supctl auth create %s",
			a.Name, a.Expires.Format(time.RFC3339), a.Name, a.Name)
	}
	return Caller{Who: "account:" + a.Name + "@" + from, Role: a.Role, Namespaces: a.Namespaces, Account: a.Name}, nil
}

func (s *Server) byCertificate(r *http.Request, from string, anonymous Caller) (Caller, *spec.Error) {
	if s.opts.Certificates == nil {
		return anonymous, unauthenticated("cannot verify the client certificate: this node has no CA")
	}

	p, err := s.opts.Certificates.PeerOf(*r.TLS)
	if why, ok := errors.AsType[*spec.Error](err); ok && why.Reason == state.NodeForgotten {
		return anonymous, why // this makes the node's agent stop its members
	}
	if errors.Is(err, pki.ErrRetiredCA) {
		return anonymous, &spec.Error{
			Code:    spec.CodeNoLeader,
			Reason:  api.ReasonNoLeader,
			Message: "the cluster CA was rotated after this connection between nodes was opened. Try again",
		}
	}
	if err != nil {
		return anonymous, unauthenticated("invalid client certificate: %v", err)
	}

	expired := ""
	if p.Expired(s.opts.HostNow()) {
		expired = fmt.Sprintf("the certificate for %s%s is valid only from %s to %s. "+
			"Issue a new certificate, or correct the system clock if it is wrong",
			p.Node, p.Account, p.From.UTC().Format(time.RFC3339), p.Until.UTC().Format(time.RFC3339))
	}

	if p.Node != "" {
		c, err := s.node(p.Node, from, anonymous)
		c.expired, c.peer = expired, c.Node
		if p.Worker {
			c = c.onWorker(c.Node)
		}
		return c, err
	}

	if expired != "" {
		return anonymous, unauthenticated("%s", expired)
	}
	a := s.opts.Store.View().Account(p.Account)
	hash, err := pki.KeyHash(p.Cert.PublicKey)
	if err != nil || a == nil || a.Kind != spec.AccountCertificate || a.Hash != hash {
		return anonymous, unauthenticated("the certificate belongs to account %s, which has since been revoked or recreated. "+
			"Ask an admin for a new certificate (supctl auth create)", p.Account)
	}
	return s.account(a, from, anonymous)
}

// node returns the Caller of a node's certificate. A node that is not in the View yet may still register.
func (s *Server) node(id, from string, anonymous Caller) (Caller, *spec.Error) {
	name, _, _ := strings.Cut(id, ".")
	v := s.opts.Store.View()
	if f := v.Cluster.Forgot(id); f != nil {
		return anonymous, refused(state.NodeForgotten, "the certificate belongs to node %s, which was forgotten or left the cluster at %s: %s",
			id, f.At.UTC().Format(time.RFC3339), f.Next())
	}
	if err := v.CheckEvicted(id); err != nil {
		return anonymous, err
	}
	n := v.Node(name)
	if n != nil && n.ID != id {
		return anonymous, unauthenticated("the certificate belongs to node ID %s, but the name %s is already used by node ID %s. "+
			"Give this host another name, or restore its original data directory. "+
			"If the old host is permanently gone, run: supctl node forget %s", id, name, n.ID, name)
	}
	return Caller{Who: "node:" + name + "@" + from, Node: name, NodeID: id, unregistered: n == nil}, nil
}

// internalPath is the prefix of the routes between nodes.
const internalPath = "/v1/internal/"

// renewalPath is the only route that accepts a node's expired certificate.
const renewalPath = internalPath + "certificate"

// roleNode in HeaderRole claims to act for another node. supd never sends it, so such a request is rejected and logged.
const roleNode = "node"

// allNamespaces is the value of HeaderNamespaces for a caller that is not limited.
const allNamespaces = "*"

// forwardedCaller returns the account or local user for which a node forwards a request. It is never another node. An
// account is looked up again here, since the leader may already know that it was revoked.
func (s *Server) forwardedCaller(r *http.Request, by Caller) (Caller, *spec.Error) {
	h := r.Header
	who := h.Get(api.HeaderWho)
	role := h.Get(api.HeaderRole)
	name := h.Get(api.HeaderName)
	list := h.Get(api.HeaderNamespaces)
	anonymous := Caller{Who: who}
	switch {
	case who == "" || len(who) > maxWho:
		return by, unauthenticated("node %s forwarded a request without identifying the user", by.Node)
	case role == roleNode:
		return by, s.refuseImpostor(r, by, name)
	case by.unregistered: // an unregistered node has no users yet
		return by, notRegistered(by.Node)
	case role == "": // the node uses its own permissions to carry out a user's request
		return Caller{Who: who, Node: by.Node, NodeID: by.NodeID}, nil
	case !slices.Contains(spec.Roles(), spec.Role(role)) || list == "":
		return anonymous, unauthenticated("node %s forwarded a request from %s without a valid role and namespace list", by.Node, who)
	}

	c := Caller{Who: who, Role: spec.Role(role), Account: name}
	if list != allNamespaces {
		c.Namespaces = strings.Split(list, ",")
	}
	if name == "" {
		c.Who = onHost(who, by.Node) // trust the certificate, not the header
		return c, nil
	}

	a := s.opts.Store.View().Account(name)
	if a == nil {
		return anonymous, unauthenticated("account %s was revoked", name)
	}
	if a.Expired(s.opts.Now()) {
		return anonymous, unauthenticated("account %s has expired", name)
	}
	c.Role, c.Namespaces = a.Role, a.Namespaces
	return c, nil
}

// maxWho bounds the length of HeaderWho.
const maxWho = 512

// forwardCaller writes the request's caller into h, for the next node.
func forwardCaller(h http.Header, r *http.Request) {
	c := callerOf(r)
	h.Set(api.HeaderWho, c.Who)
	h.Set(api.HeaderRole, string(c.Role))
	if c.Account != "" {
		h.Set(api.HeaderName, c.Account)
	}
	list := allNamespaces
	if len(c.Namespaces) > 0 {
		list = strings.Join(c.Namespaces, ",")
	}
	h.Set(api.HeaderNamespaces, list)
}

// checkOwnNode checks that a request about a node comes from that node: name and id must match its certificate.
func (s *Server) checkOwnNode(r *http.Request, name, id string) *spec.Error {
	c := callerOf(r)
	if c.Node == name && c.NodeID == id && name != "" {
		return nil
	}
	return s.refuseImpostor(r, c, name)
}

// refuseImpostor rejects a node that acts on behalf of another, and logs that at most once a minute.
func (s *Server) refuseImpostor(r *http.Request, c Caller, name string) *spec.Error {
	s.counts.refusedForbidden.Add(1)
	e := forbidden("%s (ID %s) sent a request that claims to come from node %s. A node may act only as the node named in its own certificate",
		c.Who, c.NodeID, strconv.Quote(shorten(name)))
	if ok, _ := s.logLimit.take("impostor:"+c.NodeID, time.Now()); ok {
		s.log.Warn("rejected a request from a node that claimed to be a different node (logged at most once a minute)",
			"path", pathForLog(r.URL.Path), "err", e.Message)
	}
	return e
}

// shorten truncates an untrusted name for use in messages.
func shorten(name string) string {
	if len(name) > maxShown {
		return name[:maxShown] + "..."
	}
	return name
}

const maxShown = 100
