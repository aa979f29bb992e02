package spec

import (
	"encoding/base64"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// AnnotationClosedPorts holds the ports that a Kubernetes Service has if it is stored as only a DNS name. supctl sets it.
const AnnotationClosedPorts = "supd/ports-if-closed"

// The annotations that supd interprets, for each kind of object that has any.
var (
	setAnnotations = []string{
		AnnotationImages, AnnotationMemberLabels, AnnotationNeeds, AnnotationOmitPeers,
		AnnotationRestartOnChange, AnnotationShell, AnnotationStorageClasses, AnnotationUnreadPaths,
	}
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

// maxSecretAnnotation is the longest annotation of a Secret. Longer ones tend to be encoded copies of its manifest.
const maxSecretAnnotation = 256

// manifestData matches a copy of a Secret's manifest, such as kubectl keeps, whose values may be earlier ones.
var manifestData = regexp.MustCompile(`\b(data|stringData)\\?"?\s*:`)

// DropUnfitAnnotations removes the annotations that are invalid or may reveal a value, and returns a warning for each.
func (s *Secret) DropUnfitAnnotations() (warnings []string) {
	all := s.Metadata.Annotations
	s.Metadata.Annotations = nil

	for _, key := range slices.Sorted(maps.Keys(all)) {
		switch {
		case !labelKey.MatchString(key):
			warnings = append(warnings, "an annotation of secret "+s.Metadata.Name+" is not stored, because its key is invalid")
		case s.mayBeRevealedBy(all[key]):
			warnings = append(warnings, "annotation "+key+" of secret "+s.Metadata.Name+" is not stored, because it may contain the secret's values")
		case s.Metadata.Annotations == nil:
			s.Metadata.Annotations = map[string]string{key: all[key]}
		default:
			s.Metadata.Annotations[key] = all[key]
		}
	}
	return warnings
}

func (s *Secret) mayBeRevealedBy(text string) bool {
	const shortest = 6 // anything shorter occurs in ordinary words

	if len(text) > maxSecretAnnotation || manifestData.MatchString(text) {
		return true
	}
	for _, value := range s.Data {
		if len(value) > maxSecretAnnotation {
			continue
		}
		plain, encoded := strings.TrimSpace(string(value)), base64.RawStdEncoding.EncodeToString(value)
		if len(plain) >= shortest && (strings.Contains(text, plain) || strings.Contains(text, encoded)) {
			return true
		}
	}
	return false
}
