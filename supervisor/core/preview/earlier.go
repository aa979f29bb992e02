package preview

import (
	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// EarlierDefinition returns the definition and the template that wrote a set's data. Both are nil for a set without data. If
// the set has retained volumes and its definition is no longer stored, the definition is nil and the template is empty.
func EarlierDefinition(v *state.View, ns, name string) (*spec.StatefulSetSpec, *spec.Template) {
	if old := v.Set(ns, name); old != nil && !old.Deleting {
		if r := v.Revision(ns, name, old.Revision); r != nil {
			return &old.Spec, &r.Template
		}
	}
	if !HasRetainedVolumes(v, ns, name) {
		return nil, nil
	}
	if d := LastDeletedSet(v, ns, name); d != nil {
		return &d.Set.Spec, &d.Revisions[0].Template
	}
	return nil, &spec.Template{}
}

// LastDeletedSet returns the last deleted set of a name, if it is still stored with a revision.
func LastDeletedSet(v *state.View, ns, name string) *state.Deleted {
	d := v.LastDeleted(spec.KindStatefulSet, ns, name, "", v.Cluster.Now)
	if d == nil || len(d.Revisions) == 0 {
		return nil
	}
	return d
}

// HasRetainedVolumes reports whether a set's name has a directory that no member uses.
func HasRetainedVolumes(v *state.View, ns, name string) bool {
	for vol := range v.SetVolumes(ns, name) {
		if vol.Made && vol.Phase == spec.VolumeRetained {
			return true
		}
	}
	return false
}

// ModeOfForgotten returns the image mode of retained volumes whose definition is no longer stored.
func ModeOfForgotten(v *state.View, ns, name string) string {
	for vol := range v.SetVolumes(ns, name) {
		if vol.Phase == spec.VolumeRetained && vol.OfImage {
			return spec.ImagesPull
		}
	}
	return ""
}
