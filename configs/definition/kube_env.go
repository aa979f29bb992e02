package definition

import (
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/hashicorp/hcl/v2/hclsyntax"

	"supd/supervisor/core/template"
	"supd/supervisor/spec"
)

// templateRef returns the template for an attribute of an object, such as env or volume.
func templateRef(object, name string) string {
	if hclsyntax.ValidIdentifier(name) {
		return "${" + object + "." + name + "}"
	}
	return fmt.Sprintf("${%s[%q]}", object, name)
}

// vars are the variables that $(VAR) can refer to.
type vars map[string]known

type known struct {
	kind varKind
	text string // of a literalVar
	// inArgs means that the node may replace $(VAR) in arguments, so an escaped reference must stay escaped.
	inArgs bool
}

type varKind int

const (
	unknownVar varKind = iota
	plainVar
	secretVar
	// literalVar is a variable that envFrom sets to this text and env overrides later, so no variable holds the text.
	literalVar
)

// env reads a container's variables. all has the names that $(VAR) can refer to. Variables from envFrom come first, and
// env overrides them.
func (w *workload) env(f *kubeFields) (out []*node, all vars) {
	all = vars{}
	last := map[string]int{}
	from, items := w.envFrom(f), f.objects("env", "EnvVar")
	for i, n := range items {
		if n.kind == object && !w.omitted(n) {
			if name := n.get("name"); name != nil {
				last[name.text] = i
			}
		}
	}

	for _, v := range from {
		if v.dir != nil {
			out = append(out, v.dir)
			for _, name := range v.secrets {
				all[name] = known{kind: secretVar}
			}
			continue
		}
		if _, again := last[v.name]; again {
			all[v.name] = known{kind: literalVar, text: v.value}
			continue
		}
		x := v.at.derive(object)
		x.set("name", v.at.str(v.name))
		x.set("value", v.at.str(spec.EscapeTemplate(v.value)))
		out = append(out, x)
		all[v.name] = known{kind: plainVar}
	}

	for i, n := range items {
		v := w.variable(n, all)
		if v == nil {
			continue
		}
		name := v.get("name")
		if last[name.text] != i {
			w.overridden(name, items[last[name.text]])
			continue
		}
		out = append(out, v)
		all[name.text] = known{kind: plainVar}
		if v.get("fromFile") != nil {
			all[name.text] = known{kind: secretVar}
		}
	}

	if slices.ContainsFunc(from, func(v mapVar) bool { return v.dir != nil && len(v.secrets) == 0 }) {
		for _, e := range keysOf(f.node) {
			if e.key != "command" && e.key != "args" { // see allowInArgs
				w.warnOfUnknownKeys(e.val, all)
			}
		}
	}
	return out, all
}

// mapVar is a variable of envFrom, or a whole Secret.
type mapVar struct {
	at          *node
	name, value string
	// dir is the env entry for a Secret, and secrets lists its variables as far as the files reveal them.
	dir     *node
	secrets []string
}

// envFrom returns the variables of whole ConfigMaps and Secrets. If a name repeats, the later variable wins.
func (w *workload) envFrom(f *kubeFields) []mapVar {
	var out []mapVar
	last := map[string]int{}
	for _, n := range f.objects("envFrom", "EnvFromSource") {
		x := w.in(n, "EnvFromSource")
		prefix := x.take("prefix")
		ref := x.take("configMapRef")
		secret := x.take("secretRef")
		x.end()
		if secret != nil {
			out = append(out, w.secretVars(secret, prefix))
		}

		if ref == nil {
			if n.kind == object && secret == nil {
				w.errorf(n, "configMapRef or secretRef is required")
			}
			continue
		}
		s := w.in(ref, "ConfigMapEnvSource")
		m := w.lookup(w.mapRef(s))
		s.end()
		if m == nil {
			continue
		}

		for _, key := range m.keys {
			if m.binary[key] {
				continue
			}
			v := mapVar{at: ref, name: prefix.word() + key, value: m.values[key]}
			w.work.Spend(3*nodeWork + template.Bytes(len(v.name)))
			out, last[v.name] = append(out, v), len(out)
		}
	}

	// Keep only the last variable of each name.
	kept := out[:0]
	for i, v := range out {
		if v.dir != nil || last[v.name] == i {
			kept = append(kept, v)
		}
	}
	return kept
}

// omitted reports whether a variable refers to an optional ConfigMap or key that is missing.
func (w *workload) omitted(n *node) bool {
	ref := n.get("valueFrom").get("configMapKeyRef")
	if optional, _ := ref.get("optional").asBool(); !optional {
		return false
	}
	m := w.maps.find(w.namespace, ref.get("name").word())
	return m == nil || !m.has(ref.get("key").word())
}

// overridden handles two variables with the same name. The later one wins, as in Kubernetes, but here it cannot refer to
// the earlier one.
func (w *workload) overridden(name, later *node) {
	if later.get("value").contains("$(" + name.text + ")") {
		w.errorf(later, "%s refers to an earlier definition of %s. Such references are %s. Define the variable only once", name.text, name.text, notYet)
		return
	}
	w.warnf(name, "%s is defined again later, and the later value is used", name.text)
}

func (w *workload) variable(n *node, all vars) *node {
	f := w.in(n, "EnvVar")
	name := f.take("name")
	value := f.take("value")
	from := f.take("valueFrom")
	f.end()
	if name == nil {
		if f.node != nil {
			w.errorf(n, "name is required")
		}
		return nil
	}

	out := n.derive(object)
	out.set("name", name)
	switch {
	case value != nil && from != nil:
		w.errorf(n, "value and valueFrom are mutually exclusive")
	case value != nil && value.kind == str:
		text, secret := expandVars(value, all)
		if secret != "" {
			w.errorf(value, "$(%s) refers to a secret, which cannot be embedded in another variable. "+
				"If possible, store the whole value as a key in the Secret. "+readItInAShell, secret)
		}
		out.set("value", value.str(text))
	case value != nil:
		out.set("value", value)
	case from != nil:
		w.valueFrom(from, out)
		if w.omitted(n) {
			return nil
		}
	}
	return out
}

func (w *workload) valueFrom(n, out *node) {
	f := w.in(n, "EnvVarSource")
	if r := f.take("fieldRef"); r != nil {
		x := w.in(r, "ObjectFieldSelector")
		path := x.take("fieldPath")
		x.end()
		if path == nil {
			w.errorf(r, "fieldPath is required")
		} else {
			out.set("value", w.fieldRef(path))
		}
	}
	if r := f.take("secretKeyRef"); r != nil {
		w.secretVar(r, out)
	}
	if r := f.take("resourceFieldRef"); r != nil {
		out.set("value", w.resourceField(r))
	}
	if r := f.take("configMapKeyRef"); r != nil {
		w.mapKey(r, out)
	}
	f.end()
}

// mapKey translates a key of a ConfigMap into its literal value.
func (w *workload) mapKey(n, out *node) {
	f := w.in(n, "ConfigMapKeySelector")
	r, key := w.mapRef(f), f.take("key")
	f.end()
	if key == nil {
		if f.node != nil {
			w.errorf(n, "key is required")
		}
		return
	}

	m := w.lookup(r)
	if m == nil {
		return
	}
	text, ok := w.text(m, key, r.optional)
	switch {
	case ok && m.binary[key.text]:
		w.errorf(key, "key %q of ConfigMap %q is in binaryData, which cannot be used for environment variables. "+
			"Move the key to the data field", key.text, m.name)
	case ok:
		out.set("value", n.str(spec.EscapeTemplate(text)))
	}
}

// downward maps the fields of the downward API to templates.
var downward = map[string]string{
	"metadata.name":      "${member.name}",
	"metadata.namespace": "${member.namespace}",
	"metadata.uid":       "${member.uid}",
	"spec.nodeName":      "${member.node}",
	"status.podIP":       "${member.ip}",
	"status.podIPs":      `${member.ip}%{ if member.ipv6 != "" },${member.ipv6}%{ endif }`,
	"status.hostIP":      "${node.address}",
	"status.hostIPs":     "${node.address}",
}

// The labels that Kubernetes gives each pod of a set.
const (
	podNameLabel  = "statefulset.kubernetes.io/pod-name"
	podIndexLabel = "apps.kubernetes.io/pod-index"
	revisionLabel = "controller-revision-hash"
)

// memberLabels maps those labels to templates.
var memberLabels = map[string]string{podNameLabel: "${member.name}", podIndexLabel: "${member.ordinal}", revisionLabel: "${member.revision}"}

var subscript = regexp.MustCompile(`^metadata\.(labels|annotations)\['([^']+)'\]$`)

func (w *workload) fieldRef(path *node) *node {
	if t, ok := downward[path.text]; ok {
		return path.str(t)
	}
	m := subscript.FindStringSubmatch(path.text)
	if m == nil {
		known := slices.Sorted(maps.Keys(downward))
		w.errorf(path, "fieldPath %q is %s%s", path.text, notYet, spec.DidYouMean(path.text, known))
		return nil
	}
	if m[1] == "annotations" {
		return path.str(spec.EscapeTemplate(w.annotations[m[2]]))
	}
	if t, ok := memberLabels[m[2]]; ok {
		return path.str(t)
	}
	return path.str(spec.EscapeTemplate(w.labels[m[2]]))
}
