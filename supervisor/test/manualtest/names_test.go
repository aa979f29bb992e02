package manualtest

import (
	"go/ast"
	"go/parser"
	"go/scanner"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	linkedName = regexp.MustCompile("\\[`(?:\\w+\\.)?(\\w+)`\\]\\(([^)\\s]+\\.go)\\)")
	// quotedName matches code in mixed case, such as `View.DutyOf`. A single word could be anything.
	quotedName = regexp.MustCompile("`((?:\\w+\\.)*[A-Za-z]*[a-z][A-Z][A-Za-z0-9]*)`")
	word       = regexp.MustCompile(`\w+`)
)

// A link whose text is a Go name leads to the file that declares it.
func TestLinkedNamesAreDeclared(t *testing.T) {
	t.Parallel()
	for _, page := range append(Pages(t, root), designPages(t)...) {
		for _, link := range linkedName.FindAllStringSubmatch(pageText(t, page), -1) {
			if name, file := link[1], link[2]; !declares(t, filepath.Join(filepath.Dir(page), file), name) {
				t.Errorf("%s: %s does not declare %s", page, file, name)
			}
		}
	}
}

func pageText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func declares(t *testing.T, path, name string) (isDeclared bool) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for node := range ast.Preorder(file) {
		switch declaration := node.(type) {
		case *ast.FuncDecl:
			isDeclared = isDeclared || declaration.Name.Name == name
		case *ast.TypeSpec:
			isDeclared = isDeclared || declaration.Name.Name == name
		case *ast.ValueSpec:
			isDeclared = isDeclared || declaration.Names[0].Name == name
		}
	}
	return isDeclared
}

// Each name in a design page still exists. The pages also quote fields and systemd's directives, which the source has in strings.
func TestDesignPagesNameExistingCode(t *testing.T) {
	t.Parallel()
	known := wordsOfSource(t)
	for _, page := range designPages(t) {
		for _, quoted := range quotedName.FindAllStringSubmatch(pageText(t, page), -1) {
			for name := range strings.SplitSeq(quoted[1], ".") {
				if !known[name] {
					t.Errorf("%s: the source has no %s", page, quoted[1])
				}
			}
		}
	}
}

// wordsOfSource returns the words of the Go files without their comments, and those of the units.
func wordsOfSource(t *testing.T) map[string]bool {
	t.Helper()
	known := map[string]bool{}
	add := func(text string) {
		for _, found := range word.FindAllString(text, -1) {
			known[found] = true
		}
	}

	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (entry.Name() == "bin" || entry.Name() == ".git"):
			return fs.SkipDir
		case filepath.Ext(path) == ".service":
			add(pageText(t, path))
		case filepath.Ext(path) == ".go":
			source := []byte(pageText(t, path))
			var tokens scanner.Scanner
			tokens.Init(token.NewFileSet().AddFile(path, -1, len(source)), source, nil, 0)
			for _, kind, text := tokens.Scan(); kind != token.EOF; _, kind, text = tokens.Scan() {
				if kind == token.STRING {
					add(text)
				} else {
					known[text] = true
				}
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return known
}
