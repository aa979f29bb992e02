package definition

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"

	"supd/supervisor/core/template"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

const kindSecret = spec.KindSecret

type docName struct{ namespace, name string }

// namedDocs holds what sets need from the Secrets and claims of all files. It never holds the value of a Secret.
type namedDocs struct {
	secretKeys map[docName][]string
	claims     map[docName]claimRequest
	// claimUsers are the sets that have named a claim so far.
	claimUsers map[docName]string
	// bindings are those of the claims in any document.
	bindings map[docName]binding
}

func newNamedDocs() *namedDocs {
	return &namedDocs{map[docName][]string{}, map[docName]claimRequest{}, map[docName]string{}, map[docName]binding{}}
}

// secretDocument reads a Secret. An unusable one is skipped with a warning, because released versions accept any, and its
// values may be in files on the nodes. No diagnostic quotes a value.
func (p *parser) secretDocument(n *node) {
	name, at := docName{p.namespaceIn(n), nameIn(n)}, n.get("kind")
	s := &spec.Secret{
		APIVersion: spec.APIVersion, Kind: spec.KindSecret,
		Metadata: spec.Meta{Namespace: n.get("metadata").get("namespace").word(), Name: name.name},
	}
	var why string
	s.Data, why = p.secretData(n)
	_, twice := p.named.secretKeys[name]
	p.named.secretKeys[name] = xslices.Filter(slices.Sorted(maps.Keys(s.Data)), spec.IsDataKey)
	if problems := spec.ValidateSecret(s); why == "" && len(problems) > 0 {
		why = problems[0].Message
	}
	if p.options.Secrets {
		p.checkSecretValues(n)
	}

	switch {
	case why != "":
		skipped := warning(p.at(at, "Secret %s is skipped: %s", name.name, why))
		if len(s.Data) > 0 && spec.CheckSecretName(name.name) == nil {
			skipped.unusableSecret = name
		}
		p.diags = append(p.diags, skipped)
	case twice:
		p.warnf(at, "Secret %s is skipped because it is already defined in these files", name.name)
	case !p.options.Secrets:
		p.warnf(at, "Secret %s is skipped by this command. To store it, use supctl apply. To manage it, use supctl secret", name.name)
	default:
		p.secretAnnotations(s, n.get("metadata").get("annotations"))
		p.defs = append(p.defs, Definition{Object: s, File: p.file, Line: n.line, positions: positions{}})
	}
}

// secretAnnotations gives a Secret those of its annotations that are safe to print and to store unencrypted.
func (p *parser) secretAnnotations(s *spec.Secret, n *node) {
	s.Metadata.Annotations = map[string]string{}
	for _, e := range keysOf(n) {
		p.work.Spend(nodeWork)
		s.Metadata.Annotations[e.key] = e.val.word()
	}
	for _, text := range s.DropUnfitAnnotations() {
		p.warnf(n, "%s", text)
	}
}

// UnusableSecret returns the Secret that the diagnostic reports as skipped because its values cannot be stored.
func (d Diagnostic) UnusableSecret() (namespace, name string, ok bool) {
	return d.unusableSecret.namespace, d.unusableSecret.name, d.unusableSecret.name != ""
}

// secretData decodes the values of a Secret, where stringData overrides data. why explains the first unusable value.
func (p *parser) secretData(n *node) (data map[string][]byte, why string) {
	data = map[string][]byte{}
	for _, field := range []string{"data", "stringData"} {
		for _, e := range keysOf(n.get(field)) {
			var value []byte
			var err error
			switch {
			case e.val.missing():
			case e.val.kind == object || e.val.kind == list:
				why = cmp.Or(why, fmt.Sprintf("the value on line %d is not a string", e.val.line))
			case field == "stringData":
				value = []byte(e.val.text)
			default:
				if value, err = base64.StdEncoding.DecodeString(e.val.text); err != nil {
					why = cmp.Or(why, fmt.Sprintf("the value on line %d is not valid base64. For plain text, use stringData", e.val.line))
				}
			}
			p.work.Spend(nodeWork + template.Bytes(len(value)))
			data[e.key] = value
		}
	}
	return data, why
}

// secretRef is a manifest's reference to a Secret.
type secretRef struct {
	name, dir string
	// optional is nil unless the Secret may be missing.
	optional *node
}

func (w *workload) secretRef(f *kubeFields, nameField string) secretRef {
	name := f.take(nameField)
	r := secretRef{name: name.word(), dir: spec.SecretDir(w.namespace, name.word())}
	if v := f.boolean("optional"); v.word() == "true" {
		r.optional = v
	}
	switch {
	case f.node == nil: // reported already
	case name == nil:
		w.errorf(f.node, "%s is required", nameField)
	case spec.CheckSecretName(name.text) != nil:
		w.errorf(name, "%v", spec.CheckSecretName(name.text))
	}
	return r
}

// fromKey makes a variable or file read its value from a key of the Secret.
func (w *workload) fromKey(r secretRef, key, out *node) {
	if !spec.IsDataKey(key.text) {
		w.errorf(key, "%q is not a valid key (use letters, digits, '-', '_' and '.', and do not start with '..')", key.text)
		return
	}
	out.set("fromFile", key.str(r.dir+"/"+key.text))
	out.set("optional", r.optional)
}

// secretVar translates a secretKeyRef into a file on the node. The path also refers to the cluster's secret: see
// spec.SecretSource.Ref.
func (w *workload) secretVar(n, out *node) {
	f := w.in(n, "SecretKeySelector")
	r, key := w.secretRef(f, "name"), f.take("key")
	f.end()
	if key == nil {
		w.errorf(n, "key is required")
		return
	}
	w.fromKey(r, key, out)
}

// secretVars translates envFrom's secretRef into a directory on the node.
func (w *workload) secretVars(n, prefix *node) mapVar {
	f := w.in(n, "SecretEnvSource")
	r := w.secretRef(f, "name")
	f.end()
	v := mapVar{dir: n.derive(object)}
	v.dir.set("fromDir", n.str(r.dir))
	v.dir.set("prefix", prefix)
	v.dir.set("optional", r.optional)
	for _, key := range w.named.secretKeys[docName{w.namespace, r.name}] {
		w.work.Spend(nodeWork + template.Bytes(len(prefix.word())))
		v.secrets = append(v.secrets, prefix.word()+key)
	}
	return v
}

var variableUse = regexp.MustCompile(`(?:^|[^$])\$\(([A-Z_][A-Z0-9_]*)\)`)

// warnOfUnknownKeys warns about each $(VAR) in n that may refer to a Secret whose keys exist only on the nodes.
func (w *workload) warnOfUnknownKeys(n *node, all vars) {
	if n == nil {
		return
	}
	for _, m := range variableUse.FindAllStringSubmatch(n.text, -1) {
		if all[m[1]].kind == unknownVar {
			w.warnf(n, "$(%s) is not expanded, even if a Secret in envFrom has that key. "+readItInAShell, m[1])
		}
	}
	for _, it := range n.items {
		w.warnOfUnknownKeys(it, all)
	}
	for _, e := range n.keys {
		w.warnOfUnknownKeys(e.val, all)
	}
}

// withoutSecrets returns the variables for a probe's command. Kubernetes does not put secrets into it either: a secret
// from env expands to nothing, and one from envFrom is not expanded.
func (w *workload) withoutSecrets(command *node, all vars) vars {
	if command == nil {
		return all
	}
	w.work.Spend(template.Work(len(all)) * nodeWork / 2)
	out := maps.Clone(all)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if all[name].kind != secretVar {
			continue
		}
		delete(out, name)
		if itemNamed(w.current.get("env"), name) != nil {
			out[name] = known{kind: literalVar}
		}
		if slices.ContainsFunc(command.items, func(arg *node) bool { return arg.contains("$(" + name + ")") }) {
			w.warnf(command, `as in Kubernetes, $(%s) does not expand to the secret in a probe. `+
				`Read it through a shell instead: [sh, -c, 'PROGRAM "$%[1]s"']`, name)
		}
	}
	return out
}

// readItInAShell is the last sentence of a format whose first argument is the name of a secret variable.
const readItInAShell = `To use the secret, mount it as a file, ` +
	`or wrap the command of the container or its Program in a shell that expands the variable: [sh, -c, 'exec PROGRAM "$%[1]s"']`

// secretFiles adds the keys of a Secret as files: those listed in items, or else all that exist on the node.
func (w *workload) secretFiles(c *configVolume, f *kubeFields, nameField, mode string) {
	r, items := w.secretRef(f, nameField), f.objects("items", "KeyToPath")
	f.end()
	for _, n := range items {
		x := w.in(n, "KeyToPath")
		key := x.take("key")
		to := x.take("path")
		mode := w.fileMode(x.take("mode"), mode)
		x.end()
		if key == nil || to == nil {
			w.errorf(n, "the key and path fields are required")
		} else if file := w.file(c, to, w.secretMode(mode), ""); file != nil {
			w.fromKey(r, key, file)
		}
	}
	if len(items) > 0 || f.node == nil {
		return
	}

	all := f.node.derive(object)
	all.set("path", f.node.str(templateRef("volume", c.name)+"/"+configDir))
	all.set("mode", f.node.str(w.secretMode(mode)))
	all.set("fromDir", f.node.str(r.dir))
	all.set("optional", r.optional)
	c.files = append(c.files, all)
}

// secretMode returns the mode of a Secret's file. As in Kubernetes, a pod's fsGroup may always read it.
func (w *workload) secretMode(mode string) string {
	bits, err := strconv.ParseUint(mode, 8, 9)
	if err != nil || !w.hasFSGroup {
		return mode
	}
	return fmt.Sprintf("%04o", bits|0o440)
}
