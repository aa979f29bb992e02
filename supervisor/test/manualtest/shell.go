package manualtest

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Shown is a call of a program that a page shows.
type Shown struct {
	Block // that contains the call; Lang is "inline" for a call in a sentence, which may be incomplete

	Args []string
}

var inlineCode = regexp.MustCompile("`([^`\n]+)`")

// Calls returns all calls of a program in the manual below root: in code blocks, in the examples of its help, and in
// sentences.
func Calls(t *testing.T, root, program string) []Shown {
	t.Helper()
	var out []Shown
	// Only sudo and variable assignments may precede the program.
	isCommandWord := func(w string) bool { return !strings.Contains(w, "=") && w != "sudo" }
	add := func(b Block, line string) {
		if strings.Contains(line, "──") { // a picture
			return
		}
		for _, words := range shellCommands(line) {
			if i := slices.Index(words, program); i >= 0 && !slices.ContainsFunc(words[:i], isCommandWord) {
				args := slices.DeleteFunc(slices.Clone(words[i+1:]), func(w string) bool { return w == "--help" })
				out = append(out, Shown{b, args})
			}
		}
	}

	for _, page := range Pages(t, root) {
		for _, b := range Blocks(t, page) {
			if _, examples, ok := strings.Cut(b.Text, "\nExamples:\n"); ok && b.Printed {
				b.Text, _, _ = strings.Cut(examples, "\nFlags:\n")
			} else if b.Lang != "" && b.Lang != "sh" {
				continue
			}
			for line := range strings.Lines(b.Text) {
				line = strings.TrimPrefix(strings.TrimPrefix(line, "$ "), "# ")
				add(b, line)
			}
		}
		for i, line := range strings.Split(prose(t, page), "\n") {
			for _, code := range inlineCode.FindAllStringSubmatch(line, -1) {
				add(Block{Page: page, Line: i + 1, Lang: "inline"}, code[1])
			}
		}
	}

	if len(out) < 5 {
		t.Fatalf("the manual has only %d calls of %s", len(out), program)
	}
	return out
}

// shellCommands splits a line of shell into its commands and their words, including those in $(...). It removes quotes.
func shellCommands(line string) (commands [][]string) {
	var words []string
	var word strings.Builder
	in := false // a word has begun
	endWord := func() {
		if in {
			words = append(words, word.String())
		}
		word.Reset()
		in = false
	}
	end := func() {
		endWord()
		if len(words) > 0 {
			commands = append(commands, words)
		}
		words = nil
	}

	quote := byte(0)
	for i := 0; i < len(line); i++ {
		c := line[i]
		switch {
		case quote != '\'' && strings.HasPrefix(line[i:], "$("):
			n := closing(line[i+2:])
			commands = append(commands, shellCommands(line[i+2:i+2+n])...)
			word.WriteString("VALUE")
			in = true
			i += 2 + n
		case quote != 0:
			if c == quote {
				quote = 0
			} else {
				word.WriteByte(c)
			}
		case c == '\'' || c == '"':
			quote, in = c, true
		case c == ' ' || c == '\t' || c == '\n':
			endWord()
		case c == '#' && !in:
			end()
			return commands
		case c == ';' || c == '|' || c == '&':
			end()
		case c == '>' || c == '<': // the file that follows is no argument
			endWord()
			rest := strings.TrimLeft(line[i+1:], "> ")
			i = len(line) - len(rest) - 1
			if n := strings.IndexAny(rest, " ;|&\n"); n >= 0 {
				i += n
			} else {
				i = len(line)
			}
		default:
			word.WriteByte(c)
			in = true
		}
	}
	end()
	return commands
}

// closing returns the index in s of the parenthesis that closes the one opened before s.
func closing(s string) int {
	depth := 1
	for i := range len(s) {
		switch s[i] {
		case '(':
			depth++
		case ')':
			if depth--; depth == 0 {
				return i
			}
		}
	}
	return len(s)
}
