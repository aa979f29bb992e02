package builtin

import (
	"embed"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"

	"supd/supervisor/spec"
)

// The current scripts call supd-db, which a node of 0.4.0 lacks. New revisions therefore store the scripts of that release,
// which every node can run, and newer nodes replace them (see released.go).

const storedRelease = "testdata/released/51a01025"

//go:embed testdata/released/51a01025
var storedFiles embed.FS

// storedScripts returns the scripts of storedRelease by variant and name.
var storedScripts = sync.OnceValue(func() map[string]map[string]string {
	variants, err := readRelease(storedFiles, storedRelease)
	if err != nil {
		panic("programs: the released scripts are not embedded: " + err.Error())
	}
	return variants
})

// includeLine matches a line in a value of programs.json that stands for the text of files.
var includeLine = regexp.MustCompile(`(?m)^@.*`)

// readRelease returns the scripts of a saved release as a revision stores them, by variant and name.
func readRelease(files fs.FS, dir string) (variants map[string]map[string]string, err error) {
	index, err := fs.ReadFile(files, path.Join(dir, "programs.json"))
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(index, &variants); err != nil {
		return nil, err
	}

	include := func(line string) string {
		var parts []string
		for file := range strings.FieldsSeq(strings.TrimPrefix(line, "@")) {
			part, readErr := fs.ReadFile(files, path.Join(dir, file))
			err = errors.Join(err, readErr)
			parts = append(parts, spec.EscapeTemplate(string(part)))
		}
		return strings.Join(parts, "\n")
	}
	for _, scripts := range variants {
		for name, value := range scripts {
			scripts[name] = includeLine.ReplaceAllStringFunc(value, include)
		}
	}
	return variants, err
}

// ForNewRevision returns t with the scripts of 0.4.0 in place of the current ones, wherever a node of this version reverses
// that exactly. A Program with an edited library therefore keeps its text.
func ForNewRevision(t spec.Template) spec.Template {
	t.Processes = slices.Clone(t.Processes)
	for i, proc := range t.Processes {
		released := map[string]string{}
		for dir, scripts := range scriptsByDirectory(proc.Files) {
			for name, text := range releasedFormOf(scripts) {
				released[dir+name] = text
			}
		}

		files := slices.Clone(proc.Files)
		for j, file := range files {
			if text, found := released[file.Path]; found {
				files[j].Content = text
			}
		}
		t.Processes[i].Files = files
	}
	return t
}

// releasedFormOf returns the text that storedRelease has for the unedited scripts of one directory, by name.
func releasedFormOf(scripts map[string]string) (best map[string]string) {
	for _, variant := range slices.Sorted(maps.Keys(storedScripts())) {
		current := currentScripts()[variant]
		if scripts["program.sh"] != current["program.sh"] {
			continue
		}

		released := map[string]string{}
		for name, text := range storedScripts()[variant] {
			if own, found := scripts[name]; found && own == current[name] {
				released[name] = text
			}
		}

		stored := maps.Clone(scripts)
		maps.Copy(stored, released)
		run := maps.Clone(stored)
		maps.Copy(run, replacementsOf(stored))
		if len(released) > len(best) && maps.Equal(run, scripts) {
			best = released
		}
	}
	return best
}
