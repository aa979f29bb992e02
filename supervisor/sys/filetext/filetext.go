// Package filetext deals with what editors, web pages and other tools leave in configuration files.
package filetext

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strconv"
)

// A Cause is a common mistake that is hard to see in an editor and that a parser's message does not explain.
type Cause struct {
	// Pattern matches a line, and its first group gives the column.
	Pattern *regexp.Regexp
	Message string
}

const noBreakSpace = "found a non-breaking space (U+00A0), possibly copied from a web page. Replace it with a regular space"

var fence = Cause{regexp.MustCompile("^(```)"), "found a Markdown code fence. Remove this line"}

// The causes of syntax errors in each language.
var (
	YAMLCauses = []Cause{
		fence,
		{regexp.MustCompile(`^ *(?:- *)?(\t)`), "found a tab character. Indent YAML with spaces"},
		{regexp.MustCompile(`^[ -]*(?:[\w./-]+:)?(\x{a0})`), noBreakSpace},
	}
	HCLCauses = []Cause{
		fence,
		{regexp.MustCompile(`<<-?\w+([ \t]+)\n`), "found whitespace after the heredoc marker. The line must end directly after the marker"},
		{regexp.MustCompile(`^[\w =]*(\x{a0})`), noBreakSpace},
	}
)

// Found is a Cause at a position in a file. Line and Column start at 1.
type Found struct {
	Line, Column int
	Message      string
}

// FindCause looks for a cause on the line for which a parser has reported an error. It also checks the adjacent lines,
// because parsers are often off by one.
func FindCause(src []byte, reported int, causes []Cause) (_ Found, ok bool) {
	n := 0
	for line := range bytes.Lines(src) {
		if n++; n < reported-1 || n > reported+1 {
			continue
		}
		for _, c := range causes {
			if m := c.Pattern.FindSubmatchIndex(line); m != nil {
				return Found{n, m[2] + 1, c.Message}, true
			}
		}
	}
	return Found{}, false
}

var yamlLine = regexp.MustCompile(`\bline (\d+):`)

// WithYAMLCause replaces the YAML parser's error if its line shows a common mistake.
func WithYAMLCause(err error, src []byte) error {
	line := 1 // the parser omits the number of the first line
	if m := yamlLine.FindStringSubmatch(err.Error()); m != nil {
		line, _ = strconv.Atoi(m[1]) // the parser printed it from an int
	}
	if c, ok := FindCause(src, line, YAMLCauses); ok && !json.Valid(src) {
		return fmt.Errorf("line %d: %s", c.Line, c.Message)
	}
	return err
}

// MaxBytes is the size limit of a configuration file.
const MaxBytes = 1 << 20

// Read returns the content of a configuration file, unless it exceeds MaxBytes.
func Read(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(io.LimitReader(file, MaxBytes+1))
	if err := errors.Join(err, file.Close()); err != nil {
		return nil, err
	}

	if len(text) > MaxBytes {
		return nil, fmt.Errorf("%s is larger than the limit of %d MiB. Check that it is a configuration file", path, MaxBytes>>20)
	}
	return text, nil
}

var versionDirective = regexp.MustCompile(`^%YAML[ \t]+1\.[12]([ \t]+#.*)?\s*$`)

// PlainYAML removes what may precede any document of a YAML stream, and the parser rejects: a byte-order mark and a
// %YAML directive. Lines keep their numbers.
func PlainYAML(src []byte) []byte {
	mark, directive := []byte("\ufeff"), []byte("%YAML")
	if !bytes.Contains(src, mark) && !bytes.Contains(src, directive) {
		return src
	}
	out := make([]byte, 0, len(src))
	for line := range bytes.Lines(src) {
		if line = bytes.TrimPrefix(line, mark); bytes.HasPrefix(line, directive) && versionDirective.Match(line) {
			line = []byte("\n")
		}
		out = append(out, line...)
	}
	return out
}
