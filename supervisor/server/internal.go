package server

import (
	"crypto"
	"crypto/x509"
	"net/http"
	"strconv"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/pki"
	"supd/supervisor/spec"
)

func (s *Server) heartbeat(w http.ResponseWriter, r *http.Request) error {
	var in api.Heartbeat
	if err := decodeFromNode(r, &in); err != nil {
		return err
	}
	if err := s.checkOwnNode(r, in.Node, in.ID); err != nil {
		return err
	}
	out, err := s.opts.Control.Heartbeat(r.Context(), in)
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, out)
}

func (s *Server) report(w http.ResponseWriter, r *http.Request) error {
	var in state.Report
	if err := decodeFromNode(r, &in); err != nil {
		return err
	}
	if err := s.checkOwnNode(r, in.Node, callerOf(r).NodeID); err != nil { // a report names its node only
		return err
	}
	return s.internalEntry(w, r, "agent:"+in.Node, &in)
}

func (s *Server) register(w http.ResponseWriter, r *http.Request) error {
	var in state.Registration
	if err := decodeFromNode(r, &in); err != nil {
		return err
	}
	if err := s.checkOwnNode(r, in.Name, in.ID); err != nil {
		return err
	}
	in.Worker = callerOf(r).worker != ""
	if err := s.opts.Control.Admit(in); err != nil {
		return err
	}
	return s.internalEntry(w, r, "agent:"+in.Name, state.Register(in.Node))
}

func (s *Server) stopping(w http.ResponseWriter, r *http.Request) error {
	var in api.StoppingRequest
	if err := decode(r, &in); err != nil {
		return err
	}
	return s.internalEntry(w, r, who(r), &state.SetStopping{Stopping: in.Stopping})
}

// internalEntry proposes a command that a node sent.
func (s *Server) internalEntry(w http.ResponseWriter, r *http.Request, by string, cmd state.Command) error {
	s.counts.proposals.Add(1)
	res, err := s.opts.Store.Propose(r.Context(), state.Entry{At: s.opts.Now().UTC(), Who: by, Cmd: cmd})
	if err != nil {
		return err
	}
	w.Header().Set(api.HeaderIndex, strconv.FormatUint(res.Index, 10))
	if res.Err != nil {
		s.counts.refusals.Add(1)
		return res.Err
	}
	return answer(w, res, nil)
}

// renew signs a new certificate for the key of the calling node's current certificate, which may have expired.
func (s *Server) renew(w http.ResponseWriter, r *http.Request) error {
	var in api.CertificateRequest
	if err := decode(r, &in); err != nil {
		return err
	}

	shown := peerCert(r)
	if shown == nil || s.opts.Issue == nil {
		return refused("NoCertificate", "cannot renew the certificate: the request did not include the node's current certificate. "+
			"Send the request directly to a node that holds the cluster secret")
	}
	peer, err := s.opts.Certificates.PeerOf(*r.TLS)
	if err != nil || peer.Node == "" {
		return notANode("renew its certificate", err)
	}

	pub, err := pki.ParseRequest([]byte(in.Request))
	if err != nil {
		return spec.Errorf(spec.CodeInvalid, "%v", err)
	}
	if own, ok := shown.PublicKey.(interface{ Equal(crypto.PublicKey) bool }); !ok || !own.Equal(pub) {
		return refused("OtherKey", "cannot renew the certificate of node %s: the request must use the node's existing key", callerOf(r).Node)
	}
	hosts, err := pki.RequestHosts([]byte(in.Request))
	if err != nil {
		return spec.Errorf(spec.CodeInvalid, "%v", err)
	}

	cert, err := s.opts.Issue(peer.Node, pub, hosts)
	if err != nil {
		return err
	}
	s.log.Info("certificate renewed", "for", peer.Node)
	return writeJSON(w, http.StatusOK, api.Certificate{Certificate: string(cert)})
}

// peerCert returns the certificate that the client presented, or nil.
func peerCert(r *http.Request) *x509.Certificate {
	if r.TLS == nil || len(r.TLS.PeerCertificates) == 0 {
		return nil
	}
	return r.TLS.PeerCertificates[0]
}

func (s *Server) leases(w http.ResponseWriter, _ *http.Request) error {
	return writeJSON(w, http.StatusOK, api.Leases{Until: s.opts.Control.Leases()})
}
