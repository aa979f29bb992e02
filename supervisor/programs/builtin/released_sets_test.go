package builtin

import (
	"maps"
	"path"
	"slices"
	"strings"
	"testing"

	"supd/supervisor/spec"
	"supd/supervisor/sys/build"
)

// laterEdit stands for any change that a later version makes to a script.
const laterEdit = "# a later version\n"

// editAllScripts appends laterEdit to each of the current scripts until the test ends. The test must not be parallel.
func editAllScripts(t *testing.T) {
	original := currentScripts
	edited := map[string]map[string]string{}
	for variant, scripts := range original() {
		edited[variant] = map[string]string{}
		for name, text := range scripts {
			edited[variant][name] = text + laterEdit
		}
	}

	currentScripts = func() map[string]map[string]string { return edited }
	t.Cleanup(func() { currentScripts = original })
}

// resolveWith returns the template of a set that has one process of b, and the features that the words name.
func resolveWith(t *testing.T, b *BuiltIn, features string) spec.Template {
	t.Helper()
	has := func(feature string) bool { return strings.Contains(features, feature) }
	image := spec.Image{Name: b.Name()}
	if has("alpine") {
		image.Name += ":alpine"
	}

	set := spec.StatefulSet{Spec: spec.StatefulSetSpec{Processes: []spec.Process{{Name: "db", Exec: spec.Exec{Image: image.Name}}}}}
	set.Metadata.Name = "db"
	if has("failover") {
		set.Spec.Failover = &spec.FailoverSpec{}
	}
	if has("tls") {
		set.Spec.TLS = &spec.TLSSpec{}
	}
	if has("archive") {
		set.Spec.Archive = &spec.ArchiveSpec{To: "/srv/archive"}
	}
	if has("restore") {
		set.Spec.Restore = &spec.RestoreSpec{From: "/srv/archive", Set: "old"}
	}
	spec.Default(&set)

	var template spec.Template
	var problems []spec.Problem
	if has("pulled") {
		template, problems = spec.ResolvePulled(set.Spec, spec.Pulled{Images: []spec.Image{image}, Main: b.SpecInImage(image, &set.Spec, nil)})
	} else {
		program := b.SpecFor(image.Name, &set.Spec, nil)
		template, problems = spec.Resolve(set.Spec, func(string) *spec.ProgramSpec { return program })
	}
	if slices.ContainsFunc(problems, func(p spec.Problem) bool { return !p.Warning }) {
		t.Fatalf("cannot resolve the set: %v", problems)
	}
	return template
}

// withScripts returns a copy of a template from resolveWith, in which each script has the text that content returns.
func withScripts(t spec.Template, content func(spec.File) string) spec.Template {
	t.Processes = slices.Clone(t.Processes)
	files := slices.Clone(t.Processes[0].Files)
	for i, file := range files {
		files[i].Content = content(file)
	}
	t.Processes[0].Files = files
	return t
}

// The files come from the resolver, so the test also fails if a feature stores a script that currentScripts lacks.
func TestReleasedSetsGetEditedScriptsWithoutRollout(t *testing.T) {
	released := releasedScripts(t, "51a01025")
	editAllScripts(t)

	for _, variant := range slices.Sorted(maps.Keys(released)) {
		name, failover := strings.CutSuffix(variant, failoverVariant)
		cases := []string{"alpine"}
		if released[variant][archiveCommand] != "" {
			cases = append(cases, "tls", "archive", "pulled,tls,restore")
		}

		for _, features := range cases {
			if failover {
				features += ",failover"
			}
			t.Run(name+","+features, func(t *testing.T) {
				template := resolveWith(t, For(name), features)
				stored := withScripts(template, func(f spec.File) string { return released[variant][path.Base(f.Path)] })
				next := withScripts(template, func(f spec.File) string { return f.Content + laterEdit })

				replacements := Replacements(stored.Processes[0].Files)
				for _, file := range next.Processes[0].Files {
					if replacements[file.Path] != file.Content {
						t.Errorf("the next start does not get the current text of %s", path.Base(file.Path))
					}
				}
				if got := KeepStoredScripts(next, stored); got.Hash() != stored.Hash() {
					t.Errorf("got the revision %s, want the stored revision %s", got.Hash(), stored.Hash())
				}
			})
		}
	}
}

func TestServerOfAReleasedSetIsKnown(t *testing.T) {
	t.Parallel()
	for _, release := range build.CommitsSince("0.3.0") {
		scripts := releasedScripts(t, release)["redis"]
		stored := withScripts(resolveWith(t, For("redis"), ""), func(f spec.File) string { return scripts[path.Base(f.Path)] })
		if server, known := ServerOf(stored.Processes[0]); !known || server.Name != "redis-server" {
			t.Errorf("a set of %s has the server %q (known: %t), want redis-server", release, server.Name, known)
		}
	}
}
