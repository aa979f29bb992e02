package server

import (
	"net/http"

	"supd/supervisor/api"
	"supd/supervisor/spec"
)

// ownCA returns the cluster's CA certificate as PEM, or nil if there is none yet.
func (s *Server) ownCA() []byte {
	if s.opts.Authority == nil {
		return nil
	}
	return s.opts.Authority.CA()
}

// caCertificate returns the CA certificate. It is not a secret, because nodes send it in every TLS handshake.
func (s *Server) caCertificate(w http.ResponseWriter, _ *http.Request) error {
	ca := s.ownCA()
	if ca == nil {
		return spec.Errorf(spec.CodeRefused, "this node has no CA certificate yet. To check whether the cluster has been formed, run: supctl cluster status")
	}
	return writeJSON(w, http.StatusOK, api.CA{Certificate: string(ca)})
}
