package spec

import (
	"regexp"
	"strings"
)

var plainWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// ShellWord quotes s, if necessary, so that a POSIX shell reads it as one word.
func ShellWord(s string) string {
	if plainWord.MatchString(s) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// EscapeTemplate returns template text that renders as the literal s: "${" becomes "$${" and "%{" becomes "%%{". Any
// further $ or % characters directly before the mark go into a separate interpolation, because "$$${" would be misread.
func EscapeTemplate(s string) string {
	var b strings.Builder
	for {
		end := strings.IndexByte(s, '{') + 1
		if end == 0 {
			return b.String() + s
		}
		text := strings.TrimRight(s[:end-1], "$%")
		b.WriteString(text)
		if marks := s[len(text):end]; len(marks) == 1 {
			b.WriteString(marks)
		} else {
			b.WriteString(opening.ReplaceAllStringFunc(marks, escapeOpening)) // too slow for the whole text
		}
		s = s[end:]
	}
}

func escapeOpening(marks string) string {
	more, mark := marks[:len(marks)-2], marks[len(marks)-2:]
	if more != "" {
		more = `${"` + more + `"}`
	}
	return more + mark[:1] + mark
}

// opening matches "${" or "%{" together with the characters that must not precede its escape. That includes a $ before
// "%%{", which would escape the interpolation that holds the first %.
var opening = regexp.MustCompile(`\$+\{|\$*%%+\{|%\{`)
