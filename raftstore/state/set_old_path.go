package state

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"supd/supervisor/spec"
)

// Only the host of an import shows a converted service's volumes at their old paths. On any other host, a package or a mount
// point can make such a path an empty directory, which a backup job would save without an error.

// unacknowledgedPaths returns the mount paths of a converted set, unless its annotation says that no job reads any of them.
func (s *Set) unacknowledgedPaths() (paths []string) {
	if s == nil || !s.Spec.SystemdDefaults {
		return nil
	}

	unread := map[string]bool{}
	for p := range strings.SplitSeq(s.Meta.Annotations[spec.AnnotationUnreadPaths], ",") {
		unread[path.Clean(strings.TrimSpace(p))] = true
	}

	areAllUnread := true
	for _, vol := range s.Spec.Volumes {
		if vol.MountPath != "" {
			paths = append(paths, vol.MountPath)
			areAllUnread = areAllUnread && unread[path.Clean(vol.MountPath)]
		}
	}
	if areAllUnread {
		return nil
	}
	return paths
}

func (s *Set) howToAcknowledge(paths []string) string {
	return fmt.Sprintf("add annotations = { %q = %q } to the definition of set %s, and apply it", spec.AnnotationUnreadPaths, strings.Join(paths, ","), s.Meta.Name)
}

// WhyVolumesStay returns a clause that says why the volumes of a converted set must not leave their hosts, or "". s may be nil.
func (s *Set) WhyVolumesStay() string {
	paths := s.unacknowledgedPaths()
	if paths == nil {
		return ""
	}
	return "afterward, a backup job that reads " + strings.Join(paths, " or ") + " on either host could succeed without the data. " +
		"Replace such jobs with supctl backup. Then " + s.howToAcknowledge(paths)
}

// NeedsOldPaths reports whether an ordinal may run only on a node that has imported it.
func (v *View) NeedsOldPaths(s *Set, ordinal int) bool {
	return s.unacknowledgedPaths() != nil && v.wasImported(s, ordinal)
}

// HasImported reports whether the node has imported an ordinal of the set.
func (n *Node) HasImported(s *Set, ordinal int) bool {
	claimed, isImporter := importedBy(s, n)
	return isImporter && claimed == ordinal
}

// WasImported reports whether any node has imported a member of the set. s may be nil.
func (v *View) WasImported(s *Set) bool {
	return s != nil && s.Spec.SystemdDefaults && v.wasImported(s, s.Start())
}

// LacksOldPaths reports whether jobs on a node would miss the data of an ordinal there, because another host's service was imported.
func (v *View) LacksOldPaths(s *Set, ordinal int, n *Node) bool {
	return v.NeedsOldPaths(s, ordinal) && !n.HasImported(s, ordinal)
}

// OldPathsAdvice returns the ways to resolve LacksOldPaths, as a clause.
func (s *Set) OldPathsAdvice(ordinal int) string {
	paths := s.unacknowledgedPaths()
	command := spec.WithNamespace("supd import --unit NAME --member "+spec.MemberName(s.Meta.Name, ordinal), s.Meta.Namespace)
	return "a backup job that reads " + strings.Join(paths, " or ") + " there could succeed without the data. " +
		"While the member has no volumes, import that host's service with " + command + ". If no job reads those paths, " + s.howToAcknowledge(paths)
}

func importedBy(s *Set, n *Node) (ordinal int, ok bool) {
	ordinal, _, ok = spec.SplitImportClaim(n.Labels[spec.UnitNodeLabel(s.Meta.Namespace, s.Meta.Name)])
	return ordinal, ok
}

// wasImported is false for a member that an apply or a scale-up has created, whose data no host has ever shown. The label of an import
// disappears with a forgotten node, but the abandoned volume remains, and so do the labels of the later imports.
func (v *View) wasImported(s *Set, ordinal int) bool {
	for n := range v.Nodes() {
		if claimed, ok := importedBy(s, n); ok && claimed >= ordinal {
			return true
		}
	}
	return slices.ContainsFunc(s.Spec.Volumes, func(vs spec.VolumeSpec) bool {
		for vol := range walk(v.volumes, key(s.Meta.Namespace, spec.VolumeName(vs.Name, s.Meta.Name, ordinal))+".") {
			if vol.Phase == spec.VolumeAbandoned && vol.From == spec.FromImport {
				return true
			}
		}
		return false
	})
}
