package server

import (
	"net/http"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
)

func (s *Server) requestBackup(w http.ResponseWriter, r *http.Request) error {
	var in api.BackupRequest
	if err := decodeOptional(r, &in); err != nil {
		return err
	}
	if err := spec.CheckLabel(in.Name); err != nil {
		return spec.Errorf(spec.CodeInvalid, "invalid backup name: %v", err)
	}
	if err := s.refuseIfMatch(r); err != nil {
		return err
	}
	_, res, err := s.propose(r, &state.RequestBackup{Namespace: r.PathValue("ns"), Set: r.PathValue("name"), Name: in.Name, Full: in.Full})
	if err != nil {
		return err
	}
	return answer(w, res, nil)
}
