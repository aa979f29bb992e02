package definition

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"supd/supervisor/spec"
)

// setOutline holds just enough of a set to determine which documents belong to it.
type setOutline struct {
	namespace, name, service string
	// template is a manifest's pod template, or nil for a native set.
	template *node
}

// namespaceOutline is what the sets of one namespace use.
type namespaceOutline struct {
	all      []setOutline
	services map[string]bool
	// texts are all strings in the templates' pods. A document that a set uses has one of them as its name.
	texts map[string]bool
}

// keepOnlySets drops the documents that belong to no set of the files, before anything in them is checked.
func keepOnlySets(parsers []*parser) {
	namespaces := map[string]namespaceOutline{}
	for _, p := range parsers {
		for _, s := range p.outlines() {
			ns := namespaces[s.namespace]
			if ns.services == nil {
				ns.services, ns.texts = map[string]bool{}, map[string]bool{}
			}
			ns.services[s.service], ns.all = true, append(ns.all, s)
			s.template.get("spec").collectTexts(ns.texts)
			namespaces[s.namespace] = ns
		}
	}

	for _, p := range parsers {
		p.docs = slices.DeleteFunc(p.docs, func(n *node) bool {
			why := p.skipReason(n, namespaces[p.namespaceIn(n)])
			if why != "" {
				p.warnf(n, "skipped %s %s: %s", n.get("kind").word(), nameIn(n), why)
			}
			return why != ""
		})
	}
}

func (p *parser) outlines() (sets []setOutline) {
	for _, d := range p.defs {
		if s, ok := d.Object.(*spec.StatefulSet); ok {
			sets = append(sets, setOutline{p.options.namespace(s.Metadata.Namespace), s.Metadata.Name, cmp.Or(s.Spec.ServiceName, s.Metadata.Name), nil})
		}
	}
	for _, n := range p.docs {
		if s := n.get("spec"); n.get("kind").word() == spec.KindStatefulSet {
			sets = append(sets, setOutline{p.namespaceIn(n), nameIn(n), cmp.Or(s.get("serviceName").word(), nameIn(n)), s.get("template")})
		}
	}
	return sets
}

func nameIn(doc *node) string { return doc.get("metadata").get("name").word() }

func (p *parser) namespaceIn(doc *node) string {
	return p.options.namespace(doc.get("metadata").get("namespace").word())
}

// skipReason returns the reason why a document belongs to none of the sets, or "". A document that could be a set, or
// could change one, is never skipped, so that its errors are reported.
func (p *parser) skipReason(n *node, sets namespaceOutline) string {
	version, kind := n.get("apiVersion").word(), n.get("kind").word()
	i := slices.IndexFunc(kubeKinds, func(k kubeKind) bool { return k.kind == kind })
	isIncomplete := version == "" || kind == ""
	isNative := strings.HasPrefix(version, "supd")

	switch {
	case isIncomplete, isNative, p.isKustomization(n), kind == spec.KindStatefulSet:
		return ""
	case i < 0 && !isForeign(n) && spec.Nearest(kind, append([]string{kindConfigMap}, appliedKinds...)) != "":
		return ""
	case i < 0, isForeign(n) && kubeKinds[i].is == supported:
		return "supd does not support this kind"
	case isUsedByName(n):
		if !sets.texts[nameIn(n)] {
			return "no set uses it"
		}
	case kind == spec.KindService:
		return serviceSkipReason(n, sets)
	case kind == kindBudget && version != kubePolicyV1:
		return version + " has been removed from Kubernetes. Each set has its own budget in updateStrategy.rollingUpdate.maxUnavailable"
	case kind == "NetworkPolicy":
		return "supd does not translate network policies, so the traffic that this policy would block is ALLOWED"
	case kubeKinds[i].is != supported:
		return strings.ReplaceAll(kubeKinds[i].note, "%s", kind)
	}
	return ""
}

func serviceSkipReason(n *node, sets namespaceOutline) string {
	if n.get("spec").get("type").word() == "ExternalName" {
		return "it points to a name outside the cluster"
	}
	if sets.services[nameIn(n)] {
		return ""
	}

	selector, selected := keysOf(n.get("spec").get("selector")), 0
	for _, s := range sets.all {
		n.spend(compareWork)
		labels := s.template.get("metadata").get("labels")
		differs := func(e entry) bool {
			if e.key == podNameLabel {
				set, _, _ := spec.SplitMember(e.val.text)
				return set != s.name
			}
			label := labels.get(e.key)
			if label == nil {
				return e.key != podIndexLabel && (e.key != spec.SelectRole || len(selector) == 1)
			}
			return e.key != podIndexLabel && label.text != e.val.text
		}
		if len(selector) > 0 && !slices.ContainsFunc(selector, differs) {
			selected++
		}
	}

	switch selected {
	case 0:
		return "its selector does not match all members of any set"
	case 1:
		return ""
	}
	return "it selects several sets, but a service can point to only one"
}

// collectTexts adds all string values in n to texts.
func (n *node) collectTexts(texts map[string]bool) {
	if n == nil {
		return
	}
	if n.kind == str {
		texts[n.text] = true
	}
	for _, it := range n.items {
		it.collectTexts(texts)
	}
	for _, e := range n.keys {
		e.val.collectTexts(texts)
	}
}

// mentions reports whether any value in n equals text.
func (n *node) mentions(text string) bool {
	n.spend(2 * compareWork)
	if n == nil {
		return false
	}
	if n.kind == str && n.text == text {
		return true
	}
	return slices.ContainsFunc(n.items, func(it *node) bool { return it.mentions(text) }) ||
		slices.ContainsFunc(n.keys, func(e entry) bool { return e.val.mentions(text) })
}

// isForeign reports whether a document's API group is a domain, as those of custom resources are.
func isForeign(doc *node) bool {
	group, _, ok := strings.Cut(doc.get("apiVersion").word(), "/")
	return ok && strings.Contains(group, ".") && !strings.HasPrefix(group, "supd")
}

func (p *parser) isKustomization(doc *node) bool {
	return strings.HasPrefix(doc.get("apiVersion").word(), "kustomize.config.k8s.io/") ||
		(doc.get("apiVersion").missing() && strings.HasPrefix(filepath.Base(p.file), "kustomization."))
}

// unsupported reports an unsupported part of a Service. That is an error, or with OnlySets a warning that it was skipped.
func (p *parser) unsupported(n *node, format string, args ...any) Diagnostic {
	d := p.at(n, format, args...)
	if p.options.OnlySets {
		d.Warning, d.Message = true, "skipped: "+d.Message
	}
	return d
}
