package definition

import (
	"bytes"
	"regexp"
)

// A cause is a common mistake that is hard to see in an editor and that the parser's message does not explain. Causes are
// only searched for in text that failed to parse.
type cause struct {
	pattern *regexp.Regexp // matches a line, and its first group gives the column
	message string
}

var (
	fence = cause{regexp.MustCompile("^(```)"), "found a Markdown code fence. Remove this line"}

	yamlCauses = []cause{
		fence,
		{regexp.MustCompile(`^ *(?:- *)?(\t)`), "found a tab character. Indent YAML with spaces"},
		{regexp.MustCompile(`^[ -]*(?:[\w./-]+:)?(\x{a0})`), noBreakSpace},
		{regexp.MustCompile(`^[ -]*(?:[\w./-]+: +)?(\{\{)`), unrendered},
	}
	hclCauses = []cause{
		fence,
		{regexp.MustCompile(`<<-?\w+([ \t]+)\n`), "found whitespace after the heredoc marker. The line must end directly after the marker"},
		{regexp.MustCompile(`^[\w =]*(\x{a0})`), noBreakSpace},
	}
)

const (
	noBreakSpace = "found a non-breaking space (U+00A0), possibly copied from a web page. Replace it with a regular space"
	unrendered   = "found an unrendered template ({{). Render it first, for example: helm template CHART | supctl apply -f -"
)

// withCause replaces the position and message of d if a cause matches on d's line of src. It also checks the adjacent
// lines, because parsers are often off by one.
func withCause(d Diagnostic, src []byte, causes []cause) (_ Diagnostic, found bool) {
	n := 0
	for line := range bytes.Lines(src) {
		if n++; n < d.Line-1 || n > d.Line+1 {
			continue
		}
		for _, c := range causes {
			if m := c.pattern.FindSubmatchIndex(line); m != nil {
				return Diagnostic{File: d.File, Line: n, Column: m[2] + 1, Message: c.message}, true
			}
		}
	}
	return d, false
}

// encodingCause returns a hint to append to the message about a file that is not UTF-8.
func encodingCause(src []byte) string {
	if bytes.HasPrefix(src, []byte{0xff, 0xfe}) || bytes.HasPrefix(src, []byte{0xfe, 0xff}) {
		return ". It is UTF-16, which PowerShell's > operator produces. To convert it, run: iconv -f UTF-16 -t UTF-8"
	}
	return ""
}
