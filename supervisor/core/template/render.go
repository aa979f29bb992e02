package template

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
	"github.com/zclconf/go-cty/cty/function"
)

// Limits on one template, so that no definition can exhaust a daemon's resources.
const (
	MaxSource = 1 << 20 // bytes
	MaxTokens = 5000    // between the delimiters
)

// Error is a one-line explanation of why a template could not be parsed or rendered.
type Error struct {
	// Line and Column are the position within the template, starting at 1. They are 0 if unknown.
	Line, Column int
	Message      string
	// Unknown means that the template uses a name that does not exist. Unlike other errors, this never depends on the facts.
	Unknown bool
}

func (e *Error) Error() string {
	if e.Line == 0 || (e.Line == 1 && e.Column == 1) {
		return e.Message
	}
	return fmt.Sprintf("%s (at line %d, column %d of the template)", e.Message, e.Line, e.Column)
}

// errTooMuchWork is the error of templates that exhaust their budget.
var errTooMuchWork = &Error{Message: "the templates of this member need too much time or memory. " +
	"Use fewer nested loops and shorter strings, or generate the data in an init step"}

// Render renders one template. Text without template markers is returned byte for byte, and any other text must be UTF-8.
// Functions receive their arguments in Unicode normal form C. A number or boolean result is converted to text, and a list
// or object is an error.
func Render(src string, f *Facts) (text string, err error) {
	if plain(src) {
		return src, nil
	}
	s := f.currentSession()
	if !s.budget.Run(func() { text, err = s.render(src, f) }) {
		return "", errTooMuchWork
	}
	return text, err
}

// session is what the templates of one member share while they are rendered.
type session struct {
	budget *Budget // nil after the session has ended
	parsed map[string]*parsed
	roots  map[string]cty.Value // caches the roots that are the same for all templates
}

func newSession(work Work, known map[string]*parsed) *session {
	return &session{budget: &Budget{left: work}, parsed: known, roots: map[string]cty.Value{}}
}

// ShareBudget makes all templates that are rendered with f, or with facts derived from it, share one budget until end
// is called. Meanwhile only one goroutine may use the facts. At other times each template has its own budget.
func (f *Facts) ShareBudget() (end func()) {
	s := newSession(nodeWork, map[string]*parsed{})
	f.session = s
	return func() { *s = session{} }
}

func (f *Facts) currentSession() *session {
	if f.session != nil && f.session.budget != nil {
		return f.session
	}
	return newSession(nodeWork, map[string]*parsed{})
}

func (s *session) render(src string, f *Facts) (string, error) {
	s.budget.Spend(Work(len(src)))
	p := s.parsed[src]
	if p == nil {
		var err error
		if p, err = parse(src, s.budget); err != nil {
			return "", err
		}
		s.parsed[src] = p
	}
	return p.render(f, s)
}

// root returns the value of a name that a template may begin with.
func (s *session) root(name string, f *Facts) cty.Value {
	v, ok := s.roots[name]
	if ok {
		return v
	}

	s.budget.Spend(rootWork(name, f))
	v = roots[name](f)
	cacheable := !slices.Contains([]string{"env", "leaver", "volume", "artifact", "node"}, name)
	if cacheable {
		s.roots[name] = v
	}
	return v
}

// plain reports whether src contains no template markers.
func plain(src string) bool { return !strings.Contains(src, "${") && !strings.Contains(src, "%{") }

// parsed is a template that was parsed and names only known roots.
type parsed struct {
	text      string // the value, if there is no expr
	expr      hclsyntax.Expression
	onlyNames bool
	uses      []string // roots
	functions map[string]function.Function
	meter     *meter
}

func parse(src string, b *Budget) (*parsed, error) {
	if len(src) > MaxSource {
		return nil, &Error{Message: fmt.Sprintf("the template is too large (%d bytes, maximum %d)", len(src), MaxSource)}
	}
	if text, ok := onlySimpleEscapes(src); ok {
		return &parsed{text: text}, nil
	}

	tokens, err := bound(blankReturns(src), b)
	if err != nil {
		return nil, err
	}
	if text, ok := onlyText(tokens, src); ok {
		return &parsed{text: text}, nil
	}

	expr, _, err := parseTokens(tokens, src, b)
	if err != nil {
		return nil, err
	}
	p := &parsed{onlyNames: onlyNames(expr), meter: &meter{}}
	for _, tr := range expr.Variables() {
		root := tr.RootName()
		if _, ok := roots[root]; !ok {
			pos := tr.SourceRange().Start
			return nil, &Error{Line: pos.Line, Column: pos.Column, Unknown: true, Message: unknownVariable(root)}
		}
		if !slices.Contains(p.uses, root) {
			p.uses = append(p.uses, root)
		}
	}

	p.functions = p.meter.meteredFunctions(calls(expr))
	p.expr = p.meter.wrap(expr, printed, 0)
	return p, nil
}

// parseTokens parses a template that bound has accepted. The ranges in the tree refer to carried.
func parseTokens(tokens hclsyntax.Tokens, src string, b *Budget) (_ hclsyntax.Expression, carried string, _ error) {
	b.Spend(Work(len(tokens))*operatorWork + 4*textWork(src))
	b.SpendOnParsing(tokens)
	carried = carryText(tokens, src)
	expr, diags := hclsyntax.ParseTemplate([]byte(carried), "", hcl.InitialPos)
	if diags.HasErrors() {
		return nil, "", fromDiagnostics(diags, nil)
	}
	return expr, carried, nil
}

// calls returns the names of the functions that an expression calls.
func calls(expr hclsyntax.Expression) (names []string) {
	_ = hclsyntax.VisitAll(expr, func(n hclsyntax.Node) hcl.Diagnostics { // the visitor returns no diagnostics
		if call, ok := n.(*hclsyntax.FunctionCallExpr); ok && !slices.Contains(names, call.Name) {
			names = append(names, call.Name)
		}
		return nil
	})
	return names
}

// bound rejects templates that are too large for the recursive parser and evaluator, and numbers so large that printing
// them would exhaust memory.
func bound(src []byte, b *Budget) (hclsyntax.Tokens, error) {
	tokens, diags, whole := Lex(hclsyntax.LexTemplate, src, hcl.InitialPos, b)
	if !whole {
		b.Spend(b.left + 1)
	}
	if diags.HasErrors() {
		return nil, fromDiagnostics(diags, nil)
	}

	count := 0
	for _, t := range tokens {
		switch t.Type {
		case hclsyntax.TokenStringLit, hclsyntax.TokenQuotedLit, hclsyntax.TokenEOF:
			continue
		case hclsyntax.TokenNumberLit:
			_, exp, found := strings.Cut(strings.ToLower(string(t.Bytes)), "e")
			if (found && len(strings.TrimLeft(exp, "+-0")) > 3) || len(t.Bytes) > 400 {
				return nil, &Error{Line: t.Range.Start.Line, Column: t.Range.Start.Column, Message: "the number is too large"}
			}
		}
		if count++; count > MaxTokens {
			return nil, &Error{Message: fmt.Sprintf("the template is too complex (its expressions have more than %d tokens)", MaxTokens)}
		}
	}
	return tokens, nil
}

func (p *parsed) render(f *Facts, s *session) (string, error) {
	if p.expr == nil {
		return p.text, nil
	}
	if p.onlyNames {
		f = f.carried(p.uses)
	}
	vars := make(map[string]cty.Value, len(p.uses))
	for _, r := range p.uses {
		vars[r] = s.root(r, f)
	}
	p.meter.budget = s.budget
	val, diags := p.expr.Value(&hcl.EvalContext{Variables: vars, Functions: p.functions})
	if diags.HasErrors() {
		return "", fromDiagnostics(diags, f)
	}
	return Text(val)
}

// Text converts the result of a template to text.
func Text(val cty.Value) (string, error) {
	switch {
	case val.IsNull():
		return "", &Error{Message: "the template must produce a string, but the result is null"}
	case !val.IsWhollyKnown():
		return "", &Error{Message: "the result of the template cannot be determined"}
	}

	switch t := val.Type(); {
	case t == cty.Number && val.AsBigFloat().IsInf():
		return "", &Error{Message: "the result of the template is infinite because of a division by zero"}
	case t.IsPrimitiveType():
		text, err := convert.Convert(val, cty.String)
		if err != nil {
			return "", &Error{Message: "cannot convert the result of the template to a string: " + err.Error()}
		}
		return restore(text.AsString()), nil
	default:
		return "", &Error{Message: fmt.Sprintf(
			"the template must produce a string, but the result has type %s. Convert it with join or jsonencode", t.FriendlyName())}
	}
}
