package fullarchive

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

	"supd/supervisor/programs/dbmanager/catalog"
	"supd/supervisor/sys/durable"
)

// directory implements storage for a file system. Only the member's user can read the files that it creates.
type directory string

func (d directory) path(name string) string { return filepath.Join(string(d), name) }

func (d directory) List(_ context.Context, dir string) (catalog.Objects, error) {
	entries, err := os.ReadDir(d.path(dir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	objects := catalog.Objects{}
	for _, entry := range entries {
		switch info, err := entry.Info(); {
		case errors.Is(err, fs.ErrNotExist): // another run has just removed or renamed it
		case err != nil:
			return nil, err
		case info.IsDir():
			objects[entry.Name()+"/"] = 0
		case info.Mode().IsRegular():
			objects[entry.Name()] = info.Size()
		}
	}
	return objects, nil
}

func (d directory) Open(_ context.Context, name string) (io.ReadCloser, error) {
	return os.Open(d.path(name))
}

// Put gives its temporary file a name that the next backup recognizes as abandoned.
func (d directory) Put(ctx context.Context, name string, content []byte) error {
	dir := filepath.Dir(name)
	partial := filepath.Join(dir, fmt.Sprintf("partial-%d-%s", os.Getpid(), filepath.Base(name)))
	if err := d.Upload(ctx, partial, bytes.NewReader(content), 0); err != nil {
		return err
	}
	return cmp.Or(os.Rename(d.path(partial), d.path(name)), durable.SyncDir(d.path(dir)), durable.SyncDir(string(d)))
}

func (d directory) Upload(_ context.Context, name string, data io.Reader, _ int64) error {
	if err := os.MkdirAll(filepath.Dir(d.path(name)), 0o700); err != nil {
		return err
	}
	file, err := os.OpenFile(d.path(name), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}

	_, err = io.Copy(file, data)
	if err := cmp.Or(err, file.Sync(), file.Close()); err != nil {
		return errors.Join(err, os.Remove(file.Name())) // the fragment may have filled the repository
	}
	return nil
}

func (d directory) Remove(ctx context.Context, name string) error { return d.RemoveAll(ctx, name) }

func (d directory) RemoveAll(_ context.Context, dir string) error { return os.RemoveAll(d.path(dir)) }
