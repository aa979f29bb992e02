package server

import (
	"net/http"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// Rotator changes the cluster's CA.
type Rotator interface {
	// CAStatus describes the CA and any rotation in progress. On the leader only.
	CAStatus() (client.CAStatus, error)
	// RotateCA begins a rotation through propose, unless the request has begun one before. On the leader only.
	RotateCA(in client.RotateCARequest, propose func(state.Command) error) error
	// RotationStep does this node's part of a phase.
	RotationStep(in client.RotationStep) (client.RotationNeeds, error)
}

// needRotator wraps a handler that requires Options.Rotator.
func needRotator(h handlerFunc) handlerFunc {
	return func(s *Server, w http.ResponseWriter, r *http.Request) error {
		if s.opts.Rotator == nil {
			return spec.Errorf(spec.CodeRefused, "this server does not manage the cluster's CA")
		}
		return h(s, w, r)
	}
}

func (s *Server) caStatus(w http.ResponseWriter, r *http.Request) error {
	if err := s.readBarrier(r); err != nil {
		return err
	}
	return s.answerCA(w)
}

func (s *Server) rotateCA(w http.ResponseWriter, r *http.Request) error {
	var in client.RotateCARequest
	if err := decode(r, &in); err != nil {
		return err
	}
	err := s.opts.Rotator.RotateCA(in, func(cmd state.Command) error {
		_, _, err := s.propose(r, cmd)
		return err
	})
	if err != nil {
		return err
	}
	return s.answerCA(w)
}

func (s *Server) answerCA(w http.ResponseWriter) error {
	out, err := s.opts.Rotator.CAStatus()
	if err != nil {
		return err
	}
	setIndex(w, s.opts.Store.View())
	return writeJSON(w, http.StatusOK, out)
}

func (s *Server) rotationStep(w http.ResponseWriter, r *http.Request) error {
	var in client.RotationStep
	if err := decodeFromNode(r, &in); err != nil {
		return err
	}
	needs, err := s.opts.Rotator.RotationStep(in)
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, needs)
}
