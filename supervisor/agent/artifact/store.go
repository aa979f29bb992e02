package artifact

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"

	"supd/supervisor/agent/render"
	"supd/supervisor/sys/durable"
)

// store is the directory of a node's artifacts. An artifact is built and deleted under another name, so a directory that is
// named after a key is always complete. The store does not interpret or change what a directory contains.
type store struct {
	dir string
	// spare returns how many more bytes artifacts may use on the file system of a directory.
	spare func(dir string) (int64, error)
	// ofImages means that only root may enter the store, and that whoever fills a directory also writes it to disk.
	ofImages bool
}

const partialSuffix = ".partial"

func (s store) path(key string) string { return filepath.Join(s.dir, key) }

func (s store) has(key string) bool {
	info, err := os.Lstat(s.path(key))
	return err == nil && info.IsDir()
}

// add calls fill with an empty directory, and makes that the artifact's directory. After a failure nothing is left.
func (s store) add(ctx context.Context, key string, fill func(dir string) error) error {
	path := s.path(key)
	parent, partial := filepath.Dir(path), path+partialSuffix
	mode := fs.FileMode(0o711)
	if s.ofImages {
		mode = 0o700
	}
	for _, dir := range []string{s.dir, parent} {
		if err := errors.Join(durable.MkdirAll(dir, mode), render.MakeDir(dir, mode)); err != nil {
			return err
		}
	}

	if err := s.removePartial(key); err != nil {
		return err
	}
	if err := os.Mkdir(partial, 0o700); err != nil {
		return err
	}

	// The content reaches the disk before the directory gets its final name.
	err := fill(partial)
	if err == nil && !s.ofImages {
		err = durable.SyncTree(ctx, partial)
	}
	if err == nil {
		err = os.Rename(partial, path)
	}
	if err != nil {
		return errors.Join(err, s.removePartial(key))
	}
	if err := durable.SyncDir(parent); err != nil {
		return errors.Join(err, s.remove(key))
	}
	return nil
}

// remove deletes an artifact.
func (s store) remove(key string) error {
	path := s.path(key)
	if err := s.removePartial(key); err != nil {
		return err
	}
	if err := os.Rename(path, path+partialSuffix); err != nil {
		return err
	}
	if err := durable.SyncDir(filepath.Dir(path)); err != nil {
		return err
	}
	return s.removePartial(key)
}

// removePartial deletes an artifact's incomplete directory, if there is one.
func (s store) removePartial(key string) error {
	partial := s.path(key) + partialSuffix
	err := filepath.WalkDir(partial, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() {
			return err
		}
		return os.Chmod(path, 0o700) // only root can empty a read-only directory
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.RemoveAll(partial)
}

// stored is a directory in the store.
type stored struct {
	key     string
	partial bool
}

// storedPath matches the directories that this package creates, and captures the key and the suffix.
var storedPath = regexp.MustCompile(`/([a-z0-9-]+/[a-z0-9-]+-[0-9a-v]{26})(` + regexp.QuoteMeta(partialSuffix) + `)?$`)

// list returns the complete and the partial artifacts. It ignores all other files.
func (s store) list() (out []stored, err error) {
	paths, err := fs.Glob(os.DirFS(s.dir), "*/*")
	for _, path := range paths {
		if m := storedPath.FindStringSubmatch("/" + path); m != nil {
			out = append(out, stored{m[1], m[2] != ""})
		}
	}
	return out, err
}

// allow returns an allowance for writing up to limit bytes into the store. what names the data in an error.
func (s store) allow(what string, limit int64) *allowance {
	return &allowance{dir: s.dir, spare: s.spare, what: what, limit: limit}
}
