package manualtest

import (
	"go/scanner"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"supd/supervisor/test/waittest"
)

// nonstandard lists wording that has a standard replacement. Each pattern matches whole words in any case.
var nonstandard = []struct{ pattern, better string }{
	{`mend(s|ed|ing)?`, "fix"},
	{`anew`, "again, or recreate"},
	{`(goes|go|went|going) on`, "continue"},
	{`nobody|somebody|whoever`, "no member, a user, any node"},
	{`growing pauses`, "backoff"},
	{`tried again`, "retried"},
	{`by itself`, "automatically"},
	{`at once`, "immediately, or at the same time"},
	{`for good`, "permanently"},
	{`tells|told`, "report, or show"},
	{`wish(es)?|wanted`, "desired"},
	{`unwell|sick`, "unhealthy"},
	{`ended well`, "succeeded"},
	{`(give|gives|given|gave) up`, "abandon"},
	{`has no place`, "is not assigned to a node"},
	{`made smaller`, "scaled down"},
}

// literal matches text that is not prose: code spans, template actions, struct tags, and the Unix user nobody.
var literal = regexp.MustCompile("`[^`\n]+`|{{.*?}}|json:\"[^\"]*\"|(?i:user:?|as|=) \"?nobody")

var scriptString = regexp.MustCompile(`'[^'\n]* [^'\n]*'`)

// storedNames are strings that are part of the storage format.
var storedNames = []string{"Restart anew"}

// TestWording rejects nonstandard wording in the messages, the help, the web interface and the manual.
func TestWording(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	var patterns []string
	for i, w := range nonstandard {
		patterns = append(patterns, "(?P<"+groupOf(i)+">"+strings.ReplaceAll(w.pattern, " ", `\s+`)+")")
	}
	words := regexp.MustCompile(`(?i)\b(?:` + strings.Join(patterns, "|") + `)\b`)
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if name, _ := filepath.Rel(root, path); d.IsDir() && (d.Name() == "testdata" || slices.Contains(notForUsers, name)) {
			return fs.SkipDir
		}
		for _, text := range userText(t, path) {
			for _, found := range words.FindAllStringSubmatch(literal.ReplaceAllString(text, ""), -1) {
				for i, w := range nonstandard {
					if found[words.SubexpIndex(groupOf(i))] != "" {
						t.Errorf("%s: replace %q with: %s", path, found[0], w.better)
					}
				}
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// notForUsers are the directories without text for users. The scripts of Programs are part of sets' revisions.
var notForUsers = []string{".git", ".ci", "bin", "supervisor/test", "supervisor/programs/builtin/scripts"}

// groupOf names the capture group of nonstandard[i].
func groupOf(i int) string { return "w" + strconv.Itoa(i) }

// userText returns the text of a file that users can read. In Go and JavaScript, these are the strings with several words.
func userText(t *testing.T, path string) (texts []string) {
	t.Helper()
	switch filepath.Ext(path) {
	case ".md", ".html", ".sh", ".hcl", ".yaml", ".yml", ".json", ".service":
		return []string{Page(t, path)}
	case ".js":
		return scriptString.FindAllString(Page(t, path), -1)
	case ".go":
		if strings.HasSuffix(path, "_test.go") {
			return nil
		}
		source := []byte(Page(t, path))
		var s scanner.Scanner
		s.Init(token.NewFileSet().AddFile(path, -1, len(source)), source, nil, 0)
		for _, tok, text := s.Scan(); tok != token.EOF; _, tok, text = s.Scan() {
			if tok == token.STRING && strings.Contains(text, " ") && !slices.Contains(storedNames, text[1:len(text)-1]) {
				texts = append(texts, text[1:len(text)-1])
			}
		}
	}
	return texts
}
