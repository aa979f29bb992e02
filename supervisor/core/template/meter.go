package template

import (
	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// The fixed costs of evaluating an expression.
const (
	stepWork       Work = 150
	iterationWork  Work = 1000
	operatorWork   Work = 2000
	callWork       Work = 4000
	diagnosticWork Work = 5000
	scopeWork      Work = 30 // for each enclosing loop, through which a variable is looked up
)

// A use describes what an expression does with the value of a subexpression, which determines the cost of that value.
type use int

const (
	passed    use = iota // it is passed on, indexed or iterated, in constant time for each step
	stored               // it becomes part of a collection
	printed              // it may be converted to text
	computed             // it may be converted to a number or to text
	unified              // it is converted to a type that it has in common with other values
	listed               // it is converted to a list of strings
	formatted            // it is an argument that a function may convert in any of these ways
)

// meter charges the evaluation of one syntax tree to a budget, which may differ from one evaluation to the next.
type meter struct{ budget *Budget }

// metered is an expression that pays for its value before its parent can use it.
type metered struct {
	hclsyntax.Expression

	meter *meter
	use   use
	fixed Work
}

func (m *metered) Value(ctx *hcl.EvalContext) (cty.Value, hcl.Diagnostics) {
	b := m.meter.budget
	b.Spend(m.fixed)
	v, diags := m.Expression.Value(ctx)
	for _, d := range diags {
		b.Spend(diagnosticWork + Bytes(len(d.Detail)))
	}
	if m.use == listed {
		v = asList(v)
	}
	b.spendOn(v, m.use)
	return v, diags
}

// asList turns a tuple of strings into a list. cty would do the same in quadratic time.
func asList(v cty.Value) cty.Value {
	if !v.IsKnown() || v.IsNull() || !v.Type().IsTupleType() || v.LengthInt() == 0 {
		return v
	}
	for _, t := range v.Type().TupleElementTypes() {
		if t != cty.String {
			return v
		}
	}
	return cty.ListVal(v.AsValueSlice())
}

// wrap returns e with every subexpression metered. It changes e. scopes is the number of loops around e.
func (m *meter) wrap(e hclsyntax.Expression, u use, scopes int) *metered {
	out := &metered{Expression: e, meter: m, use: u, fixed: stepWork}
	child := func(c *hclsyntax.Expression, u use) { *c = m.wrap(*c, u, scopes) }
	switch e := e.(type) {
	case *hclsyntax.ScopeTraversalExpr:
		out.fixed += traversalWork(e.Traversal) + Work(scopes)*scopeWork
	case *hclsyntax.RelativeTraversalExpr:
		out.fixed += traversalWork(e.Traversal)
		child(&e.Source, passed)
	case *hclsyntax.ParenthesesExpr:
		child(&e.Expression, passed)
	case *hclsyntax.TemplateWrapExpr:
		child(&e.Wrapped, passed)
	case *hclsyntax.TemplateJoinExpr:
		child(&e.Tuple, printed)
	case *hclsyntax.TemplateExpr:
		out.fixed += iterationWork
		for i := range e.Parts {
			child(&e.Parts[i], printed)
		}
	case *hclsyntax.TupleConsExpr:
		for i := range e.Exprs {
			child(&e.Exprs[i], stored)
		}
	case *hclsyntax.ObjectConsExpr:
		out.fixed += Bytes(700) // two maps
		for i := range e.Items {
			child(&e.Items[i].KeyExpr, printed)
			child(&e.Items[i].ValueExpr, stored)
		}
	case *hclsyntax.ObjectConsKeyExpr:
		if _, name := e.Wrapped.(*hclsyntax.ScopeTraversalExpr); !name && hcl.ExprAsKeyword(e.Wrapped) == "" { // HCL looks at the syntax of these
			child(&e.Wrapped, passed)
		}
	case *hclsyntax.IndexExpr:
		out.fixed += operatorWork
		child(&e.Collection, passed)
		child(&e.Key, computed)
	case *hclsyntax.UnaryOpExpr:
		out.fixed += operatorWork
		child(&e.Val, computed)
	case *hclsyntax.BinaryOpExpr:
		out.fixed += operatorWork
		u := computed
		if e.Op == hclsyntax.OpEqual || e.Op == hclsyntax.OpNotEqual {
			u = printed
		}
		child(&e.LHS, u)
		child(&e.RHS, u)
	case *hclsyntax.ConditionalExpr:
		child(&e.Condition, passed)
		child(&e.TrueResult, unified)
		child(&e.FalseResult, unified)
	case *hclsyntax.SplatExpr:
		child(&e.Source, passed)
		e.Each = m.repeated(e.Each, stored, scopes)
	case *hclsyntax.ForExpr:
		child(&e.CollExpr, passed)
		e.KeyExpr = m.repeated(e.KeyExpr, printed, scopes+1)
		e.ValExpr = m.repeated(e.ValExpr, stored, scopes+1)
		e.CondExpr = m.repeated(e.CondExpr, passed, scopes+1)
	case *hclsyntax.FunctionCallExpr:
		out.fixed += callWork
		if _, known := functions[e.Name]; !known { // HCL compares the name with all others to suggest one
			out.fixed += times(Work(len(functions)), Work(len(e.Name)), 200)
		}
		if e.Name == "length" && len(e.Args) == 1 && !e.ExpandFinal {
			child(&e.Args[0], passed)
			out.Expression, out.fixed = quickLength{e, m}, out.fixed+Work(scopes)*scopeWork
			break
		}
		for i := range e.Args {
			child(&e.Args[i], argumentUse(e, i))
		}
	}
	return out
}

// quickLength is a call of length that counts a collection in constant time. A call through cty would walk all its
// elements, which makes length(members) in a loop over the members quadratic.
type quickLength struct {
	*hclsyntax.FunctionCallExpr

	meter *meter
}

func (q quickLength) Value(ctx *hcl.EvalContext) (cty.Value, hcl.Diagnostics) {
	v, diags := q.Args[0].Value(ctx)
	t := v.Type()
	isCollection := t.IsTupleType() || t.IsListType() || t.IsMapType()
	if v.IsKnown() && !v.IsNull() && isCollection && hasFunctions(ctx) {
		return number(v.LengthInt()), diags
	}

	q.meter.budget.spendOn(v, stored)
	call := *q.FunctionCallExpr
	call.Args = []hclsyntax.Expression{&hclsyntax.LiteralValueExpr{Val: v, SrcRange: q.Args[0].Range()}}
	length, more := call.Value(ctx)
	return length, append(diags, more...)
}

// hasFunctions is false for the contexts of constant expressions, where a call is an error.
func hasFunctions(ctx *hcl.EvalContext) bool {
	return ctx != nil && (ctx.Functions != nil || hasFunctions(ctx.Parent()))
}

// repeated is wrap for a part of a loop, which may be missing.
func (m *meter) repeated(e hclsyntax.Expression, u use, scopes int) hclsyntax.Expression {
	if e == nil {
		return nil
	}
	out := m.wrap(e, u, scopes)
	out.fixed += iterationWork
	return out
}

func traversalWork(t hcl.Traversal) (w Work) {
	for _, step := range t {
		r := step.SourceRange()
		w += stepWork + Bytes(r.End.Byte-r.Start.Byte)
		if index, ok := step.(hcl.TraverseIndex); ok {
			w += operatorWork + scalarWork(index.Key, computed)
		}
	}
	return w
}

// Constant evaluates an expression that has neither variables nor functions, and charges b for that and for printing
// the result. It changes the subexpressions of e, and must be called within b.Run.
func Constant(e hclsyntax.Expression, b *Budget) (cty.Value, hcl.Diagnostics) {
	return (&meter{b}).wrap(e, printed, 0).Value(nil)
}
