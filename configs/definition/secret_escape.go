package definition

import (
	"slices"
	"strings"

	"supd/supervisor/core/template"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// defineNative is define for a document that is not the translation of a manifest.
func (p *parser) defineNative(kind string, n *node) {
	p.define(kind, n)

	switch o := p.defs[len(p.defs)-1].Object.(type) {
	case *spec.StatefulSet:
		for _, e := range (spec.Template{Init: o.Spec.Init, Processes: o.Spec.Processes}).Execs() {
			p.keepEscapes(e)
		}
	case *spec.Program:
		p.keepEscapes(spec.Exec{Image: o.Metadata.Name, Command: o.Spec.Command, Args: o.Spec.Args, Env: o.Spec.Env})
	}
}

// keepEscapes rewrites $$(NAME) in the words of e if a node would take e for a manifest's container, and so insert the secret.
func (p *parser) keepEscapes(e spec.Exec) {
	inArgs := xslices.Filter(e.Env, func(v spec.EnvVar) bool { return v.InArgs })
	if len(inArgs) == 0 || !e.ResemblesManifest() {
		return
	}

	escape := func(use string) string {
		name, isEscaped := strings.CutPrefix(strings.TrimSuffix(use, ")"), "$$(")
		provides := func(v spec.EnvVar) bool {
			return v.Name == name || (v.FromDir != "" && strings.HasPrefix(name, v.Prefix) && spec.IsVarName(name))
		}

		p.work.Spend(template.Work(len(inArgs)) * compareWork)
		if !isEscaped || !slices.ContainsFunc(inArgs, provides) {
			return use
		}
		return `${"$"}(` + name + ")"
	}
	for _, words := range [][]string{e.Command, e.Args} {
		for i, word := range words {
			words[i] = anyVariableUse.ReplaceAllStringFunc(word, escape)
		}
	}
}
