package definition

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"supd/supervisor/core/template"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

const kindConfigMap = "ConfigMap"

// configMap is a ConfigMap in the files. It is not stored. The values that a set uses become part of the set's template.
type configMap struct {
	namespace, name string
	// values maps keys to their text. binary marks the keys from binaryData, which variables cannot use.
	values map[string]string
	binary map[string]bool
	keys   []string // the keys of values, sorted
	// broken means that the ConfigMap's errors were reported, so missing keys are not reported too.
	broken bool
	used   bool
	diag   func(format string, args ...any) Diagnostic
}

// size returns the approximate size of its values in a definition.
func (m *configMap) size() (n int) {
	for _, v := range m.values {
		n += len(v)
	}
	return n
}

// configMaps holds the ConfigMaps of all files that are read together.
type configMaps struct {
	all    []*configMap
	byName map[docName]*configMap
}

func (c *configMaps) find(namespace, name string) *configMap {
	return c.byName[docName{namespace, name}]
}

// unused warns about ConfigMaps that no set refers to.
func (c *configMaps) unused() []Diagnostic {
	var out []Diagnostic
	for _, m := range c.all {
		if !m.used && !m.broken {
			out = append(out, warning(m.diag("ConfigMap %q has no effect because no StatefulSet in these files uses it. "+
				"The cluster does not store ConfigMaps, so apply each ConfigMap together with the sets that use it", m.name)))
		}
	}
	return out
}

// isUsedByName reports whether a document is one that sets refer to by name, rather than an object of the cluster.
func isUsedByName(n *node) bool {
	return n.get("apiVersion").word() == spec.KubeCoreV1 && slices.Contains([]string{kindConfigMap, kindSecret, kindClaim}, n.get("kind").word())
}

func (k *kube) configMap(n *node) {
	before := len(k.diags)
	f := k.in(n, kindConfigMap)
	f.take("apiVersion")
	f.take("kind")
	meta := k.meta(n, f.take("metadata"))
	data, binary := f.take("data"), f.take("binaryData")
	f.end()

	name := meta.get("name")
	switch {
	case name.missing():
		k.errorf(n, "metadata.name is required")
		name = n
	case name.kind != str:
		k.errorf(name, "expected a string, got %s. Put the value in quotes: %q", name.kind, name.text)
	}

	m := &configMap{
		namespace: k.namespaceIn(n), name: name.word(),
		values: k.strings(data), binary: map[string]bool{},
		diag: func(format string, args ...any) Diagnostic { return k.at(name, format, args...) },
	}
	for key, text := range k.strings(binary) {
		at := binary.get(key)
		switch b, err := base64.StdEncoding.DecodeString(text); {
		case m.has(key):
			k.errorf(at, "the key is also defined in the ConfigMap's data field")
		case err != nil:
			k.errorf(at, "invalid base64: %v", err)
		case !validText(b):
			k.errorf(at, "the value is binary, but definitions can contain only text. Store the file on the hosts instead")
		default:
			m.values[key], m.binary[key] = string(b), true
		}
	}

	for _, e := range slices.Concat(keysOf(data), keysOf(binary)) {
		if !spec.IsDataKey(e.key) {
			k.errorf(e.at, "%q is not a valid key (use letters, digits, '-', '_' and '.', and do not start with '..')", e.key)
		}
	}

	if first := k.maps.find(m.namespace, m.name); first != nil {
		at := first.diag("")
		k.errorf(name, "%s %s/%s is already defined at %s:%d", kindConfigMap, m.namespace, m.name, at.File, at.Line)
	} else {
		k.maps.byName[docName{m.namespace, m.name}] = m
	}
	m.keys = slices.Sorted(maps.Keys(m.values))
	m.broken = HasErrors(k.diags[before:])
	k.maps.all = append(k.maps.all, m)
}

func (m *configMap) has(key string) bool {
	_, ok := m.values[key]
	return ok
}

// mapRef is a manifest's reference to a ConfigMap, with its position.
type mapRef struct {
	at, name *node
	optional bool
}

func (w *workload) mapRef(f *kubeFields) mapRef {
	r := mapRef{at: f.node, name: f.take("name")}
	r.optional = f.boolean("optional").word() == "true"
	if r.name == nil && f.node != nil {
		w.errorf(f.node, "name is required")
	}
	return r
}

// lookup returns the named ConfigMap, or nil if it is missing or unreadable. The caller need not report that.
func (w *workload) lookup(r mapRef) *configMap {
	if r.name == nil {
		return nil
	}
	m := w.maps.find(w.namespace, r.name.text)
	switch {
	case m == nil && r.optional:
		w.warnf(r.name, "optional ConfigMap %q not found in these files, so its values are omitted", r.name.text)
		return nil
	case m == nil:
		w.errorf(r.name, "ConfigMap %q not found in these files. "+
			"Apply it together with the set, from the same directory or with another -f flag%s", r.name.text, w.nearMap(r.name.text))
		return nil
	}
	m.used = true
	w.work.Spend(template.Work(len(w.uses)))
	w.uses = xslices.AppendNew(w.uses, m)
	return m
}

// nearMap returns a suggestion to append to the error about a missing ConfigMap.
func (w *workload) nearMap(name string) string {
	var names []string
	for _, m := range w.maps.all {
		switch {
		case m.namespace == w.namespace:
			names = append(names, m.name)
		case m.name == name:
			return fmt.Sprintf(". A ConfigMap with that name is in namespace %s, but the set is in namespace %s", m.namespace, w.namespace)
		}
	}
	return spec.DidYouMean(name, names)
}

// text returns the value of a key, and whether there is one. The caller need not report a missing key.
func (w *workload) text(m *configMap, key *node, optional bool) (text string, ok bool) {
	text, ok = m.values[key.text]
	switch {
	case ok, m.broken:
	case optional:
		w.warnf(key, "ConfigMap %q has no key %q. The reference is optional, so the value is omitted", m.name, key.text)
	default:
		w.errorf(key, "ConfigMap %q has no key %q%s", m.name, key.text, spec.DidYouMean(key.text, m.keys))
	}
	return text, ok
}

// slack is the space that a log entry needs in addition to the definition.
const slack = 4 << 10

// checkSize reports a set that is too large for a log entry. The texts of its ConfigMaps are part of the definition,
// which an entry holds twice: as written, and merged with its Programs.
func (w *workload) checkSize(d *Definition) {
	set, ok := d.Object.(*spec.StatefulSet)
	if !ok || len(w.uses) == 0 {
		return
	}
	b, err := json.Marshal(set.Spec)
	if err != nil || 2*len(b)+slack <= spec.MaxEntry {
		return // a set that cannot be marshaled already has errors
	}
	largest := slices.MaxFunc(w.uses, func(a, b *configMap) int { return cmp.Compare(a.size(), b.size()) })
	w.diags = append(w.diags, largest.diag(
		"this ConfigMap (%d KiB) makes StatefulSet %s too large. Including ConfigMaps, the set's definition is %d KiB, and the limit is about %d KiB. Store large files on the hosts and refer to them by path",
		largest.size()>>10, set.Metadata.Name, len(b)>>10, (spec.MaxEntry-slack)>>11))
}
