package definition

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"supd/supervisor/core/template"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// configVolume is a volume of files from ConfigMaps, Secrets or the downward API. It becomes a scratch directory, and the
// files are written before the first init step of every start. Containers mount them read-only. The files are in a
// subdirectory, because only the main user may enter the scratch directory itself.
type configVolume struct {
	name  string
	files []*node
	// given means that the files were added to a process.
	given bool
}

// configDir is the subdirectory of the scratch directory that holds the files.
const configDir = "data"

// podVolumes reads the pod's own volumes. As in Kubernetes, a volumeClaimTemplate replaces a volume of the same name.
func (w *workload) podVolumes(f *kubeFields) {
	own := slices.DeleteFunc(slices.Clone(f.objects("volumes", "Volume")), func(n *node) bool { return w.hasVolume(n.get("name").word()) })
	seen := map[string]bool{}
	for _, n := range own {
		name := n.get("name").word()
		if seen[name] && name != "" {
			w.errorf(n, "duplicate volume name %q", name)
			continue
		}
		seen[name] = true
		w.podVolume(n)
	}
}

func (w *workload) podVolume(n *node) {
	v := w.in(n, "Volume")
	name := v.take("name")
	empty := v.take("emptyDir")
	host := v.take("hostPath")
	claim := v.take("persistentVolumeClaim")
	config := map[string]*node{}
	for _, kind := range []string{"configMap", "secret", "projected", "downwardAPI"} {
		if c := v.take(kind); c != nil {
			config[kind] = c
		}
	}
	v.end()
	if v.node == nil {
		return
	}

	scratch := n.derive(object)
	scratch.set("name", name)
	switch sources := v.sources(); {
	case name == nil:
		w.errorf(n, "name is required")
	case len(sources) > 1:
		w.errorf(n, "volume %q has more than one source: %s", name.text, strings.Join(sources, ", "))
		w.refused[name.text] = true
	case host != nil:
		w.hostPath(name, host)
	case claim != nil && !w.podSpec.get("containers").mentions(name.text) && !w.podSpec.get("initContainers").mentions(name.text):
		w.warnf(claim, "this claim has no effect because no container mounts it")
	case claim != nil:
		w.namedClaim(name, claim)
	case len(config) > 0:
		c := &configVolume{name: name.text}
		w.scratch, w.configs = append(w.scratch, scratch), append(w.configs, c)
		w.configVolume(c, config)
	case len(sources) == 0 || sources[0] == "emptyDir":
		w.scratch = append(w.scratch, scratch)
		w.emptyDir(empty)
	case isFalse(n.get(sources[0])):
		w.errorf(n, "volume %q has an empty %s", name.text, sources[0])
		fallthrough
	default: // refused by the table
		w.refused[name.text] = true
	}
}

// hostPath makes the mounts of a volume refer to a path on the node.
func (w *workload) hostPath(name, n *node) {
	f := w.in(n, "HostPathVolumeSource")
	as := n.derive(object)
	as.set("hostPath", f.take("path"))
	as.set("hostPathType", f.take("type"))
	f.end()
	if isFalse(as.get("hostPath")) {
		w.errorf(n, "path is required")
		w.refused[name.text] = true
	}
	w.mountAs[name.text] = as
}

// sources returns the fields that specify a volume's source. emptyDir counts even if it is null.
func (f *kubeFields) sources() []string {
	var out []string
	for _, e := range f.node.keys {
		if e.key != "name" && f.of.field(e.key) != nil && (!e.val.missing() || e.key == "emptyDir") {
			out = append(out, e.key)
		}
	}
	return out
}

func (w *workload) emptyDir(n *node) {
	e := w.in(n, "EmptyDirVolumeSource")
	if m := e.take("medium"); m != nil && m.text != "" {
		w.warnf(m, "supd stores this directory on disk, not in memory. Put files that must stay off the disk in /dev/shm instead")
	}
	e.end()
}

// configVolume reads the one source of a volume of files.
func (w *workload) configVolume(c *configVolume, source map[string]*node) {
	if n := source["configMap"]; n != nil {
		f := w.in(n, "ConfigMapVolumeSource")
		w.mapFiles(c, f, w.fileMode(f.take("defaultMode"), defaultFileMode))
	}
	if n := source["secret"]; n != nil {
		f := w.in(n, "SecretVolumeSource")
		w.secretFiles(c, f, "secretName", w.fileMode(f.take("defaultMode"), defaultFileMode))
	}
	if n := source["downwardAPI"]; n != nil {
		f := w.in(n, "DownwardAPIVolumeSource")
		w.downwardFiles(c, f, w.fileMode(f.take("defaultMode"), defaultFileMode))
	}
	if n := source["projected"]; n != nil {
		f := w.in(n, "ProjectedVolumeSource")
		mode := w.fileMode(f.take("defaultMode"), defaultFileMode)
		for _, s := range f.objects("sources", "VolumeProjection") {
			p := w.in(s, "VolumeProjection")
			if m := p.take("configMap"); m != nil {
				w.mapFiles(c, w.in(m, "ConfigMapProjection"), mode)
			}
			if s := p.take("secret"); s != nil {
				w.secretFiles(c, w.in(s, "SecretProjection"), "name", mode)
			}
			if d := p.take("downwardAPI"); d != nil {
				w.downwardFiles(c, w.in(d, "DownwardAPIProjection"), mode)
			}
			p.end()
		}
		f.end()
	}
}

// mapFiles adds the keys of a ConfigMap as files: those listed in items, or else all of them.
func (w *workload) mapFiles(c *configVolume, f *kubeFields, mode string) {
	r := w.mapRef(f)
	m := w.lookup(r)
	items := f.objects("items", "KeyToPath")
	for _, n := range items {
		x := w.in(n, "KeyToPath")
		key := x.take("key")
		to := x.take("path")
		mode := w.fileMode(x.take("mode"), mode)
		x.end()
		if key == nil || to == nil {
			w.errorf(n, "key and path are required")
			continue
		}
		if m == nil {
			continue
		}
		if text, ok := w.text(m, key, r.optional); ok {
			w.file(c, to, mode, spec.EscapeTemplate(text))
		}
	}
	f.end()

	if m == nil || len(items) > 0 {
		return
	}
	for _, key := range m.keys {
		w.file(c, r.at.str(key), mode, spec.EscapeTemplate(m.values[key]))
	}
}

// downwardFiles adds fields of the pod as files.
func (w *workload) downwardFiles(c *configVolume, f *kubeFields, mode string) {
	for _, n := range f.objects("items", "DownwardAPIVolumeFile") {
		x := w.in(n, "DownwardAPIVolumeFile")
		to := x.take("path")
		ref := x.take("fieldRef")
		mode := w.fileMode(x.take("mode"), mode)
		resource := x.take("resourceFieldRef")
		x.end()
		s := w.in(ref, "ObjectFieldSelector")
		field := s.take("fieldPath")
		s.end()

		switch {
		case to == nil:
			w.errorf(n, "path is required")
		case resource != nil:
			w.file(c, to, mode, w.resourceField(resource).word())
		case field != nil:
			if content := w.downwardFile(field); content != nil {
				w.file(c, to, mode, content.text)
			}
		case ref != nil:
			w.errorf(ref, "fieldPath is required")
		default:
			w.errorf(n, "fieldRef is required")
		}
	}
	f.end()
}

// downwardFile returns the template for a file that holds a field of the pod. Unlike variables, files can hold all labels
// or annotations.
func (w *workload) downwardFile(field *node) *node {
	w.work.Spend(template.Work(len(w.labels)+len(w.annotations)) * nodeWork / 2)
	switch field.text {
	case "metadata.labels":
		labels := map[string]string{}
		for k, v := range w.labels {
			labels[k] = spec.EscapeTemplate(strconv.Quote(v))
		}
		for k, v := range memberLabels {
			labels[k] = `"` + v + `"`
		}
		return field.str(lines(labels))
	case "metadata.annotations":
		annotations := map[string]string{}
		for k, v := range w.annotations {
			annotations[k] = spec.EscapeTemplate(strconv.Quote(v))
		}
		return field.str(lines(annotations))
	}
	return w.fieldRef(field)
}

// lines returns KEY=VALUE lines sorted by key, as Kubernetes writes them.
func lines(m map[string]string) string {
	out := xslices.Map(slices.Sorted(maps.Keys(m)), func(k string) string { return k + "=" + m[k] })
	return strings.Join(out, "\n")
}

// file adds a file at the path to inside a volume. content is a template. It returns the file, or nil if it is rejected.
func (w *workload) file(c *configVolume, to *node, mode, content string) *node {
	rel := filepath.Clean(to.text)
	leavesVolume := !filepath.IsLocal(rel) || rel == "."
	usesDotDot := strings.HasPrefix(to.text, "..") || slices.Contains(strings.Split(to.text, "/"), "..")
	if to.kind != str || leavesVolume || usesDotDot {
		w.errorf(to, "%q must be a relative path inside the volume, without '..'", to.text)
		return nil
	}

	f := to.derive(object)
	f.set("path", to.str(templateRef("volume", c.name)+"/"+configDir+"/"+spec.EscapeTemplate(rel)))
	f.set("mode", to.str(mode))
	if content != "" {
		f.set("content", to.str(content))
	}
	c.files = append(c.files, f)
	return f
}

// defaultFileMode is the Kubernetes default for defaultMode.
const defaultFileMode = "0644"

// fileMode converts a mode to octal text. Kubernetes accepts both 0644 and 420 for the same mode.
func (w *workload) fileMode(n *node, otherwise string) string {
	if n == nil {
		return otherwise
	}
	mode, err := strconv.ParseUint(n.text, 0, 32)
	if n.kind != number || err != nil || mode > 0o777 {
		w.errorf(n, "%q is not a valid file mode (expected a number such as 0644, at most 0777)", n.text)
		return otherwise
	}
	return fmt.Sprintf("%04o", mode)
}

// config returns the configVolume with that name, or nil.
func (w *workload) config(name string) *configVolume {
	w.work.Spend(template.Work(len(w.configs)) * compareWork)
	found, _ := xslices.Find(w.configs, func(c *configVolume) bool { return c.name == name })
	return found
}

// mountConfig makes the mount of a volume of files a read-only mount of their directory.
func (w *workload) mountConfig(n, mount *node) {
	if w.config(mount.get("volume").word()) == nil {
		return
	}
	switch sub, expr := mount.get("subPath"), mount.get("subPathExpr"); {
	case expr != nil:
		mount.set("subPathExpr", expr.str(configDir+"/"+expr.text))
	case sub == nil || (sub.kind == str && sub.text == ""): // charts write an empty one for the whole volume
		mount.set("subPath", n.str(configDir))
	case filepath.IsLocal(sub.text): // otherwise validation rejects it
		mount.set("subPath", sub.str(configDir+"/"+sub.text))
	}
	mount.set("readOnly", n.bool(true))
}

// assignFiles adds to a process the files of the volumes that it is the first to mount. Its user owns them.
func (w *workload) assignFiles(process *node) {
	var mine []*configVolume
	if mounts := process.get("mounts"); mounts != nil {
		for _, m := range mounts.items {
			if c := w.config(m.get("volume").word()); c != nil && !c.given {
				mine = append(mine, c)
				c.given = true
			}
		}
	}
	addFiles(process, mine)
}

// assignRemainingFiles gives the main process the files of the volumes that no process mounts.
func (w *workload) assignRemainingFiles(main *node) {
	addFiles(main, slices.DeleteFunc(slices.Clone(w.configs), func(c *configVolume) bool { return c.given }))
}

func addFiles(process *node, volumes []*configVolume) {
	var files []*node
	if have := process.get("files"); have != nil {
		files = have.items
	}
	for _, c := range volumes {
		files = append(files, c.files...)
	}
	setList(process, "files", files)
}
