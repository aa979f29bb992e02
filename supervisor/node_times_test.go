package supervisor_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// nodeTimes are the fields and functions that lead to a time from a node's clock.
var nodeTimes = []string{"StartedAt", "StartedOK", "UsedAt", "LastExit", "latestExit", "processStart", "Certificate"}

// backupRuns are the expressions whose StartedAt is the time of an entry.
var backupRuns = []string{"run", "b.Running", "b.LastSuccess"}

// readsNodeTimes lists the functions that may read such a time, by their reason.
var readsNodeTimes = map[string]string{
	"replace it with the time of an entry":       "RunningSince StartedSince ProcessSince processStart startTimes",
	"only store it":                              "endEpoch keepPrevious strayVolume foundVolume observeVolume",
	"only put it into a message":                 "LastUse foundMessage observationEvents describeLastExit",
	"compare it with another from the same node": "latestExit diedAgain",
	"only check whether it is set":               "hasDatabase",
	"read a BackupRun":                           "Deadline",
}

func TestDecisionsReadNoNodeTimes(t *testing.T) {
	t.Parallel()
	var allowed []string
	for _, functions := range readsNodeTimes {
		allowed = append(allowed, strings.Fields(functions)...)
	}

	for _, dir := range []string{"../raftstore/state", "core/plan", "core/known", "core/policy", "control"} {
		paths, err := filepath.Glob(dir + "/*.go")
		if err != nil || len(paths) == 0 {
			t.Fatalf("cannot list %s: %v", dir, err)
		}
		for _, path := range slices.DeleteFunc(paths, func(p string) bool { return strings.HasSuffix(p, "_test.go") }) {
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			for _, decl := range file.Decls {
				if f, ok := decl.(*ast.FuncDecl); ok && !slices.Contains(allowed, f.Name.Name) && readsNodeTime(f) {
					t.Errorf("%s in %s reads a time from a node's clock. Use the time of an entry, such as Member.RunningSince", f.Name, path)
				}
			}
		}
	}
}

func readsNodeTime(f *ast.FuncDecl) bool {
	for node := range ast.Preorder(f) {
		switch x := node.(type) {
		case *ast.SelectorExpr:
			if slices.Contains(nodeTimes, x.Sel.Name) && !slices.Contains(backupRuns, types.ExprString(x.X)) {
				return true
			}
		case *ast.CallExpr:
			if name, ok := x.Fun.(*ast.Ident); ok && slices.Contains(nodeTimes, name.Name) {
				return true
			}
		}
	}
	return false
}
