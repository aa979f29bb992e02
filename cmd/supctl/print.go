package main

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"unicode"

	"golang.org/x/term"

	"supd/supervisor/spec"
)

// All text that supctl prints passes through this file, because much of it comes from other users and must not control
// the terminal. Only the streams of logs, exec and snapshots are written unchanged.

// drawn is text that supctl has laid out itself from escaped parts. printf preserves its line breaks and colors.
type drawn string

// controlsTerminal reports whether a character can move the cursor, start an escape sequence or reorder a line.
func controlsTerminal(r rune) bool {
	return unicode.IsControl(r) || unicode.In(r, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

// escape writes the characters that control a terminal as Go does, except for those in keep.
func escape(s, keep string) string {
	var b strings.Builder
	for _, r := range s { // a byte that is not UTF-8 becomes U+FFFD
		if controlsTerminal(r) && !strings.ContainsRune(keep, r) {
			b.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// printable joins s into one line and escapes its control characters.
func printable(s string) string { return escape(strings.ReplaceAll(joinLines(s), "\t", " "), "") }

func joinLines(s string) string {
	return strings.Join(strings.FieldsFunc(s, func(r rune) bool { return r == '\n' || r == '\r' }), "; ")
}

// printableLines escapes a text of several lines, such as a definition, and keeps its layout.
func printableLines(s string) drawn { return drawn(escape(s, "\n\t")) }

// escaped formats a value as fmt does, and makes the result printable.
type escaped struct{ value any }

func (e escaped) Format(f fmt.State, verb rune) {
	fmt.Fprint(f, printable(fmt.Sprintf(fmt.FormatString(f, verb), e.value)))
}

// safeSprintf is fmt.Sprintf with all arguments escaped. Only the format and drawn arguments can contain control characters.
func safeSprintf(format string, args ...any) string {
	safe := make([]any, len(args))
	for i, arg := range args {
		switch arg.(type) {
		case drawn, grid, int: // a grid escapes its cells, and an int may be a width
			safe[i] = arg
		default:
			safe[i] = escaped{arg}
		}
	}
	return fmt.Sprintf(format, safe...)
}

// printf writes to standard output. After a failed write, the command still finishes its work, which others may depend
// on, and reports the error at the end.
func (a *app) printf(format string, args ...any) { fmt.Fprint(output{a}, safeSprintf(format, args...)) }

// notef writes a line to standard error.
func (a *app) notef(format string, args ...any) { fmt.Fprintln(a.stderr, safeSprintf(format, args...)) }

// printData writes YAML, HCL or the result of a JSONPath. A program gets the exact text, and a terminal the escaped one.
func (a *app) printData(text string) {
	if isTerminal(a.stdout) {
		a.printf("%s", printableLines(text))
		return
	}
	a.printf("%s", drawn(text))
}

// printJSON writes a JSON document and a line break. It escapes the control characters that JSON allows in strings,
// which leaves all values as they are.
func (a *app) printJSON(doc []byte) {
	var b strings.Builder
	for _, r := range string(doc) {
		if r > '~' && controlsTerminal(r) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	a.printf("%s\n", drawn(b.String()))
}

// written returns the error from writing to standard output, if any.
func (a *app) written() error {
	if a.unwritten == nil {
		return nil
	}
	return spec.Errorf(spec.CodeInternal, "cannot write the output: %v", a.unwritten)
}

// output writes to standard output until the first error, which it records.
type output struct{ app *app }

func (o output) Write(p []byte) (int, error) {
	if o.app.unwritten != nil {
		return 0, o.app.unwritten
	}
	n, err := o.app.stdout.Write(p)
	o.app.unwritten = err
	return n, err
}

func isTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}
