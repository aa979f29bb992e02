package storage

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"supd/raftstore/state"
	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/render"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// writeAll writes what was rendered: at a start every file, otherwise only those that render differently than last
// time, because a program may have changed its own file since. A secret file is copied only once in an epoch.
func (mb *Member) writeAll(r *render.Rendering, start bool) error {
	saved, err := mb.Load()
	if err != nil {
		return err
	}

	// A start forgets what was written before, so every file is written again.
	changed := start && len(saved.Files) > 0
	if start {
		saved.Files = map[string]string{}
	}
	if err := mb.renderer.LoadSecretFiles(r, saved.Files); err != nil {
		return err
	}
	changed = changed || (!r.Sources.Empty() && (start || saved.Secrets.Epoch != r.Sources.Epoch))

	if err := errors.Join(mb.notePlaceholders(r, saved.Placeholders), mb.renderer.MakeCovers(r)); err != nil {
		return err
	}
	if start {
		if err := mb.makeSubPaths(r); err != nil {
			return err
		}
	}
	if len(r.Files) > 0 {
		if err := render.MakeDir(filepath.Join(mb.renderer.Dir(), "files"), 0o711); err != nil {
			return err
		}
	}

	wrote := map[string]bool{} // by place
	for _, f := range lastOfEachPlace(r.Files) {
		key := f.Place()
		sum, written := saved.Files[key]
		upToDate := written && (f.From != "" || sum == f.Sum())
		awaitsStart := f.StartOnly && !start
		if upToDate || awaitsStart {
			continue
		}
		if wrote[key], err = f.Put(); err != nil {
			return render.WriteFailure(f.Name, err)
		}
		saved.Files[key] = f.Sum()
		changed = true
	}

	for _, vol := range mb.part.Volumes {
		if err := mb.pruneVolume(vol, r.Files, wrote); err != nil {
			return err
		}
	}
	if err := mb.renderer.WriteEtc(r, start); err != nil {
		return err
	}

	if !changed {
		return nil
	}
	return mb.Save(func(m *SavedState) { m.Files, m.Secrets = saved.Files, r.Sources })
}

// lastOfEachPlace drops the files that a later one replaces.
func lastOfEachPlace(files []render.File) []render.File {
	return xslices.LastOfEach(files, render.File.Place)
}

// SecretSources returns the sources of the member's current epoch. They are empty if 0.2.0 or an earlier release
// started the member.
func (mb *Member) SecretSources() (render.SecretSources, error) {
	if !render.HasSecrets(mb.part.Template) {
		return render.SecretSources{}, nil
	}
	saved, err := mb.Load()
	if err != nil {
		return render.SecretSources{}, err
	}
	return saved.givenSecrets(mb.part.Member.Epoch), nil
}

func (s *SavedState) givenSecrets(epoch uint64) render.SecretSources {
	if s.Secrets.Epoch != epoch {
		return render.SecretSources{}
	}
	return s.Secrets
}

// pruneVolume removes the files that supd wrote to a volume and that the definition no longer has, unless they have
// changed since. The list is kept in the volume, because the member may have been moved or removed in the meantime.
func (mb *Member) pruneVolume(vol *state.Volume, files []render.File, wrote map[string]bool) error {
	c := claimMade(mb.part, vol.Template)
	dir, err := mb.opts.Pools.Where(c)
	if err != nil {
		return err
	}
	if _, err := os.Lstat(dir.Data); errors.Is(err, fs.ErrNotExist) {
		return nil // the volume was added later, and the next start creates it
	}
	old, err := mb.opts.Pools.For(c).Files(c)
	if err != nil {
		return err
	}

	now, left := map[string]string{}, maps.Clone(old)
	for _, f := range files {
		if f.Base != dir.Data {
			continue
		}
		delete(left, f.Rel)
		switch _, ours := old[f.Rel]; {
		case wrote[f.Place()]:
			now[f.Rel] = f.Sum()
		case ours:
			now[f.Rel] = old[f.Rel]
		}
	}

	for _, rel := range slices.Sorted(maps.Keys(left)) {
		if err := removeWritten(dir.Data, rel, left[rel]); err != nil {
			return failure.Newf(spec.ReasonFileFailed, "cannot remove obsolete file %s (no longer in the definition): %v", rel, err)
		}
	}

	if maps.Equal(old, now) {
		return nil
	}
	return mb.opts.Pools.For(c).NoteFiles(c, now)
}

// removeWritten removes a file unless it has changed since supd wrote it.
func removeWritten(base, rel, sum string) error {
	root, err := os.OpenRoot(base)
	if err != nil {
		return err
	}
	defer root.Close()

	st, err := root.Lstat(rel)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) || (err == nil && !st.Mode().IsRegular()) {
		return nil
	}
	if err != nil {
		return err
	}

	file, err := root.OpenFile(rel, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	h := sha256.New()
	n, err := io.Copy(h, io.LimitReader(file, render.MaxFile+1))
	if err := errors.Join(err, file.Close()); err != nil {
		return fmt.Errorf("cannot read the file: %w", err)
	}
	if n > render.MaxFile || hex.EncodeToString(h.Sum(nil)) != sum {
		return nil // it was changed since
	}
	return root.Remove(rel)
}
