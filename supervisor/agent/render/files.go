package render

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"supd/supervisor/agent/failure"
	"supd/supervisor/spec"
	"supd/volumes"
)

// File is a file to write at the path Rel under Base, one of the member's directories. The member may be able to write
// to Base, so Rel is never allowed to resolve outside it.
type File struct {
	Name    string // the path in the definition
	Process string
	// From is the secret file on the node that provides the content. See LoadSecretFiles.
	From    string
	Base    string
	Rel     string
	Content []byte
	Mode    fs.FileMode
	UID     int // -1 leaves the owner unchanged
	GID     int
	// InPlace: the file may be bind-mounted, so it is overwritten and not replaced.
	InPlace bool
	// StartOnly: a running member keeps the file that it was started with.
	StartOnly bool
}

// Place is the file's key in the member's saved state.
func (f File) Place() string { return f.Base + "//" + f.Rel }

// Sum returns the hash of the file's content.
func (f File) Sum() string { return SumOf(f.Content) }

// SumOf returns the hash that File.Sum returns for this content.
func SumOf(content []byte) string {
	h := sha256.Sum256(content)
	return hex.EncodeToString(h[:])
}

// WriteFailure returns the failure for a file that cannot be written.
func WriteFailure(name string, err error) error {
	f := failure.Of(err)
	reason := f.Reason
	if reason == spec.ReasonCannotStart {
		reason = spec.ReasonFileFailed
	}
	return failure.Newf(reason, "cannot write file %s: %v", name, err)
}

// Write gives the file its content, owner and mode.
func (f File) Write() error {
	_, err := f.Put()
	return err
}

// Put is like Write, and reports whether it wrote the content. A file with the right content is not rewritten.
func (f File) Put() (wrote bool, err error) {
	root, err := os.OpenRoot(f.Base)
	if err != nil {
		return false, err
	}
	wrote, err = f.writeIn(root)
	return wrote, errors.Join(err, root.Close())
}

func (f File) writeIn(root *os.Root) (wrote bool, err error) {
	if dir := filepath.Dir(f.Rel); dir != "." {
		if err := makeDirsIn(root, dir, f.UID, f.GID); err != nil {
			return false, err
		}
	}
	st, err := root.Lstat(f.Rel)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return true, f.replace(root)
	case err != nil:
		return false, err
	case st.IsDir():
		return false, fmt.Errorf("%s is a directory", f.Rel)
	case !st.Mode().IsRegular(), f.hardLinked(st):
		return true, f.replace(root) // a link or a pipe is not written through
	}
	return f.update(root, st)
}

// update changes an existing file as little as possible.
func (f File) update(root *os.Root, st fs.FileInfo) (wrote bool, err error) {
	file, err := root.OpenFile(f.Rel, os.O_RDWR|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if errors.Is(err, fs.ErrPermission) && !f.InPlace {
		return true, f.replace(root)
	}
	if err != nil {
		return false, err
	}

	same, err := f.holds(file, st)
	switch {
	case err != nil:
	case same:
		err = f.setOwnerAndMode(file)
	case f.InPlace:
		if err = overwriteOpen(file, f.Content); err == nil {
			err = f.setOwnerAndMode(file)
		}
	default:
		return true, errors.Join(file.Close(), f.replace(root))
	}
	return !same, errors.Join(err, file.Close())
}

// overwriteOpen replaces the content of a file. The file is never empty, neither for a concurrent reader nor after a
// write that failed on a full disk.
func overwriteOpen(file *os.File, content []byte) error {
	if _, err := file.WriteAt(content, 0); err != nil {
		return err
	}
	return file.Truncate(int64(len(content)))
}

// hardLinked reports whether a file has a second name. A member may have linked another user's file there, to have supd
// give it the member's owner and mode.
func (f File) hardLinked(st fs.FileInfo) bool {
	sys, ok := st.Sys().(*syscall.Stat_t)
	return !f.InPlace && (!ok || sys.Nlink > 1)
}

// holds reports whether an open file has the right content. It checks the size first, because a member may have made
// the file larger than memory.
func (f File) holds(file *os.File, want fs.FileInfo) (bool, error) {
	st, err := file.Stat()
	if err != nil {
		return false, err
	}
	if !os.SameFile(st, want) || f.hardLinked(st) {
		return false, fmt.Errorf("%s was modified by another process during the update", f.Rel)
	}
	if st.Size() != int64(len(f.Content)) {
		return false, nil
	}
	old, err := io.ReadAll(io.LimitReader(file, st.Size()+1))
	return bytes.Equal(old, f.Content), err
}

// replace atomically replaces the file. It does not sync, because every start after a host crash renders it again.
func (f File) replace(root *os.Root) error {
	tmp := filepath.Join(filepath.Dir(f.Rel), ".supd-"+rand.Text())
	out, err := root.OpenFile(tmp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = out.Write(f.Content)
	if err == nil {
		err = f.setOwnerAndMode(out)
	}
	err = errors.Join(err, out.Close())
	if err == nil {
		err = root.Rename(tmp, f.Rel)
	}
	if err != nil {
		return errors.Join(err, root.Remove(tmp))
	}
	return nil
}

// setOwnerAndMode gives an open file its mode and owner.
func (f File) setOwnerAndMode(file *os.File) error {
	if f.UID >= 0 {
		if err := file.Chown(f.UID, f.GID); err != nil {
			return err
		}
	}
	return file.Chmod(f.Mode)
}

// makeDirsIn creates the missing directories of dir, owned by uid and gid.
func makeDirsIn(root *os.Root, dir string, uid, gid int) error {
	at := ""
	for part := range strings.SplitSeq(filepath.ToSlash(dir), "/") {
		at = filepath.Join(at, part)
		err := root.Mkdir(at, 0o755)
		if errors.Is(err, fs.ErrExist) {
			continue
		}
		if err == nil && uid >= 0 {
			err = chownDir(root, at, uid, gid)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// chownDir gives a new directory to its user. It opens the directory first, because the name may be a link by now.
func chownDir(root *os.Root, at string, uid, gid int) error {
	dir, err := root.OpenFile(at, unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	return errors.Join(dir.Chown(uid, gid), dir.Close())
}

// MakeDir creates a directory if it is missing, and sets its mode regardless of the daemon's umask.
func MakeDir(path string, mode os.FileMode) error {
	if st, err := os.Stat(path); err == nil && st.Mode() == os.ModeDir|mode {
		return nil
	}
	if err := cmp.Or(os.MkdirAll(path, mode), os.Chmod(path, mode)); err != nil {
		return fmt.Errorf("cannot create directory: %w", err)
	}
	return nil
}

// MakeSubPath creates rel below base unless it exists. It refuses to follow a symbolic link.
func MakeSubPath(base, rel string, uid, gid int) error {
	root, err := os.OpenRoot(base)
	if err != nil {
		return err
	}
	err = subPathIn(root, rel, uid, gid)
	return errors.Join(err, root.Close())
}

// subPathIn creates rel unless it exists as a file or directory. It rejects a symbolic link anywhere in the path,
// because the mount would follow it out of the volume.
func subPathIn(root *os.Root, rel string, uid, gid int) error {
	at := ""
	for part := range strings.SplitSeq(filepath.ToSlash(rel), "/") {
		at = filepath.Join(at, part)
		st, err := root.Lstat(at)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return makeDirsIn(root, rel, uid, gid)
		case err != nil:
			return err
		case st.Mode()&fs.ModeSymlink != 0:
			return failure.Newf(string(volumes.ErrSymlink), "%s is a symbolic link", at)
		}
	}
	return nil
}
