package server

import (
	"net/http"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/explain"
	"supd/supervisor/spec"
)

func (s *Server) releaseVolume(w http.ResponseWriter, r *http.Request) error {
	var in api.ReleaseRequest
	if err := decodeOptional(r, &in); err != nil {
		return err
	}
	ns, name := r.PathValue("ns"), r.PathValue("name")
	version, err := ifVersion(r)
	if err != nil {
		return err
	}
	at := s.o.Now().UTC().Add(s.o.TrashKeep)
	if in.Now {
		if in.Confirm != name {
			return refused("NotConfirmed", "cannot release volume %s immediately without confirmation, because its data would be permanently deleted. To confirm, add --confirm %s", name, name)
		}
		at = s.o.Now().UTC()
	}
	if vol := s.o.Store.View().Volume(ns, name); vol != nil && vol.Reason == spec.ReasonOldVolumeWritten {
		if in.Now {
			return refused(vol.Reason, "cannot delete volume %s immediately: %s. To move it to the trash first, omit --now", name, vol.Message)
		}
		warn(w, vol.Message)
	}
	v, res, err := s.propose(r, &state.ReleaseVolume{Namespace: ns, Name: name, At: at, IfVersion: version})
	if err != nil {
		return err
	}
	return answerVolume(w, v, res, ns, name)
}

func (s *Server) undoRelease(w http.ResponseWriter, r *http.Request) error {
	ns := r.PathValue("ns")
	if err := s.refuseIfMatch(r); err != nil {
		return err
	}
	name := releasedVolume(s.o.Store.View(), ns, r.PathValue("name"))
	v, res, err := s.propose(r, &state.UndoRelease{Namespace: ns, Name: name})
	if err != nil {
		return err
	}
	if v.Volume(ns, name) == nil { // the volume has its original name again
		name, _, _ = strings.Cut(name, ".")
	}
	return answerVolume(w, v, res, ns, name)
}

// adoptVolume assigns a found or abandoned directory, and those that belong with it, to their member.
func (s *Server) adoptVolume(w http.ResponseWriter, r *http.Request) error {
	ns, name := r.PathValue("ns"), r.PathValue("name")
	version, err := ifVersion(r)
	if err != nil {
		return err
	}
	before := s.o.Store.View()
	v, res, err := s.propose(r, &state.AdoptVolume{Namespace: ns, Name: name, IfVersion: version, Together: before.KnowsField(state.AdoptTogetherField)})
	if err != nil {
		return err
	}
	if res.Changed {
		warn(w, explain.AdoptionWarnings(before, ns, name)...)
	}
	own, _, _ := strings.Cut(name, ".")
	return answerVolume(w, v, res, ns, own)
}

func answerVolume(w http.ResponseWriter, v *state.View, res state.Result, ns, name string) error {
	if o, ok := oneVolume(explain.Reading{View: v}, ns, name); ok {
		return answer(w, res, o.value)
	}
	return answer(w, res, nil)
}

// releasedVolume returns the volume that undo-release means by name: the one with that name, or else the last released
// one that had it.
func releasedVolume(v *state.View, ns, name string) string {
	if vol := v.Volume(ns, name); vol != nil && vol.Phase == spec.VolumeReleasing {
		return name
	}
	claim, uid, full := strings.Cut(name, ".")
	if vol := v.Volume(ns, claim); full && vol != nil && uid != "" && strings.HasPrefix(vol.UID, uid) {
		return claim // the volume still has its original name, or has it again
	}
	for _, vol := range v.Aside(ns, claim) {
		if !full && vol.Phase == spec.VolumeReleasing {
			return vol.Name()
		}
	}
	return name
}
