package render

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"supd/supervisor/agent/failure"
	"supd/supervisor/core/template"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
	"supd/volumes"
)

// MaxFile bounds a file that is copied for a member.
const MaxFile = 16 << 20

// renderFiles renders a process's files and decides where each is written. A path in one of the member's own
// directories is written there; any other goes to the run directory and gets a mount.
func (rd Renderer) renderFiles(
	proc spec.Process, defs []givenFile, f *template.Facts, acc Account, dirs map[string]volumes.Dir, mounts []keeper.Mount,
) ([]File, []keeper.Mount, error) {
	var files []File
	var extra []keeper.Mount
	defs, replaced := withCurrentScripts(proc, defs)
	for _, def := range defs {
		path, err := template.Render(def.Path, f)
		if err != nil {
			return nil, nil, failure.Newf(spec.ReasonTemplateFailed, "cannot render the path of file %s of process %s: %v", def.ID, proc.Name, err)
		}
		if !filepath.IsAbs(path) {
			return nil, nil, failure.Newf(spec.ReasonFileFailed, "invalid file path %q in process %s: expected an absolute path", path, proc.Name)
		}
		path = filepath.Clean(path)

		rf := File{Name: path, Process: proc.Name, From: def.FromFile, Mode: 0o600, UID: -1, GID: -1}
		_, rf.StartOnly = replaced[def.Path]
		if acc.Set {
			rf.UID, rf.GID = int(acc.UID), int(acc.GID)
		}
		if def.Mode != "" {
			mode, err := strconv.ParseUint(def.Mode, 8, 9)
			if err != nil {
				return nil, nil, failure.Newf(spec.ReasonFileFailed, "invalid mode %q for file %s: expected an octal mode such as 0644", def.Mode, path)
			}
			rf.Mode = fs.FileMode(mode)
		}

		content, err := template.Render(def.Content, f)
		if err != nil {
			return nil, nil, failure.Newf(spec.ReasonTemplateFailed, "cannot render file %s of process %s: %v", path, proc.Name, err)
		}
		rf.Content = []byte(content)

		base, rel, own := rd.ownPlace(path, dirs, mounts)
		switch {
		case own:
			rf.Base, rf.Rel = base, rel
			inScratch := filepath.Dir(base) == rd.Scratch("")
			if proc.IsContainer() && len(proc.SupplementaryGroups) > 0 && inScratch {
				rf.GID = int(acc.Groups[len(acc.Groups)-1]) // the pod's fsGroup, which lets its other containers read the file
			}
		case rd.Privileged:
			rf.Base = filepath.Join(rd.Dir(), "files")
			rf.Rel = proc.Name + "." + def.ID
			rf.InPlace = true
			extra = append(extra, keeper.Mount{Source: filepath.Join(rf.Base, rf.Rel), Target: path})
		default:
			return nil, nil, failure.Newf(spec.ReasonNeedsRoot,
				"file %s of process %s is outside the member's directories, and mounting it there requires root. "+
					"Use a path under ${volume.NAME}, or run supd as root", path, proc.Name)
		}
		files = append(files, rf)
	}
	return files, extra, nil
}

// readSecretFile reads a file of the node that is copied for a member.
func readSecretFile(path string) ([]byte, error) {
	in, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(io.LimitReader(in, MaxFile+1))
	if err := errors.Join(err, in.Close()); err != nil {
		return nil, err
	}
	if len(b) > MaxFile {
		return nil, fmt.Errorf("%s is larger than the limit of %d bytes", path, MaxFile)
	}
	return b, nil
}

// ownPlace finds the member directory that contains path, either as a host path or as seen through the process's mounts.
func (rd Renderer) ownPlace(path string, dirs map[string]volumes.Dir, mounts []keeper.Mount) (base, rel string, ok bool) {
	best := -1
	try := func(root, seen string) {
		r, err := filepath.Rel(seen, path)
		if err != nil || r == "." || !filepath.IsLocal(r) || len(seen) <= best {
			return
		}
		base, rel = root, r
		ok = true
		best = len(seen)
	}

	for _, name := range slices.Sorted(maps.Keys(dirs)) {
		try(dirs[name].Data, dirs[name].Data)
		for _, path := range rd.Paths[name] {
			try(dirs[name].Data, path)
		}
	}
	for _, s := range rd.Part.Template.Scratch {
		try(rd.Scratch(s.Name), rd.Scratch(s.Name))
	}
	for _, m := range mounts {
		if !m.ReadOnly && m.HostType == "" { // a rendered file never replaces a host file
			try(m.Source, filepath.Clean(m.Target))
		}
	}
	return outermost(base, rel, mounts, ok)
}

// outermost rewrites a location under a subPath as a location under its volume. The member can replace a component of
// the subPath with a link, which only a walk from the volume's root detects.
func outermost(base, rel string, mounts []keeper.Mount, ok bool) (string, string, bool) {
	for _, m := range mounts {
		if m.Beneath == "" || m.Source != base {
			continue
		}
		part, err := filepath.Rel(m.Beneath, m.Source)
		if err != nil || !filepath.IsLocal(part) {
			return "", "", false
		}
		return m.Beneath, filepath.Join(part, rel), ok
	}
	return base, rel, ok
}
