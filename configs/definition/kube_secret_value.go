package definition

import (
	"bytes"
	"strings"

	"go.yaml.in/yaml/v3"

	"supd/supervisor/core/template"
)

// reading describes what YAML has made of the text after a key. It matters for Secrets, whose stored values no command shows.
type reading uint8

const (
	asWritten reading = iota
	// swallowed is text that YAML reads as an anchor, a comment or null, which leaves no value.
	swallowed
	// altered is text that has lost a part, or its case.
	altered
	// emptyValue is an empty value that is not in quotes.
	emptyValue
	// emptyInFlow is emptyValue inside braces, where the key may be the rest of a value that contains a comma.
	emptyInFlow
)

// readingOf classifies the value of a key in a mapping.
func readingOf(mapping, key, value *yaml.Node) reading {
	anchored := value.Anchor != ""
	comment := key.LineComment + value.LineComment
	if value.Kind == yaml.AliasNode {
		value, comment = value.Alias, ""
	}
	if value.Kind != yaml.ScalarNode || value.Style&(yaml.SingleQuotedStyle|yaml.DoubleQuotedStyle) != 0 {
		return asWritten
	}

	inFlow := mapping.Style&yaml.FlowStyle != 0
	inJSON := inFlow && key.Style == yaml.DoubleQuotedStyle // where null cannot be mistaken for text
	isBlock := value.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0
	isEmpty := value.Value == "" || value.ShortTag() == "!!null"
	hasText := anchored || comment != "" || value.Value != ""
	switch {
	case isEmpty && (inJSON || isBlock):
		return emptyValue
	case isEmpty && hasText:
		return swallowed
	case isEmpty && inFlow:
		return emptyInFlow
	case isEmpty:
		return emptyValue
	case isBlock:
		return asWritten
	}

	cutAtHash := len(comment) > 1 && comment[1] != ' '
	changesCase := value.ShortTag() == "!!bool" && value.Value != strings.ToLower(value.Value)
	if anchored || cutAtHash || changesCase {
		return altered
	}
	return asWritten
}

// checkSecretValues reports the values of a Secret that would not be stored as they are written.
func (p *parser) checkSecretValues(secret *node) {
	const ifIntended = `If that is intended, write ""`
	for _, field := range []string{"data", "stringData"} {
		for _, e := range keysOf(secret.get(field)) {
			overridden := field == "data" && secret.get("stringData").get(e.key) != nil
			if overridden {
				continue
			}

			read := e.val.reading
			if read == emptyInFlow && p.commentFollows(e) {
				read = swallowed
			}

			switch read {
			case asWritten:
			case swallowed:
				p.errorf(e.at, `YAML reads this value as an anchor (&), a comment (#) or null, so it would be stored as empty. `+
					`Put the value in quotes, or write "" for an empty value`)
			case altered:
				p.warnf(e.at, "YAML reads this value with an anchor (&), with a comment (#) or as a boolean, so it is not stored exactly as written. "+
					"Put the value in quotes")
			case emptyValue:
				p.warnf(e.at, "the value is empty. "+ifIntended)
			case emptyInFlow:
				at := &node{line: e.at.line, col: e.at.col, path: secret.get(field).path}
				p.warnf(at, "the value of this key is empty. "+ifIntended+". If the previous value contains a comma, put it in quotes")
			}
		}
	}
}

// commentFollows reports whether a comment directly follows a key. Inside braces, the YAML parser does not report that.
func (p *parser) commentFollows(e entry) bool {
	p.work.Spend(template.Work(len(p.src)))
	number := 0
	for line := range bytes.Lines(p.src) {
		if number++; number == e.at.line {
			_, rest, _ := bytes.Cut(line, []byte(e.key+":"))
			return bytes.HasPrefix(bytes.TrimSpace(rest), []byte("#"))
		}
	}
	return false
}
