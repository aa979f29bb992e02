package spec

import (
	"maps"
	"slices"
	"strings"
)

// AnnotationClosedPorts holds the ports that a Kubernetes Service has if it is stored as only a DNS name. supctl sets it.
const AnnotationClosedPorts = "supd/ports-if-closed"

// The annotations that supd interprets, for each kind of object that has any.
var (
	setAnnotations     = []string{AnnotationImages, AnnotationMemberLabels, AnnotationNeeds, AnnotationOmitPeers, AnnotationRestartOnChange, AnnotationShell}
	serviceAnnotations = []string{AnnotationClosedPorts, AnnotationOpen}
)

// ignoredAnnotations warns about the keys that start with supd/ and are not among the known ones.
func (v *validator) ignoredAnnotations(annotations map[string]string, known []string) {
	for _, key := range slices.Sorted(maps.Keys(annotations)) {
		if strings.HasPrefix(key, "supd/") && !slices.Contains(known, key) {
			v.warn("metadata.annotations", "%s is ignored because this kind of object has no such annotation%s", key, DidYouMean(key, known))
		}
	}
}
