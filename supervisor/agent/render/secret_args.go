package render

import (
	"strings"

	"supd/supervisor/core/template"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// literalMark follows the "$(" of an escaped reference while its template is rendered. It is a Unicode noncharacter.
const literalMark = "\U0001FFFE"

// secretArgs renders arguments, and replaces their $(NAME) references to secrets with the keeper's placeholders.
// A reference is literal text if it is written as $$(NAME) or ${"$"}(NAME).
type secretArgs struct{ inSource, inResult *strings.Replacer }

// newSecretArgs takes a program as it is defined, and the variables that it has on this node.
func newSecretArgs(defined spec.Exec, env spec.Env, f *template.Facts) secretArgs {
	native := !defined.ResemblesManifest()

	var inSource, inResult []string
	for _, v := range env {
		if !v.InArgs || !f.Secret[v.Name] {
			continue
		}
		plain, marked := "("+v.Name+")", "("+literalMark+v.Name+")"
		inSource = append(inSource, `$"}`+plain, `$"}`+marked)
		inResult = append(inResult, marked, plain, "$"+plain, keeper.SecretArg(v.Name))
		if native {
			inResult = append(inResult, "$$$"+plain, "$"+keeper.SecretArg(v.Name), "$$"+plain, "$"+plain)
		}
	}
	return secretArgs{strings.NewReplacer(inSource...), strings.NewReplacer(inResult...)}
}

// render renders the word at an index of a command. The program's name gets no secret, because errors quote it.
func (a secretArgs) render(index int, source string, f *template.Facts) (string, error) {
	if index == 0 {
		return template.Render(source, f)
	}
	text, err := template.Render(a.inSource.Replace(source), f)
	return a.inResult.Replace(text), err
}
