package plan

import (
	"fmt"
	"path"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// unacknowledgedPaths returns a clause that says why the volumes of a converted service must stay on their hosts, or "".
// Only the host of the import shows a volume at its old path. Once the data has left, a package or a mount point can
// make that path an empty directory, which a backup job would save without an error. s may be nil.
func unacknowledgedPaths(s *state.Set) string {
	if s == nil || !s.Spec.SystemdDefaults {
		return ""
	}

	unread := map[string]bool{}
	for p := range strings.SplitSeq(s.Meta.Annotations[spec.AnnotationUnreadPaths], ",") {
		unread[path.Clean(strings.TrimSpace(p))] = true
	}

	var paths []string
	areAllUnread := true
	for _, vol := range s.Spec.Volumes {
		if vol.MountPath != "" {
			paths = append(paths, vol.MountPath)
			areAllUnread = areAllUnread && unread[path.Clean(vol.MountPath)]
		}
	}
	if areAllUnread {
		return ""
	}
	return fmt.Sprintf("afterward, a backup job that reads %s on either host could succeed without the data. Replace such jobs with supctl backup. "+
		"Then add annotations = { %q = %q } to the definition of set %s, and apply it",
		strings.Join(paths, " or "), spec.AnnotationUnreadPaths, strings.Join(paths, ","), s.Meta.Name)
}
