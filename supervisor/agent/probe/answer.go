package probe

import (
	"regexp"
	"strings"

	"supd/supervisor/spec"
)

// MaxBody limits how much of a response or command output is read.
const MaxBody = 64 << 10

// maxOutput limits how much of it is kept for display.
const maxOutput = 512

// answerReader evaluates the body or output of a check that returned a successful status.
type answerReader struct {
	kind   Kind
	expect *regexp.Regexp
	secret bool
}

// result evaluates a response. what names it in messages, such as "probe output".
func (r answerReader) result(what string, answer []byte) Result {
	res := Result{OK: true, Output: r.shown(answer)}
	found := answer
	if r.expect != nil {
		m := r.expect.FindSubmatch(answer)
		switch {
		case m == nil:
			return r.failed(what+" does not match the expect pattern", answer)
		case len(m) > 1: // use the first capture group
			found = m[1]
		default:
			found = m[0]
		}
	}

	if r.kind != Role {
		return res
	}
	res.Role = strings.ToLower(strings.TrimSpace(string(found)))
	if err := spec.CheckLabel(res.Role); err != nil {
		return r.failed(what+" is not a valid role (expected one word of letters, digits and '-')", answer)
	}
	return res
}

// failed returns a failed Result whose message has the reason and the first line of the response.
func (r answerReader) failed(why string, answer []byte) Result {
	res := Result{Message: why, Output: r.shown(answer)}
	switch b := firstLine(answer); {
	case b == "":
	case r.secret:
		res.Message += " (output hidden because the process has secrets)"
	default:
		res.Message += spec.QuoteOutput(b)
	}
	return res
}

// shown returns the part of a response that users may see.
func (r answerReader) shown(answer []byte) string {
	if r.secret {
		return ""
	}
	return bounded(strings.TrimSpace(spec.Plain(string(answer))), maxOutput)
}

// firstLine is the first line of some output, bounded, for a message.
func firstLine(b []byte) string {
	line, _, _ := strings.Cut(strings.TrimSpace(spec.Plain(string(b))), "\n")
	return bounded(strings.TrimSpace(line), 200)
}

func bounded(s string, most int) string {
	if len(s) > most {
		s = strings.ToValidUTF8(s[:most], "") + "..."
	}
	return s
}
