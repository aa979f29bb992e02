package definition

import (
	"cmp"
	"regexp"
	"strings"

	"supd/supervisor/core/template"
	"supd/supervisor/spec"
)

// container translates a container into a process.
func (w *workload) container(n *node) *node {
	f := w.in(n, "Container")
	out := n.derive(object)
	vars := w.exec(f, out)
	w.assignFiles(out)

	var ports []*node
	for _, p := range f.objects("ports", "ContainerPort") {
		if port := w.port(p); port != nil {
			ports = append(ports, port)
		}
	}
	if len(ports) > 0 {
		out.set("ports", n.get("ports").list(ports...))
	}

	for _, native := range []string{"startup", "readiness", "liveness"} {
		if p := f.take(native + "Probe"); p != nil {
			out.set(native, w.probe(p, vars))
		}
	}

	w.resources(f.take("resources"), out)
	w.lifecycle(f.take("lifecycle"), out)
	if w.grace != nil {
		out.child("stop", object, w.grace).set("timeout", w.grace)
	}
	f.end()
	return out
}

// initContainer translates an init container into an init step.
func (w *workload) initContainer(n *node) *node {
	f := w.in(n, "InitContainer")
	out := n.derive(object)
	w.exec(f, out)
	w.resources(f.take("resources"), out)
	f.end()
	out.set("timeout", n.str(spec.NoInitTimeout.String()))
	return out
}

// exec reads the fields that containers and init containers share. It returns the variables that $(VAR) can refer to.
func (w *workload) exec(f *kubeFields, out *node) vars {
	w.current = f.node
	name := f.take("name")
	if name == nil && f.node != nil {
		w.errorf(f.node, "name is required")
	}
	out.set("name", name)
	image := f.take("image")
	if image == nil && f.node != nil {
		w.errorf(f.node, "image is required")
	}
	out.set("image", image)

	env, all := w.env(f)
	if len(env) > 0 {
		at := cmp.Or(f.node.get("env"), f.node.get("envFrom"))
		out.set("env", at.list(env...))
	}

	command, args := f.take("command"), f.take("args")
	forArgs := w.allowInArgs(command, args, env, all)
	out.set("command", w.expand(command, forArgs))
	out.set("args", w.expand(args, forArgs))
	out.set("workingDir", literal(f.take("workingDir")))

	var mounts []*node
	for _, m := range f.objects("volumeMounts", "VolumeMount") {
		if out := w.mount(m, all); !w.refused[out.get("volume").word()] {
			mounts = append(mounts, out)
		}
	}
	if len(mounts) > 0 {
		out.set("mounts", f.node.get("volumeMounts").list(mounts...))
	}

	w.security(f.take("securityContext"), out)
	return all
}

func (w *workload) mount(n *node, known vars) *node {
	f := w.in(n, "VolumeMount")
	out := n.derive(object)
	name := f.take("name")
	out.set("volume", name)
	out.set("mountPath", f.take("mountPath"))
	out.set("subPath", f.take("subPath"))
	out.set("subPathExpr", w.subPathExpr(f.take("subPathExpr"), known))
	out.set("readOnly", f.boolean("readOnly"))
	if p := f.take("mountPropagation"); p != nil && p.text != "None" {
		w.errorf(p, "mountPropagation %s is not supported because mounts are private to the member", p.text)
	}
	f.end()
	w.mountConfig(n, out)
	for _, e := range keysOf(w.mountAs[name.word()]) {
		out.set(e.key, e.val)
	}
	return out
}

var varReference = regexp.MustCompile(`\$\$|\$\(([^)]+)\)`)

// subPathExpr translates a subPath with $(VAR). As in Kubernetes, every variable must be defined.
func (w *workload) subPathExpr(n *node, known vars) *node {
	if n == nil || n.kind != str {
		return n // the decoder reports the error
	}
	if n.text == "" {
		return nil
	}
	n.spend(template.Work(len(n.text)) * lookupWork)
	for _, m := range varReference.FindAllStringSubmatch(n.text, -1) {
		switch name := m[1]; {
		case name == "":
		case known[name].kind == unknownVar:
			w.errorf(n, "$(%s) is not one of the container's environment variables", name)
		case known[name].kind == secretVar:
			w.errorf(n, "$(%s) refers to a secret, which cannot be part of a path", name)
		}
	}
	text, _ := expandVars(n, known)
	return n.str(text)
}

// lifecycle translates hooks. Their commands are literal, because Kubernetes does not expand variables in them.
func (w *workload) lifecycle(n, out *node) {
	f := w.in(n, "Lifecycle")
	hooks := out.derive(object)
	if n != nil {
		hooks.line = n.line
		hooks.col = n.col
		hooks.path = n.path
	}

	for _, name := range []string{"postStart", "preStop"} {
		h := f.take(name)
		if h == nil {
			continue
		}
		a := w.in(h, "LifecycleHandler")
		hook := h.derive(object)
		if e := a.take("exec"); e != nil {
			x := w.in(e, "ExecAction")
			hook.broken = x.node == nil
			hook.set("command", w.each(x.take("command"), spec.EscapeTemplate))
			x.end()
		}
		if e := a.take("sleep"); e != nil {
			x := w.in(e, "SleepAction")
			hook.broken = x.node == nil
			if n := x.take("seconds"); n != nil {
				if n.kind == number {
					n = n.str(n.text)
				}
				hook.set("command", e.list(e.str("/bin/sleep"), n))
			}
			x.end()
		}
		if e := a.take("httpGet"); e != nil {
			hook.set("http", w.httpGet(e))
		}
		refused := !h.get("tcpSocket").missing()
		a.end()
		if !refused {
			hooks.set(name, hook)
		}
	}

	if s := f.take("stopSignal"); s != nil {
		out.child("stop", object, s).set("signal", s)
	}
	f.end()
	if len(hooks.keys) > 0 {
		out.set("hooks", hooks)
	}
}

// probe translates a probe. Its exec command can use environment variables.
func (w *workload) probe(n *node, vars vars) *node {
	first := len(w.diags)
	f := w.in(n, "Probe")
	out := n.derive(object)
	for _, native := range []string{"initialDelay", "period", "timeout"} {
		if v := f.take(native + "Seconds"); v != nil && v.text != "0" { // in Kubernetes, 0 means the default
			out.set(native, w.seconds(v))
		}
	}
	for _, name := range []string{"successThreshold", "failureThreshold"} {
		if v := f.take(name); v != nil && v.text != "0" {
			out.set(name, v)
		}
	}

	if e := f.take("exec"); e != nil {
		x := w.in(e, "ExecAction")
		command := x.take("command")
		out.set("exec", w.expand(command, w.withoutSecrets(command, vars)))
		x.end()
	}
	if h := f.take("httpGet"); h != nil {
		out.set("http", w.httpGet(h))
	}
	if t := f.take("tcpSocket"); t != nil {
		x := w.in(t, "TCPSocketAction")
		d := t.derive(object)
		d.set("port", w.portRef(x.take("port")))
		d.set("host", literal(x.take("host")))
		x.end()
		out.set("tcp", d)
	}
	if g := f.take("grpc"); g != nil {
		x := w.in(g, "GRPCAction")
		call := g.derive(object)
		call.set("port", x.take("port"))
		call.set("service", literal(x.take("service")))
		x.end()
		out.set("grpc", call)
	}

	out.set("stopTimeout", w.seconds(f.take("terminationGracePeriodSeconds")))
	f.end()

	// Validation would ask for a method by the native names, which a manifest cannot use.
	out.broken = isFalse(out.get("exec")) && cmp.Or(out.get("http"), out.get("tcp"), out.get("grpc")) == nil
	if out.broken && !HasErrors(w.diags[first:]) {
		w.errorf(n, "one of exec.command, httpGet, tcpSocket or grpc is required")
	}
	return out
}

func (w *workload) httpGet(n *node) *node {
	f := w.in(n, "HTTPGetAction")
	out := n.derive(object)
	out.set("port", w.portRef(f.take("port")))
	out.set("path", literal(f.take("path")))
	out.set("host", literal(f.take("host")))
	if s := f.take("scheme"); s != nil {
		out.set("scheme", s.str(strings.ToLower(s.text)))
	}

	if all := f.objects("httpHeaders", "HTTPHeader"); len(all) > 0 {
		headers := n.get("httpHeaders").derive(object)
		for _, h := range all {
			x := w.in(h, "HTTPHeader")
			name, value := x.take("name"), x.take("value")
			x.end()
			if name == nil || value == nil {
				w.errorf(h, "the name and value fields are required")
			} else if headers.get(name.text) != nil {
				w.errorf(h, "header %s is specified more than once. Repeated headers are "+notYet, name.text)
			} else {
				headers.keys = append(headers.keys, entry{name.text, name, literal(value)})
			}
		}
		out.set("headers", headers)
	}
	f.end()
	return out
}

// expand translates a list of strings with $(VAR).
func (w *workload) expand(n *node, known vars) *node {
	return w.each(n, func(s string) string {
		text, _ := expandVars(n.str(s), known)
		return text
	})
}

func (w *workload) each(n *node, f func(string) string) *node {
	if n == nil || n.kind != list {
		return n // the decoder reports the error
	}
	out := n.derive(list)
	for _, it := range n.items {
		if it.kind == str {
			it = it.str(f(it.text))
		}
		out.items = append(out.items, it)
	}
	return out
}

// literal escapes a string so that nothing in it is replaced.
func literal(n *node) *node {
	if n == nil || n.kind != str {
		return n
	}
	return n.str(spec.EscapeTemplate(n.text))
}

// expandVars turns Kubernetes $(VAR) references to known variables into templates. $$ is a literal $, ${ and %{ are
// escaped, and everything else is unchanged. A reference to a secret variable stays as it is, and secret is its name.
func expandVars(n *node, known vars) (text, secret string) {
	const longestName = 1024
	var b, lit strings.Builder
	// flush writes the pending text. Its final dollar signs get their own interpolation, so that they neither escape a
	// following interpolation nor begin a reference to a secret.
	flush := func() {
		plain := strings.TrimRight(lit.String(), "$")
		dollars := lit.String()[len(plain):]
		lit.Reset()
		b.WriteString(spec.EscapeTemplate(plain))
		if dollars != "" {
			b.WriteString(`${"` + dollars + `"}`)
		}
	}

	s := n.text
	for i := 0; i < len(s); i++ {
		if s[i] != '$' || i+1 == len(s) {
			lit.WriteByte(s[i])
			continue
		}
		if s[i+1] == '$' {
			lit.WriteByte('$')
			i++
			if rest, opens := strings.CutPrefix(s[i+1:min(len(s), i+longestName)], "("); opens {
				if name, _, closes := strings.Cut(rest, ")"); closes && known[name].inArgs {
					flush()
				}
			}
			continue
		}
		if end := strings.IndexByte(s[i:min(len(s), i+longestName)], ')'); s[i+1] == '(' && end > 0 && known[s[i+2:i+end]].kind != unknownVar {
			name := s[i+2 : i+end]
			if known[name].kind == literalVar {
				// Grow doubles the buffer. WriteString alone would add a quarter each time, and allocate five times the text in total,
				// which is more than the budget is charged.
				n.spend(template.Bytes(3 * len(known[name].text)))
				lit.Grow(len(known[name].text))
				lit.WriteString(known[name].text)
				i += end
				continue
			}
			if known[name].kind == secretVar {
				secret = name
				lit.WriteString(s[i : i+end+1])
				i += end
				continue
			}
			flush()
			b.WriteString(templateRef("env", name))
			i += end
			continue
		}
		lit.WriteByte('$')
	}
	b.WriteString(spec.EscapeTemplate(lit.String()))
	return b.String(), secret
}
