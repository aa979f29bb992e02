package unit

import (
	"errors"
	"strconv"
	"strings"
)

// escapes is one of the ways in which systemd treats a backslash.
type escapes int

const (
	strictEscapes  escapes = iota // C's escapes, in lists such as Environment
	commandEscapes                // C's escapes, and an unknown one stays as it is
	valueEscapes                  // a backslash protects the next character, in the value of a $VARIABLE
)

// token is a word, with and without its quotes and escapes.
type token struct{ raw, text string }

// splitWords splits text at unquoted whitespace. With an error, it returns the words before the faulty one.
func splitWords(text string, mode escapes) (words []token, _ error) {
	for {
		text = strings.TrimLeft(text, whitespace)
		if text == "" {
			return words, nil
		}
		word, rest, err := firstWord(text, mode)
		if err != nil {
			return words, err
		}
		words = append(words, token{raw: text[:len(text)-len(rest)], text: word})
		text = rest
	}
}

func firstWord(text string, mode escapes) (_, rest string, _ error) {
	var word strings.Builder
	var quote byte

	for text != "" && (quote != 0 || strings.IndexByte(whitespace, text[0]) < 0) {
		length := 1
		switch char := text[0]; {
		case char == '\\':
			var value string
			value, length = unescape(text, mode)
			if length == 0 {
				return "", "", errors.New("an escape sequence is invalid")
			}
			word.WriteString(value)
		case char == quote:
			quote = 0
		case quote == 0 && (char == '"' || char == '\''):
			quote = char
		default:
			word.WriteByte(char)
		}
		text = text[length:]
	}

	if quote != 0 && mode != valueEscapes {
		return "", "", errors.New("a quote is not closed")
	}
	return word.String(), text, nil
}

// unescape returns the value and the length of the escape sequence that begins text. The length of an invalid one is 0.
func unescape(text string, mode escapes) (value string, length int) {
	pair := text[:min(2, len(text))]
	switch {
	case mode == valueEscapes, pair == `\"`, pair == `\'`:
		return pair[1:], len(pair)
	case pair == `\s`:
		return " ", len(pair)
	}

	char, isRune, rest, err := strconv.UnquoteChar(text, 0)
	switch isValid := err == nil && char != 0; {
	case isValid && isRune:
		return string(char), len(text) - len(rest)
	case isValid:
		return string([]byte{byte(char)}), len(text) - len(rest)
	case mode == commandEscapes:
		return pair, len(pair)
	}
	return "", 0
}
