package copier

import (
	"supd/raftstore/state"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/agent/render"
	"supd/supervisor/api"
	"supd/supervisor/spec"
)

// retainedSource returns the first source of a question if that is about retained volumes, and otherwise nil.
func retainedSource(v *state.View, q api.CopyQuestion) *state.Volume {
	if len(q.Sources) == 0 {
		return nil
	}
	if vol := v.Volume(q.Namespace, q.Sources[0]); vol != nil && vol.Phase == spec.VolumeRetained {
		return vol
	}
	return nil
}

// lastRenderer is renderer for a member that may no longer exist. Its template is empty if no definition is known.
func (c *Copier) lastRenderer(v *state.View, m *state.Member) render.Renderer {
	if rd, err := c.renderer(v, m); err == nil {
		return rd
	}

	part := reconcile.Part{Key: reconcile.Key{Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal}}
	part.Set, part.Template = v.LastDefinition(m.Namespace, m.Set)
	if part.Template == nil {
		part.Template = &spec.Template{}
	}
	for vol := range v.SetVolumes(m.Namespace, m.Set) {
		if vol.Ordinal == m.Ordinal && vol.Current() {
			part.Volumes = append(part.Volumes, vol)
		}
	}
	return render.Renderer{Host: c.opts.Host, Part: part}
}
