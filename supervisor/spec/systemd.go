package spec

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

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

// UnitNodeLabel returns the key of the label that admits a converted set to a further node, without a change to its definition.
func UnitNodeLabel(namespace, set string) string {
	return cmp.Or(namespace, DefaultNS) + ".supd/" + set
}

// SplitImportClaim parses the value, ORDINAL.DIGEST, that supd import gives a node's UnitNodeLabel.
func SplitImportClaim(value string) (ordinal int, digest string, ok bool) {
	number, digest, hasDigest := strings.Cut(value, ".")
	ordinal, err := strconv.Atoi(number)
	return ordinal, digest, err == nil && hasDigest
}
