package template

import (
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"golang.org/x/text/unicode/norm"
)

// HCL normalises all strings to Unicode form C, which would change the bytes of a password or file name with decomposed
// characters. So each character that form C would change is carried through HCL as two private-use characters. So is a
// carriage return without a line feed, after which HCL would treat the rest of the template as literal text.
const (
	carriedHigh = 0x100000 // + the character's upper bits
	carriedLow  = 0x101000 // + its lower twelve
	carriedEnd  = 0x102000
)

// carry encodes a text so that form C leaves it unchanged. restore decodes it.
func carry(s string) string {
	if ascii(s) {
		return s
	}
	var b strings.Builder
	for len(s) > 0 {
		r, size := utf8.DecodeRuneInString(s)
		if changes(r, s[:size]) || loneReturn(s) {
			b.WriteRune(carriedHigh + r>>12)
			b.WriteRune(carriedLow + r&0xfff)
		} else {
			b.WriteString(s[:size])
		}
		s = s[size:]
	}
	return b.String()
}

// changes reports whether form C may change a character, or the one before it.
func changes(r rune, text string) bool {
	return (r >= carriedHigh && r < carriedEnd) || !norm.NFC.IsNormalString(text) || !norm.NFC.PropertiesString(text).BoundaryBefore()
}

func restore(s string) string {
	if ascii(s) {
		return s
	}
	var b strings.Builder
	high := rune(0)
	for _, r := range s {
		switch {
		case r >= carriedHigh && r < carriedLow:
			high = (r - carriedHigh) << 12
		case r >= carriedLow && r < carriedEnd:
			b.WriteRune(high | (r - carriedLow))
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

// loneReturn reports whether s begins with a carriage return that no line feed follows.
func loneReturn(s string) bool { return s[0] == '\r' && !strings.HasPrefix(s, "\r\n") }

// blankReturns replaces lone carriage returns with spaces, so that the lexer finds all tokens at their original offsets.
func blankReturns(s string) []byte {
	b := []byte(s)
	for i := range b {
		if loneReturn(s[i:]) {
			b[i] = ' '
		}
	}
	return b
}

// ascii reports whether s is ASCII without lone carriage returns.
func ascii(s string) bool {
	for i := range len(s) {
		if s[i] >= utf8.RuneSelf || loneReturn(s[i:]) {
			return false
		}
	}
	return true
}

// carryText applies carry to the literal text of a template.
func carryText(tokens hclsyntax.Tokens, src string) string {
	if ascii(src) {
		return src
	}
	var b strings.Builder
	done := 0
	for _, t := range tokens {
		if t.Type == hclsyntax.TokenStringLit {
			b.WriteString(src[done:t.Range.Start.Byte] + carry(src[t.Range.Start.Byte:t.Range.End.Byte]))
			done = t.Range.End.Byte
		}
	}
	return b.String() + src[done:]
}

// onlyNames reports whether a template only interpolates values, without computing anything from them.
func onlyNames(expr hclsyntax.Expression) bool {
	switch e := expr.(type) {
	case *hclsyntax.TemplateExpr:
		return !slices.ContainsFunc(e.Parts, func(p hclsyntax.Expression) bool { return !onlyNames(p) })
	case *hclsyntax.TemplateWrapExpr:
		return onlyNames(e.Wrapped)
	case *hclsyntax.ScopeTraversalExpr, *hclsyntax.LiteralValueExpr:
		return true
	}
	return false
}

// carried returns the facts with carry applied to the values that users write. Template functions must not see these.
func (f *Facts) carried(roots []string) *Facts {
	c := *f
	for _, root := range roots {
		switch root {
		case "env":
			c.Env = carryAll(f.Env)
		case "volume":
			c.Volumes = carryAll(f.Volumes)
		case "artifact":
			c.Artifacts = carryAll(f.Artifacts)
		case "node":
			c.Node.Labels = carryAll(f.Node.Labels)
		}
	}
	return &c
}

func carryAll(values map[string]string) map[string]string {
	var out map[string]string
	for k, v := range values {
		if ascii(v) {
			continue
		}
		if out == nil {
			out = maps.Clone(values)
		}
		out[k] = carry(v)
	}
	if out == nil {
		return values
	}
	return out
}
