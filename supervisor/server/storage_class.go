package server

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
)

// chooseStorageClasses turns the storageClassName of a manifest's claims into classes, and warns of those that it ignores.
// Most manifests name a class of the cloud that they were written for.
func chooseStorageClasses(v *state.View, in *spec.StatefulSet) (warnings []spec.Problem) {
	requests, found := in.Metadata.Annotations[spec.AnnotationStorageClasses]
	if !found {
		return nil
	}
	in.Metadata.Annotations = maps.Clone(in.Metadata.Annotations)
	delete(in.Metadata.Annotations, spec.AnnotationStorageClasses)

	stored := map[string]string{}
	if old := v.Set(in.Metadata.Namespace, in.Metadata.Name); old != nil {
		for _, vs := range old.Spec.Volumes {
			stored[vs.Name] = vs.StorageClass
		}
	}

	for request := range strings.SplitSeq(requests, ",") {
		volume, class, _ := strings.Cut(request, "=")
		i := slices.IndexFunc(in.Spec.Volumes, func(vs spec.VolumeSpec) bool { return vs.Name == volume })
		if i < 0 || in.Spec.Volumes[i].StorageClass != "" {
			continue
		}

		if why := whyIgnoreClass(v, stored, volume, class); why != "" {
			message := fmt.Sprintf("the storageClassName %q of volume %s is ignored, because %s", class, volume, why)
			warnings = append(warnings, spec.Problem{Path: fmt.Sprintf("spec.volumes[%d]", i), Warning: true, Message: message})
			class = stored[volume]
		}
		in.Spec.Volumes[i].StorageClass = class
	}
	return warnings
}

// whyIgnoreClass keeps an unchanged manifest from changing its set when nodes gain or lose a class.
func whyIgnoreClass(v *state.View, stored map[string]string, volume, class string) string {
	switch current, exists := stored[volume]; {
	case current == class:
		return ""
	case !v.OffersClass(class):
		return "no node has that storage class"
	case exists && current == "":
		return "the volume was defined without a class. To change that, set its storageClass with: supctl edit"
	}
	return ""
}

// freeBytesOf returns the free space of a node's storage class, or nil if it was not measured.
func freeBytesOf(class string, node api.Measured) *int64 {
	for _, disk := range node.Node.Disks {
		if disk.StorageClass == class && disk.Reason == "" {
			return &disk.FreeBytes
		}
	}
	return nil
}
