// Package durable changes files and directories so that a power cut leaves the old state or the new one, and the new one once
// the call has returned.
package durable

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// WriteFile replaces path with a file that has this content and mode, whatever the umask. If several callers write one
// path concurrently, the last one wins. A crash can leave a temporary file next to path.
func WriteFile(path string, content []byte, mode fs.FileMode) error {
	return WriteFrom(path, bytes.NewReader(content), mode)
}

// WriteFrom is WriteFile for content that is too large to hold in memory.
func WriteFrom(path string, content io.Reader, mode fs.FileMode) error {
	if err := replace(path, content, mode, (*os.File).Sync); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// ReplaceUnsynced is WriteFile for a caller that has the content in a journal: a power cut may leave anything at path.
func ReplaceUnsynced(path string, content []byte, mode fs.FileMode) error {
	return replace(path, bytes.NewReader(content), mode, func(*os.File) error { return nil })
}

func replace(path string, content io.Reader, mode fs.FileMode, sync func(*os.File) error) error {
	f, err := os.CreateTemp(filepath.Dir(path), ".*.tmp") // without path's name, which may be as long as a name can be
	if err != nil {
		return fmt.Errorf("cannot write %s: %w", path, err)
	}
	_, err = io.Copy(f, content)
	if err = errors.Join(err, f.Chmod(mode), sync(f), f.Close()); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return fmt.Errorf("cannot write %s: %w", path, errors.Join(err, os.Remove(f.Name())))
	}
	return nil
}

// SyncDir flushes a directory's entries to disk.
func SyncDir(path string) error {
	d, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// MkdirAll is os.MkdirAll, and syncs every directory above path, so that a power cut cannot remove path with one of its parents.
// It also syncs if path already exists, because the process that created it may have been killed before its own sync.
func MkdirAll(path string, mode fs.FileMode) error {
	if err := os.MkdirAll(path, mode); err != nil {
		return err
	}
	path, err := filepath.Abs(path)
	if err == nil {
		path, err = filepath.EvalSymlinks(path)
	}
	for err == nil && path != "/" {
		path = filepath.Dir(path)
		if err = SyncDir(path); errors.Is(err, fs.ErrPermission) {
			err = nil // the caller cannot have created an entry in a directory that it cannot read
		}
	}
	return err
}

// SyncTree writes dir, and the directories and files below it, to disk.
func SyncTree(ctx context.Context, dir string) error {
	return filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err := cmp.Or(err, context.Cause(ctx)); err != nil || (!d.IsDir() && !d.Type().IsRegular()) {
			return err
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		return errors.Join(f.Sync(), f.Close())
	})
}
