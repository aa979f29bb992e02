package manualtest

import (
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestEveryBlockIsRun names each block of the manual that no test runs. With -v it lists those that have a reason.
func TestEveryBlockIsRun(t *testing.T) {
	t.Parallel()
	sources := map[string]string{} // of the tests, by package
	err := filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(path, "_test.go") {
			sources[filepath.Dir(path)] += Page(t, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	reads := func(test, page string) bool {
		for _, text := range sources {
			if strings.Contains(text, "\nfunc "+test+"(") && strings.Contains(text, page+`.md"`) {
				return true
			}
		}
		return false
	}
	for _, play := range Plays(t, root) {
		for _, s := range play.Steps {
			switch {
			case s.Verb == "@skip":
				t.Logf("%s:%d is not run: %s", s.Block.Page, s.Block.Line, s.Arg)
			case s.Verb == "@by" && !reads(s.Arg, play.Name):
				t.Errorf("%s:%d: no package has a test %s and reads this page", s.Block.Page, s.Block.Line, s.Arg)
			}
		}
	}
}

func TestPlayMustFitItsPage(t *testing.T) {
	t.Parallel()
	blocks := []Block{{Page: "a.md", Line: 3, Heading: "One"}, {Heading: "One", Printed: true}}
	for play, want := range map[string]string{
		"## One\ntrue":          "a.md:3: no test runs",
		"## Two\n@type":         "a.md:3: no test runs",
		"## One\n@type\n@type":  "no block left",
		"## One\n@skip":         "no argument",
		"## One\n@type\n@tpy x": "unknown verb",
	} {
		if _, err := parsePlay(play, blocks); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", play, err, want)
		}
	}
}

func TestShownOutputIsCompared(t *testing.T) {
	t.Parallel()
	all := Block{Text: "$ get  # all\nNAME  AGE\nweb ...\ndb\n# stop\n"}.Typed()
	if len(all) != 2 || all[0].Command != "get" || all[1].Command != "stop" {
		t.Fatalf("the commands are %q, want get and stop", all)
	}
	if got := all[0].Missing("NAME     AGE\nweb      3s\ndb-0\n"); !slices.Equal(got, []string{"db"}) {
		t.Errorf("the missing lines are %q, want db", got)
	}
}

// Each backup or restore recipe of an example is run by a database script, which names either the file or its example.
func TestEveryRecipeIsRun(t *testing.T) {
	t.Parallel()
	examples := filepath.Join(root, "configs/examples")
	recipes, err := filepath.Glob(filepath.Join(examples, "*/recipes/*"))
	if err != nil || len(recipes) == 0 {
		t.Fatalf("got recipes %v and error %v, want some recipes", recipes, err)
	}
	paths, err := filepath.Glob(filepath.Join(root, "supervisor/test/e2e/testdata/database/*.txtar"))
	if err != nil {
		t.Fatal(err)
	}
	var scripts strings.Builder
	for _, path := range paths {
		scripts.WriteString(Page(t, path))
	}

	for _, recipe := range recipes {
		name := strings.TrimPrefix(recipe, examples+"/")
		example, _, _ := strings.Cut(name, "/")
		if !strings.Contains(scripts.String(), "insert_recipe.sh "+name) && !strings.Contains(scripts.String(), " recipe.sh "+example+"\n") {
			t.Errorf("no database script runs %s", recipe)
		}
	}
}
