package template

import (
	"io"
	"maps"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
)

// argumentUse returns how a call uses its argument i.
func argumentUse(call *hclsyntax.FunctionCallExpr, i int) use {
	switch call.Name {
	case "keys", "values", "reverse", "flatten":
		if !call.ExpandFinal {
			return stored
		}
	case "concat", "coalesce", "lookup", "merge", "distinct":
		return unified
	case "format", "formatlist", "tonumber":
		return formatted
	case fileFunction:
		return printed
	}

	f, known := functions[call.Name]
	if !known {
		return passed
	}
	param := f.VarParam()
	if params := f.Params(); i < len(params) {
		param = &params[i]
	}

	switch {
	case param == nil:
		return passed
	case call.ExpandFinal && i == len(call.Args)-1:
		return formatted
	case param.Type == cty.Number || (call.Name == "index" && i == 1):
		return computed
	case param.Type.IsListType():
		return listed
	}
	return printed
}

// extraCosts charge for the functions that can do much more than read their arguments. Each is called before its
// function, with known arguments of the right types.
var extraCosts = map[string]func(b *Budget, args []cty.Value){
	"distinct": func(b *Budget, args []cty.Value) {
		for range args[0].LengthInt() {
			b.spendOnAll(args[0], printed, 0)
		}
	},
	"contains": func(b *Budget, args []cty.Value) {
		for range elements(args[0]) {
			b.spendOnAll(args[1], printed, 0)
		}
	},
	"format":     func(b *Budget, args []cty.Value) { b.spendOnFormat(args, 1) },
	"formatlist": func(b *Budget, args []cty.Value) { b.spendOnFormat(args, longest(args)) },
	"indent": func(b *Budget, args []cty.Value) {
		spaces, _ := args[0].AsBigFloat().Int64() // an inexact number is refused by the function
		b.Spend(times(Work(max(spaces, 0)), Work(strings.Count(args[1].AsString(), "\n")+1), 2*ByteWork))
	},
	"join": func(b *Budget, args []cty.Value) {
		for _, list := range args[1:] {
			b.Spend(times(Work(list.LengthInt()), textWork(args[0].AsString())))
		}
	},
	"jsondecode": func(b *Budget, args []cty.Value) { b.spendOnJSON(args[0].AsString()) },
	"jsonencode": func(b *Budget, args []cty.Value) {
		for range 6 { // a byte may become an escape of six
			b.spendOnAll(args[0], stored, 0)
		}
	},
	"range": func(b *Budget, args []cty.Value) { b.Spend(rangeLength(args) * operatorWork) },
	"regex": func(b *Budget, args []cty.Value) {
		text := Work(len(args[1].AsString()))
		b.Spend(times(b.spendOnPattern(args[0].AsString()), text))
		b.Spend(times(Work(strings.Count(args[0].AsString(), "(")), textWork(args[1].AsString())))
	},
	"regexreplace": func(b *Budget, args []cty.Value) {
		b.spendOnReplacing(args[0].AsString(), args[1].AsString(), args[2].AsString())
	},
	"replace": func(b *Budget, args []cty.Value) {
		b.Spend(times(Work(strings.Count(args[0].AsString(), args[1].AsString())), 20+textWork(args[2].AsString())))
	},
	"split": func(b *Budget, args []cty.Value) {
		b.Spend(times(Work(strings.Count(args[1].AsString(), args[0].AsString())), 3*elementWork))
	},
	"length": spendOnCharacters,
	"strlen": spendOnCharacters,
	"substr": spendOnCharacters,
	"trim": func(b *Budget, args []cty.Value) {
		if cutset := args[1].AsString(); !ascii(cutset) {
			b.Spend(times(Work(len(args[0].AsString())), Work(len(cutset))))
		}
	},
}

// meteredFunctions returns the functions of the given names, which charge their extra costs to the meter's budget.
func (m *meter) meteredFunctions(names []string) map[string]function.Function {
	if slices.ContainsFunc(names, func(name string) bool { _, known := functions[name]; return !known }) {
		names = slices.Collect(maps.Keys(functions)) // HCL suggests one of them
	}
	out := make(map[string]function.Function, len(names))
	for _, name := range names {
		f := functions[name]
		out[name] = f
		if cost := extraCosts[name]; cost != nil {
			out[name] = m.charging(f, cost)
		}
	}
	return out
}

// charging returns f with a charge before each call. cty turns the abort of an exhausted budget into an error of the
// call. The call's own expression then aborts again.
func (m *meter) charging(f function.Function, cost func(*Budget, []cty.Value)) function.Function {
	return function.New(&function.Spec{
		Params:   f.Params(),
		VarParam: f.VarParam(),
		Type: func(args []cty.Value) (cty.Type, error) {
			if slices.ContainsFunc(args, func(a cty.Value) bool { return !a.IsKnown() }) {
				return cty.DynamicPseudoType, nil
			}
			cost(m.budget, args)
			return f.ReturnTypeForValues(args)
		},
		Impl: func(args []cty.Value, t cty.Type) (cty.Value, error) {
			if slices.ContainsFunc(args, func(a cty.Value) bool { return !a.IsKnown() }) {
				return cty.UnknownVal(t), nil
			}
			return f.Call(args)
		},
	})
}

func spendOnCharacters(b *Budget, args []cty.Value) {
	if args[0].Type() == cty.String {
		b.Spend(Work(len(args[0].AsString())) * 100)
	}
}

// elements returns the length of a collection, or 0 for other values.
func elements(v cty.Value) int {
	if v.IsNull() || !v.CanIterateElements() {
		return 0
	}
	return v.LengthInt()
}

func longest(args []cty.Value) int {
	n := 1
	for _, a := range args {
		n = max(n, elements(a))
	}
	return n
}

// rangeLength estimates how many numbers range returns. It returns 1024 at most.
func rangeLength(args []cty.Value) Work {
	bounds := []float64{0, 0, 1}
	for i, a := range args[:min(len(args), 3)] {
		bounds[i], _ = a.AsBigFloat().Float64() // an estimate needs no accuracy
	}
	n := (bounds[1] - bounds[0]) / bounds[2]
	if n = max(n, -n); len(args) < 3 && n < 1024 {
		return Work(n) + 1
	}
	return 1024
}

var formatWidth = regexp.MustCompile(`%[-+ 0#]*(\[\d+\])?(\d*\.)?\d{3}`)

// spendOnFormat charges for the given number of lines. A verb with an index can repeat any argument.
func (b *Budget) spendOnFormat(args []cty.Value, lines int) {
	format := args[0].AsString()
	verbs, widths := Work(strings.Count(format, "%")), Work(len(formatWidth.FindAllStringIndex(format, 10_000)))
	b.Spend(times(Work(lines), textWork(format)+verbs*operatorWork+widths*Bytes(20_000)))
	for _, a := range args[1:] {
		repeats := 1 + strings.Count(format, "[")*int(verbs)
		if elements(a) != lines {
			repeats *= lines
		}
		for range repeats {
			b.spendOnAll(a, computed, 0)
		}
	}
}

// spendOnJSON charges for decoding a text. cty reads nested values again at every level.
func (b *Budget) spendOnJSON(text string) {
	var depth Work
	quoted := false
	number := 0

	for i := 0; i < len(text); i++ {
		b.Spend(60 * (depth + 1))
		switch c := text[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '[' || c == '{':
			depth++
			b.Spend(3 * operatorWork)
		case c == ']' || c == '}':
			depth = max(depth-1, 0)
		case c == ',':
			number = 0
			b.Spend(3 * operatorWork)
		case c >= '0' && c <= '9':
			number++
			b.Spend(Work(number))
		}
	}
}

// spendOnPattern charges for compiling a regular expression, and returns the cost of matching it against one byte.
func (b *Budget) spendOnPattern(pattern string) Work {
	b.Spend(Work(len(pattern))*operatorWork + Work(strings.Count(strings.ToLower(pattern), `\p`))*500_000)
	if strings.Contains(pattern, "(?") && (!ascii(pattern) || strings.Contains(pattern, `\x{`)) { // folding the case of a wide range
		b.Spend(Work(strings.Count(pattern, "-")) * 20_000_000)
	}
	re, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return 0 // the function reports the error
	}
	size := programSize(re)
	b.Spend(times(size, 2*operatorWork+Bytes(32*re.MaxCap())))
	return times(size, 20+2*Work(re.MaxCap()))
}

// programSize estimates the number of instructions that a regular expression compiles to.
func programSize(re *syntax.Regexp) Work {
	size := Work(1)
	if re.Op == syntax.OpLiteral {
		size = Work(len(re.Rune))
	}
	for _, sub := range re.Sub {
		size += programSize(sub)
	}
	if re.Op == syntax.OpRepeat {
		size = times(size, Work(max(re.Min, re.Max, 1)))
	}
	return size
}

// spendOnReplacing charges for regexreplace. The search for each match may read the rest of the text, so the searches
// are first run on a reader that charges for what they read.
func (b *Budget) spendOnReplacing(text, pattern, replacement string) {
	perByte := b.spendOnPattern(pattern)
	if perByte == 0 {
		return
	}
	b.Spend(times(Work(strings.Count(replacement, "$")), textWork(text)))

	// The search begins one character early, so that ^ and \b see what precedes it.
	next, err := regexp.Compile(`\A(?s:..*?)(?:` + pattern + `)`)
	if err != nil { // such as \Q without \E
		b.Spend(times(perByte, Work(len(text)), Work(len(text))+textWork(replacement)))
		return
	}

	r := &chargingReader{budget: b, perByte: 2 * perByte}
	b.Spend(times(perByte, Work(len(text))) + textWork(replacement)) // a match at the very beginning
	for len(text) > 0 {
		r.text = text
		match := next.FindReaderIndex(r)
		if match == nil {
			return
		}
		b.Spend(operatorWork + textWork(replacement))
		_, last := utf8.DecodeLastRuneInString(text[:match[1]])
		_, first := utf8.DecodeRuneInString(text)
		text = text[max(match[1]-last, first):]
	}
}

type chargingReader struct {
	text    string
	budget  *Budget
	perByte Work
}

func (r *chargingReader) ReadRune() (rune, int, error) {
	if r.text == "" {
		return 0, 0, io.EOF
	}
	r.budget.Spend(r.perByte)
	c, size := utf8.DecodeRuneInString(r.text)
	r.text = r.text[size:]
	return c, size, nil
}
