package spec

import "slices"

// AnnotationUnreadPaths lists, with commas between them, the mount paths of a converted service that no job on a host reads.
const AnnotationUnreadPaths = "supd/unread-paths"

// defaultLikeSystemd fills in the fields whose default SystemdDefaults changes.
func defaultLikeSystemd(s *StatefulSetSpec) {
	if !s.SystemdDefaults {
		return
	}
	for i := range s.Init {
		setNil(&s.Init[i].NoNewPrivs, false)
	}
	for i := range s.Processes {
		setNil(&s.Processes[i].NoNewPrivs, false)
	}
}

// systemdDefaults refuses images, whose programs rely on the member's host name and keep state in scratch directories.
func (v *validator) systemdDefaults(s *StatefulSetSpec) {
	hasImage := slices.ContainsFunc(s.Processes, Process.IsContainer) || slices.ContainsFunc(s.Init, InitStep.IsContainer)
	if s.SystemdDefaults && hasImage {
		v.bad("spec.systemdDefaults", "cannot be combined with an image, which expects the defaults of a container. Remove one of the two")
	}
}
