package spec

import "strconv"

// AnnotationNeeds specifies how many ready members a set needs to serve: a number, "majority" or "all". It affects only
// reporting, never behavior.
const AnnotationNeeds = "supd/needs"

// Needs returns how many of a set's members must be ready. It reports false if the annotation is missing or invalid.
func Needs(annotations map[string]string, replicas int) (int, bool) {
	switch text := annotations[AnnotationNeeds]; text {
	case "majority":
		return min(replicas/2+1, replicas), true
	case "all":
		return replicas, true
	default:
		n, err := strconv.Atoi(text)
		return n, err == nil && n >= 0
	}
}

func (v *validator) needs(annotations map[string]string) {
	if _, ok := Needs(annotations, 0); !ok && annotations[AnnotationNeeds] != "" {
		v.warn("metadata.annotations",
			"%s is ignored because its value %q is invalid. Use a number, majority or all", AnnotationNeeds, annotations[AnnotationNeeds])
	}
}
