package server

import (
	"net/http"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/preview"
	"supd/supervisor/spec"
)

// forgetNode removes a node whose host is permanently gone. The request must confirm its name.
func (s *Server) forgetNode(w http.ResponseWriter, r *http.Request) error {
	var in api.ConfirmRequest
	if err := decodeOptional(r, &in); err != nil {
		return err
	}

	name := r.PathValue("name")
	v := s.opts.Store.View()
	n := v.Node(name)
	if n == nil {
		return spec.Errorf(spec.CodeNotFound, "node %s not found", name)
	}
	if in.Confirm != name {
		return refused("NotConfirmed", "cannot forget node %s without confirmation. "+
			"Make sure that its host is dead or will never reconnect, then add --confirm %s", name, name)
	}

	cmd := &state.ForgetNode{Name: name, ID: n.ID, IfGeneration: n.Generation, Keep: spec.Duration(state.ForgetKeep)}
	v, res, err := s.propose(r, cmd)
	if err != nil {
		return err
	}
	if f := v.Cluster.Forgot(n.ID); f != nil && f.MayReturn(s.opts.Now()) {
		noteUndo(w, "supctl node unforget "+name, f.Until)
	}
	return answer(w, res, nil)
}

// unforgetNode restores a forgotten node, by name or ID.
func (s *Server) unforgetNode(w http.ResponseWriter, r *http.Request) error {
	return s.proposeAndAnswer(w, r, &state.UnforgetNode{Node: r.PathValue("name")})
}

// abandonVolume abandons a volume that is unreachable or missing on its node. The request must confirm its name.
func (s *Server) abandonVolume(w http.ResponseWriter, r *http.Request) error {
	var in api.ConfirmRequest
	if err := decodeOptional(r, &in); err != nil {
		return err
	}
	ns, name := r.PathValue("ns"), r.PathValue("name")
	version, err := ifVersion(r)
	if err != nil {
		return err
	}

	view := s.opts.Store.View()
	old := view.Volume(ns, name)
	if old == nil {
		return spec.Errorf(spec.CodeNotFound, "volume %s not found in namespace %s", name, ns)
	}
	if in.Confirm != name {
		return refused("NotConfirmed", "cannot abandon volume %s without confirmation. "+
			"Make sure that its member is no longer running and that its data can be left behind, then add --confirm %s", name, name)
	}

	n := view.Node(old.Node)
	missing := n != nil && n.State != spec.NodeLost && old.Reason == spec.ReasonVolumeMissing
	abandon := []*state.AbandonVolume{{Namespace: ns, Name: name, Missing: missing}}
	if !missing {
		for _, vol := range siblingVolumes(view, old) {
			abandon = append(abandon, &state.AbandonVolume{Namespace: ns, Name: vol.Name()})
		}
	}
	landing := preview.Landing(s.readingFor(r), old, abandon)
	if node := view.DiskMovedTo(old); node != "" {
		landing = append(landing, "node "+node+" has the disk with this volume's data. To use that data, run: "+
			spec.WithNamespace("supctl volume adopt "+old.AsideName(), ns))
	}

	if !missing && (version == 0 || version == old.Index) { // otherwise the command will be rejected
		if err := s.abandonSiblings(w, r, view, old); err != nil {
			return err
		}
	}
	v, res, err := s.propose(r, &state.AbandonVolume{Namespace: ns, Name: name, IfVersion: version, Missing: missing})
	if err != nil {
		return err
	}

	if res.Changed {
		name = old.AsideName()
		warn(w, landing...)
	}
	return answerVolume(w, v, res, ns, name)
}

// abandonSiblings abandons the member's other volumes on a lost node, before the named one. If one remained, the member
// would keep waiting for the node, and on its return would start with an empty directory beside an old one.
func (s *Server) abandonSiblings(w http.ResponseWriter, r *http.Request, view *state.View, named *state.Volume) error {
	if n := view.Node(named.Node); (n != nil && n.State != spec.NodeLost) || named.GivenUp() {
		return nil // the command will be rejected, or has no effect
	}
	for _, vol := range siblingVolumes(view, named) {
		if _, _, err := s.propose(r, &state.AbandonVolume{Namespace: vol.Namespace, Name: vol.Name()}); err != nil {
			return err
		}
		verb := "was"
		if flag(r, "dryRun") {
			verb = "would be"
		}
		warn(w, "volume "+vol.Name()+" "+verb+" abandoned too, because the volumes of member "+vol.Member()+" must stay together")
	}
	return nil
}

// siblingVolumes lists the other volumes that the ordinal needs and has on the same node.
func siblingVolumes(v *state.View, named *state.Volume) (out []*state.Volume) {
	s := v.Set(named.Namespace, named.Set)
	if s == nil {
		return nil
	}

	for _, vs := range v.SlotVolumes(s, named.Ordinal) {
		vol := v.Volume(named.Namespace, spec.VolumeName(vs.Name, named.Set, named.Ordinal))
		isSibling := vol != nil && vol.Set == named.Set && vol.Node == named.Node && vol.UID != named.UID
		if isSibling && vol.Phase != spec.VolumeReleasing {
			out = append(out, vol)
		}
	}
	return out
}
