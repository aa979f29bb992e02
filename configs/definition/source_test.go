package definition

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
)

func TestLoadWarnsOfALinkToADirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "a.hcl"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(t.TempDir(), filepath.Join(dir, "shared")); err != nil {
		t.Fatal(err)
	}

	var warnings []string
	o := Options{Recursive: true, Warn: func(message string) { warnings = append(warnings, message) }}
	if _, err := o.Load([]string{dir}, nil); err != nil || len(warnings) != 1 || !strings.Contains(warnings[0], "shared is skipped") {
		t.Errorf("got the warnings %q and the error %v, want one warning about the link", warnings, err)
	}
}

func TestLoad(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, n := range []string{"b.yaml", "a.hcl", "c.json", "notes.txt", ".hidden.yaml", "sub.yml"} {
		if err := os.WriteFile(filepath.Join(dir, n), []byte(n), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Mkdir(filepath.Join(dir, "deep.yaml"), 0o700); err != nil {
		t.Fatal(err)
	}
	got, err := Load([]string{dir, "-"}, strings.NewReader("in"))
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, s := range got {
		names = append(names, filepath.Base(s.Name)+"="+filepath.Base(string(s.Data)))
	}
	want := "a.hcl=a.hcl b.yaml=b.yaml c.json=c.json sub.yml=sub.yml <stdin>=in"
	if strings.Join(names, " ") != want {
		t.Errorf("got %v, want %s", names, want)
	}
	for _, p := range []string{filepath.Join(dir, "none"), t.TempDir()} {
		if _, err := Load([]string{p}, nil); err == nil {
			t.Errorf("Load(%s) succeeded, want an error", p)
		}
	}
}

func TestFormatOfStdinIsDetected(t *testing.T) {
	t.Parallel()
	for text, hcl := range map[string]bool{
		"# c\n\nstatefulset \"web\" {\n": true, "program \"a:1\" {}": true, "// c\nservice \"x\" {": true,
		"apiVersion: v1\n": false, "---\n": false, "{\"kind\": 1}": false, "": false, "# only\n": false,
	} {
		if got := (Source{Name: "<stdin>", Data: []byte(text)}).IsHCL(); got != hcl {
			t.Errorf("%q: got %v, want %v", text, got, hcl)
		}
	}
}

// TestExamples checks that every example decodes without diagnostics and resolves against its Programs.
func TestExamples(t *testing.T) {
	t.Parallel()
	readmes, err := filepath.Glob("../examples/*/README.md")
	if err != nil {
		t.Fatal(err)
	}
	var files, production []Source
	for _, readme := range readmes {
		s, err := Load([]string{filepath.Dir(readme)}, nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range s {
			switch {
			case filepath.Base(f.Name) == "web.yaml": // it defines the same set as web.hcl
			case filepath.Base(filepath.Dir(f.Name)) == "production": // its sets have the names of other examples
				production = append(production, f)
			default:
				files = append(files, f)
			}
		}
	}

	checkExamples(t, files)
	checkExamples(t, production)
}

func checkExamples(t *testing.T, files []Source) {
	t.Helper()
	objs, diags := Decode(files)
	for _, d := range diags {
		t.Errorf("%s", d)
	}
	own := programsOf(objs)
	program := func(image string) *spec.ProgramSpec {
		if b := builtin.For(image); b != nil && own[image] == nil {
			return b.Spec()
		}
		return own[image]
	}
	for _, o := range objs {
		roundTrip(t, o)
	}
	for _, o := range objs {
		if s, ok := o.(*spec.StatefulSet); ok {
			spec.Default(s)
			if _, problems := spec.Resolve(s.Spec, program); len(problems) > 0 {
				t.Errorf("%s: %v", s.Metadata.Name, problems)
			}
		}
	}
}

// TestWebExamplesAreEquivalent checks that web.yaml and web.hcl define the same set.
func TestWebExamplesAreEquivalent(t *testing.T) {
	t.Parallel()
	var objs []Object
	for _, n := range []string{"web.hcl", "web.yaml"} {
		s, err := Load([]string{filepath.Join("..", "examples", "web", n)}, nil)
		if err != nil {
			t.Fatal(err)
		}
		o, diags := Decode(s)
		if len(diags) > 0 || len(o) != 1 {
			t.Fatalf("%s: %v", n, diags)
		}
		objs = append(objs, o[0])
	}
	y, err := EncodeYAML(objs[1])
	if err != nil {
		t.Fatal(err)
	}
	same(t, objs[0], "web.yaml", y)
}
