// Package manualtest reads the manual's pages for tests. It finds their generated parts, commands and definitions, and how
// those are run (see Play).
package manualtest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode"
)

// Printed checks that a generated part of a page equals want, or rewrites the part if update is set. The part is between
// the lines "<!-- printed: PART -->" and "<!-- end -->".
func Printed(t *testing.T, update bool, page, part, want string) {
	t.Helper()
	b, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}

	begin, end := "<!-- printed: "+part+" -->\n", "\n<!-- end -->\n"
	before, rest, ok := strings.Cut(string(b), begin)
	is, after, closed := strings.Cut(rest, end)
	if !ok || !closed || strings.Contains(is, "<!-- end -->") { // the marks need a line between them
		t.Fatalf("%s has no part %q", page, part)
	}

	want = "\n" + strings.TrimSpace(want) + "\n"
	switch {
	case is == want:
	case update:
		if err := os.WriteFile(page, []byte(before+begin+want+end+after), 0o644); err != nil {
			t.Fatal(err)
		}
	default:
		t.Errorf("%s differs from the code's output in its part %q; make golden rewrites it. The first difference is:\n%s",
			page, part, firstDifference(is, want))
	}
}

func firstDifference(is, want string) string {
	a, b := strings.Split(is, "\n"), strings.Split(want, "\n")
	for i := range max(len(a), len(b)) {
		x, y := at(a, i), at(b, i)
		if x != y {
			return fmt.Sprintf("page: %s\ncode: %s", x, y)
		}
	}
	return ""
}

func at(lines []string, i int) string {
	if i < len(lines) {
		return lines[i]
	}
	return "(nothing)"
}

// Pages returns the manual's files below root, the repository: all Markdown pages but the DESIGN pages.
func Pages(t *testing.T, root string) []string {
	t.Helper()
	var pages []string
	for _, pattern := range []string{"*.md", "configs/*.md", "configs/docs/*.md", "configs/docs/*/*.md", "configs/examples/*.md", "configs/examples/*/*.md"} {
		found, err := filepath.Glob(filepath.Join(root, pattern))
		if err != nil {
			t.Fatal(err)
		}
		pages = append(pages, found...)
	}
	if len(pages) < 10 {
		t.Fatalf("%s has only the pages %v, want at least 10", root, pages)
	}
	return pages
}

// prose returns a page with the lines of its code blocks left empty.
func prose(t *testing.T, page string) string {
	t.Helper()
	b, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(string(b), "\n")
	for _, code := range Blocks(t, page) {
		for i := range strings.Count(code.Text, "\n") {
			if at := code.Line - 1 + i; at < len(lines) {
				lines[at] = ""
			}
		}
	}
	return strings.Join(lines, "\n")
}

// Page is the text of a page.
func Page(t testing.TB, page string) string {
	t.Helper()
	b, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// Section is the text below a heading of a page, up to the next one of the same level.
func Section(t *testing.T, page, heading string) string {
	t.Helper()
	_, text, found := strings.Cut(Page(t, page), "\n## "+heading+"\n")
	if !found {
		t.Fatalf("%s has no section %q", page, heading)
	}
	text, _, _ = strings.Cut(text, "\n## ")
	return text
}

// Anchor returns the link anchor of a heading.
func Anchor(heading string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == ' ':
			return '-'
		case r == '-', r == '_', unicode.IsLetter(r), unicode.IsDigit(r):
			return unicode.ToLower(r)
		}
		return -1
	}, strings.TrimSpace(heading))
}

// FromRoot rewrites the paths in the commands of an example's README, so that they are relative to the repository's root.
func FromRoot(commands string) string {
	return strings.ReplaceAll(commands, " examples/", " configs/examples/")
}
