package server

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// laterFormats lists, with their suffixes, the archives that a released version stores as files. Definitions may rely on
// that and unpack the file themselves, so the suffix alone cannot decide the format.
var laterFormats = map[string][]string{
	spec.FormatTar:    {".tar"},
	spec.FormatTarBz2: {".tar.bz2", ".tbz2", ".tbz"},
	spec.FormatTarXz:  {".tar.xz", ".txz"},
	spec.FormatTarZst: {".tar.zst", ".tzst"},
}

// laterFormatOf returns the one of laterFormats that an artifact's URL suggests, or "".
func laterFormatOf(a spec.Artifact) string {
	name := strings.ToLower(a.FileName())
	for format, suffixes := range laterFormats {
		if slices.ContainsFunc(suffixes, func(suffix string) bool { return strings.HasSuffix(name, suffix) }) {
			return format
		}
	}
	return ""
}

// chooseArtifactFormats writes the format of each such archive that must be unpacked into the definition and its template.
func chooseArtifactFormats(v *state.View, in *spec.StatefulSet, tpl *spec.Template) (problems []spec.Problem) {
	if len(in.Spec.Artifacts) == 0 {
		return nil
	}
	text, err := json.Marshal(spec.Template{Init: tpl.Init, Processes: tpl.Processes})
	if err != nil {
		return []spec.Problem{{Path: "spec.artifacts", Message: "cannot inspect the use of the artifacts: " + err.Error()}}
	}

	artifacts := slices.Clone(in.Spec.Artifacts)
	for i := range artifacts {
		a, at := &artifacts[i], fmt.Sprintf("spec.artifacts[%d].url", i)
		if format := laterFormatOf(*a); a.Format == "" && format != "" {
			use := useOfArchive(*a, *tpl, string(text))
			if use == usesContent || (use == unknownUse && unpacksNow(v, in.Metadata, a.Name)) {
				a.Format = format
			}
			if use == unknownUse {
				problems = append(problems, spec.Problem{Path: at, Warning: true, Message: fmt.Sprintf(
					"the definition names no path in this archive, so supd assumes the format %s. "+
						"Set format to %s to unpack the archive, or to file to keep it packed", a.StoredAs(), format)})
			}
		}

		if laterFormats[a.Format] != nil && !v.ChecksArtifacts() {
			problems = append(problems, spec.Problem{
				Path: at,
				Message: "cannot unpack a " + a.Format + " archive, because a node's supd is too old. " +
					"Upgrade all nodes first, or use tar.gz or zip",
			})
		}
	}

	in.Spec.Artifacts, tpl.Artifacts = artifacts, slices.Clone(artifacts)
	return problems
}

// unpacksNow reports whether the stored set unpacks its artifact of this name.
func unpacksNow(v *state.View, set spec.Meta, name string) bool {
	stored := v.Set(set.Namespace, set.Name)
	return stored != nil && slices.ContainsFunc(stored.Spec.Artifacts, func(a spec.Artifact) bool {
		return a.Name == name && a.StoredAs() != spec.FormatFile
	})
}

// archiveUse is what a definition expects in the directory of an archive.
type archiveUse int

const (
	unknownUse archiveUse = iota
	usesDownload
	usesContent
)

// firstElement matches the JSON text after a reference to a directory. It captures the literal beginning of the next
// path element, and the character that ends the element, if that follows directly.
var firstElement = regexp.MustCompile(`^(?:\\")?/(?:\./)?([\w.+-]*)(?:\\")?([/ :;"]|\\n)?`)

// useOfArchive infers the use of an archive from a template, whose programs are also given as JSON text.
func useOfArchive(a spec.Artifact, tpl spec.Template, text string) archiveUse {
	download := a.FileName()
	isContent := func(p spec.ArtifactPath) bool { return p.Path != "." && p.Path != download && p.Use != spec.UseCommand }
	if slices.ContainsFunc(tpl.ArtifactPaths(a), isContent) {
		return usesContent
	}
	if strings.Contains(text, download) {
		return usesDownload
	}

	use := unknownUse
	for _, reference := range a.References() {
		for _, rest := range strings.Split(text, strings.ReplaceAll(reference, `"`, `\"`))[1:] {
			m := firstElement.FindStringSubmatch(rest)
			if m == nil {
				continue
			}
			literal, complete := m[1], m[2] != ""
			if !complete && strings.HasPrefix(download, literal) { // a pattern or a variable may produce the download's name
				return usesDownload
			}
			if strings.Trim(literal, ".") != "" {
				use = usesContent
			}
		}
	}
	return use
}
