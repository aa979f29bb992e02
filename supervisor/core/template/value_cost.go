package template

import (
	"math/big"
	"strconv"
	"strings"

	"github.com/zclconf/go-cty/cty"
)

const (
	elementWork Work = 300 // for each value that is stored or visited
	depthWork   Work = 100 // more for each collection around it, because cty revisits nested values at every level
	pairWork    Work = 10  // for each pair of values whose types cty compares to find a common one
	numberWork  Work = 30_000
)

// spendOn charges for one use of a value.
func (b *Budget) spendOn(v cty.Value, u use) {
	if u == passed {
		return
	}
	n := Work(b.spendOnAll(v, u, 0))
	if u == unified || u == formatted || (u == listed && !v.Type().IsListType()) {
		b.Spend(times(n, n, pairWork))
	}
}

// spendOnAll charges for a value and all values in it, and returns their number. Values share their parts, so a small
// one can expand to any size. The budget stops the walk.
func (b *Budget) spendOnAll(v cty.Value, u use, depth Work) (count int) {
	b.Spend(elementWork + depth*depthWork)
	t := v.Type()
	switch {
	case !v.IsKnown() || v.IsNull():
		return b.spendOnType(t, depth)
	case t.IsPrimitiveType():
		b.Spend(scalarWork(v, u))
		return 1
	case t.IsCollectionType():
		count = b.spendOnType(t, depth)
	}

	named := t.IsMapType() || t.IsObjectType()
	for it := v.ElementIterator(); it.Next(); {
		key, e := it.Element()
		if named {
			b.Spend(elementWork + textWork(key.AsString()))
		}
		count += b.spendOnAll(e, u, depth+1)
	}
	return count + 1
}

// spendOnType is spendOnAll for a type. An empty or null value can have a type of any size.
func (b *Budget) spendOnType(t cty.Type, depth Work) (count int) {
	b.Spend((depth + 1) * depthWork)
	switch {
	case t.IsCollectionType():
		count = b.spendOnType(t.ElementType(), depth+1)
	case t.IsTupleType():
		for _, e := range t.TupleElementTypes() {
			count += b.spendOnType(e, depth+1)
		}
	case t.IsObjectType():
		for _, e := range t.AttributeTypes() {
			count += b.spendOnType(e, depth+1)
		}
	}
	return count + 1
}

// scalarWork is the cost of one use of a string, a number or a boolean.
func scalarWork(v cty.Value, u use) Work {
	switch {
	case !v.IsKnown() || v.IsNull():
	case v.Type() == cty.String && (u == computed || u == formatted):
		return textWork(v.AsString()) + parsingWork(v.AsString())
	case v.Type() == cty.String:
		return textWork(v.AsString())
	case v.Type() == cty.Number && u != stored:
		return printingWork(v.AsBigFloat())
	}
	return 0
}

// textWork is the cost of copying a text and normalising its Unicode.
func textWork(s string) Work {
	if ascii(s) {
		return Bytes(len(s))
	}
	return Work(len(s)) * 100
}

// printingWork is the cost of writing a number in decimal, which is quadratic in its exponent.
func printingWork(f *big.Float) Work {
	exponent := Work(f.MantExp(nil))
	return numberWork*Work(max(f.Prec(), 128))/512 + times(exponent, exponent)/20
}

// parsingWork is the cost of reading a text as a number, and printing that number. It is 0 for other texts.
func parsingWork(s string) Work {
	if s == "" || strings.Trim(s, "0123456789.+-eEpP") != "" {
		return 0
	}
	digits := Work(len(s))
	if i := strings.IndexAny(s, "eEpP"); i >= 0 {
		exponent, err := strconv.ParseInt(s[i+1:], 10, 40)
		if err != nil {
			return times(digits, digits) // not a number, but that is only detected after reading the digits
		}
		digits += Work(max(exponent, -exponent))
	}
	return numberWork + times(digits, digits)
}
