package images

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/opencontainers/go-digest"

	"supd/supervisor/sys/durable"
)

// Store holds a node's blobs, as DIR/NAMESPACE/blobs/ALGORITHM-HEX. A file with such a name is complete and verified.
// Namespaces share no blobs. A Store is safe for concurrent use.
type Store struct {
	dir    string
	limits Limits
	// adding is held for reading while blobs are added or used, so that Sweep cannot delete those of an incomplete image.
	adding sync.RWMutex
}

// Limits bound what one image can cost a node.
type Limits struct {
	// Download and Unpacked are in bytes. Files includes directories and links.
	Download, Unpacked int64
	Files              int
	// Silence is how long a server may send nothing.
	Silence time.Duration
}

// DefaultLimits are the limits of a daemon.
var DefaultLimits = Limits{Download: 4 << 30, Unpacked: 8 << 30, Files: 1_000_000, Silence: 30 * time.Second}

// NewStore returns the store in a directory. It has no side effects.
func NewStore(dir string, limits Limits) *Store { return &Store{dir: dir, limits: limits} }

func (s *Store) blobDir(namespace string) string { return filepath.Join(s.dir, namespace, "blobs") }

func fileName(d digest.Digest) (string, error) {
	if err := d.Validate(); err != nil {
		return "", fmt.Errorf("invalid digest %.80q: %w", d, err)
	}
	return d.Algorithm().String() + "-" + d.Encoded(), nil
}

// Open opens a blob. If the namespace has none with that digest, the error is fs.ErrNotExist.
func (s *Store) Open(namespace, blobDigest string) (*os.File, error) {
	return openIn(s.blobDir(namespace), digest.Digest(blobDigest))
}

func openIn(dir string, d digest.Digest) (*os.File, error) {
	name, err := fileName(d)
	if err != nil {
		return nil, err
	}
	return os.Open(filepath.Join(dir, name))
}

// dirOpener opens the blobs in a directory.
func dirOpener(dir string) opener {
	return func(_ context.Context, b blob) (io.ReadCloser, error) { return openIn(dir, b.digest) }
}

// hasBlob reports whether a directory has a blob.
func hasBlob(dir string, b blob) bool {
	name, err := fileName(b.digest)
	if err != nil {
		return false
	}
	info, err := os.Stat(filepath.Join(dir, name))
	return err == nil && (b.size == unknownSize || info.Size() == b.size)
}

// diskError is a failure to store a blob, which no other source can remedy.
type diskError struct{ error }

func (e diskError) Unwrap() error { return e.error }

// addBlob verifies a blob and stores it durably in a directory. onWrite is called with the length of each write.
func addBlob(dir string, b blob, content io.Reader, onWrite func(n int)) error {
	name, err := fileName(b.digest)
	if err != nil {
		return err
	}
	file, err := os.CreateTemp(dir, ".partial-")
	if err != nil {
		return diskError{err}
	}
	defer os.Remove(file.Name()) // fails after the rename
	defer file.Close()

	err = copyVerified(writeFunc(func(p []byte) (int, error) {
		if err := checkSpace(dir, int64(len(p))); err != nil {
			return 0, diskError{err}
		}
		n, err := file.Write(p)
		if err != nil {
			return n, diskError{fmt.Errorf("cannot write to %s: %w", dir, errors.Unwrap(err))}
		}
		onWrite(n)
		return n, nil
	}), content, b)
	if err != nil {
		return err
	}

	if err := file.Sync(); err != nil {
		return diskError{err}
	}
	if err := errors.Join(os.Rename(file.Name(), filepath.Join(dir, name)), durable.SyncDir(dir)); err != nil {
		return diskError{err}
	}
	return nil
}

// checkSpace fails unless n more bytes leave the reserve of a directory's file system free.
func checkSpace(dir string, n int64) error {
	spare, err := durable.SpareSpace(dir)
	if err == nil && n > spare {
		return fmt.Errorf("not enough disk space in %s. Free up space on the node", dir)
	}
	return err
}

type writeFunc func([]byte) (int, error)

func (f writeFunc) Write(p []byte) (int, error) { return f(p) }

// makeDir creates a directory of the store. Only root may enter it, because images contain setuid programs.
func makeDir(dir string) error { return durable.MkdirAll(dir, 0o700) }

// sweepGrace protects the blobs of a loaded image until the log has its name.
const sweepGrace = 10 * time.Minute

// Sweep deletes the blobs that belong to none of the kept images, which are digests by namespace, and the remains of
// interrupted downloads. It does nothing while an image is being added or unpacked.
func (s *Store) Sweep(kept map[string][]string, now time.Time) error {
	if !s.adding.TryLock() {
		return nil
	}
	defer s.adding.Unlock()

	namespaces, err := os.ReadDir(s.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, ns := range namespaces {
		err = errors.Join(err, sweepDir(s.blobDir(ns.Name()), kept[ns.Name()], now))
	}
	return err
}

func sweepDir(dir string, images []string, now time.Time) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	used := map[string]bool{}
	for _, imageDigest := range images {
		if err := markUsed(dir, imageDigest, used); err != nil {
			return err
		}
	}

	for _, entry := range entries {
		info, infoErr := entry.Info()
		partial := entry.Name()[0] == '.'
		if infoErr == nil && !used[entry.Name()] && (partial || now.Sub(info.ModTime()).Abs() > sweepGrace) {
			infoErr = os.RemoveAll(filepath.Join(dir, entry.Name()))
		}
		err = errors.Join(err, infoErr)
	}
	return err
}

// markUsed adds the file names of an image's blobs to used. A node usually has only some of the variants.
func markUsed(dir, imageDigest string, used map[string]bool) error {
	mark := func(b blob) {
		if name, err := fileName(b.digest); err == nil {
			used[name] = true
		}
	}
	open := opener(func(ctx context.Context, b blob) (io.ReadCloser, error) {
		mark(b)
		return dirOpener(dir)(ctx, b)
	})
	unreadable := func(err error) bool { // the blobs may be needed, unlike those of an absent or invalid image
		_, failed := errors.AsType[*fs.PathError](err)
		return failed && !errors.Is(err, fs.ErrNotExist)
	}

	ctx := context.Background()
	manifests, err := open.manifests(ctx, imageDigest)
	if unreadable(err) {
		return err
	}
	for _, manifest := range manifests {
		v, err := open.readVariant(ctx, manifest)
		if unreadable(err) {
			return err
		}
		for _, layer := range v.layers {
			mark(layer)
		}
	}
	return nil
}
