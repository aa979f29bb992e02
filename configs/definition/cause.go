package definition

import (
	"bytes"
	"regexp"
	"slices"
	"sort"

	"go.yaml.in/yaml/v3"

	"supd/supervisor/core/template"
	"supd/supervisor/sys/filetext"
)

const unrendered = "found an unrendered template ({{). Render it first, for example: helm template CHART | supctl apply -f -"

var yamlCauses = slices.Concat(filetext.YAMLCauses, []filetext.Cause{
	{Pattern: regexp.MustCompile(`^[ -]*(?:[\w./-]+: +)?(\{\{)`), Message: unrendered},
})

const checkIndentation = ". Check the indentation, colons and quotes of this line and the one before it"

var (
	misplacedLine  = regexp.MustCompile(`did not find expected (key|'-' indicator)`)
	misplacedColon = regexp.MustCompile(`mapping values are not allowed|could not find expected ':'`)
	colonCauses    = []filetext.Cause{
		{Pattern: regexp.MustCompile(`^ *(?:- +)?[A-Za-z][\w./-]*(:)(?:[^\s/]|/[^/])`), Message: "a key needs a space after its colon"},
	}
)

// failingLine returns the number of lines of text that it takes to get the error. The YAML reader reports only where the
// enclosing block begins. A long document keeps the reported line, because the search parses it repeatedly.
func (p *parser) failingLine(text []byte, failure error, reported int) int {
	const longest = 64 << 10
	if len(text) > longest {
		return reported
	}
	lines := slices.Collect(bytes.Lines(text))
	return sort.Search(len(lines), func(n int) bool {
		p.work.Spend(template.Work(len(text)) * 60)
		err := yaml.Unmarshal(bytes.Join(lines[:n], nil), new(yaml.Node))
		return err != nil && err.Error() == failure.Error()
	})
}

// withCause replaces the position and message of a syntax error if a cause matches near its line of src.
func withCause(d Diagnostic, src []byte, causes []filetext.Cause) (_ Diagnostic, found bool) {
	if c, ok := filetext.FindCause(src, d.Line, causes); ok {
		return Diagnostic{File: d.File, Line: c.Line, Column: c.Column, Message: c.Message}, true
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
