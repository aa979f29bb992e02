package template

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"supd/supervisor/spec"
)

// Bind replaces the variables and files in a template with their values, and keeps what only the member's node can evaluate.
// The result becomes part of a revision, so a change in how it is spelled would restart members at the next apply.
func (in *Inputs) Bind(src string) (string, error) {
	tokens, err := bound(blankReturns(src), in.Budget)
	if err != nil {
		return "", err
	}
	expr, carried, err := parseTokens(tokens, src, in.Budget)
	if err != nil {
		return "", err
	}
	b := &binder{Inputs: in, src: carried}
	b.part(expr)
	return b.out.String() + in.Escape(b.text.String()), b.err
}

// Escape is spec.EscapeTemplate with a charge to the budget.
func (in *Inputs) Escape(text string) string {
	in.Budget.Spend(Bytes(len(text)) + Work(strings.Count(text, "{"))*iterationWork)
	return spec.EscapeTemplate(text)
}

// binder writes a template again from its syntax tree, in which HCL has already applied escapes and ~ markers.
type binder struct {
	*Inputs

	src  string
	out  strings.Builder
	text strings.Builder // literal text that follows out. It is escaped as a whole, because two values may form a ${
	err  error           // the first one
}

// part writes an expression whose value becomes text.
func (b *binder) part(e hclsyntax.Expression) {
	switch e := e.(type) {
	case *hclsyntax.TemplateExpr:
		for _, p := range e.Parts {
			b.part(p)
		}
	case *hclsyntax.TemplateWrapExpr:
		b.part(e.Wrapped)
	case *hclsyntax.ParenthesesExpr:
		b.part(e.Expression)
	case *hclsyntax.LiteralValueExpr:
		b.text.WriteString(b.textOf(e.Val))
	case *hclsyntax.ConditionalExpr:
		b.conditional(e)
	default:
		if b.isInput(e) {
			b.text.WriteString(b.textOf(b.evaluate(e)))
		} else if join, ok := e.(*hclsyntax.TemplateJoinExpr); ok {
			b.loop(join.Tuple.(*hclsyntax.ForExpr))
		} else {
			b.sequence("${" + b.source(e) + "}")
		}
	}
}

func (b *binder) conditional(e *hclsyntax.ConditionalExpr) {
	switch {
	case b.Usage(e.Condition).Other == "":
		branch, err := b.Branch(e)
		if b.err = cmp.Or(b.err, err); err == nil {
			b.part(branch)
		}
	case b.src[e.SrcRange.Start.Byte] == '%':
		b.sequence("%{ if " + b.source(e.Condition) + " }")
		b.part(e.TrueResult)
		if r := e.FalseResult.Range(); !r.Empty() {
			b.sequence("%{ else }")
			b.part(e.FalseResult)
		}
		b.sequence("%{ endif }")
	default:
		b.sequence("${" + b.source(e) + "}")
	}
}

func (b *binder) loop(e *hclsyntax.ForExpr) {
	names := strings.TrimPrefix(e.KeyVar+", "+e.ValVar, ", ")
	b.sequence("%{ for " + names + " in " + b.source(e.CollExpr) + " }")
	b.part(e.ValExpr)
	b.sequence("%{ endfor }")
}

// sequence writes an interpolation or a directive. A $ or % directly before it would escape it.
func (b *binder) sequence(s string) {
	all := b.text.String()
	text := strings.TrimRight(all, "$%")
	b.text.Reset()
	b.out.WriteString(b.Escape(text))
	if marks := all[len(text):]; marks != "" {
		b.out.WriteString(`${"` + marks + `"}`)
	}
	b.out.WriteString(s)
}

// isInput reports whether e depends on inputs and on nothing else.
func (b *binder) isInput(e hclsyntax.Expression) bool {
	u := b.Usage(e)
	return u.Inputs && u.Other == ""
}

// source returns the source of an expression, with literals in place of the references and calls that are inputs.
func (b *binder) source(e hclsyntax.Expression) string {
	var inputs []hclsyntax.Expression
	done := 0
	_ = hclsyntax.VisitAll(e, func(n hclsyntax.Node) hcl.Diagnostics { // in source order, and the visitor returns no diagnostics
		switch n.(type) {
		case *hclsyntax.ScopeTraversalExpr, *hclsyntax.FunctionCallExpr:
			if x := n.(hclsyntax.Expression); x.Range().Start.Byte >= done && b.isInput(x) {
				inputs, done = append(inputs, x), x.Range().End.Byte
			}
		}
		return nil
	})

	var out strings.Builder
	whole := e.Range()
	done = whole.Start.Byte
	for _, x := range inputs {
		r := x.Range()
		if r.Start.Byte < done || r.End.Byte > whole.End.Byte {
			b.err = cmp.Or(b.err, errors.New("cannot substitute the variables in this expression. Put it in parentheses"))
			return ""
		}
		out.WriteString(restore(b.src[done:r.Start.Byte]))
		b.literal(&out, b.evaluate(x))
		done = r.End.Byte
	}
	return out.String() + restore(b.src[done:whole.End.Byte])
}

func (b *binder) evaluate(e hclsyntax.Expression) cty.Value {
	v, err := b.Value(e)
	if b.err = cmp.Or(b.err, err); err != nil {
		return cty.StringVal("")
	}
	return v
}

func (b *binder) textOf(v cty.Value) string {
	b.Budget.Spend(scalarWork(v, printed))
	text, err := Text(v)
	b.err = cmp.Or(b.err, err)
	return text
}

var quoting = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`, "\t", `\t`)

// literal writes an expression that has the value v.
func (b *binder) literal(out *strings.Builder, v cty.Value) {
	switch t := v.Type(); {
	case v.IsNull():
		out.WriteString("null")
	case t == cty.String:
		fmt.Fprintf(out, `"%s"`, b.Escape(quoting.Replace(b.textOf(v))))
	case t == cty.Number && v.AsBigFloat().Sign() < 0:
		fmt.Fprintf(out, "(%s)", b.textOf(v))
	case t.IsPrimitiveType():
		out.WriteString(b.textOf(v))
	default:
		named, brackets := t.IsMapType() || t.IsObjectType(), "[]"
		if named {
			brackets = "{}"
		}
		out.WriteString(brackets[:1])
		separator := ""
		for key, item := range v.Elements() {
			out.WriteString(separator)
			separator = ", "
			if named {
				b.literal(out, key)
				out.WriteString(" = ")
			}
			b.literal(out, item)
		}
		out.WriteString(brackets[1:])
	}
}
