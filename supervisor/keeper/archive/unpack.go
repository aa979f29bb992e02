package archive

import (
	"archive/tar"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// Unpack extracts a stream to dest or, if dest is a directory, to name inside it. Nothing is written outside that
// directory, not through links either. A file appears under its name once it is complete on disk. Existing files are
// replaced; existing directories are added to. No file becomes setuid or setgid, because a member writes the stream.
func Unpack(r io.Reader, dest, name string) (Report, error) { return unpacker{}.unpack(r, dest, name) }

func (u unpacker) unpack(r io.Reader, dest, name string) (Report, error) {
	u.reader = tar.NewReader(r)
	u.dirs = map[string]*tar.Header{}
	u.files = map[string]fs.FileInfo{}
	u.ended = -1

	dir, base, err := place(dest, name)
	if err != nil {
		return u.Report, err
	}
	if u.root, err = os.OpenRoot(dir); err != nil {
		return u.Report, fmt.Errorf("cannot write %s: %w", dest, cause(err))
	}
	defer u.root.Close()
	u.dir, u.base = dir, base

	for {
		h, err := u.reader.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return u.Report, fmt.Errorf("%w: %v", ErrTruncated, err)
		}
		if err := u.entry(h); err != nil {
			return u.Report, err
		}
	}

	if u.ended != u.Files {
		return u.Report, fmt.Errorf("%w after %d files", ErrTruncated, u.Files)
	}
	return u.Report, u.finish()
}

// place returns the directory and the name of the stream's root, by the rules of cp -r.
func place(dest, name string) (dir, base string, err error) {
	st, err := os.Stat(dest)
	isDir := err == nil && st.IsDir()
	unnamed := name == "" || name == "." || name == ".."
	switch {
	case isDir && unnamed:
		return dest, ".", nil
	case isDir:
		if name != filepath.Base(name) || name == "/" {
			return "", "", fmt.Errorf("%q is not a valid file name", name)
		}
		return dest, name, nil
	case err == nil && strings.HasSuffix(dest, "/"):
		return "", "", fmt.Errorf("cannot write %s: not a directory", dest)
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return "", "", fmt.Errorf("cannot write %s: %w", dest, cause(err))
	case err != nil && strings.HasSuffix(dest, "/"):
		return "", "", fmt.Errorf("cannot write %s: no such directory", dest)
	}
	return filepath.Dir(dest), filepath.Base(dest), nil
}

type unpacker struct {
	Report
	reader    *tar.Reader
	root      *os.Root
	dir, base string
	dirs      map[string]*tar.Header // created here; each gets its mode and time at the end
	files     map[string]fs.FileInfo // written here: only they may be linked to
	setID     bool                   // keep setuid and setgid where the copy has the owner and group of the original
	ended     int                    // the count in the stream's last entry; -1 before it
}

// at returns an entry's path below the root.
func (u *unpacker) at(name string) (string, error) {
	clean := path.Clean(name)
	if !filepath.IsLocal(clean) {
		return "", fmt.Errorf("archive entry %q is outside the directory being copied", name)
	}
	return path.Join(u.base, clean), nil
}

func (u *unpacker) entry(h *tar.Header) error {
	if h.Typeflag == tar.TypeXGlobalHeader {
		n, err := strconv.Atoi(h.PAXRecords[endName])
		if err != nil {
			return fmt.Errorf("cannot parse the archive's end marker: %w", err)
		}
		u.ended = n
		return nil
	}
	if u.ended >= 0 {
		return errors.New("unexpected data after the archive's end marker")
	}

	name, err := u.at(h.Name)
	if err != nil {
		return err
	}
	switch h.Typeflag {
	case tar.TypeDir:
		err = u.mkdir(name, h)
	case tar.TypeSymlink:
		err = u.link(name, h.Linkname)
	case tar.TypeReg:
		err = u.file(name, h)
	default:
		err = fmt.Errorf("unsupported archive entry type %q", h.Typeflag)
	}
	if err != nil {
		return fmt.Errorf("cannot write %s: %w", filepath.Join(u.dir, name), err)
	}
	u.Files++
	return nil
}

// mkdir creates a directory that stays writable until the end. An existing directory is left unchanged.
func (u *unpacker) mkdir(name string, h *tar.Header) error {
	err := u.root.Mkdir(name, 0o700)
	if errors.Is(err, fs.ErrExist) {
		st, err := u.root.Stat(name)
		if err == nil && !st.IsDir() {
			err = errors.New("the path exists and is not a directory")
		}
		return cause(err)
	}
	if err == nil {
		u.dirs[name] = h
	}
	return cause(err)
}

func (u *unpacker) link(name, to string) error {
	tmp := tempName(name)
	if err := u.root.Symlink(to, tmp); err != nil {
		return cause(err)
	}
	return u.rename(tmp, name)
}

func (u *unpacker) file(name string, h *tar.Header) error {
	tmp, size := tempName(name), h.Size
	if u.hardLink(h, name, tmp) {
		return u.rename(tmp, name)
	}

	f, err := u.root.OpenFile(tmp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return cause(err)
	}
	var n int64
	if h.PAXRecords[sparseRecord] != "" {
		n, err = copySparse(f, u.reader, size)
	} else {
		n, err = io.Copy(f, u.reader)
	}
	u.Bytes += n
	if err == nil && n != size {
		err = fmt.Errorf("received %d of %d bytes", n, size)
	}
	if errors.Is(err, io.ErrUnexpectedEOF) {
		err = fmt.Errorf("%w after %d of %d bytes", ErrTruncated, n, size)
	}

	if err == nil {
		u.files[name], err = f.Stat()
	}
	if err == nil {
		err = errors.Join(f.Chmod(u.fileMode(name, h)), u.setTime(tmp, h))
	}
	if err == nil {
		err = f.Sync()
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return errors.Join(cause(err), u.root.Remove(tmp))
	}
	return u.rename(tmp, name)
}

// hardLink makes tmp another name of the earlier file that h names. It reports false if the contents must be written:
// there is no such file, or the file system cannot link to it.
func (u *unpacker) hardLink(h *tar.Header, name, tmp string) bool {
	first, err := u.at(h.PAXRecords[linkRecord])
	if err != nil || first == name || u.files[first] == nil {
		return false
	}
	now, err := u.root.Lstat(first)
	return err == nil && os.SameFile(now, u.files[first]) && u.root.Link(first, tmp) == nil
}

// fileMode returns the mode for a file that was written.
func (u *unpacker) fileMode(name string, h *tar.Header) fs.FileMode {
	const setID = fs.ModeSetuid | fs.ModeSetgid
	mode, st := h.FileInfo().Mode(), u.files[name].Sys().(*syscall.Stat_t)
	if mode&setID == 0 || (u.setID && int(st.Uid) == h.Uid && int(st.Gid) == h.Gid) {
		return mode
	}
	u.Demoted = append(u.Demoted, filepath.Join(u.dir, name))
	return mode &^ setID
}

func (u *unpacker) setTime(name string, h *tar.Header) error {
	if h.ModTime.Unix() == 0 { // an older writer sends none
		return nil
	}
	return u.root.Chtimes(name, time.Time{}, h.ModTime)
}

func (u *unpacker) rename(tmp, name string) error {
	if err := u.root.Rename(tmp, name); err != nil {
		return errors.Join(cause(err), u.root.Remove(tmp))
	}
	return nil
}

// tempName returns a unique name in the directory of name.
func tempName(name string) string {
	return path.Join(path.Dir(name), ".supd-cp-"+rand.Text())
}

// finish gives the directories their modes and times, the deepest first, and syncs them.
func (u *unpacker) finish() error {
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(u.dirs))) {
		if err := u.syncDir(name, u.dirs[name]); err != nil {
			return fmt.Errorf("cannot write %s: %w", filepath.Join(u.dir, name), cause(err))
		}
	}
	if _, made := u.dirs["."]; !made {
		d, err := u.root.Open(".")
		if err != nil {
			return nil // writable but not readable, so it cannot be synced
		}
		return errors.Join(d.Sync(), d.Close())
	}
	return nil
}

func (u *unpacker) syncDir(name string, h *tar.Header) error {
	d, err := u.root.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(u.setTime(name, h), d.Chmod(h.FileInfo().Mode()), d.Sync(), d.Close())
}

// cause strips the path from an error, for callers that name another path.
func cause(err error) error {
	var pe *fs.PathError
	var le *os.LinkError
	switch {
	case errors.As(err, &pe):
		return pe.Err
	case errors.As(err, &le):
		return le.Err
	}
	return err
}
