package template

import (
	"bytes"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
)

// tokensPerMiB bounds the tokens in each MiB of a text, and in any shorter text. A token takes about 100 bytes.
const tokensPerMiB = 300_000

// Lexer is hclsyntax.LexConfig or hclsyntax.LexTemplate.
type Lexer func(src []byte, filename string, start hcl.Pos) (hclsyntax.Tokens, hcl.Diagnostics)

// Lex splits a text into tokens and charges b for that. It must be called within b.Run. The lexer cannot be
// interrupted, so Lex tries growing prefixes of a long text. It stops at the first that has too many tokens, and then
// returns those with whole set to false.
func Lex(lex Lexer, src []byte, start hcl.Pos, b *Budget) (tokens hclsyntax.Tokens, diags hcl.Diagnostics, whole bool) {
	most := Allowance(tokensPerMiB, len(src))
	for n := 0; ; {
		n = min(len(src), n+most+most/4-len(tokens)) // each byte adds one token at most
		if tokens, diags = lex(src[:n], "", start); len(tokens) > most {
			return tokens, nil, false
		}
		if n == len(src) {
			b.Spend(Work(n)*60 + Work(len(tokens))*400)
			return tokens, diags, true
		}
	}
}

// SpendOnParsing charges for parsing tokens, beyond what is linear in their number. HCL joins the lines of a string one
// by one, and moves all that follows each time. It also reads the digits of a number in quadratic time.
func (b *Budget) SpendOnParsing(tokens hclsyntax.Tokens) {
	var joins, text Work // so far in the outermost string, and in this run of literal text
	open := 0
	for _, t := range tokens {
		switch t.Type {
		case hclsyntax.TokenStringLit, hclsyntax.TokenQuotedLit:
			if text > 0 {
				joins++
			}
			b.Spend(text/4 + joins)
			text += Work(len(t.Bytes))
			continue
		case hclsyntax.TokenNumberLit:
			b.Spend(times(Work(len(t.Bytes)), Work(len(t.Bytes))) / 100)
		case hclsyntax.TokenOQuote, hclsyntax.TokenOHeredoc:
			open++
		case hclsyntax.TokenCQuote, hclsyntax.TokenCHeredoc:
			if open--; open == 0 && !isTemplate(tokens) {
				joins = 0
			}
		}
		b.Spend(joins)
		text = 0
	}
}

// isTemplate reports whether tokens are those of a bare template, which is one string as a whole.
func isTemplate(tokens hclsyntax.Tokens) bool {
	t := tokens[0].Type
	return t == hclsyntax.TokenStringLit || t == hclsyntax.TokenTemplateInterp || t == hclsyntax.TokenTemplateControl
}

// onlySimpleEscapes is onlyText for the usual script, in which no further $ or % precedes an escape. It avoids HCL's lexer, which would
// delay each step of a switchover.
func onlySimpleEscapes(src string) (string, bool) {
	var b strings.Builder
	for piece := range strings.SplitAfterSeq(src, "{") {
		text := strings.TrimRight(piece, "$%{")
		switch marks := piece[len(text):]; {
		case marks == "$${" || marks == "%%{":
			b.WriteString(text + marks[1:])
		case plain(marks):
			b.WriteString(piece)
		default:
			return "", false
		}
	}
	return b.String(), ascii(src)
}

// onlyText returns the value of a template that has escapes, such as $${, but no expression. The files of a ConfigMap
// become such templates, and may be too long for HCL's parser.
func onlyText(tokens hclsyntax.Tokens, src string) (string, bool) {
	var b strings.Builder
	for _, t := range tokens[:len(tokens)-1] { // the last is the end of the text
		if t.Type != hclsyntax.TokenStringLit {
			return "", false
		}
		piece := src[t.Range.Start.Byte:t.Range.End.Byte]
		if bytes.Contains(t.Bytes, []byte("{")) {
			t.Bytes = []byte(piece)
			s, diags := hclsyntax.ParseStringLiteralToken(t)
			if diags.HasErrors() {
				return "", false
			}
			piece = s
		}
		b.WriteString(piece)
	}
	return b.String(), len(tokens) > 1 && tokens[0].Range.Start.Byte == 0
}
