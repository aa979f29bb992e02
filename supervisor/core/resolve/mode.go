package resolve

import (
	"slices"

	"supd/supervisor/core/policy"
	"supd/supervisor/core/preview"
	"supd/supervisor/spec"
)

// Mode returns the value of spec.StatefulSetSpec.ImageMode to store. The first rule that applies decides:
//
//  1. The definition names a mode.
//  2. An existing set, or one that is recreated over retained volumes, keeps its mode.
//  3. A set that uses one of the namespace's own Programs gets Host.
//  4. The cluster's default applies, where the namespace allows it.
//
// Host is "" unless the definition names it.
func (im Images) Mode() string {
	if named := im.set.NamedImageMode(); named != "" {
		return named
	}
	if before, template := im.earlier(); before != nil {
		return before.ImageMode
	} else if template != nil {
		return preview.ModeOfForgotten(im.view, im.set.Metadata.Namespace, im.set.Metadata.Name)
	}

	usesOwnProgram := slices.ContainsFunc(im.set.Spec.Images(), func(use spec.ImageUse) bool { return im.own(use.Image) != nil })
	mayPull := policy.CheckPull(im.view, im.set.Metadata.Namespace, im.author, false) == nil
	if im.view.Cluster.ImageMode == spec.ImagesPull && mayPull && !usesOwnProgram {
		return spec.ImagesPull
	}
	return ""
}
