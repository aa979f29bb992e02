package server

import (
	"context"
	"net/http"
	"strings"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/explain"
	"supd/supervisor/core/preview"
	"supd/supervisor/spec"
)

func (s *Server) releaseVolume(w http.ResponseWriter, r *http.Request) error {
	return s.proposeRelease(w, r, &state.ReleaseVolume{})
}

func (s *Server) releaseSnapshot(w http.ResponseWriter, r *http.Request) error {
	return s.proposeRelease(w, r, &state.ReleaseVolume{WholeSnapshot: true})
}

// proposeRelease completes cmd from the request.
func (s *Server) proposeRelease(w http.ResponseWriter, r *http.Request, cmd *state.ReleaseVolume) error {
	var in api.ReleaseRequest
	if err := decodeOptional(r, &in); err != nil {
		return err
	}
	ns, name := r.PathValue("ns"), r.PathValue("name")
	version, err := ifVersion(r)
	if err != nil {
		return err
	}
	at := s.opts.Now().UTC().Add(s.opts.TrashKeep)
	if in.Now {
		if in.Confirm != name {
			return refused("NotConfirmed", "cannot release volume %s immediately without confirmation, "+
				"because its data would be permanently deleted. To confirm, add --confirm %s", name, name)
		}
		at = s.opts.Now().UTC()
	}
	if vol := s.opts.Store.View().Volume(ns, name); vol != nil && vol.Reason == spec.ReasonOldVolumeWritten {
		if in.Now {
			return refused(vol.Reason, "cannot delete volume %s immediately: %s. To move it to the trash first, omit --now", name, vol.Message)
		}
		risk := api.Risk{
			Reason: api.RiskOldVolumeWritten, Name: name, Harm: vol.Message,
			SafeWay: "To continue with this volume's data, run: " + spec.WithNamespace("supctl volume adopt "+name, ns),
		}
		if err := confirmRisks(w, r, "release volume "+name, []api.Risk{risk}); err != nil {
			return err
		}
	}

	cmd.Namespace = ns
	cmd.Name = name
	cmd.At = at
	cmd.IfVersion = version
	return s.changeVolume(w, r, name, cmd)
}

// changeVolume proposes cmd, and responds with the record of the directory that had the name before. The command may
// have passed the name to another directory.
func (s *Server) changeVolume(w http.ResponseWriter, r *http.Request, name string, cmd state.Command) error {
	ns := r.PathValue("ns")
	before := s.opts.Store.View().Volume(ns, name)
	v, res, err := s.propose(r, cmd)
	if err != nil {
		return err
	}
	if before == nil {
		return answerVolume(w, v, res, ns, name)
	}
	if after := v.RecordOf(before); after != nil {
		return answerVolume(w, v, res, ns, after.Name())
	}
	return answer(w, res, nil)
}

func (s *Server) undoRelease(w http.ResponseWriter, r *http.Request) error {
	ns := r.PathValue("ns")
	if err := s.refuseIfMatch(r); err != nil {
		return err
	}
	name := releasedVolume(s.opts.Store.View(), ns, r.PathValue("name"))
	return s.changeVolume(w, r, name, &state.UndoRelease{Namespace: ns, Name: name})
}

func (s *Server) undoSnapshotRelease(w http.ResponseWriter, r *http.Request) error {
	if err := s.refuseIfMatch(r); err != nil {
		return err
	}
	name := r.PathValue("name")
	return s.changeVolume(w, r, name, &state.UndoRelease{Namespace: r.PathValue("ns"), Name: name, WholeSnapshot: true})
}

// adoptVolume assigns an unused directory, and those that belong with it, to their member.
func (s *Server) adoptVolume(w http.ResponseWriter, r *http.Request) error {
	ns, name := r.PathValue("ns"), r.PathValue("name")
	version, err := ifVersion(r)
	if err != nil {
		return err
	}
	before := s.awaitReturn(r.Context(), ns, name)
	v, res, err := s.propose(r, &state.AdoptVolume{Namespace: ns, Name: name, IfVersion: version, Together: before.Supports(state.GroupAdoption)})
	if err != nil {
		return err
	}
	if res.Changed {
		warn(w, preview.AdoptionWarnings(before, ns, name)...)
	}
	own, _, _ := strings.Cut(name, ".")
	return answerVolume(w, v, res, ns, own)
}

// returnWait is how long an adoption waits for a node to restore a directory from the trash.
const returnWait = 5 * time.Second

// awaitReturn lets an adoption directly follow an undo-release. It returns the latest View, even if the wait has timed out.
func (s *Server) awaitReturn(ctx context.Context, ns, name string) *state.View {
	ctx, cancel := context.WithTimeout(ctx, returnWait)
	defer cancel()
	for {
		changed := s.opts.Store.Changed()
		v := s.opts.Store.View()
		if vol := v.Volume(ns, name); vol == nil || v.AdoptionAwaits(vol) == nil {
			return v
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return v
		}
	}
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
