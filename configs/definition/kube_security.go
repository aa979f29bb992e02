package definition

import (
	"cmp"
	"slices"
	"strings"

	"supd/supervisor/core/template"
	"supd/supervisor/spec"
)

// security translates a container's security context, which overrides the pod's.
func (w *workload) security(n, out *node) {
	f := w.in(n, "SecurityContext")
	user, group := cmp.Or(account(f.take("runAsUser")), w.user), cmp.Or(account(f.take("runAsGroup")), w.group)
	out.set("user", user)
	out.set("group", group)
	if len(w.groups) > 0 {
		out.set("supplementaryGroups", w.groups[0].list(w.groups...))
	}
	w.mustNotBeRoot(f.boolean("runAsNonRoot"), user, out)
	if v := f.boolean("allowPrivilegeEscalation"); v != nil && out.get("noNewPrivileges") == nil {
		out.set("noNewPrivileges", v.bool(v.text != "true"))
	}
	w.capabilities(f.take("capabilities"), user, out)
	if v := f.boolean("readOnlyRootFilesystem"); v.word() == "true" {
		out.set("readOnlyPaths", v.list(v.str("/")))
	}
	if profile := cmp.Or(w.seccompType(f.take("seccompProfile")), w.seccomp); profile.word() == "RuntimeDefault" {
		out.set("seccomp", profile.str(spec.SeccompDefault))
	}
	f.end()
}

// seccompType returns the type of a seccompProfile. Releases ignored the whole field, so no value is an error.
func (w *workload) seccompType(profile *node) *node {
	if profile == nil {
		return nil
	}
	kind := profile.get("type")
	if kind.word() != "RuntimeDefault" && kind.word() != "Unconfined" {
		w.ignored = append(w.ignored, profile.path)
	} else if file := profile.get("localhostProfile"); !file.missing() {
		w.ignored = append(w.ignored, file.path)
	}
	return kind
}

// mustNotBeRoot checks the container's runAsNonRoot, or else the pod's, against its user. Without a user, the check is
// deferred until the Program is merged in.
func (w *workload) mustNotBeRoot(own, user, out *node) {
	switch n := cmp.Or(own, w.nonRoot); {
	case n.word() != "true":
	case user == nil:
		out.set("nonRoot", n)
	case user.text == "0" && own != nil: // a container's own runAsUser wins over the pod's rule
		w.errorf(n, "runAsNonRoot requires a runAsUser other than 0")
	}
}

// runtimeCapabilities are the capabilities that container runtimes give to root by default.
var runtimeCapabilities = strings.Fields(`AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID KILL MKNOD NET_BIND_SERVICE NET_RAW
	SETFCAP SETGID SETPCAP SETUID SYS_CHROOT`)

// capabilities applies drop and add. Root starts with runtimeCapabilities, and other users with none. If the manifest
// specifies no user, a Program may, so both outcomes are recorded.
func (w *workload) capabilities(n, user, out *node) {
	f := w.in(n, "Capabilities")
	add, dropped := w.capabilityNames(f.items("add")), w.capabilityNames(f.items("drop"))
	f.end()
	if len(add)+len(dropped) == 0 {
		return
	}

	gone := func(name string) bool {
		w.work.Spend(template.Work(len(add)+len(dropped)) * compareWork)
		return slices.ContainsFunc(dropped, func(d *node) bool { return d.text == name })
	}
	if i := slices.IndexFunc(add, func(a *node) bool { return a.text == "ALL" }); i >= 0 {
		w.errorf(add[i], "ALL is not supported because it is equivalent to running as root. List only the capabilities that are needed")
		return
	}
	left := func(all []*node) (names []*node) {
		for _, c := range all {
			if !gone(c.text) && !slices.ContainsFunc(names, func(o *node) bool { return o.text == c.text }) {
				names = append(names, c)
			}
		}
		return names
	}

	var first []*node
	if !gone("ALL") {
		for _, name := range runtimeCapabilities {
			first = append(first, n.str(name))
		}
	}
	ofRoot := left(append(first, add...))
	if len(ofRoot) == 0 {
		ofRoot = []*node{n.str(spec.NoCapabilities)}
	}

	if user.word() == "0" || (user == nil && gone("ALL")) {
		out.set("capabilities", n.list(ofRoot...))
		return
	}
	setList(out, "capabilities", left(add))
	if user == nil {
		out.set("rootCapabilities", n.list(ofRoot...))
	}
}

// capabilityNames returns canonical names. Unknown names are errors, since a typo in drop would keep the capability.
func (w *workload) capabilityNames(items []*node) []*node {
	var out []*node
	for _, it := range items {
		name, ok := spec.CapabilityName(it.text)
		if it.kind != str || (!ok && name != "ALL") {
			w.errorf(it, "unknown capability %q%s", it.text, spec.DidYouMean(name, append(spec.CapabilityNames(), "ALL")))
			continue
		}
		out = append(out, it.str(name))
	}
	return out
}
