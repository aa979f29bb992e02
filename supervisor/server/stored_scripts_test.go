package server_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"supd/supervisor/client"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/server"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

func TestRevisionsStoreScriptsThatTheLastReleaseCanRun(t *testing.T) {
	t.Parallel()
	s := webShop{servertest.New("node-1")}
	s.Form(1)
	api := s.clientOf(t, server.Caller{Who: "root", Role: spec.RoleAdmin})
	apply := func(args ...string) (revision string) {
		t.Helper()
		_, written, err := api.PutStatefulSet(t.Context(), setOfImage(spec.Exec{Image: "redis", Args: args}), client.WriteOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if warnings := strings.Join(written.Warnings, "\n"); strings.Contains(warnings, "changes made to Program") {
			t.Errorf("the unchanged Program causes a warning: %s", warnings)
		}

		revision = s.View().Set(spec.DefaultNS, "db").Revision
		files := s.View().Revision(spec.DefaultNS, "db", revision).Template.Processes[0].Files
		needsDBManager := func(script string) bool { return strings.Contains(script, builtin.DBManager) }
		if slices.ContainsFunc(files, func(f spec.File) bool { return needsDBManager(f.Content) }) {
			t.Error("the revision stores a script that needs supd-db")
		}
		if !slices.ContainsFunc(slices.Collect(maps.Values(builtin.Replacements(files))), needsDBManager) {
			t.Error("a node does not replace the stored scripts with the current ones")
		}
		return revision
	}

	first := apply()
	if again := apply(); again != first {
		t.Errorf("an unchanged definition has revision %s, want %s", again, first)
	}
	if changed := apply("--databases", "32"); changed == first {
		t.Errorf("a changed definition keeps revision %s", first)
	}
	if reverted := apply(); reverted != first {
		t.Errorf("the first definition now has revision %s, want %s", reverted, first)
	}
}
