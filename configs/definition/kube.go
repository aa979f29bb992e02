package definition

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"supd/supervisor/core/template"
	"supd/supervisor/spec"
)

// The Kubernetes front end turns a manifest's tree into a native one, which is then decoded and validated like any other.
// The table in kube_table*.go defines how each field is handled, and configs/docs/reference/kubernetes.md is generated
// from it.

// kube is the translation of one manifest.
type kube struct {
	*parser
	ignored []string
	// inService means that OnlySets skips refused fields instead of rejecting them.
	inService bool
}

func (p *parser) kubernetes(n, version, kind *node) {
	i := slices.IndexFunc(kubeKinds, func(x kubeKind) bool { return x.version == version.text && x.kind == kind.text })
	if i < 0 {
		p.otherKind(version, kind)
		return
	}
	switch x := kubeKinds[i]; x.is {
	case refused:
		p.errorf(kind, "%s", strings.ReplaceAll(x.note, "%s", x.kind))
		return
	case ignored:
		p.warnf(kind, "%s (%s) is ignored: %s", x.kind, x.version, x.note)
		return
	case supported, silent, refusedIfNew: // the last two apply only to fields
	}

	first := len(p.diags)
	k := &kube{parser: p, inService: kind.text == spec.KindService}
	switch kind.text {
	case spec.KindStatefulSet:
		k.statefulSet(n)
	case spec.KindService:
		k.service(n)
	case kindBudget:
		k.budget(n)
	case kindConfigMap:
		k.configMap(n)
	case kindSecret:
		p.secretDocument(n)
	case kindClaim:
		k.claimDocument(n)
	}

	p.dropFollowOnErrors(first)
	if len(k.ignored) > 0 {
		p.warnf(n, "these Kubernetes-specific fields are ignored: %s", strings.Join(k.ignored, ", "))
	}
}

// otherKind reports a document that is not in the table, because its version is wrong or its kind is unknown.
func (p *parser) otherKind(version, kind *node) {
	var known []string
	for _, x := range kubeKinds {
		if x.kind == kind.text {
			p.errorf(version, "apiVersion %q is not supported for %s. Use %s", version.text, kind.text, x.version)
			return
		}
		if x.is == supported {
			known = append(known, x.kind)
		}
	}
	p.errorf(kind, "%s (%s) is not supported by this version (supported Kubernetes kinds: %s)%s",
		kind.text, version.text, strings.Join(known, ", "), spec.DidYouMean(kind.text, known))
}

// kubeFields reads the fields of one object by its type in the table, and remembers which were read.
type kubeFields struct {
	kube *kube
	node *node
	of   *kubeType
	// consumed lists the fields that were read.
	consumed []string
}

// in opens an object for reading. Any other value is reported as an error and reads as empty.
func (k *kube) in(n *node, of string) *kubeFields {
	f := &kubeFields{kube: k, node: n, of: typeOf(of)}
	switch {
	case n.missing():
		f.node = nil
	case n.kind != object:
		k.wrongShape(n, object.String(), f.of.example())
		f.node = nil
	}
	return f
}

// take returns the field's value, or nil if it is missing or null.
func (f *kubeFields) take(name string) *node {
	if x := f.of.field(name); x == nil || x.is != supported {
		panic(fmt.Sprintf("definition: %s.%s is not marked as supported in the Kubernetes field table", f.of.name, name))
	}
	f.consumed = append(f.consumed, name)
	if f.node == nil {
		return nil
	}
	v := f.node.get(name)
	if v.missing() {
		return nil
	}
	if name != "mode" && name != "defaultMode" {
		f.kube.decimal(v)
	}
	return v
}

// otherInOctal matches the numbers that Kubernetes reads as octal and that have another value in decimal. 05 is the same
// in both, and 08080 cannot be octal.
var otherInOctal = regexp.MustCompile(`^[-+]?0+[1-7][0-7]+$`)

// decimal rejects numbers whose leading zero changes their value. Kubernetes reads them as octal, which is rarely intended.
func (k *kube) decimal(n *node) {
	if n.kind == number && otherInOctal.MatchString(n.text) {
		k.errorf(n, "Kubernetes reads %s as an octal number. Remove the leading zero", n.text)
	}
	for _, item := range n.items {
		k.decimal(item)
	}
}

// items returns the items of a list field.
func (f *kubeFields) items(name string) []*node {
	v := f.take(name)
	if v == nil || !f.kube.want(v, list) {
		return nil
	}
	return v.items
}

// objects returns the items of a list field whose items have a type in the table.
func (f *kubeFields) objects(name, of string) []*node {
	v, item := f.take(name), typeOf(of)
	if v == nil {
		return nil
	}
	if v.kind != list {
		f.kube.wrongShape(v, list.String(), name+": ["+item.example()+"]")
	}
	return v.items
}

// boolean returns the value of a boolean field, normalized to true or false.
func (f *kubeFields) boolean(name string) *node {
	v := f.take(name)
	if v == nil {
		return nil
	}
	b, ok := v.asBool()
	if !ok {
		f.kube.errorf(v, "expected true or false")
		return nil
	}
	return v.bool(b)
}

// asBool reads a boolean as Kubernetes does, by YAML 1.1, where yes and on are true. ok is false for any other value.
func (n *node) asBool() (value, ok bool) {
	if n == nil || (n.kind != boolean && n.kind != str) {
		return false, false
	}
	switch strings.ToLower(n.text) {
	case "true", "yes", "on", "y":
		return true, true
	case "false", "no", "off", "n":
		return false, true
	}
	return false, false
}

// isFalse reports whether a value is false or empty, which is equivalent to omitting it.
func isFalse(n *node) bool {
	if n.missing() {
		return true
	}
	if value, ok := n.asBool(); ok && !value {
		return true
	}

	emptyList := n.kind == list && len(n.items) == 0
	emptyObject := n.kind == object && len(n.keys) == 0
	emptyString := n.kind == str && n.text == ""
	return emptyList || emptyObject || emptyString
}

// end ignores or rejects the fields that were not read, according to the table, and reports unknown ones.
func (f *kubeFields) end() {
	if f.node == nil {
		return
	}
	for _, e := range f.node.keys {
		x := f.of.field(e.key)
		switch {
		case x == nil:
			f.kube.errorf(e.at, "unknown field %q%s Supported fields: %s",
				e.key, cmp.Or(spec.DidYouMean(e.key, f.of.names()), "."), strings.Join(f.of.supported(), ", "))
		case x.is == ignored && !e.val.missing():
			f.kube.ignored = append(f.kube.ignored, e.val.path)
		case x.is == refused && !isFalse(e.val) && f.kube.inService:
			f.kube.diags = append(f.kube.diags, f.kube.unsupported(e.val, "%s", x.note))
		case x.is == refused && !isFalse(e.val):
			f.kube.errorf(e.val, "%s", x.note)
		case x.is == supported && !slices.Contains(f.consumed, e.key):
			f.kube.errorf(e.at, "internal error: field %q was not processed. Please report this as a bug in supd", e.key)
		}
	}
}

// pass copies an object whose fields have the same names and meaning in the native form.
func (k *kube) pass(n *node, of string) *node {
	f := k.in(n, of)
	if f.node == nil {
		return nil
	}
	out := n.derive(object)
	for _, x := range f.of.fields {
		if x.is == supported {
			out.set(x.name, f.take(x.name))
		}
	}
	f.end()
	return out
}

// document opens a manifest and creates the corresponding native document.
func (k *kube) document(n *node, kind string) (f *kubeFields, doc, body *node) {
	f = k.in(n, kind)
	f.take("apiVersion")
	f.take("kind")
	doc, body = n.derive(object), n.derive(object)
	doc.set("apiVersion", doc.str(spec.APIVersion))
	doc.set("kind", doc.str(kind))
	doc.set("metadata", k.meta(n, f.take("metadata")))
	if s := f.node.get("spec"); s != nil {
		body.line = s.line
		body.col = s.col
		body.path = s.path
	}
	doc.set("spec", body)
	return f, doc, body
}

func (k *kube) meta(doc, n *node) *node {
	if n == nil {
		k.errorf(doc, "metadata.name is required")
		return doc.derive(object)
	}
	if out := k.pass(n, "ObjectMeta"); out != nil {
		return out
	}
	return n.derive(object)
}

func (k *kube) statefulSet(n *node) {
	f, doc, body := k.document(n, spec.KindStatefulSet)
	s := k.in(f.take("spec"), "StatefulSetSpec")
	f.end()
	if s.node == nil {
		k.errorf(n, "spec is required")
		return
	}

	for _, name := range []string{"replicas", "serviceName", "podManagementPolicy", "revisionHistoryLimit"} {
		body.set(name, s.take(name))
	}
	body.set("minReady", k.seconds(s.take("minReadySeconds")))
	body.set("ordinals", k.pass(s.take("ordinals"), "StatefulSetOrdinals"))
	body.set("updateStrategy", k.updateStrategy(s.take("updateStrategy")))
	body.set("volumeRetention", k.pass(s.take("persistentVolumeClaimRetentionPolicy"), "StatefulSetPersistentVolumeClaimRetentionPolicy"))
	selector, podTemplate := s.take("selector"), s.take("template")
	claims := s.objects("volumeClaimTemplates", "PersistentVolumeClaim")
	s.end()

	if podTemplate == nil {
		k.errorf(s.node, "template is required")
		return
	}
	t := k.in(podTemplate, "PodTemplateSpec")
	meta := k.podMeta(t.take("metadata"))
	pod := t.take("spec")
	t.end()
	k.selector(s.node, selector, meta.labels)

	w := &workload{
		kube: k, body: body, labels: meta.labels, annotations: meta.annotations, refused: map[string]bool{}, assumedInArgs: map[string]bool{},
		name: nameIn(n), namespace: k.namespaceIn(n), podSpec: pod, mountAs: map[string]*node{}, portNumbers: map[string]int{},
	}
	w.claims(claims)
	if pod == nil {
		k.errorf(podTemplate, "spec.containers is required")
	} else {
		w.pod(pod)
	}

	k.define(spec.KindStatefulSet, doc)
	def := &k.defs[len(k.defs)-1]
	def.IsManifest = true
	def.podLabels = meta.labels
	def.podPorts = w.portNumbers
	def.apart = w.apart
	def.assumedInArgs = w.assumedInArgs
	if set, ok := def.Object.(*spec.StatefulSet); ok {
		set.Metadata.SetMemberLabels(meta.labels)
		w.requestClasses(&set.Metadata)
		w.addBindingHazards(def, set.Spec.Ordinals)
	}
	w.checkSize(def)
}

func (k *kube) updateStrategy(n *node) *node {
	out := k.pass(n, "StatefulSetUpdateStrategy")
	if out != nil {
		out.set("rollingUpdate", k.pass(out.get("rollingUpdate"), "RollingUpdateStatefulSetStrategy"))
	}
	return out
}

type podMeta struct{ labels, annotations map[string]string }

// podMeta reads the template's metadata: labels for the selector and fieldRef.
func (k *kube) podMeta(n *node) podMeta {
	f := k.in(n, "TemplateMeta")
	m := podMeta{k.strings(f.take("labels")), k.strings(f.take("annotations"))}
	f.end()
	return m
}

func (k *kube) strings(n *node) map[string]string {
	out := map[string]string{}
	if n == nil || !k.want(n, object) {
		return out
	}
	for _, e := range n.keys {
		if e.val.kind != str && e.val.kind != null { // Kubernetes reads null as an empty string
			k.errorf(e.val, "expected a string, got %s. Put the value in quotes: %q", e.val.kind, e.val.text)
			continue
		}
		out[e.key] = e.val.word()
	}
	return out
}

// seconds converts a number of seconds into a duration.
func (k *kube) seconds(n *node) *node {
	if n == nil {
		return nil
	}
	if n.kind != number || strings.Trim(n.text, "0123456789") != "" {
		k.errorf(n, "expected a whole number of seconds, got %q", n.text)
		return nil
	}
	return n.str(n.text + "s")
}

// selector checks that the selector matches the template's labels, as Kubernetes requires.
func (k *kube) selector(set, n *node, labels map[string]string) {
	if n == nil {
		k.errorf(set, "selector is required and must match the template's labels")
		return
	}
	f := k.in(n, "LabelSelector")
	match, expressions := f.take("matchLabels"), f.objects("matchExpressions", "LabelSelectorRequirement")
	for _, e := range keysOf(match) {
		if v, ok := labels[e.key]; !ok || v != e.val.text {
			k.errorf(e.at, "selector %s=%s does not match the labels of the template (spec.template.metadata.labels)", e.key, e.val.text)
		}
	}
	for _, x := range expressions {
		k.matchExpression(x, labels)
	}
	f.end()
	if match == nil && len(expressions) == 0 {
		k.errorf(n, "the selector must not be empty, and must match the template's labels")
	}
}

func keysOf(n *node) []entry {
	if n == nil {
		return nil
	}
	return n.keys
}

func (k *kube) matchExpression(x *node, labels map[string]string) {
	f := k.in(x, "LabelSelectorRequirement")
	key, op := f.take("key"), f.take("operator")
	f.take("values")
	f.end()
	if key == nil || op == nil {
		k.errorf(x, "the key and operator fields are required")
		return
	}
	switch match, ok := expressionMatches(x, labels); {
	case !ok:
		k.errorf(op, "invalid operator %q (valid operators: In, NotIn, Exists, DoesNotExist)", op.text)
	case !match:
		k.errorf(x, "the selector does not match the labels of the template")
	}
}

// expressionMatches evaluates one of a selector's matchExpressions. ok is false for an unknown operator.
func expressionMatches(x *node, labels map[string]string) (match, ok bool) {
	got, has := labels[x.get("key").word()]
	in := false
	if v := x.get("values"); v != nil {
		v.spend(template.Work(len(v.items)) * compareWork)
		in = slices.ContainsFunc(v.items, func(v *node) bool { return v.text == got })
	}
	switch x.get("operator").word() {
	case "In":
		return has && in, true
	case "NotIn":
		return !has || !in, true
	case "Exists":
		return has, true
	case "DoesNotExist":
		return !has, true
	}
	return false, false
}
