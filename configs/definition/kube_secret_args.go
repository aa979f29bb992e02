package definition

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"supd/supervisor/core/template"
	"supd/supervisor/spec"
)

var anyVariableUse = regexp.MustCompile(`(\$+)\(([^$()]+)\)`)

// allowInArgs marks the entries of env whose secrets a container's command and args refer to as $(NAME). It returns
// the variables with which to expand the command and args.
func (w *workload) allowInArgs(command, args *node, env []*node, all vars) vars {
	var words []*node
	for _, n := range []*node{command, args} {
		if n != nil {
			words = append(words, n.items...)
		}
	}
	used := map[string]bool{}
	for _, word := range words {
		script := strings.ContainsAny(word.word(), " \t\n")
		for _, m := range anyVariableUse.FindAllStringSubmatch(word.word(), -1) {
			switch name := m[2]; {
			case used[name] || len(m[1])%2 == 0: // $$ is a literal $
			case all[name].kind == secretVar:
				used[name] = w.markInArgs(env, name)
			case all[name].kind == unknownVar && mayBeKey(name, script) && w.markInArgs(env, name):
				used[name] = true
				w.warnf(word, "$(%s) is expanded only if a Secret in envFrom provides that variable when the member starts. "+
					"Otherwise the program receives the text unchanged", name)
			}
		}
	}
	if len(used) == 0 {
		return all
	}

	all = maps.Clone(all)
	for _, word := range words {
		script := strings.ContainsAny(word.word(), " \t\n")
		for _, m := range anyVariableUse.FindAllStringSubmatch(word.word(), -1) {
			name := m[2]
			variable := all[name]
			mayBeSecret := variable.kind == secretVar || (variable.kind == unknownVar && mayBeKey(name, script))
			if mayBeSecret && len(m[1])%2 == 0 {
				variable.inArgs = slices.ContainsFunc(w.providersOf(env, name), func(p provider) bool { return p.entry.get("inArgs") != nil })
				all[name] = variable
			}
		}
	}
	return all
}

// mayBeKey reports whether an undefined $(name) is likely to mean a key of a Secret. In a script, $(hostname) runs a
// command, and marking the Secret for it would change the set's revision for nothing.
func mayBeKey(name string, inScript bool) bool {
	return spec.IsVarName(name) && (!inScript || name == strings.ToUpper(name))
}

// provider is an entry of env that provides a variable. assumed marks a whole Secret whose keys are not in the files.
type provider struct {
	entry   *node
	assumed bool
}

// providersOf returns the last entry of env that is known to provide a variable, and the later ones that may provide it.
func (w *workload) providersOf(env []*node, name string) (providers []provider) {
	w.work.Spend(template.Work(len(env)) * nodeWork / 2)
	for _, v := range slices.Backward(env) {
		secret, isDir := strings.CutPrefix(v.get("fromDir").word(), spec.SecretDir(w.namespace, "")+"/")
		key, prefixed := strings.CutPrefix(name, v.get("prefix").word())
		keys := w.named.secretKeys[docName{w.namespace, secret}]
		_, has := slices.BinarySearch(keys, key)
		switch {
		case v.get("name").word() == name, isDir && prefixed && has:
			return append(providers, provider{entry: v})
		case isDir && prefixed && len(keys) == 0:
			providers = append(providers, provider{entry: v, assumed: true})
		}
	}
	return providers
}

// markInArgs sets inArgs on the providers of a variable, and reports whether there are any.
func (w *workload) markInArgs(env []*node, name string) bool {
	providers := w.providersOf(env, name)
	for _, p := range providers {
		p.entry.set("inArgs", p.entry.bool(true))
		if p.assumed {
			w.assumedInArgs[p.entry.get("fromDir").word()] = true
		}
	}
	return len(providers) > 0
}

// DropAssumedInArgs clears inArgs where a manifest only may need it, because the Secret's keys are not in the files.
// The set is then what releases before 0.3.0 produced. It reports whether the definition has such entries.
func (d *Definition) DropAssumedInArgs() bool {
	set, ok := d.Object.(*spec.StatefulSet)
	if !ok {
		return false
	}
	for _, e := range (spec.Template{Init: set.Spec.Init, Processes: set.Spec.Processes}).Execs() {
		for i, v := range e.Env {
			if d.assumedInArgs[v.FromDir] {
				e.Env[i].InArgs = false
			}
		}
	}
	return len(d.assumedInArgs) > 0
}
