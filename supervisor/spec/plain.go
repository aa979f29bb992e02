package spec

import (
	"regexp"
	"strings"
	"unicode"
)

// escapes matches terminal escape sequences, such as those that set colors, clear the screen or set the window title.
var escapes = regexp.MustCompile("\x1b(\\[[0-?]*[ -/]*[@-~]|\\][^\x07\x1b]*(\x07|\x1b\\\\)?|[ -/]*[0-~])")

// Plain makes a program's output safe for a terminal. It removes escape sequences, and replaces other unprintable
// characters except newlines and tabs with spaces.
func Plain(s string) string {
	return strings.Map(func(r rune) rune {
		if r != '\n' && r != '\t' && !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, escapes.ReplaceAllString(strings.ToValidUTF8(s, "?"), ""))
}

// outputMark separates supd's own words from the output of a user's program, which can contain data.
const outputMark = ". Output: "

// QuoteOutput returns the end of a message that quotes what a user's program has printed or answered, or "" if that is nothing.
func QuoteOutput(output string) string {
	if output == "" {
		return ""
	}
	return outputMark + output
}

// WithoutOutput returns a message up to its first QuoteOutput.
func WithoutOutput(message string) string {
	own, _, _ := strings.Cut(message, outputMark)
	return own
}
