package storage

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"

	"supd/supervisor/agent/render"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
	"supd/supervisor/sys/durable"
)

// OpenDBManager opens a binary that acts as the supd-db of this build.
type OpenDBManager func(ctx context.Context) (*os.File, error)

// dbManagers stores the node's copies of supd-db, each under its hash. A member holds a hard link to the copy that belongs
// to its scripts, so the link count shows whether a copy is in use.
type dbManagers struct {
	// dir is among the run directories, because a link cannot leave its mount. No namespace has its name.
	dir  string
	open OpenDBManager

	mu      sync.Mutex // guards current and the contents of dir
	current string     // the path of this build's copy, or "" until a member needs it
}

// provideDBManager gives the member this build's supd-db. It must be called whenever the member's scripts are written.
func (mb *Member) provideDBManager(ctx context.Context) error {
	if mb.dbManagers.open == nil || !slices.ContainsFunc(mb.part.Template.Execs(), builtin.UsesDBManager) {
		return nil
	}

	links := []string{mb.renderer.DBManagerFile()}
	if slices.ContainsFunc(mb.part.Template.Processes[1:], func(p spec.Process) bool { return builtin.UsesDBManager(p.Exec) }) {
		links = append(links, mb.renderer.SidecarDBManagerFile())
	}
	for _, path := range links {
		if err := mb.dbManagers.link(ctx, path); err != nil {
			return render.WriteFailure(filepath.Join(builtin.DBManagerDir, builtin.DBManager), err)
		}
	}
	return nil
}

// link makes path a link to this build's copy, without a moment in which an existing path is missing.
func (d *dbManagers) link(ctx context.Context, path string) error {
	d.mu.Lock()
	defer d.mu.Unlock()

	if d.current == "" || render.IsMissing(d.current) {
		stored, err := d.store(ctx)
		if err != nil {
			return err
		}
		d.current = stored
	}

	if err := render.MakeDir(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	next := path + ".next"
	if err := os.RemoveAll(next); err != nil {
		return err
	}
	if err := os.Link(d.current, next); err != nil {
		return err
	}
	if err := os.Rename(next, path); err != nil {
		return err
	}
	// A rename does nothing if both names are links to the same file.
	return errors.Join(os.RemoveAll(next), d.removeUnusedLocked())
}

// store copies this build's binary unless a copy exists, and returns the copy's path.
func (d *dbManagers) store(ctx context.Context) (string, error) {
	binary, err := d.open(ctx)
	if err != nil {
		return "", err
	}
	defer binary.Close()

	hash := sha256.New()
	size, err := io.Copy(hash, binary)
	if err != nil {
		return "", err
	}
	path := filepath.Join(d.dir, hex.EncodeToString(hash.Sum(nil)))
	if !render.IsMissing(path) {
		return path, nil
	}

	if err := render.MakeDir(d.dir, 0o700); err != nil {
		return "", err
	}
	return path, durable.WriteFrom(path, io.NewSectionReader(binary, 0, size), 0o555)
}

func (d *dbManagers) removeUnused() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.removeUnusedLocked()
}

// removeUnusedLocked removes the copies that no member links to. The current one stays, so that a start needs no space.
func (d *dbManagers) removeUnusedLocked() error {
	entries, err := os.ReadDir(d.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	for _, entry := range entries {
		path := filepath.Join(d.dir, entry.Name())
		var stat syscall.Stat_t
		if statErr := syscall.Lstat(path, &stat); statErr != nil {
			err = errors.Join(err, &fs.PathError{Op: "lstat", Path: path, Err: statErr})
		} else if stat.Nlink == 1 && path != d.current {
			err = errors.Join(err, os.Remove(path))
		}
	}
	return err
}
