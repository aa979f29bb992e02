package definition

import (
	"slices"
	"strconv"

	"supd/supervisor/core/template"
	"supd/supervisor/spec"
)

// picksOneMember reports whether an entry of a selector distinguishes between the members of a set.
func picksOneMember(e entry) bool { return e.key == podNameLabel || e.key == podIndexLabel }

// selectedMember returns the name of the one member that a service's selector matches, or "". of is the member's set. It
// is nil if the set is not in the files, which is accepted if the selector has only the member's name.
func (x *setIndex) selectedMember(namespace string, selector *node) (member string, of *Definition) {
	name, index := selector.get(podNameLabel).word(), selector.get(podIndexLabel).word()
	if name == "" && index == "" {
		return "", nil
	}

	shared, match := selector.derive(object), selector.derive(object)
	shared.keys = slices.DeleteFunc(slices.Clone(selector.keys), picksOneMember)
	match.set("matchLabels", shared)
	if name == "" {
		sets := x.selected(namespace, match)
		if len(sets) != 1 {
			return "", nil
		}
		name = sets[0].set().Metadata.Name + "-" + index
	}

	set, ordinal, ok := spec.SplitMember(name)
	of = x.byName[docName{x.options.namespace(namespace), set}]
	switch {
	case !ok, index != "" && index != strconv.Itoa(ordinal):
		return "", nil
	case len(shared.keys) > 0 && (of == nil || !selects(match, of.podLabels)):
		return "", nil
	}
	return name, of
}

// pointAtMember makes the service a name of one member. A cluster IP resolves even while its pod is not ready, and init
// steps rely on that.
func (s service) pointAtMember(member string, of *Definition) []Diagnostic {
	s.object.Spec.Selector = map[string]string{spec.SelectMember: member}
	if !s.headless {
		s.object.Spec.PublishNotReadyAddresses = true
	}
	if of == nil {
		return s.open(nil)
	}
	s.at.spend(template.Work(len(of.positions)+len(s.ports)) * lookupWork)
	unknownNames := s.resolveTargets(of)
	return append(unknownNames, s.open([]*Definition{of})...)
}
