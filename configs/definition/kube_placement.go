package definition

import (
	"slices"
	"strings"

	"supd/supervisor/core/template"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

func (w *workload) placement(f *kubeFields) {
	place := w.body.derive(object)
	if s := f.take("nodeSelector"); s != nil {
		for i, e := range s.keys {
			s.keys[i].key = nodeLabel(e.key)
		}
		s.index, s.indexed = nil, 0
		place.set("nodeSelector", s)
		place.line = s.line
		place.col = s.col
		place.path = s.path
	}

	for _, t := range f.objects("topologySpreadConstraints", "TopologySpreadConstraint") {
		c := w.in(t, "TopologySpreadConstraint")
		key := c.take("topologyKey")
		when := c.take("whenUnsatisfiable")
		c.end()
		if when != nil && when.text == "DoNotSchedule" {
			w.warnf(when, "DoNotSchedule is treated as a preference. "+
				"A member is placed in the topology domain with the fewest members, or elsewhere if no node in that domain can run it")
		}
		if key == nil {
			w.errorf(t, "topologyKey is required")
			continue
		}

		spread := key.str(spreadKey(key.text))
		switch old := place.get("spread"); {
		case old == nil || old.text == spec.DefaultSpread: // within a label's value, members are spread over nodes too
			place.set("spread", spread)
		case old.text != spread.text && spread.text != spec.DefaultSpread:
			w.errorf(t, "this version supports only one topologyKey in addition to %s", spec.LabelHostname)
		}
	}

	if name := f.take("nodeName"); !isFalse(name) {
		place.child("nodeSelector", object, name).set(spec.LabelHostname, name)
	}
	w.affinity(f.take("affinity"), place)
	if len(place.keys) > 0 {
		w.body.set("placement", place)
	}
}

// spreadKey maps a well-known Kubernetes topology key to supd's equivalent.
func spreadKey(k string) string {
	switch k {
	case spec.LabelHostname:
		return spec.DefaultSpread
	case "topology.kubernetes.io/zone", "failure-domain.beta.kubernetes.io/zone":
		return "zone"
	}
	return k
}

// nodeLabel maps the older name of a Kubernetes node label to the key that nodes have.
func nodeLabel(key string) string {
	switch key {
	case "beta." + spec.LabelOS:
		return spec.LabelOS
	case "beta." + spec.LabelArch:
		return spec.LabelArch
	}
	return key
}

const required = "requiredDuringSchedulingIgnoredDuringExecution"

// affinity translates node affinity, and the anti-affinity that keeps the set's own members apart.
func (w *workload) affinity(n, place *node) {
	f := w.in(n, "Affinity")
	anti, nodes := w.in(f.take("podAntiAffinity"), "PodAntiAffinity"), w.in(f.take("nodeAffinity"), "NodeAffinity")
	w.in(f.take("podAffinity"), "PodAffinity").end()
	f.end()
	for _, t := range anti.items(required) {
		w.antiAffinity(t, place)
	}
	anti.end()
	selector := w.in(nodes.take(required), "NodeSelector")
	nodes.end()
	terms := xslices.Map(selector.objects("nodeSelectorTerms", "NodeSelectorTerm"), w.nodeTerm)
	selector.end()
	setList(place, "nodeAffinity", terms)
}

func (w *workload) antiAffinity(n, place *node) {
	f := w.in(n, "PodAffinityTerm")
	key := f.take("topologyKey")
	selector := f.take("labelSelector")
	namespaces := f.items("namespaces")
	f.end()

	if label := w.sharedLabel(n.get("mismatchLabelKeys")); label != nil && key != nil {
		w.warnf(label, "all members of this set have the same label %s, so this term does not keep them apart. "+
			"To keep sets apart, use nodeSelector", label.text)
		return
	}

	w.apart = append(w.apart, selector)
	switch {
	case key == nil:
		w.errorf(n, "topologyKey is required")
	case selector == nil:
		w.warnf(n, "this term has no labelSelector, so it has no effect, as in Kubernetes")
	case !selects(selector, w.labels) || slices.ContainsFunc(namespaces, func(ns *node) bool { return ns.text != w.namespace }):
		w.errorf(n, "anti-affinity is supported only between members of the same set. To keep sets apart, use nodeSelector")
	case key.text == spec.LabelHostname:
		place.set("maxPerNode", key.num(1))
	case place.get("onePer") != nil && place.get("onePer").text != spreadKey(key.text):
		w.errorf(n, "this version supports only one topologyKey in addition to %s", spec.LabelHostname)
	default:
		place.set("onePer", key.str(spreadKey(key.text)))
		w.warnf(key, "members are kept apart only on nodes that have the label %s. "+
			"To label a node, run: supctl node label NODE %[1]s=VALUE", spreadKey(key.text))
	}
}

// sharedLabel returns the first of the label keys that has the same value on all members, or nil.
func (w *workload) sharedLabel(keys *node) *node {
	if keys.missing() {
		return nil
	}
	for _, key := range keys.items {
		if _, shared := w.labels[key.text]; shared {
			return key
		}
	}
	return nil
}

// checkAntiAffinity warns about each anti-affinity term that also selects other sets in the files.
func (x *setIndex) checkAntiAffinity(defs []Definition) (out []Diagnostic) {
	for _, d := range defs {
		for _, selector := range d.apart {
			_, own := identity(d.Object)
			var others []string
			for _, other := range x.selected(own.Namespace, selector) {
				if name := other.set().Metadata.Name; name != own.Name {
					x.work.Spend(template.Bytes(16 + len(name)))
					others = append(others, name)
				}
			}

			if len(others) > 0 && selects(selector, d.podLabels) {
				out = append(out, Diagnostic{
					File: d.File, Line: selector.line, Column: selector.col, Path: selector.path, Warning: true,
					Message: "this term keeps the set's members apart from each other, but not from the members of " +
						strings.Join(others, ", ") + ". To keep sets apart, use nodeSelector",
				})
			}
		}
	}
	return out
}

func (w *workload) nodeTerm(n *node) *node {
	f := w.in(n, "NodeSelectorTerm")
	var rules []*node
	for _, field := range []string{"matchExpressions", "matchFields"} {
		for _, x := range f.items(field) {
			rule := w.pass(x, "NodeSelectorRequirement")
			switch key := rule.get("key"); {
			case key == nil:
				w.errorf(x, "the key and operator fields are required")
				continue
			case field == "matchExpressions":
				rule.set("key", key.str(nodeLabel(key.text)))
			case key.text == "metadata.name":
				rule.set("key", key.str(spec.LabelHostname))
			default:
				w.errorf(key, "matchFields supports only metadata.name")
			}
			rules = append(rules, rule)
		}
	}
	f.end()

	term := n.derive(object)
	setList(term, "match", rules)
	return term
}
