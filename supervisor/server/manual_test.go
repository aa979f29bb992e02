package server_test

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"supd/supervisor/core/explain"
	"supd/supervisor/server"
	"supd/supervisor/spec"
	"supd/supervisor/test/manualtest"
	"supd/supervisor/test/waittest"
)

const manual = "../../configs/docs/reference/"

var bodyWord = regexp.MustCompile(`body (\{(?:[^{}]|\{[^{}]*\})*\})`)

// TestAPIPage checks that the manual's API page matches the routes.
func TestAPIPage(t *testing.T) {
	t.Parallel()
	var b strings.Builder
	b.WriteString("| Method | Path | Required role | Description |\n|---|---|---|---|\n")
	for _, rt := range server.Routes() {
		internal := rt.Access == server.NodeOnly || strings.HasPrefix(rt.Pattern, "/v1/internal/")
		if internal != (rt.Does == "") {
			t.Errorf("%s %s has the description %q, want one for every public route and none for internal routes", rt.Method, rt.Pattern, rt.Does)
		}
		if !internal {
			fmt.Fprintf(&b, "| %s | `%s` | %s | %s |\n", rt.Method, rt.Pattern, cmp.Or(string(rt.Role()), "none"), bodyWord.ReplaceAllString(rt.Does, "body `$1`"))
		}
	}
	manualtest.Printed(t, *update, manual+"api.md", "routes", b.String())
}

// TestReasonPage checks that the manual's page of reasons matches the table and the code. It also checks that the table has
// a row for every reason why a member or set can wait or fail.
func TestReasonPage(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	var b strings.Builder
	b.WriteString("| Reason | Rule | What happens next | Command |\n|---|---|---|---|\n")
	rows := map[string]bool{}
	all := explain.Reasons()
	slices.SortStableFunc(all, func(x, y explain.Reason) int { return strings.Compare(x.Word, y.Word) })
	for _, r := range all {
		rows[r.Word] = true
		command := ""
		if r.Command != "" {
			command = "`" + placeholder.ReplaceAllString(strings.ReplaceAll(r.Command, "{override}", "delete member NAME"), "NAME") + "`"
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", r.Word, strings.TrimPrefix(r.Rule, r.Word+": "), r.Next, command)
	}
	manualtest.Printed(t, *update, manual+"reasons.md", "reasons", b.String())

	s := readSource(t, "../../raftstore/state", "../../volumes", "../spec", "../core/known", "../agent", "../agent/failure", "../agent/reconcile", "../agent/uplink",
		"../agent/render", "../agent/storage", "../agent/hooks", "../core/plan", "../api", "../client", ".")
	for _, said := range slices.Concat(s.said["wait"], s.said["waitOn"]) {
		if !rows[said.word] {
			t.Errorf("%s, which a set may wait for, has no row in reason.go", said.word)
		}
	}
	for name, word := range s.consts {
		if of := s.of[name]; (of == "failure/failure.go" || of == "volumes/error.go") && !rows[word] {
			t.Errorf("%s, which a member may fail for, has no row in reason.go", word)
		}
	}
	manualtest.Printed(t, *update, manual+"reasons.md", "events", saidTable("Event", s.said["event"], s.said["warn"]))
	manualtest.Printed(t, *update, manual+"reasons.md", "refusals", saidTable("Reason", s.said["refuse"], s.said["refused"]))
}

// said is a reason with its message.
type said struct{ word, text string }

type source struct {
	said   map[string][]said // by the name of the function that reports the reason
	consts map[string]string
	of     map[string]string // the file of a constant
}

func readSource(t *testing.T, dirs ...string) source {
	t.Helper()
	s := source{map[string][]said{}, map[string]string{}, map[string]string{}}
	var files []*ast.File
	for _, dir := range dirs {
		paths, err := filepath.Glob(dir + "/*.go")
		if err != nil || len(paths) == 0 {
			t.Fatalf("%s: %v", dir, err)
		}
		for _, path := range paths {
			if strings.HasSuffix(path, "_test.go") {
				continue
			}
			f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			files = append(files, f)
			ast.Inspect(f, func(n ast.Node) bool {
				if v, ok := n.(*ast.ValueSpec); ok && len(v.Values) == len(v.Names) {
					for i, name := range v.Names {
						if text, ok := literal(v.Values[i]); ok {
							s.consts[name.Name], s.of[name.Name] = text, filepath.Base(filepath.Dir(path))+"/"+filepath.Base(path)
						}
					}
				}
				return true
			})
		}
	}
	for _, f := range files {
		ast.Inspect(f, func(n ast.Node) bool {
			if c, ok := n.(*ast.CallExpr); ok {
				s.call(c)
			}
			return true
		})
	}
	return s
}

// call records the reason and the message that a call passes as consecutive arguments.
func (s source) call(c *ast.CallExpr) {
	name := nameOf(c.Fun)
	if !slices.Contains([]string{"wait", "waitOn", "event", "warn", "refuse", "refused"}, name) {
		return
	}
	for i := range len(c.Args) - 1 {
		word, ok := literal(c.Args[i])
		if !ok {
			word = s.consts[nameOf(c.Args[i])]
		}
		if text, ok := literal(c.Args[i+1]); ok && isWord.MatchString(word) {
			s.said[name] = append(s.said[name], said{word, text})
			return
		}
	}
}

var isWord = regexp.MustCompile(`^[A-Z][A-Za-z]+$`)

func nameOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	}
	return ""
}

// literal returns the text of a string literal, or of a concatenation of string literals.
func literal(e ast.Expr) (string, bool) {
	switch e := e.(type) {
	case *ast.BasicLit:
		text, err := strconv.Unquote(e.Value)
		return text, err == nil && e.Kind == token.STRING
	case *ast.BinaryExpr:
		a, first := literal(e.X)
		b, second := literal(e.Y)
		return a + b, first && second
	}
	return "", false
}

var verb = regexp.MustCompile(`%[-+#0-9.]*[a-zA-Z]`)

// saidTable returns a Markdown table with the messages of each reason.
func saidTable(head string, lists ...[]said) string {
	texts := map[string][]string{}
	for _, s := range slices.Concat(lists...) {
		text := strings.NewReplacer("|", "\\|", "%%", "%", "<", "&lt;").Replace(verb.ReplaceAllString(s.text, "…"))
		if !slices.Contains(texts[s.word], text) && strings.Trim(text, "… ") != "" {
			texts[s.word] = append(texts[s.word], text)
		}
	}
	var b strings.Builder
	fmt.Fprintf(&b, "| %s | Messages |\n|---|---|\n", head)
	for _, word := range slices.Sorted(maps.Keys(texts)) {
		fmt.Fprintf(&b, "| `%s` | %s |\n", word, strings.Join(texts[word], "<br>"))
	}
	return b.String()
}

var (
	placeholder = regexp.MustCompile(`\{\w+\}`)
	reasonConst = regexp.MustCompile(`Reason(\w+) += "(\w+)"`)
)

// reasonWords returns the words of the block of constants in spec that the comment introduces.
func reasonWords(t *testing.T, comment string) (words []string) {
	t.Helper()
	code, err := os.ReadFile("../spec/reason.go")
	if err != nil {
		t.Fatal(err)
	}
	_, block, _ := strings.Cut(string(code), "// "+comment)
	block, _, _ = strings.Cut(block, "\n)")
	for _, m := range reasonConst.FindAllStringSubmatch(block, -1) {
		if m[1] != m[2] {
			t.Errorf("spec.Reason%s is %q, want the same word as in its name", m[1], m[2])
		}
		words = append(words, m[2])
	}
	if len(words) == 0 {
		t.Fatalf("spec has no constants under %q", comment)
	}
	return words
}

func TestEveryReasonHasOneRow(t *testing.T) {
	t.Parallel()
	rows := map[string]int{}
	for _, r := range explain.Reasons() {
		rows[r.Word]++
	}
	words := reasonWords(t, "Reasons why")
	for _, hook := range spec.HookNames() {
		if word := spec.ReasonOfHook(hook); spec.MomentOf(hook).OfMember() && !slices.Contains(words, word) {
			words = append(words, word)
		}
	}
	for _, word := range words {
		if rows[word] != 1 {
			t.Errorf("%s has %d rows, want 1", word, rows[word])
		}
		delete(rows, word)
	}
	if len(rows) > 0 {
		t.Errorf("rows without a constant: %v", rows)
	}
}

func TestConditionReasonsAreInTheManual(t *testing.T) {
	t.Parallel()
	code, err := os.ReadFile("../core/explain/condition.go")
	if err != nil {
		t.Fatal(err)
	}
	words := reasonWords(t, "Reasons of a set's conditions")
	for _, m := range regexp.MustCompile(`spec\.Reason(\w+)`).FindAllStringSubmatch(string(code), -1) {
		words = append(words, m[1])
	}
	text := manualtest.Section(t, manual+"reasons.md", "Conditions of a set")
	for _, word := range words {
		if !strings.Contains(text, "`"+word+"`") {
			t.Errorf("%s, which a condition may have as its reason, is not in the manual", word)
		}
	}
}
