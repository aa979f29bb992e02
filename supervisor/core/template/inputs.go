package template

import (
	"errors"
	"maps"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
	"github.com/zclconf/go-cty/cty/function"
)

// The names through which an expression reads its inputs. Render knows neither, so no daemon evaluates them.
const (
	variableRoot = "var"
	fileFunction = "file"
)

// Inputs evaluates the parts of an HCL definition that depend on var.NAME and file(PATH), before the definition is sent to
// the cluster. Its methods must be called within Budget.Run, and those that evaluate an expression change its subexpressions.
type Inputs struct {
	Budget *Budget
	// Variable returns the value of var.NAME. Strings in it come from String.
	Variable func(name string) (cty.Value, error)
	// File returns the content of a file.
	File func(path string) (string, error)

	meter     *meter
	functions map[string]function.Function
}

// String returns a value whose Text is exactly s. A plain cty string would be normalized.
func String(s string) cty.Value { return cty.StringVal(carry(s)) }

// Usage describes what an expression refers to.
type Usage struct {
	// Inputs means that it uses a variable or a file.
	Inputs bool
	// Calls means that it calls any function.
	Calls bool
	// Other is a name in it that is not an input, such as member, or "" if there is none.
	Other string

	variables []string // "" for a reference that is not of the form var.NAME
	shadowed  bool     // a loop variable is named var
}

// usageWalker collects a Usage.
type usageWalker struct {
	Usage

	budget *Budget
	locals map[string]int // the number of enclosing loops that define each name
}

func (w *usageWalker) Enter(n hclsyntax.Node) hcl.Diagnostics {
	w.budget.Spend(stepWork)
	switch n := n.(type) {
	case hclsyntax.ChildScope:
		for name := range n.LocalNames {
			w.locals[name]++
		}
		w.shadowed = w.shadowed || w.locals[variableRoot] > 0
	case *hclsyntax.FunctionCallExpr:
		w.Calls, w.Inputs = true, w.Inputs || n.Name == fileFunction
	case *hclsyntax.ScopeTraversalExpr:
		switch root := n.Traversal.RootName(); {
		case w.locals[root] > 0:
		case root != variableRoot:
			w.Other = root
		default:
			attr, _ := n.Traversal[min(1, len(n.Traversal)-1)].(hcl.TraverseAttr)
			w.Inputs, w.variables = true, append(w.variables, attr.Name)
		}
	}
	return nil
}

func (w *usageWalker) Exit(n hclsyntax.Node) hcl.Diagnostics {
	if scope, ok := n.(hclsyntax.ChildScope); ok {
		for name := range scope.LocalNames {
			w.locals[name]--
		}
	}
	return nil
}

// Usage returns what e refers to.
func (in *Inputs) Usage(e hclsyntax.Expression) Usage {
	w := &usageWalker{budget: in.Budget, locals: map[string]int{}}
	_ = hclsyntax.Walk(e, w) // the walker returns no diagnostics
	return w.Usage
}

// Check reports a wrong reference to a variable, even in a branch that the current values do not select.
func (in *Inputs) Check(u Usage) error {
	_, err := in.values(u)
	return err
}

func (in *Inputs) values(u Usage) (map[string]cty.Value, error) {
	if u.Inputs && u.shadowed {
		return nil, errors.New("a loop variable cannot be named var in an expression that uses variables or files. Rename the loop variable")
	}
	values := map[string]cty.Value{}
	for _, name := range u.variables {
		if name == "" {
			return nil, errors.New("invalid reference to a variable: expected var.NAME")
		}
		in.Budget.Spend(2*elementWork + textWork(name))
		v, err := in.Variable(name)
		if err != nil {
			return nil, err
		}
		values[name] = v
	}
	return values, nil
}

// Value evaluates an expression whose Usage has no Other name.
func (in *Inputs) Value(e hclsyntax.Expression) (cty.Value, error) {
	values, err := in.values(in.Usage(e))
	if err != nil {
		return cty.NilVal, err
	}

	if in.meter == nil {
		in.Budget.Spend(Work(len(functions)) * operatorWork)
		in.meter = &meter{in.Budget}
		in.functions = in.meter.meteredFunctions(slices.Collect(maps.Keys(functions)))
		in.functions[fileFunction] = in.fileFunc()
	}

	in.Budget.Spend(callWork)
	ctx := &hcl.EvalContext{Variables: map[string]cty.Value{variableRoot: cty.ObjectVal(values)}, Functions: in.functions}
	v, diags := in.meter.wrap(e, printed, 0).Value(ctx)
	switch {
	case diags.HasErrors():
		return cty.NilVal, evaluationError(diags)
	case !v.IsWhollyKnown():
		return cty.NilVal, errors.New("the value cannot be determined, possibly because a function received null")
	}
	return v, nil
}

// evaluationError returns the first error, without a position, because the caller knows the field.
func evaluationError(diags hcl.Diagnostics) error {
	call, ok := hcl.DiagnosticExtra[hclsyntax.FunctionCallDiagExtra](diags[0])
	if ok && call.CalledFunctionName() == fileFunction && call.FunctionCallError() != nil {
		return call.FunctionCallError()
	}
	return errors.New(fromDiagnostics(diags, nil).Message)
}

func (in *Inputs) fileFunc() function.Function {
	return function.New(&function.Spec{
		Params: []function.Parameter{{Name: "path", Type: cty.String}},
		Type:   function.StaticReturnType(cty.String),
		Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
			text, err := in.File(restore(args[0].AsString()))
			if err != nil {
				return cty.NilVal, err
			}
			in.Budget.Spend(textWork(text))
			return String(text), nil
		},
	})
}

// Branch returns the result that a conditional selects. Its condition must have no Other name.
func (in *Inputs) Branch(e *hclsyntax.ConditionalExpr) (hclsyntax.Expression, error) {
	v, err := in.Value(e.Condition)
	if err != nil {
		return nil, err
	}
	if v, err = convert.Convert(v, cty.Bool); err != nil || v.IsNull() {
		return nil, errors.New("the condition must be true or false")
	}
	if v.True() {
		return e.TrueResult, nil
	}
	return e.FalseResult, nil
}
