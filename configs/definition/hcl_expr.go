package definition

import (
	"errors"
	"reflect"
	"sort"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"supd/supervisor/core/template"
	"supd/supervisor/spec"
)

// expr turns an expression into a node for a field of type t. Strings in a template field keep their source text.
// Everything else must be a constant, or depend only on variables and files.
func (h *hclFile) expr(e hclsyntax.Expression, t reflect.Type, tmpl bool, at string) *node {
	t = elem(t)
	if par, ok := e.(*hclsyntax.ParenthesesExpr); ok {
		return h.expr(par.Expression, t, tmpl, at)
	}

	n := h.node(e.Range(), at)
	switch x := e.(type) {
	case *hclsyntax.ObjectConsExpr:
		n.kind = object
		h.object(x, t, tmpl, n)
		return n
	case *hclsyntax.TupleConsExpr:
		n.kind = list
		et := t
		if t.Kind() == reflect.Slice {
			et = t.Elem()
		}
		for i, item := range x.Exprs {
			n.items = append(n.items, h.expr(item, et, tmpl, path(at, i)))
		}
		return n
	case computed:
		return h.computedScalar(x.Val, t, tmpl, n)
	}

	switch {
	case h.needsInputs(e, tmpl && !isComposite(t)):
		return h.withInputs(e, t, tmpl, n)
	case isComposite(t):
		return h.composite(e, t, n)
	case tmpl:
		return h.template(e, n)
	case t == reflect.TypeFor[spec.IntOrString]() && n.key() == "port" && portIn(e) != "":
		h.errorf(n, "this field takes the name or number of a port, not a template. Write it as: port = %q", portIn(e))
		n.broken = true
		return n
	}
	return h.literal(e, n)
}

// portIn returns NAME if an expression refers to port.NAME, and otherwise "".
func portIn(e hclsyntax.Expression) string {
	for _, v := range e.Variables() {
		if last, ok := v[len(v)-1].(hcl.TraverseAttr); ok && v.RootName() == "port" {
			return last.Name
		}
	}
	return ""
}

// isComposite reports whether a field of type t needs a list or an object.
func isComposite(t reflect.Type) bool {
	return t.Kind() == reflect.Slice || t.Kind() == reflect.Map || (t.Kind() == reflect.Struct && t.PkgPath() != "time")
}

// composite handles a field that needs a list or an object, where the expression is not a literal of either.
func (h *hclFile) composite(e hclsyntax.Expression, t reflect.Type, n *node) *node {
	if s, ok := h.verbatim(e); ok {
		n.kind, n.text = str, s
		return n
	}
	if v, diags := template.Constant(e, h.work); !diags.HasErrors() {
		return h.value(v, e.Range(), n)
	}
	h.errorf(n, "expected a literal list or object. Templates are allowed only in the strings inside a list or object. Write it as: %s",
		shape{n}.value(t, camel(n.key())))
	n.kind, n.broken = null, true
	return n
}

// object fills n from an object expression for a field of type t.
func (h *hclFile) object(x *hclsyntax.ObjectConsExpr, t reflect.Type, tmpl bool, n *node) {
	for _, item := range x.Items {
		name, err := h.key(item.KeyExpr)
		at := h.node(item.KeyExpr.Range(), join(n.path, name))
		switch {
		case err != nil:
			h.errorf(n, "%v", err)
		case t == typeEnv:
			h.put(n, name, at, h.expr(item.ValueExpr, reflect.TypeFor[string](), true, at.path))
		case t.Kind() == reflect.Map:
			h.put(n, name, at, h.expr(item.ValueExpr, t.Elem(), tmpl, at.path))
		case t.Kind() == reflect.Struct:
			h.attribute(name, at, item.ValueExpr, t, n, false)
		default:
			// The field does not accept an object, which the decoder reports.
			h.put(n, name, at, h.node(item.ValueExpr.Range(), at.path))
		}
	}
}

var errKey = errors.New("object keys must be identifiers or strings")

func (h *hclFile) key(e hclsyntax.Expression) (string, error) {
	if w := hcl.ExprAsKeyword(e); w != "" {
		return w, nil
	}
	if _, ok := e.(computed); ok || h.needsInputs(e, false) {
		return h.computedKey(e)
	}
	v, diags := template.Constant(e, h.work)
	if diags.HasErrors() || v.IsNull() || !v.IsKnown() || v.Type() != cty.String {
		return "", errKey
	}
	return v.AsString(), nil
}

// literal evaluates a constant.
func (h *hclFile) literal(e hclsyntax.Expression, n *node) *node {
	if s, ok := h.verbatim(e); ok {
		n.kind, n.text = str, s
		return n
	}
	v, diags := template.Constant(e, h.work)
	if word := hcl.ExprAsKeyword(e); diags.HasErrors() && word != "" {
		h.errorf(n, "%s is not a value. Write a string in quotes (%q), a number in digits, and a boolean as true or false", word, word)
		n.broken = true
		return n
	}
	if diags.HasErrors() {
		h.errorf(n, "expected a constant value, because this field does not support templates. For a literal ${, write $${")
		n.broken = true
		return n
	}
	return h.value(v, e.Range(), n)
}

// value fills n from the value of the expression at r.
func (h *hclFile) value(v cty.Value, r hcl.Range, n *node) *node {
	switch {
	case v.IsNull():
	case v.Type() == cty.String:
		n.kind, n.text = str, v.AsString()
	case v.Type() == cty.Bool:
		n.kind, n.text = boolean, strconv.FormatBool(v.True())
	case v.Type() == cty.Number:
		n.kind, n.text = number, v.AsBigFloat().Text('f', -1)
		if src := strings.TrimSpace(string(r.SliceBytes(h.src))); octalText.MatchString(src) {
			n.text = src // keep the leading zeros of a file mode
		}
	default:
		h.errorf(n, "expected a string, number or boolean, got %s", v.Type().FriendlyName())
		n.broken = true
	}
	return n
}

// verbatim returns the value of a quoted string without interpolations, exactly as written. Evaluating the string would
// normalize its Unicode.
func (h *hclFile) verbatim(e hclsyntax.Expression) (string, bool) {
	if _, ok := e.(*hclsyntax.TemplateExpr); !ok {
		return "", false
	}
	toks := h.between(e.Range())
	if len(toks) < 2 || toks[0].Type != hclsyntax.TokenOQuote {
		return "", false
	}

	var b strings.Builder
	for _, t := range toks[1 : len(toks)-1] {
		if t.Type != hclsyntax.TokenQuotedLit {
			return "", false
		}
		s, diags := hclsyntax.ParseStringLiteralToken(t)
		if diags.HasErrors() {
			return "", false
		}
		b.WriteString(s)
	}
	return b.String(), true
}

// template converts an expression into a string node that holds HCL template source.
func (h *hclFile) template(e hclsyntax.Expression, n *node) *node {
	var text string
	switch x := e.(type) {
	case *hclsyntax.TemplateExpr, *hclsyntax.TemplateWrapExpr:
		var ok bool
		if text, ok = h.quoted(e.Range(), n); !ok {
			n.broken = true
			return n
		}
	case *hclsyntax.LiteralValueExpr:
		return h.literal(e, n)
	case *hclsyntax.ForExpr:
		h.errorf(n, "expected a string, got a list. Write out the items, or combine them into one string with join(\" \", ...)")
		n.broken = true
		return n
	case *hclsyntax.ScopeTraversalExpr:
		n.unquoted = string(x.Range().SliceBytes(h.src))
		text = "${" + n.unquoted + "}"
	default:
		text = "${" + string(x.Range().SliceBytes(h.src)) + "}"
	}

	n.kind, n.text = str, text
	if !strings.Contains(text, "${") && !strings.Contains(text, "%{") {
		return n
	}

	// The file already passed the token limit, and the parser reports the errors.
	tokens, _, _ := template.Lex(hclsyntax.LexTemplate, []byte(text), hcl.InitialPos, h.work)
	h.work.SpendOnParsing(tokens)
	if _, diags := hclsyntax.ParseTemplate([]byte(text), h.file, hcl.InitialPos); diags.HasErrors() {
		h.errorf(n, "cannot convert the expression to a template (%s). Write it as a single quoted string", diags[0].Summary)
	}
	return n
}

// quoted returns the template text of a quoted string or heredoc.
func (h *hclFile) quoted(r hcl.Range, n *node) (string, bool) {
	toks := h.between(r)
	if len(toks) < 2 {
		h.errorf(n, "expected a string")
		return "", false
	}
	open, toks := toks[0], toks[1:]
	if open.Type == hclsyntax.TokenOHeredoc {
		flush := strings.HasPrefix(string(open.Bytes), "<<-")
		return heredocText(h.src, toks, flush), true
	}

	var b strings.Builder
	depth := 0
	for i, t := range toks {
		depth += sequenceDepth(t.Type)
		switch {
		case depth == 0 && t.Type == hclsyntax.TokenCQuote:
			return b.String(), true
		case depth == 0 && t.Type == hclsyntax.TokenQuotedLit:
			lit, ok := unescape(t)
			if !ok {
				h.errorf(n, "the characters $, %% and { must be written literally, not as \\u escapes")
				return "", false
			}
			b.WriteString(lit)
		default:
			b.Write(t.Bytes)
			if i+1 < len(toks) {
				b.Write(h.src[t.Range.End.Byte:toks[i+1].Range.Start.Byte])
			}
		}
	}
	h.errorf(n, "unterminated string")
	return "", false
}

// sequenceDepth returns how a token changes the nesting depth of ${ } and %{ }.
func sequenceDepth(t hclsyntax.TokenType) int {
	switch t {
	case hclsyntax.TokenTemplateInterp, hclsyntax.TokenTemplateControl:
		return 1
	case hclsyntax.TokenTemplateSeqEnd:
		return -1
	}
	return 0
}

func (h *hclFile) between(r hcl.Range) hclsyntax.Tokens {
	from := sort.Search(len(h.tokens), func(i int) bool { return h.tokens[i].Range.Start.Byte >= r.Start.Byte })
	to := from + sort.Search(len(h.tokens)-from, func(i int) bool { return h.tokens[from+i].Range.End.Byte > r.End.Byte })
	return h.tokens[from:to]
}

// unescape resolves the backslash escapes in a quoted literal. It keeps $${ and %%{, which template text uses too. It
// reports false if an escape could create or change a template sequence.
func unescape(t hclsyntax.Token) (string, bool) {
	raw := string(t.Bytes)
	var b strings.Builder
	for i := 0; i < len(raw); {
		if raw[i] != '\\' {
			b.WriteByte(raw[i])
			i++
			continue
		}

		size := 2
		switch {
		case i+1 < len(raw) && raw[i+1] == 'u':
			size = 6
		case i+1 < len(raw) && raw[i+1] == 'U':
			size = 10
		}
		size = min(size, len(raw)-i)

		piece := t
		piece.Bytes = []byte(raw[i : i+size])
		val, diags := hclsyntax.ParseStringLiteralToken(piece)
		if diags.HasErrors() || val == "$" || val == "%" || val == "{" {
			return "", false
		}
		b.WriteString(val)
		i += size
	}
	return b.String(), true
}
