package state

import "supd/supervisor/spec"

// Large reports whether a set has or wants more than spec.MaxListed members.
func (v *View) Large(s *Set) bool {
	wantsMore := s.Spec.Replicas != nil && *s.Spec.Replicas > spec.MaxListed
	return wantsMore || v.Member(s.Meta.Namespace, s.Meta.Name, s.Start()+spec.MaxListed) != nil
}

// WantedPeers returns the names for spec.PeersVariable in a set for which ListsPeers is false. It is nil if the set has
// opted out or the names do not fit.
func (s *Set) WantedPeers(service, zone string) []string {
	if s.Meta.Annotations[spec.AnnotationOmitPeers] == "true" {
		return nil
	}
	return spec.PeerNames(s.Meta, service, zone, s.Start(), s.Replicas())
}

// ListsPeers reports whether a set's members get peer lists that are updated whenever a member changes.
func (v *View) ListsPeers(s *Set) bool { return !v.Large(s) || v.Mentions(s, spec.PeersVariable) }

// Mentions reports whether any revision of the set mentions one of the words.
func (v *View) Mentions(s *Set, words ...string) bool {
	for r := range v.Revisions(s.Meta.Namespace, s.Meta.Name) {
		if r.Template.Mentions(words...) {
			return true
		}
	}
	return false
}
