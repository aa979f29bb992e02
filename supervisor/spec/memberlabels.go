package spec

import (
	"maps"
	"slices"
	"strings"
)

// AnnotationMemberLabels is a set annotation that adds labels to the set's members and volumes: "app=web,tier=db". It is
// an annotation rather than a field so that daemons of all versions store it, and so that it is not part of a revision.
const AnnotationMemberLabels = "supd/member-labels"

// MemberLabels returns the labels that a set with this metadata gives its members.
func (m *Meta) MemberLabels() map[string]string {
	out := map[string]string{}
	maps.Copy(out, m.Labels)
	for pair := range strings.SplitSeq(m.Annotations[AnnotationMemberLabels], ",") {
		if k, v, ok := strings.Cut(pair, "="); ok {
			out[k] = v
		}
	}
	return out
}

// SetMemberLabels records the labels that members would not inherit from the set. It skips invalid ones.
func (m *Meta) SetMemberLabels(labels map[string]string) {
	var pairs []string
	for _, k := range slices.Sorted(maps.Keys(labels)) {
		if own, ok := m.Labels[k]; (!ok || own != labels[k]) && CheckKeyValue(k, labels[k]) == nil {
			pairs = append(pairs, k+"="+labels[k])
		}
	}
	if len(pairs) == 0 {
		return
	}
	if m.Annotations == nil {
		m.Annotations = map[string]string{}
	}
	m.Annotations[AnnotationMemberLabels] = strings.Join(pairs, ",")
}
