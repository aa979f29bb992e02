package definition

import (
	"slices"
	"strings"

	"supd/supervisor/spec"
)

const kindVolume = "PersistentVolume"

// binding is a field by which a claim asks for storage that already exists. supd binds no claims, so the member would
// serve an empty directory in place of that storage.
type binding struct {
	// parser has read the file that contains the field, which need not be the set's.
	parser *parser
	field  string
	value  *node
}

// boundVolume is a volume of a set whose claim has a binding.
type boundVolume struct {
	name string
	binding
}

// bindingOf returns the first field of a claim's spec that asks for existing storage.
func (p *parser) bindingOf(claimSpec *node) (_ binding, found bool) {
	for _, field := range []string{"volumeName", "selector"} {
		if value := claimSpec.get(field); !isFalse(value) {
			return binding{p, field, value}, true
		}
	}

	// Nothing can fill a claim that is only ever read.
	modes := claimSpec.get("accessModes")
	allowsWrites := func(mode *node) bool { return mode.word() != "ReadOnlyMany" }
	if !modes.missing() && len(modes.items) > 0 && !slices.ContainsFunc(modes.items, allowsWrites) {
		return binding{p, "accessModes", modes}, true
	}
	return binding{}, false
}

// noteBindings records the claims that other documents bind. It must run before OnlySets drops those documents, because
// no set mentions a PersistentVolume, or the claim of one of its members, by name.
func (p *parser) noteBindings() {
	for _, n := range p.docs {
		switch n.get("kind").word() {
		case kindClaim:
			if b, found := p.bindingOf(n.get("spec")); found {
				p.named.bind(docName{p.namespaceIn(n), nameIn(n)}, b)
			}
		case kindVolume:
			if ref := n.get("spec").get("claimRef"); !isFalse(ref) {
				claim := docName{p.options.namespace(ref.get("namespace").word()), ref.get("name").word()}
				p.named.bind(claim, binding{p, "claimRef", ref})
			}
		}
	}
}

// bind records the binding of a claim. Kubernetes gives a member the existing claim TEMPLATE-SET-ORDINAL, so such a claim
// is also recorded without its ordinal.
func (d *namedDocs) bind(claim docName, b binding) {
	d.bindings[claim] = b
	if prefix := strings.TrimRight(claim.name, "0123456789"); strings.HasSuffix(prefix, "-") {
		d.bindings[docName{claim.namespace, prefix}] = b
	}
}

// noteTemplateBinding records a claim template that has a binding itself, or through the claim of one of its members.
func (w *workload) noteTemplateBinding(volume string, claimSpec *node) {
	b, found := w.bindingOf(claimSpec)
	if !found {
		b, found = w.named.bindings[docName{w.namespace, volume + "-" + w.name + "-"}]
	}
	if found {
		w.bound = append(w.bound, boundVolume{volume, b})
	}
}

// addBindingHazards gives a set a hazard for each volume that would start empty in place of existing storage.
func (w *workload) addBindingHazards(def *Definition, ordinals *spec.Ordinals) {
	first := 0
	if ordinals != nil {
		first = ordinals.Start
	}

	for _, v := range w.bound {
		move := spec.WithNamespace("supd import DIR --member "+spec.MemberName(w.name, first)+" --volume "+v.name, w.namespace)
		def.addHazard(Hazard{
			Diagnostic: v.parser.at(v.value, "this field asks for existing storage, but supd does not bind claims to PersistentVolumes, "+
				"so volume %s of %s would start empty. To use the data, first move it in on its host (%s), and adopt the volume. "+
				"To start without it, remove %s", v.name, w.name, move, v.field),
			Advice: "this field has no effect, because supd does not bind claims to PersistentVolumes. " + w.name + " uses its own volume " + v.name,
			Volume: spec.VolumeName(v.name, w.name, first),
			isIn:   definesVolume(v.name),
		})
	}
}
