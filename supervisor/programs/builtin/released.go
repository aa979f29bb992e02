package builtin

import (
	"crypto/sha256"
	_ "embed" // for released.sum
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"

	"supd/supervisor/spec"
)

// A revision holds the text of its Programs, so that an upgrade of supd restarts nothing. To deliver fixes, a node runs
// the current scripts in place of a release's, from a member's next start on. The current scripts must therefore work
// with the variables, directories and commands of every release. testdata/released/README.md explains how to add one.

// releasedSums has one line for each released script: the release, the variant, the script's name and its checksum.
//
//go:embed released.sum
var releasedSums string

const (
	// uncheckedRelease started servers without checking that their data is in a volume.
	uncheckedRelease = "9afc05b"
	// failoverVariant follows a Program's name to identify the scripts that it has in a set with failover.
	failoverVariant = "+failover"
)

// Libraries are the scripts that define functions. They call each other, so they are replaced together or not at all.
var (
	// variantLibraries are in every set of a variant that has them.
	variantLibraries = []string{"common.sh", "program.sh", "replication.sh"}
	// optionalLibraries are only in sets with TLS, an archive or a restore.
	optionalLibraries = []string{"tls.sh", archiveCommand, archiveHooks}
)

// edition identifies the scripts that one release had for one variant of a Program.
type edition struct {
	release string
	variant string
	// sums holds the checksums of the scripts, as templates, by name.
	sums map[string]string
}

var editions = sync.OnceValue(func() []edition {
	var all []edition
	for line := range strings.Lines(releasedSums) {
		fields := strings.Fields(line)
		release, variant := fields[0], fields[1]
		if last := len(all) - 1; last < 0 || all[last].release != release || all[last].variant != variant {
			all = append(all, edition{release: release, variant: variant, sums: map[string]string{}})
		}
		all[len(all)-1].sums[fields[2]] = fields[3]
	}
	return all
})

// currentScripts returns the text of every script that this version can store in a revision, by variant and name.
var currentScripts = sync.OnceValue(func() map[string]map[string]string {
	byName := func(scripts []spec.Script) map[string]string {
		texts := map[string]string{}
		for _, script := range scripts {
			texts[script.Name] = script.Content
		}
		return texts
	}

	variants := map[string]map[string]string{}
	for _, b := range All() {
		alpine := b.SpecFor(b.Name()+":alpine", &spec.StatefulSetSpec{}, nil) // only this tag has the script grep
		p := alpine.WithTLS().WithArchive()
		variants[b.Name()] = byName(p.Scripts)
		if p.Replication != nil {
			variants[b.Name()+failoverVariant] = byName(p.WithFailover().Scripts)
		}
	}
	return variants
})

func checksum(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text))) }

// replaceable reports whether the current scripts can run every definition that this edition ran. The first nginx Program
// resolved relative includes from /etc/nginx, even for a configuration file in another directory.
func (e edition) replaceable() bool { return e.release != uncheckedRelease || e.variant != "nginx" }

// haveSameLibraries reports whether a process's libraries are those of a variant. Both maps have texts, or both have checksums.
func haveSameLibraries(own, variant map[string]string) bool {
	differs := func(name string) bool { return own[name] != variant[name] }
	edited := func(name string) bool { return own[name] != "" && differs(name) }
	return !slices.ContainsFunc(variantLibraries, differs) && !slices.ContainsFunc(optionalLibraries, edited)
}

// scriptsOf returns the texts of a process's own scripts, by name.
func scriptsOf(proc spec.Process) map[string]string {
	return scriptsByDirectory(proc.Files)["${volume."+spec.ProgramScratch+"}/"+ScriptsPath(proc.Exec)+"/"]
}

// scriptsByDirectory returns the texts of the Programs' scripts among a process's files, by directory and name. Each init
// step has its own directory.
func scriptsByDirectory(files []spec.File) map[string]map[string]string {
	dirs := map[string]map[string]string{}
	for _, f := range files {
		if !strings.HasPrefix(f.Path, "${volume."+spec.ProgramScratch+"}/") {
			continue
		}
		dir, name := path.Split(f.Path)
		if dirs[dir] == nil {
			dirs[dir] = map[string]string{}
		}
		dirs[dir][name] = f.Content
	}
	return dirs
}

// editionOf returns the edition that has the same libraries as scripts, and the names of the scripts that are unedited.
// Some Programs share their libraries, so the edition with the most matches wins. Without a match, there are no names.
func editionOf(scripts map[string]string) (best edition, unedited []string) {
	sums := map[string]string{}
	for name, text := range scripts {
		sums[name] = checksum(text)
	}

	for _, e := range editions() {
		if !haveSameLibraries(sums, e.sums) {
			continue
		}
		var matches []string
		for name, sum := range sums {
			if e.sums[name] == sum {
				matches = append(matches, name)
			}
		}
		if len(matches) > len(unedited) {
			best, unedited = e, matches
		}
	}
	return best, unedited
}

// Replacements returns the current text of those files that are unedited scripts of a release, by path. If a user has
// edited one of a Program's libraries, none of its scripts is replaced.
func Replacements(files []spec.File) map[string]string {
	replacements := map[string]string{}
	for dir, scripts := range scriptsByDirectory(files) {
		for name, text := range replacementsOf(scripts) {
			replacements[dir+name] = text
		}
	}
	return replacements
}

// replacementsOf is Replacements for the scripts of one directory, by name.
func replacementsOf(scripts map[string]string) map[string]string {
	e, unedited := editionOf(scripts)
	if !e.replaceable() {
		return nil
	}

	replacements := map[string]string{}
	for _, name := range unedited {
		if text, exists := currentScripts()[e.variant][name]; exists {
			replacements[name] = text
		}
	}
	return replacements
}

// KeepStoredScripts returns next with the released scripts of stored, if that avoids a rollout. The members get the
// current scripts at their next start either way.
func KeepStoredScripts(next, stored spec.Template) spec.Template {
	if len(next.Processes) != len(stored.Processes) {
		return next
	}

	kept := next
	kept.Processes = slices.Clone(next.Processes)
	for i, proc := range stored.Processes {
		files := slices.Clone(next.Processes[i].Files)
		if len(files) != len(proc.Files) {
			return next
		}
		replacements := Replacements(proc.Files)
		for j, old := range proc.Files {
			if text, replaced := replacements[old.Path]; replaced && files[j].Path == old.Path && files[j].Content == text {
				files[j].Content = old.Content
			}
		}
		kept.Processes[i].Files = files
	}

	if _, needsNoRestart := kept.ReloadFrom(stored); !needsNoRestart {
		return next
	}
	return kept
}

// IsBaseOf reports whether p begins with the built-in Program's own scripts, unedited. They may come from a release that
// had this function, so that its result for a saved copy does not change with an upgrade.
func (b *BuiltIn) IsBaseOf(p *spec.ProgramSpec) bool {
	own := b.Spec().Scripts
	if len(p.Scripts) < len(own) {
		return false
	}
	first := p.Scripts[:len(own)]

	return slices.Equal(first, own) || slices.ContainsFunc(editions(), func(e edition) bool {
		edited := func(s spec.Script) bool { return checksum(s.Content) != e.sums[s.Name] }
		return e.variant == b.Name() && e.release != uncheckedRelease && !slices.ContainsFunc(first, edited)
	})
}

// startedUnchecked reports whether a process has the scripts of uncheckedRelease.
func startedUnchecked(proc spec.Process) bool {
	for _, scripts := range scriptsByDirectory(proc.Files) {
		if e, _ := editionOf(scripts); e.release == uncheckedRelease {
			return true
		}
	}
	return false
}

// DataAtRisk describes the data that a set would lose at a restart, if its template t comes from a release that started
// servers without checking for that. Otherwise it returns "".
func DataAtRisk(set *spec.StatefulSetSpec, t spec.Template) string {
	if len(set.Processes) != len(t.Processes) || len(set.Processes) > maxProcesses {
		return ""
	}
	for i, proc := range t.Processes {
		if !startedUnchecked(proc) {
			continue
		}
		if b, texts := Of(proc.Exec), textsOf(set); b != nil && !tooLarge(set, texts) {
			if warning, refused := b.processOf(set, i, texts, nil).dataWarning(); refused {
				return warning
			}
		}
	}
	return ""
}
