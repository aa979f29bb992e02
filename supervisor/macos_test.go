package supervisor_test

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"supd/supervisor/test/waittest"
)

// checkedPackages resolves imports to the packages that were already checked.
type checkedPackages map[string]*types.Package

func (c checkedPackages) Import(path string) (*types.Package, error) {
	if p := c[path]; p != nil {
		return p, nil
	}
	return c["vendor/"+path], nil // as the standard library imports golang.org/x
}

// TestLongClientBuildsForMacOS type-checks supctl with the files that a build for macOS selects. A real build would first have
// to compile the standard library for that system, which takes minutes.
func TestLongClientBuildsForMacOS(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), "go", "list", "-deps", "-json=ImportPath,Dir,GoFiles", "supd/cmd/supctl")
	cmd.Env, cmd.Stderr = append(os.Environ(), "GOOS=darwin", "GOARCH=arm64", "CGO_ENABLED=0"), t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	fset, checked := token.NewFileSet(), checkedPackages{"unsafe": types.Unsafe}
	for dec := json.NewDecoder(bytes.NewReader(out)); dec.More(); { // dependencies come first
		var p pkg
		if err := dec.Decode(&p); err != nil {
			t.Fatal(err)
		}
		if checked[p.ImportPath] != nil {
			continue
		}
		var files []*ast.File
		for _, name := range p.GoFiles {
			f, err := parser.ParseFile(fset, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			files = append(files, f)
		}
		config := types.Config{Importer: checked, IgnoreFuncBodies: !strings.HasPrefix(p.ImportPath, module)}
		if checked[p.ImportPath], err = config.Check(p.ImportPath, fset, files, nil); err != nil {
			t.Fatalf("supctl does not build for macOS: %v", err)
		}
	}
	if checked["supd/cmd/supctl"] == nil {
		t.Error("supctl was not checked")
	}
}
