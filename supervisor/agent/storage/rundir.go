package storage

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"supd/supervisor/agent/render"
)

// discardScratch removes the member's scratch directories and its private /tmp.
func (mb *Member) discardScratch() error {
	if _, err := os.Lstat(mb.renderer.Dir()); err != nil {
		return nil //nolint:nilerr // it is missing, or makeDirs reports the problem
	}
	err := errors.Join(mb.sweep(), mb.discard(mb.renderer.TmpDir()))
	for _, s := range mb.part.Template.Scratch {
		err = errors.Join(err, mb.discard(mb.renderer.Scratch(s.Name)))
	}
	return err
}

// makeDirs creates those of the member's run, log and scratch directories that are missing.
func (mb *Member) makeDirs(owner render.Account) error {
	passable := []string{filepath.Dir(mb.renderer.LogDir()), filepath.Dir(mb.renderer.Dir()), mb.renderer.Dir()}
	if len(mb.part.Template.Scratch) > 0 {
		passable = append(passable, mb.renderer.Scratch(""))
	}
	for _, dir := range passable {
		if err := render.MakeDir(dir, 0o711); err != nil {
			return err
		}
	}
	if mb.opensDirs() && len(mb.part.Template.Scratch) > 0 {
		if err := render.MakeDir(mb.renderer.Scratch(""), 0o700); err != nil {
			return err
		}
	}
	if err := render.MakeDir(mb.renderer.LogDir(), 0o750); err != nil {
		return err
	}
	if err := mb.renderer.MakeTmp(); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}

	for _, s := range mb.part.Template.Scratch {
		path := mb.renderer.Scratch(s.Name)
		if err := os.Mkdir(path, 0o700); errors.Is(err, os.ErrExist) {
			continue
		} else if err != nil {
			return fmt.Errorf("cannot create scratch directory %s: %w", s.Name, err)
		}
		if owner.Set {
			if err := os.Lchown(path, int(owner.UID), int(owner.GID)); err != nil {
				return fmt.Errorf("cannot set the owner of scratch directory %s: %w", s.Name, err)
			}
		}
		if err := mb.share(s.Name, path, "."); err != nil {
			return err
		}
	}
	return nil
}

// discard removes a scratch directory.
func (mb *Member) discard(path string) error {
	if err := removeVia(mb.renderer.Dir(), path); err != nil {
		return fmt.Errorf("cannot empty a scratch directory: %w", err)
	}
	return nil
}

// removeVia moves path into dir under a temporary name and removes it there, so that path is never half removed.
func removeVia(dir, path string) error {
	away := filepath.Join(dir, ".gone-"+rand.Text())
	err := os.Rename(path, away)
	if err == nil {
		return os.RemoveAll(away)
	}
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// sweep removes what an interrupted discard has left.
func (mb *Member) sweep() error {
	left, err := filepath.Glob(filepath.Join(mb.renderer.Dir(), ".gone-*"))
	for _, p := range left {
		err = errors.Join(err, os.RemoveAll(p))
	}
	if err != nil {
		return fmt.Errorf("cannot empty a scratch directory: %w", err)
	}
	return nil
}

// Clean removes the run directory and the placeholders of a member that is gone from this node. Its logs stay.
func (mb *Member) Clean(ctx context.Context) error {
	if saved, err := mb.Load(); err == nil { // without the saved state they stay
		defer mb.removePlaceholders(ctx, saved.Placeholders)
	}
	err := mb.retireLayers()
	if err == nil {
		err = mb.removeRunDir()
	}
	if err != nil {
		return fmt.Errorf("cannot remove the run directory of member %s: %w", mb.part.Key, err)
	}
	if err := mb.dbManagers.removeUnused(); err != nil {
		return fmt.Errorf("cannot remove an unused copy of supd-db: %w", err)
	}
	return nil
}

// resetRestoreTest creates or empties the directory for restore tests, unless dir is "".
func resetRestoreTest(dir string, owner render.Account) error {
	if dir == "" {
		return nil
	}
	err := cmp.Or(os.RemoveAll(dir), os.Mkdir(dir, 0o700))
	if err == nil && owner.Set {
		err = os.Lchown(dir, int(owner.UID), int(owner.GID))
	}
	if err != nil {
		return fmt.Errorf("cannot create the directory for restore tests: %w", err)
	}
	return nil
}
