package definition

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"supd/supervisor/core/template"
)

// inputs returns the evaluator of this file's variables and of the files that it includes.
func (p *parser) inputs() *template.Inputs {
	if p.evaluator == nil {
		p.evaluator = &template.Inputs{Budget: p.work, Variable: p.variableValue, File: p.include}
	}
	return p.evaluator
}

// needsInputs reports whether an expression is evaluated while the file is read. A template is, only if it uses a variable
// or a file. Any other field also accepts function calls.
func (h *hclFile) needsInputs(e hclsyntax.Expression, isTemplate bool) bool {
	src := e.Range().SliceBytes(h.src)
	h.work.Spend(template.Work(len(src)))
	if !bytes.Contains(src, []byte("var")) && !bytes.Contains(src, []byte("file")) && (isTemplate || !bytes.Contains(src, []byte("("))) {
		return false
	}
	u := h.inputs().Usage(e)
	return u.Inputs || (u.Calls && !isTemplate)
}

// withInputs is expr for an expression that needsInputs.
func (h *hclFile) withInputs(e hclsyntax.Expression, t reflect.Type, tmpl bool, n *node) *node {
	u := h.inputs().Usage(e)
	if err := h.inputs().Check(u); err != nil {
		return h.fail(n, err)
	}

	isTemplate := tmpl && !isComposite(t)
	switch x := e.(type) {
	case *hclsyntax.TemplateExpr, *hclsyntax.TemplateWrapExpr:
		if isTemplate {
			return h.bind(e, n)
		}
	case *hclsyntax.ConditionalExpr:
		if h.inputs().Usage(x.Condition).Other == "" {
			branch, err := h.inputs().Branch(x)
			if err != nil {
				return h.fail(n, err)
			}
			return h.expr(branch, t, tmpl, n.path)
		}
	case *hclsyntax.FunctionCallExpr:
		if x.Name == "concat" && t.Kind() == reflect.Slice && !x.ExpandFinal {
			return h.combined(x, list, t, tmpl, n)
		}
		if x.Name == "merge" && (t.Kind() == reflect.Map || t == typeEnv) && !x.ExpandFinal {
			return h.combined(x, object, t, tmpl, n)
		}
	}

	switch {
	case u.Other == "":
		v, err := h.evaluate(e)
		if err != nil {
			return h.fail(n, err)
		}
		return h.expr(h.literalOf(v, e.Range()), t, tmpl, n.path)
	case isTemplate:
		return h.bind(e, n)
	case isComposite(t):
		return h.fail(n, fmt.Errorf("a computed list or object cannot refer to %q. Write the items that use templates in a literal list or object, "+
			"and add the other items with concat or merge", u.Other))
	}
	return h.fail(n, fmt.Errorf("cannot refer to %q, because this field does not support templates. "+
		"It accepts constants, variables (var.NAME) and functions", u.Other))
}

func (h *hclFile) fail(n *node, err error) *node {
	h.errorf(n, "%v", err)
	n.kind, n.broken = null, true
	return n
}

// bind is template, with the inputs replaced by their values.
func (h *hclFile) bind(e hclsyntax.Expression, n *node) *node {
	errs := len(h.diags)
	if h.template(e, n); len(h.diags) > errs {
		return n
	}
	var err error
	if n.text, err = h.inputs().Bind(n.text); err != nil {
		return h.fail(n, err)
	}
	return n
}

// combined applies concat or merge to nodes instead of values, so that the items can be templates and keep their order.
func (h *hclFile) combined(call *hclsyntax.FunctionCallExpr, k kind, t reflect.Type, tmpl bool, n *node) *node {
	n.kind = k
	for _, arg := range call.Args {
		part := h.expr(arg, t, tmpl, n.path)
		if part.broken || (part.kind != null && !h.want(part, k)) {
			n.broken = true
			continue
		}
		n.spend(template.Work(len(part.items)) * lookupWork)
		n.items = append(n.items, part.items...)
		for _, e := range part.keys {
			n.set(e.key, e.val)
		}
	}
	return n
}

// evaluate returns the value of an expression that uses nothing but inputs. Its quoted strings keep their exact bytes.
func (h *hclFile) evaluate(e hclsyntax.Expression) (cty.Value, error) {
	if other := h.inputs().Usage(e).Other; other != "" {
		return cty.NilVal, fmt.Errorf("unknown name %q. If it is text, put it in quotes", other)
	}
	_ = hclsyntax.VisitAll(e, func(n hclsyntax.Node) hcl.Diagnostics { // the visitor returns no diagnostics
		if quoted, ok := n.(*hclsyntax.TemplateExpr); ok {
			if s, ok := h.verbatim(quoted); ok && utf8.RuneCountInString(s) < len(s) {
				quoted.Parts = []hclsyntax.Expression{&hclsyntax.LiteralValueExpr{Val: template.String(s), SrcRange: quoted.SrcRange}}
			}
		}
		return nil
	})
	return h.inputs().Value(e)
}

// computed is a string, number, boolean or null that was evaluated. Unlike a literal, it has no source text.
type computed struct{ *hclsyntax.LiteralValueExpr }

// literalOf returns a value as an expression at r, so that it is read like a list or object in the file.
func (h *hclFile) literalOf(v cty.Value, r hcl.Range) hclsyntax.Expression {
	h.work.Spend(2 * nodeWork)
	switch t := v.Type(); {
	case v.IsNull() || t.IsPrimitiveType():
		return computed{&hclsyntax.LiteralValueExpr{Val: v, SrcRange: r}}
	case t.IsMapType() || t.IsObjectType():
		out := &hclsyntax.ObjectConsExpr{SrcRange: r}
		for key, item := range v.Elements() {
			out.Items = append(out.Items, hclsyntax.ObjectConsItem{KeyExpr: h.literalOf(key, r), ValueExpr: h.literalOf(item, r)})
		}
		return out
	}
	out := &hclsyntax.TupleConsExpr{SrcRange: r}
	for _, item := range v.Elements() {
		out.Exprs = append(out.Exprs, h.literalOf(item, r))
	}
	return out
}

var integerText = regexp.MustCompile(`^-?[0-9]+$`)

// computedScalar fills n from a computed value, which it converts to the field's type if possible. The value is never
// interpreted as a template.
func (h *hclFile) computedScalar(v cty.Value, t reflect.Type, tmpl bool, n *node) *node {
	if v.IsNull() {
		return n
	}
	text, err := template.Text(v)
	if err != nil {
		return h.fail(n, errors.New("the value is infinite because of a division by zero"))
	}

	n.kind, n.text = kindOf(v.Type()), text
	switch k := t.Kind(); {
	case k == reflect.String && tmpl:
		n.kind, n.text = str, h.inputs().Escape(text)
	case k == reflect.String && !reflect.PointerTo(t).Implements(typeUnmarshaler):
		n.kind = str
	case k == reflect.Bool && (text == "true" || text == "false"):
		n.kind = boolean
	case k != reflect.String && integerText.MatchString(text):
		n.kind = number
	}
	return n
}

// computedKey returns an object key that is computed or needsInputs.
func (h *hclFile) computedKey(e hclsyntax.Expression) (string, error) {
	if c, ok := e.(computed); ok {
		return template.Text(c.Val)
	}
	v, err := h.evaluate(e)
	if err != nil {
		return "", err
	}
	if v.IsNull() || v.Type() != cty.String {
		return "", errKey
	}
	return template.Text(v)
}

// kindOf returns the kind of node that holds values of a type.
func kindOf(t cty.Type) kind {
	switch {
	case t == cty.String:
		return str
	case t == cty.Number:
		return number
	case t == cty.Bool:
		return boolean
	case t.IsMapType() || t.IsObjectType():
		return object
	}
	return list
}
