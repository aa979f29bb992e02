package unit

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"
)

var variableName = regexp.MustCompile(`^[A-Za-z_]\w*$`)

// EnvironmentFile is the content of a file in the format of systemd's EnvironmentFile.
type EnvironmentFile struct {
	Values map[string]string
	// Ignored has the numbers of the lines that systemd skips, such as those that begin with "export".
	Ignored []int
}

// ParseEnvironmentFile reads variables as systemd does. Its errors never quote the text.
func ParseEnvironmentFile(text string) (EnvironmentFile, error) {
	file := EnvironmentFile{Values: map[string]string{}}
	if strings.ContainsRune(text, 0) {
		return file, errors.New("the file contains a NUL byte. Save it as UTF-8")
	}

	for number := 1; text != ""; {
		line, rest := text, ""
		if end := strings.IndexAny(text, "\r\n"); end >= 0 {
			line, rest = text[:end], text[end+1:]
		}

		if strings.Trim(line, whitespace) != "" && !isComment(line) {
			var value string
			name, _, isAssignment := strings.Cut(line, "=")
			if isAssignment {
				value, rest = cutValue(text[len(name)+1:])
			}
			name = strings.Trim(name, whitespace)

			switch {
			case !utf8.ValidString(value):
				return file, fmt.Errorf("line %d is not valid UTF-8 text", number)
			case len(file.Values)+len(file.Ignored) >= maxItems:
				return file, fmt.Errorf("the file has more than %d variables", maxItems)
			case isAssignment && variableName.MatchString(name):
				file.Values[name] = value
			default:
				file.Ignored = append(file.Ignored, number)
			}
		}

		number += strings.Count(text[:len(text)-len(rest)], "\n")
		text = rest
	}
	return file, nil
}

var (
	quotedPart   = regexp.MustCompile(`(?s)^[ \t]*(?:'([^']*)'?|"((?:[^"\\]|\\.)*)"?)`)
	quotedEscape = strings.NewReplacer(`\"`, `"`, `\\`, `\`, `\$`, `$`, "\\`", "`", "\\\n", "")
)

// cutValue reads any number of quoted parts, and then the rest of the line, in which quotes are ordinary characters.
func cutValue(text string) (_, rest string) {
	var value []byte
	for part := quotedPart.FindStringSubmatch(text); part != nil; part = quotedPart.FindStringSubmatch(text) {
		value = append(value, part[1]+quotedEscape.Replace(part[2])...)
		text = text[len(part[0]):]
	}

	protected := len(value) // whitespace up to here is quoted or escaped
	text = strings.TrimLeft(text, " \t")
	for text != "" && text[0] != '\n' && text[0] != '\r' {
		if text[0] != '\\' {
			value, text = append(value, text[0]), text[1:]
			continue
		}
		escaped, length := unescape(text, valueEscapes)
		value, text = append(value, strings.Trim(escaped, "\r\n")...), text[length:]
		protected = len(value)
	}
	return string(value[:max(protected, len(bytes.TrimRight(value, " \t")))]), text
}
