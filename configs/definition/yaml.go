package definition

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"supd/supervisor/core/template"
	"supd/supervisor/spec"
	"supd/supervisor/sys/filetext"
)

// parseYAML reads the documents of a file. Each is parsed separately, so a broken one does not hide errors in the others.
func (p *parser) parseYAML(src []byte) {
	for _, doc := range documents(src) {
		for _, one := range doc.splitJSON() {
			p.document(one)
		}
	}
}

type document struct {
	text []byte
	line int // the number of lines before it
}

var (
	separator = regexp.MustCompile(`^---([ \t\r\n]|$)`)
	endMarker = regexp.MustCompile(`^\.\.\.(\s+#.*)?\s*$`)
)

// documents splits a file at its "---" and "..." lines.
func documents(src []byte) []document {
	src = filetext.PlainYAML(src)
	docs := []document{{}}
	n, start := 0, 0
	pos := 0
	for line := range bytes.Lines(src) {
		if separator.Match(line) && pos > start {
			docs[len(docs)-1].text = src[start:pos]
			docs = append(docs, document{line: n})
			start = pos
		} else if endMarker.Match(line) {
			docs[len(docs)-1].text = src[start:pos]
			docs = append(docs, document{line: n + 1})
			start = pos + len(line)
		}
		pos += len(line)
		n++
	}
	docs[len(docs)-1].text = src[start:]
	return docs
}

// splitJSON splits JSON objects that follow one another, as jq prints them. Any other text stays one document.
func (d document) splitJSON() (docs []document) {
	opens := func(b []byte) bool { return bytes.HasPrefix(bytes.TrimSpace(b), []byte("{")) }
	for opens(d.text) {
		dec := json.NewDecoder(bytes.NewReader(d.text))
		if dec.Decode(new(json.RawMessage)) != nil || !opens(d.text[dec.InputOffset():]) {
			break
		}
		first, rest := d.text[:dec.InputOffset()], d.text[dec.InputOffset():]
		docs = append(docs, document{first, d.line})
		d = document{rest, d.line + bytes.Count(first, []byte("\n"))}
	}
	return append(docs, d)
}

// jsonString matches a string of a valid JSON text.
var jsonString = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)

// jsonAsYAML rewrites what the YAML reader refuses or changes in a JSON text: surrogate pairs, "\/", raw control
// characters, leading tabs. Lines keep their numbers. Any other text is returned as it is.
func jsonAsYAML(text []byte) []byte {
	if !json.Valid(bytes.TrimPrefix(text, []byte("---"))) {
		return text
	}
	return jsonString.ReplaceAllFunc(bytes.ReplaceAll(text, []byte("\t"), []byte(" ")), func(quoted []byte) []byte {
		var s string
		if json.Unmarshal(quoted, &s) != nil {
			return quoted // the YAML reader reports the error
		}
		return strconv.AppendQuote(nil, s) // every Go escape is also valid in YAML
	})
}

var (
	yamlLine      = regexp.MustCompile(`^yaml: (?:line (\d+): )?(.*)`)
	unknownAnchor = regexp.MustCompile(`unknown anchor '(.*)' referenced`)
)

func (p *parser) document(doc document) {
	p.work.Spend(documentWork + template.Work(len(doc.text))*60)
	if tooDense(doc.text) {
		p.errorf(&node{line: doc.line + 1, col: 1}, "the document contains too many YAML values relative to its length. "+
			"Split it into several documents, and store large data files on the hosts instead")
		return
	}

	var y yaml.Node
	dec := yaml.NewDecoder(bytes.NewReader(jsonAsYAML(doc.text)))
	err := dec.Decode(&y)
	if errors.Is(err, io.EOF) {
		return
	}
	if err != nil {
		p.syntaxError(doc, err)
		return
	}
	if err := dec.Decode(new(yaml.Node)); !errors.Is(err, io.EOF) {
		p.errorf(&node{line: doc.line + lastLine(&y), col: 1}, "unexpected text after this value, which ends the document. "+
			"Separate documents with a --- line, or fix the indentation")
		return
	}

	firstDiag, firstDoc := len(p.diags), len(p.docs)
	n := p.fromYAML(y.Content[0], doc.line, "", 0)
	if n == nil || n.kind == null {
		return
	}
	p.collect(n)

	if len(p.diags) > firstDiag && slices.ContainsFunc(p.docs[firstDoc:], func(d *node) bool { return d.get("kind").word() == kindSecret }) {
		for i := firstDiag; i < len(p.diags); i++ {
			p.diags[i].Path = "" // YAML can read parts of an unquoted value as keys
		}
	}
}

// lastLine returns the line on which a document's last value begins.
func lastLine(y *yaml.Node) int {
	for len(y.Content) > 0 {
		y = y.Content[len(y.Content)-1]
	}
	return y.Line
}

// collect records a document, or each document in a list.
func (p *parser) collect(n *node) {
	items := n.listed()
	if items == nil {
		p.docs = append(p.docs, n)
		return
	}
	for _, item := range items.items {
		p.collect(item)
	}
}

// listed returns the items of a list of documents, as printed by kubectl, or nil if n is not such a list.
func (n *node) listed() *node {
	if n.kind != object {
		return nil
	}
	items := n.get("items")
	if items == nil || items.kind != list {
		return nil
	}
	if kind := n.get("kind"); n.get("apiVersion").missing() || kind.missing() || strings.HasSuffix(kind.text, "List") {
		return items
	}
	return nil
}

func (p *parser) syntaxError(doc document, err error) {
	d := Diagnostic{File: p.file, Line: doc.line + 1, Column: 1, Message: err.Error()}
	if m := yamlLine.FindStringSubmatch(err.Error()); m != nil {
		if l, err := strconv.Atoi(m[1]); err == nil {
			d.Line = doc.line + l
		}
		d.Message = "invalid YAML: " + m[2]
	}
	if m := unknownAnchor.FindStringSubmatch(err.Error()); m != nil { // the name may be an unquoted password
		d.Message = "invalid YAML: an alias refers to an unknown anchor. If the value is text that starts with *, put it in quotes"
		if before, _, found := bytes.Cut(doc.text, []byte("*"+m[1])); found {
			d.Line = doc.line + 1 + bytes.Count(before, []byte("\n"))
		}
	}

	p.work.Spend(errorWork + template.Work(len(p.src))*30)
	causes := yamlCauses
	switch {
	case misplacedLine.MatchString(d.Message):
		d.Line = doc.line + p.failingLine(doc.text, err, d.Line-doc.line)
		d.Message += checkIndentation
	case misplacedColon.MatchString(d.Message):
		causes = slices.Concat(causes, colonCauses)
		d.Message += checkIndentation
	}
	if named, found := withCause(d, p.src, causes); found {
		d.Line = named.Line
		d.Column = named.Column
		d.Message = "invalid YAML: " + named.Message
	}
	p.diags = append(p.diags, d)
}

// fromYAML converts a YAML node into a node, expanding aliases.
func (p *parser) fromYAML(y *yaml.Node, lines int, path string, depth int) *node {
	n := p.newNode(y.Line+lines, y.Column, path)
	p.nodes++
	if p.nodes > maxNodes || depth > 100 {
		if p.nodes <= maxNodes+1 || depth > 100 {
			p.errorf(n, "the file is nested too deeply, or has too many values after expanding aliases")
			p.nodes = maxNodes + 1
		}
		return n
	}

	switch y.Kind {
	case yaml.AliasNode:
		a := p.fromYAML(y.Alias, lines, path, depth+1)
		a.line, a.col = n.line, n.col
		return a
	case yaml.SequenceNode:
		n.kind = list
		for i, c := range y.Content {
			n.items = append(n.items, p.fromYAML(c, lines, fmt.Sprintf("%s[%d]", path, i), depth+1))
		}
	case yaml.MappingNode:
		n.kind = object
		p.yamlMap(n, y, lines, depth)
	case yaml.ScalarNode:
		p.yamlScalar(n, y)
	}
	return n
}

func (p *parser) yamlMap(n *node, y *yaml.Node, lines, depth int) {
	var merged []*node
	for i := 0; i+1 < len(y.Content); i += 2 {
		k, v := y.Content[i], y.Content[i+1]
		at := p.newNode(k.Line+lines, k.Column, join(n.path, k.Value))
		switch {
		case k.Tag == "!!merge":
			m := p.fromYAML(v, lines, n.path, depth+1)
			if m.kind == list {
				merged = append(merged, m.items...)
			} else {
				merged = append(merged, m)
			}
		case k.Kind == yaml.MappingNode && k.Line == y.Line && k.Column == y.Column+1:
			p.errorf(at, "%s", unrendered)
		case k.Kind != yaml.ScalarNode:
			p.errorf(at, "a key must be a string, not a list, object or alias")
		case depth == 0 && (k.Value == "apiVersion" || k.Value == "kind") && n.get(k.Value) != nil:
			p.errorf(at, "duplicate key. If another document begins here, put a --- line before it")
			return
		case n.get(k.Value) != nil:
			p.errorf(at, "duplicate key")
		default:
			value := p.fromYAML(v, lines, at.path, depth+1)
			value.reading = readingOf(y, k, v)
			n.keys = append(n.keys, entry{key: k.Value, at: at, val: value})
		}
	}

	// The mapping's own keys take precedence over merged keys, and earlier merges over later ones.
	for _, m := range merged {
		if m.kind != object {
			p.errorf(m, "expected an object to merge, got %s", m.kind)
		}
		for _, e := range m.keys {
			if n.get(e.key) == nil {
				n.keys = append(n.keys, e)
			}
		}
	}
}

func (p *parser) yamlScalar(n *node, y *yaml.Node) {
	p.work.Spend(template.Bytes(len(y.Value)))
	n.text = y.Value
	switch y.ShortTag() {
	case "!!null":
		n.kind = null
	case "!!bool":
		n.kind = boolean
		n.text = strings.ToLower(y.Value)
	case "!!int", "!!float":
		n.kind = number
	case "!!str", "!!timestamp":
		n.kind = str
	default: // the tag may be an unquoted password
		p.errorf(n, "this value has an unsupported YAML tag. If the value is text that starts with !, put it in quotes")
	}
}

// typed passes a document to the front end for its apiVersion and kind.
func (p *parser) typed(n *node) {
	if n.kind != object {
		p.errorf(n, "expected an object with apiVersion and kind, got %s", n.kind)
		return
	}
	version, kind := n.get("apiVersion"), n.get("kind")
	if earlier := len(p.defs); kind.word() == spec.KindStatefulSet {
		defer func() { p.lostSet = p.lostSet || len(p.defs) == earlier }()
	}
	if p.isKustomization(n) {
		p.errorf(n, "this file is a kustomization, which must be built into manifests first. "+
			"Run: kubectl kustomize %s | supctl apply -f -", spec.ShellWord(filepath.Dir(p.file)))
		return
	}
	if version.missing() || kind.missing() {
		likelyVersion, likelyKind := n.likelyType()
		p.errorf(n, "apiVersion and kind are required (for example, apiVersion: %s and kind: %s)", likelyVersion, likelyKind)
		return
	}

	known := append([]string{spec.APIVersion}, kubeVersions()...)
	switch i := slices.Index(known, version.text); {
	case i < 0 && isKubeKind(kind.text):
		p.otherKind(version, kind)
	case i < 0 && kind.text == spec.KindStatefulSet && strings.HasPrefix(version.text, "apps/v1beta"):
		p.errorf(version, "%s is not supported, and has also been removed from Kubernetes. "+
			"Use %s, which requires a spec.selector that matches the template's labels", version.text, spec.KubeAppsV1)
	case i < 0 && isForeign(n):
		p.errorf(version, "%s (%s) requires a Kubernetes controller, which supd does not provide. Remove this document", kind.text, version.text)
	case i < 0:
		p.errorf(version, "unknown apiVersion %q (supported versions: %s, %s)%s",
			version.text, spec.APIVersion, strings.Join(supportedVersions(), ", "), spec.DidYouMean(version.text, known))
	case i == 0:
		p.native(n, kind)
	default:
		p.kubernetes(n, version, kind)
	}
}

// likelyType returns the apiVersion and kind to suggest for a document that lacks one of them.
func (n *node) likelyType() (version, kind string) {
	kind = cmp.Or(n.get("kind").word(), spec.KindStatefulSet)
	body := n.get("spec")
	isManifest := body.get("template") != nil || body.get("selector") != nil || !slices.Contains(appliedKinds, kind)
	if i := slices.IndexFunc(kubeKinds, func(x kubeKind) bool { return x.kind == kind }); i >= 0 && isManifest {
		return kubeKinds[i].version, kind
	}
	return spec.APIVersion, kind
}

var (
	appliedKinds   = []string{spec.KindStatefulSet, spec.KindService, spec.KindProgram, spec.KindNamespace, spec.KindWebhook}
	generatedKinds = []string{spec.KindMember, spec.KindVolume, spec.KindRevision, spec.KindNode, spec.KindEvent}
)

func (p *parser) native(n, kind *node) {
	switch {
	case slices.Contains(appliedKinds, kind.text):
		p.defineNative(kind.text, n)
	case slices.Contains(generatedKinds, kind.text):
		p.errorf(kind, "%s objects are created by the cluster and cannot be applied", kind.text)
	default:
		p.errorf(kind, "unknown kind %q (supported kinds: %s)%s", kind.text, strings.Join(appliedKinds, ", "), spec.DidYouMean(kind.text, appliedKinds))
	}
}
