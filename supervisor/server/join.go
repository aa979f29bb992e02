package server

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// Membership adds nodes to the cluster and removes them. It holds the cluster's secrets, which this package only relays.
type Membership interface {
	// Init forms a single-node cluster and returns when this node is the leader.
	Init(ctx context.Context) error
	// NewToken returns a new token and the command that makes it valid.
	NewToken(uses int, expires time.Time) (text string, cmd *state.AddJoinToken, err error)
	// Admission parses a request to join. An error is the caller's fault.
	Admission(in client.JoinRequest) (*state.AdmitNode, error)
	// Welcome builds the response to an admitted request. On the leader only.
	Welcome(in client.JoinRequest) (client.Welcome, error)
	// MayLeave returns why the node cannot leave, or nil. On the leader only.
	MayLeave(node string) error
	// MayEvict returns why the cluster cannot do without the node, or nil. On the leader only.
	MayEvict(nodeID string) error
	// Yield transfers leadership to another node and waits for the transfer.
	Yield(ctx context.Context) error
	// AdmissionBlocker returns why a node that has its certificate is not admitted to the cluster, or "".
	AdmissionBlocker(nodeID string) string
	// GossipKeys returns the gossip keys.
	GossipKeys() (string, error)
	// Seed returns the cluster secret for a node that is not a worker.
	Seed(nodeID string) (string, error)
}

// Limits of a join token's lifetime.
const (
	minTokenTTL = time.Second
	maxTokenTTL = 7 * 24 * time.Hour
)

// initCluster forms a single-node cluster.
func (s *Server) initCluster(w http.ResponseWriter, r *http.Request) error {
	if err := s.opts.Membership.Init(r.Context()); err != nil {
		return err
	}
	s.log.Info("cluster formed on request", "who", who(r))
	return s.cluster(w, r)
}

// newJoinToken creates a join token. Its secret appears only in the response.
func (s *Server) newJoinToken(w http.ResponseWriter, r *http.Request) error {
	var in client.NewJoinToken
	if err := decode(r, &in); err != nil {
		return err
	}

	switch life := in.Expires.D(); {
	case in.Uses < 1 || in.Uses > state.MaxTokenUses:
		return spec.Errorf(spec.CodeInvalid, "the number of uses of a join token must be between 1 and %d, got %d", state.MaxTokenUses, in.Uses)
	case life < minTokenTTL || life > maxTokenTTL:
		return spec.Errorf(spec.CodeInvalid, "the lifetime of a join token must be between 1s and 7d, got %s", in.Expires)
	}
	for n := range s.opts.Store.View().Nodes() {
		if n.HidesMembers() {
			return refused("LoopbackAddress", "other hosts cannot join yet: %s", n.HostIPAdvice())
		}
	}

	now := s.opts.Now().UTC()
	text, cmd, err := s.opts.Membership.NewToken(in.Uses, now.Add(in.Expires.D()).Truncate(time.Second))
	if err != nil {
		return err
	}
	cmd.Worker = in.Worker
	v, _, err := s.propose(r, cmd)
	if err != nil {
		return err
	}

	t := v.Cluster.JoinToken(cmd.ID)
	if t == nil {
		return spec.Errorf(spec.CodeInternal, "join token %s was removed immediately after it was created", cmd.ID)
	}
	out := showToken(t)
	out.Token = text

	// Always include the leader. It is responding, although in a newly formed cluster it is not Ready yet.
	if api := s.opts.Cluster.Lead().LeaderAPI; api != "" {
		out.Join = append(out.Join, api)
	}
	for n := range v.Nodes() {
		takesJoins := n.State == spec.NodeReady && !n.Worker && n.API != ""
		if takesJoins && len(out.Join) < 5 && !slices.Contains(out.Join, n.API) {
			out.Join = append(out.Join, n.API)
		}
	}
	return writeJSON(w, http.StatusCreated, out)
}

func showToken(t *state.JoinToken) client.JoinToken {
	out := client.JoinToken{
		ID: t.ID, Uses: t.Uses, Left: t.Left(), Expires: t.Expires, Created: t.Created, Who: t.Who, Admitted: []string{}, Worker: t.Worker,
	}
	for _, a := range t.Admitted {
		out.Admitted = append(out.Admitted, a.ID)
	}
	return out
}

type joinTokenList struct {
	Items []client.JoinToken `json:"items"`
}

func (s *Server) listJoinTokens(w http.ResponseWriter, _ *http.Request) error {
	v := s.opts.Store.View()
	out := joinTokenList{Items: []client.JoinToken{}}
	for i := range v.Cluster.JoinTokens {
		out.Items = append(out.Items, showToken(&v.Cluster.JoinTokens[i]))
	}
	setIndex(w, v)
	return writeJSON(w, http.StatusOK, out)
}

func (s *Server) revokeJoinToken(w http.ResponseWriter, r *http.Request) error {
	return s.proposeAndAnswer(w, r, &state.RevokeJoinToken{ID: r.PathValue("id")})
}

// joinNode admits a node that presents a valid token. The caller has no certificate yet.
func (s *Server) joinNode(w http.ResponseWriter, r *http.Request) error {
	var in client.JoinRequest
	if err := decode(r, &in); err != nil {
		return err
	}

	cmd, err := s.opts.Membership.Admission(in)
	if err == nil {
		err = s.admitNode(r, cmd)
	}
	if e, ok := errors.AsType[*spec.Error](err); ok && e.Code != spec.CodeNoLeader {
		return s.refuseCredentials(r, Caller{Who: "join:" + pathForLog(in.ID)}, e)
	}
	if err != nil {
		return err
	}

	out, err := s.opts.Membership.Welcome(in)
	if err != nil {
		return err
	}
	s.log.Info("node admitted", "peer", in.ID, "from", r.RemoteAddr, "token", cmd.Token)
	return writeJSON(w, http.StatusOK, out)
}

// admitNode proposes the admission in the token's name. It tries the entry on the View first, so that anonymous callers
// cannot fill the log with refused entries.
func (s *Server) admitNode(r *http.Request, cmd *state.AdmitNode) error {
	e := state.Entry{At: s.opts.Now().UTC(), Who: "join-token:" + cmd.Token, Cmd: cmd}
	v := s.opts.Store.View()
	name, _, _ := strings.Cut(cmd.ID, ".")
	_, tried := v.Apply(v.Index+1, e)
	if err := cmp.Or(tried.Err, v.CheckNodeLimit(name), v.Cluster.CheckHostIP(name, r.URL.Query().Get("hostIP"))); err != nil {
		s.counts.refusals.Add(1)
		return err
	}
	s.counts.proposals.Add(1)
	res, err := s.opts.Store.Propose(r.Context(), e)
	if err != nil {
		return err
	}
	if res.Err != nil {
		s.counts.refusals.Add(1)
		return res.Err
	}
	return nil
}

// needMembership wraps a handler that requires Options.Membership.
func needMembership(h handlerFunc) handlerFunc {
	return func(s *Server, w http.ResponseWriter, r *http.Request) error {
		if s.opts.Membership == nil {
			return spec.Errorf(spec.CodeRefused, "this server does not manage cluster membership")
		}
		return h(s, w, r)
	}
}

// leave removes a node from the cluster. If that node is the leader, it transfers leadership and forwards the request.
func (s *Server) leave(w http.ResponseWriter, r *http.Request) error {
	name := r.PathValue("name")
	v := s.opts.Store.View()
	n := v.Node(name)
	if n == nil {
		return withReason(spec.CodeNotFound, spec.ReasonNotFound, "node %s not found", name)
	}
	if err := v.MayRemove(n); err != nil {
		return err
	}
	if err := s.opts.Membership.MayLeave(name); err != nil {
		return err
	}

	if name == s.opts.Node && !flag(r, "dryRun") {
		if err := s.opts.Membership.Yield(r.Context()); err != nil {
			return err
		}
		return s.forward(w, r, s.opts.Cluster.Lead())
	}
	return s.proposeAndAnswer(w, r, &state.RemoveNode{Name: n.Name, ID: n.ID})
}

// admission responds to a waiting node with the reason why it is not admitted.
func (s *Server) admission(w http.ResponseWriter, r *http.Request) error {
	id, err := s.peerNodeID(r, "its admission status")
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, client.Admission{Refused: s.opts.Membership.AdmissionBlocker(id)})
}

// seed sends the cluster secret to a node that is not a worker.
func (s *Server) seed(w http.ResponseWriter, r *http.Request) error {
	id, err := s.peerNodeID(r, "the cluster secret")
	if err != nil {
		return err
	}
	text, err := s.opts.Membership.Seed(id)
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, api.Seed{Seed: text})
}

// gossipKeys sends the gossip keys to a node.
func (s *Server) gossipKeys(w http.ResponseWriter, r *http.Request) error {
	if _, err := s.peerNodeID(r, "the gossip keys"); err != nil {
		return err
	}
	text, err := s.opts.Membership.GossipKeys()
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, client.GossipKeys{Keys: text})
}

// peerNodeID returns the ID of the node whose certificate is on this connection. Secrets go to no other caller.
func (s *Server) peerNodeID(r *http.Request, secret string) (string, error) {
	if peerCert(r) == nil || s.opts.Certificates == nil || r.Header.Get(api.HeaderForwarded) != "" {
		return "", refused("NoCertificate", "only a node can request %s, and it must connect directly and present its own certificate", secret)
	}
	peer, err := s.opts.Certificates.PeerOf(*r.TLS)
	if err != nil || peer.Node == "" {
		return "", notANode("request "+secret, err)
	}
	return peer.Node, nil
}

// notANode rejects a certificate that does not identify a node. err is the verification error, if any.
func notANode(action string, err error) error {
	if err != nil {
		return unauthenticated("only a node can %s, and the client certificate is invalid: %v", action, err)
	}
	return unauthenticated("only a node can %s", action)
}

// rotateGossipKey switches all nodes to the next gossip key.
func (s *Server) rotateGossipKey(w http.ResponseWriter, r *http.Request) error {
	return s.proposeAndAnswer(w, r, &state.RotateGossipKey{IfGeneration: s.opts.Store.View().Cluster.GossipKey})
}
