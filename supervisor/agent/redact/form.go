package redact

import (
	"encoding/base64"
	"encoding/json"
	"html"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const (
	minLength  = 4       // shorter text is never hidden on its own
	wordLength = 8       // a shorter word or number is hidden only as a whole word
	maxEncoded = 1 << 10 // only this much of a text is matched in encoded form, because messages are shorter
	cutLength  = 200     // a message of this length may have been cut off without a mark
	maxParts   = 256     // of one value
)

// commonWords are common settings and words used in messages. None of them is hidden on its own.
var commonWords = strings.Fields(`true false null none auto default enabled disabled always never required optional
	trace debug info notice warn warning error fatal verbose quiet test testing production development staging
	http https grpc json yaml text file local localhost 127.0.0.1 0.0.0.0 utf8 utf-8 c.utf-8 root user group host node
	member process probe hook init step start startup readiness liveness ready running failed exited exec command
	connection connect refused timeout time signal directory output answer volume primary replica master leader
	standalone cluster server client`)

// harmless reports whether a text is too short or too common to be confidential. Numbers of up to five digits are
// ports, counts and exit statuses.
func harmless(text string) bool {
	text = strings.TrimSpace(text)
	return len(text) < minLength || (len(text) <= 5 && all(text, isDigit)) ||
		slices.ContainsFunc(commonWords, func(w string) bool { return strings.EqualFold(w, text) })
}

// form is one way in which a message may spell an item.
type form struct {
	text string // in lower case
	of   *Item
	word bool // matches only as a whole word
	dir  bool // a parent directory of a path, which matches only as a whole path
}

// match returns the length of the form at text[i:], or of the part of it that is left before a cut. It returns 0 if
// there is none.
func (f form) match(text string, i int) int {
	rest := text[i:]
	if after, whole := strings.CutPrefix(rest, f.text); whole {
		before := text[:i]
		if (f.word && !isWholeWord(before, after)) || (f.dir && !isWholePath(before, after)) {
			return 0
		}
		return len(f.text)
	}
	if f.word || f.dir {
		return 0
	}

	n := 0
	for n < len(rest) && rest[n] == f.text[n] { // rest does not begin with all of f.text
		n++
	}
	cutWithMark := strings.HasPrefix(rest[n:], "...")
	cutWithoutMark := n == len(rest) && len(text) >= cutLength
	if cutWithMark || cutWithoutMark {
		return n
	}
	return 0
}

// isWholeWord reports whether a match between the texts before and after is not part of a longer word.
func isWholeWord(before, after string) bool {
	begins := before == "" || !isAlphanumeric(before[len(before)-1])
	ends := after == "" || !isAlphanumeric(after[0])
	return begins && ends
}

// isWholePath reports whether a match between the texts before and after is not part of a longer path.
func isWholePath(before, after string) bool {
	begins := before == "" || before[len(before)-1] == ' '
	ends := after == "" || after[0] == ' ' || after[0] == ':'
	return begins && ends
}

// formsOf returns the spellings of an item that programs, URLs and error messages use.
func formsOf(it *Item) []form {
	whole := strings.TrimSpace(it.Text)
	s := whole[:min(len(whole), maxEncoded)]
	unquote := func(q string) string { return q[1 : len(q)-1] }
	texts := []string{
		whole, strings.Join(strings.Fields(s), " "),
		url.QueryEscape(s), url.PathEscape(s), strings.ReplaceAll(url.QueryEscape(s), "+", "%20"),
		(&url.URL{Path: s}).EscapedPath(), url.User(s).String(),
		unquote(strconv.Quote(s)), unquote(strconv.QuoteToASCII(s)), html.EscapeString(s),
		strings.ReplaceAll(s, "'", `'\''`), strings.ReplaceAll(s, "'", "''"),
	}
	if b, err := json.Marshal(s); err == nil {
		texts = append(texts, unquote(string(b)))
	}
	if len(s) >= 6 {
		texts = append(texts, base64.RawStdEncoding.EncodeToString([]byte(s)), base64.RawURLEncoding.EncodeToString([]byte(s)))
	}
	if plain, err := url.QueryUnescape(s); err == nil {
		texts = append(texts, plain)
	}
	if u, err := url.Parse("/" + strings.TrimPrefix(s, "/")); err == nil { // as a request has it: without what follows '#'
		texts = append(texts, u.RequestURI()[len("/"+strings.TrimPrefix(s, "/"))-len(s):])
	}
	if path.IsAbs(s) {
		texts = append(texts, path.Clean(s))
	}

	for i := range texts {
		texts[i] = lower(texts[i])
	}
	slices.Sort(texts)
	var forms []form
	for _, text := range slices.Compact(texts) {
		if !harmless(text) {
			forms = append(forms, form{text: text, of: it, word: len(text) < wordLength && (all(text, isLetter) || all(text, isDigit))})
		}
	}
	return append(forms, directoriesOf(s, it.Label)...)
}

// directoriesOf returns the parent directories of a path, except the top one. Errors name the one that denies access.
func directoriesOf(file, label string) (forms []form) {
	if !path.IsAbs(file) || strings.ContainsAny(file, "\n:") {
		return nil
	}
	for dir := path.Dir(path.Clean(file)); strings.Count(dir, "/") > 1 && len(dir) >= minLength; dir = path.Dir(dir) {
		forms = append(forms, form{text: lower(dir), of: &Item{Text: dir, Label: "a parent directory of " + label}, dir: true})
	}
	return forms
}

var (
	// passwords finds the password of a URL, and the value of an option or key whose name suggests a credential.
	passwords = regexp.MustCompile(`(?i)://[^/:@\s]*:([^@\s]+)@|(?:pass|pwd|secret|token|key)\w*["']?\s*[=:]\s*["']?([^\s"',;&]+)`)
	tokens    = regexp.MustCompile(`[\w+-]{6,}`)
)

// Parts returns the parts of a value that a program may print separately: its lines, the passwords in it, and its
// words that mix letters and digits.
func Parts(value, label string) []Item {
	var parts []Item
	add := func(part string) {
		if part = strings.TrimSpace(part); part != value && len(parts) < maxParts && !harmless(part) {
			parts = append(parts, Item{Text: part, Label: label})
		}
	}
	for _, m := range passwords.FindAllStringSubmatch(value, maxParts) {
		add(m[1] + m[2])
	}
	for line := range strings.Lines(value) {
		add(line)
	}
	for _, word := range tokens.FindAllString(value, maxParts) {
		if strings.ContainsAny(word, "0123456789") && strings.ContainsAny(lower(word), "abcdefghijklmnopqrstuvwxyz") {
			add(word)
		}
	}
	return parts
}

func all(s string, is func(byte) bool) bool {
	for i := range len(s) {
		if !is(s[i]) {
			return false
		}
	}
	return true
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

// isLetter reports whether c is a lower-case letter.
func isLetter(c byte) bool { return 'a' <= c && c <= 'z' }

func isAlphanumeric(c byte) bool { return isLetter(c) || isDigit(c) }
