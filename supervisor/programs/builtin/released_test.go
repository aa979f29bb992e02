package builtin

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"supd/supervisor/spec"
	"supd/supervisor/sys/build"
	"supd/supervisor/test/waittest"
)

var saveRelease = flag.String("save-release", "", "save the current scripts as this `commit`, and generate released.sum")

const (
	releasedDir = "testdata/released"
	scriptPath  = "${volume.supd-program}/db/bin/"
)

func mustSucceed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// releasedScripts returns the scripts of a release as a revision stores them, by variant and name.
func releasedScripts(t *testing.T, release string) map[string]map[string]string {
	t.Helper()
	variants, err := readRelease(os.DirFS(releasedDir), release)
	mustSucceed(t, err)
	return variants
}

// saveCurrentScripts saves every script that a revision can store, and the files that those scripts include.
func saveCurrentScripts(t *testing.T, release string) {
	t.Helper()
	dir := filepath.Join(releasedDir, release)
	mustSucceed(t, os.Mkdir(dir, 0o755))
	files, err := scripts.ReadDir("scripts")
	mustSucceed(t, err)

	variants := map[string]map[string]string{}
	for variant, current := range currentScripts() {
		variants[variant] = maps.Clone(current)
	}
	for _, entry := range files {
		file := entry.Name()
		content := text(file)
		for _, saved := range variants {
			for name, script := range saved {
				if strings.Contains(script, content) {
					saved[name] = strings.ReplaceAll(script, content, "@"+file)
					mustSucceed(t, os.WriteFile(filepath.Join(dir, file), []byte(source(file)), 0o644))
				}
			}
		}
	}

	index, err := json.MarshalIndent(variants, "", "  ")
	mustSucceed(t, err)
	mustSucceed(t, os.WriteFile(filepath.Join(dir, "programs.json"), append(index, '\n'), 0o644))
	if !maps.EqualFunc(releasedScripts(t, release), currentScripts(), maps.Equal) {
		t.Fatal("the saved scripts differ from those that the Programs install")
	}
}

func TestReleasedChecksums(t *testing.T) {
	if *saveRelease != "" {
		saveCurrentScripts(t, *saveRelease)
	}
	indexes, err := filepath.Glob(releasedDir + "/*/programs.json")
	mustSucceed(t, err)

	var lines []string
	for _, index := range indexes {
		release := filepath.Base(filepath.Dir(index))
		for variant, scripts := range releasedScripts(t, release) {
			for name, text := range scripts {
				lines = append(lines, fmt.Sprintln(release, variant, name, checksum(text)))
			}
		}
	}
	slices.Sort(lines)

	if want := strings.Join(lines, ""); *saveRelease != "" {
		mustSucceed(t, os.WriteFile("released.sum", []byte(want), 0o644))
	} else if releasedSums != want {
		t.Errorf("released.sum does not match the saved scripts. See %s/README.md", releasedDir)
	}
}

func asFiles(scripts map[string]string) (files []spec.File) {
	for _, name := range slices.Sorted(maps.Keys(scripts)) {
		files = append(files, spec.File{Path: scriptPath + name, Content: scripts[name]})
	}
	return files
}

func TestEveryReleasedScriptIsReplaced(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	for _, e := range editions() {
		scripts := releasedScripts(t, e.release)[e.variant]
		got := Replacements(asFiles(scripts))
		for name := range scripts {
			text, found := got[scriptPath+name]
			if replaced := found && text == currentScripts()[e.variant][name]; replaced != e.replaceable() {
				t.Errorf("%s of %s at %s: replaced is %t, want %t", name, e.variant, e.release, replaced, e.replaceable())
			}
		}
	}
}

func TestEditedScriptsAreKept(t *testing.T) {
	t.Parallel()
	released := releasedScripts(t, "51a01025")["mariadb+failover"]
	for edited, want := range map[string]int{
		"common.sh": 0, "program.sh": 0, "replication.sh": 0, "tls.sh": 0, archiveCommand: 0, archiveHooks: 0,
		"mysql": len(released) - 1, certificateCommand: len(released) - 1, "added": len(released),
	} {
		scripts := maps.Clone(released)
		scripts[edited] += "# edited\n"
		if got := Replacements(asFiles(scripts)); len(got) != want || got[scriptPath+edited] != "" {
			t.Errorf("after an edit of %s, %v are replaced, want %d other scripts", edited, slices.Sorted(maps.Keys(got)), want)
		}
	}
}

func TestNewScriptsAloneCauseNoRollout(t *testing.T) {
	t.Parallel()
	template := func(scripts map[string]string) spec.Template {
		return spec.Template{Processes: []spec.Process{{Name: "db", Files: asFiles(scripts)}}}
	}
	for variant, scripts := range releasedScripts(t, "c4f07b1") {
		current := maps.Clone(currentScripts()[variant])
		for _, name := range append([]string{certificateCommand}, optionalLibraries...) { // that release had neither TLS nor archives
			delete(current, name)
		}
		stored, next := template(scripts), template(current)
		next.Processes[0].Readiness = &spec.Probe{Exec: []string{"true"}}
		if got := KeepStoredScripts(next, stored); got.Hash() != stored.Hash() || got.Processes[0].Readiness == nil {
			t.Errorf("%s: got hash %s, want %s and the new probe", variant, got.Hash(), stored.Hash())
		}

		next.Processes[0].Args = []string{"--changed"}
		if got := KeepStoredScripts(next, stored); got.Hash() != next.Hash() {
			t.Errorf("%s: a new revision has the released scripts, want the current ones", variant)
		}
	}
}

func TestSavedCopyOfAReleaseCountsAsUnedited(t *testing.T) {
	t.Parallel()
	for _, release := range build.CommitsSince("0.3.0") {
		released := releasedScripts(t, release)
		for _, b := range All() {
			if released[b.Name()] == nil { // the Program is newer than the release
				continue
			}
			saved := b.Spec()
			for i, script := range saved.Scripts {
				saved.Scripts[i].Content = released[b.Name()][script.Name]
			}
			if !b.IsBaseOf(saved) {
				t.Errorf("the copy of %s from %s counts as edited", b.Name(), release)
			}
		}
	}
}

func TestNewRevisionsStoreTheScriptsThatEveryNodeCanRun(t *testing.T) {
	t.Parallel()
	stored := func(scripts map[string]string) []spec.File {
		return ForNewRevision(spec.Template{Processes: []spec.Process{{Name: "db", Files: asFiles(scripts)}}}).Processes[0].Files
	}
	released := releasedScripts(t, "51a01025")
	for variant, current := range currentScripts() {
		if !slices.Equal(stored(current), asFiles(released[variant])) {
			t.Errorf("%s: a new revision does not store the released scripts", variant)
		}
	}

	for name, keepsOthers := range map[string]bool{"common.sh": true, "replication.sh": true, archiveCommand: true, "psql": false} {
		edited := maps.Clone(currentScripts()["postgres+failover"])
		edited[name] += "# edited\n"
		want := maps.Clone(released["postgres+failover"])
		want[name] = edited[name]
		if keepsOthers {
			want = edited
		}
		if !slices.Equal(stored(edited), asFiles(want)) {
			t.Errorf("after an edit of %s, the revision has the wrong scripts (want the current ones: %t)", name, keepsOthers)
		}
	}
}
