package render

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// MakeNestedPoints creates the mount points inside read-only mounts of scratch directories, as when a Secret is mounted
// under a ConfigMap. The keeper cannot create them there.
func (rd Renderer) MakeNestedPoints(r *Rendering) error {
	for _, mounts := range r.Views() {
		for _, inner := range mounts {
			outer, rel := enclosing(mounts, inner.Target)
			inScratch := func(s spec.ScratchDir) bool {
				return rd.Scratch(s.Name) == outer.Beneath || rd.Scratch(s.Name) == outer.Source
			}
			if !outer.ReadOnly || !slices.ContainsFunc(rd.Part.Template.Scratch, inScratch) {
				continue
			}
			if err := makePoint(outer.Source, rel, inner); err != nil {
				return WriteFailure(inner.Target, err)
			}
		}
	}
	return nil
}

// enclosing returns the innermost mount that contains target, and the relative path, or the zero Mount if there is none.
func enclosing(mounts []keeper.Mount, target string) (outer keeper.Mount, rel string) {
	for _, m := range mounts {
		r, err := filepath.Rel(m.Target, target)
		encloses := err == nil && r != "." && filepath.IsLocal(r)
		if encloses && (rel == "" || len(r) < len(rel)) {
			outer, rel = m, r
		}
	}
	return outer, rel
}

// makePoint creates rel under base unless it exists: a directory if m's source is one, otherwise an empty file.
func makePoint(base, rel string, m keeper.Mount) error {
	if _, err := os.Lstat(filepath.Join(base, rel)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	dir := m.Beneath != "" || slices.Contains([]string{keeper.HostAny, spec.HostDirectory, spec.HostDirectoryOrCreate}, m.HostType)
	if st, err := os.Stat(m.Source); err == nil { // otherwise it is a host path that the keeper has yet to create
		dir = st.IsDir()
	}
	if dir {
		return MakeSubPath(base, rel, -1, -1)
	}
	return File{Base: base, Rel: rel, Mode: 0o600, UID: -1, GID: -1}.Write()
}
