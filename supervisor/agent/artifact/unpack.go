package artifact

import (
	"archive/tar"
	"archive/zip"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"supd/supervisor/core/policy"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// These bounds keep an archive's names and headers from using much memory or time.
const (
	maxPathLength = 1024
	maxZipIndex   = 32 << 20
	entryOverhead = 8 << 10 // the most that an entry needs in an archive besides its content
)

// Members can read and execute an artifact's files, but not change them.
const (
	readOnly   = 0o444
	executable = 0o555
)

// unpacker fills an empty directory from an archive. It creates symbolic links last, so nothing is written through one.
// Owners, times and all mode bits except "executable" are dropped. As with tar, the last entry for a path wins.
type unpacker struct {
	root      *os.Root
	allowance *allowance
	maxFiles  int
	files     int
	dirs      map[string]bool
	links     map[string]string // the targets of the symbolic links, by name
}

// unpack extracts a verified archive into dir, within an allowance of bytes and a limit on the number of files.
func unpack(ctx context.Context, format string, archive *io.SectionReader, dir string, allowed *allowance, maxFiles int) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()

	u := &unpacker{root: root, allowance: allowed, maxFiles: maxFiles, dirs: map[string]bool{".": true}, links: map[string]string{}}
	if format == spec.FormatZip {
		err = u.zip(ctx, archive)
	} else {
		err = u.tar(ctx, format, archive)
	}
	if err == nil {
		err = u.createLinks(ctx)
	}
	if err != nil {
		return fmt.Errorf("cannot unpack the %s archive: %w", format, err)
	}
	return nil
}

// makeDirsReadOnly takes the write permission from dir and the directories below it, once they have their content.
func makeDirsReadOnly(ctx context.Context, dir string) error {
	return filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err := cmp.Or(err, context.Cause(ctx)); err != nil || !d.IsDir() {
			return err
		}
		return os.Chmod(path, executable)
	})
}

// boundedReader reads an archive until ctx ends or too much has been read.
type boundedReader struct {
	ctx  context.Context
	from io.ReaderAt
	left int64
}

var errOverhead = errors.New("its headers are too large, or its entries overlap")

func (b *boundedReader) ReadAt(p []byte, offset int64) (int, error) {
	if err := context.Cause(b.ctx); err != nil {
		return 0, err
	}
	if b.left < 0 {
		return 0, errOverhead
	}
	n, err := b.from.ReadAt(p, offset)
	b.left -= int64(n)
	return n, err
}

func (u *unpacker) tar(ctx context.Context, format string, archive *io.SectionReader) error {
	plain, err := decompress(format, io.NewSectionReader(&boundedReader{ctx, archive, archive.Size()}, 0, archive.Size()))
	if err != nil {
		return err
	}
	defer plain.Close()

	limited := &io.LimitedReader{R: plain, N: u.allowance.limit + int64(u.maxFiles+1)*entryOverhead}
	r := tar.NewReader(limited)
	for {
		h, err := r.Next()
		switch {
		case limited.N == 0: // this would look like the end of the archive
			return errOverhead
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case h.Typeflag == tar.TypeXGlobalHeader: // git archive writes the commit there
			continue
		}
		err = u.entry(ctx, h.Name, func(name string) error {
			switch h.Typeflag {
			case tar.TypeDir:
				return u.dir(name)
			case tar.TypeReg, tar.TypeGNUSparse:
				return u.file(name, h.FileInfo().Mode(), r)
			case tar.TypeSymlink:
				return u.symlink(name, h.Linkname)
			case tar.TypeLink:
				return u.hardLink(name, h.Linkname)
			}
			return errSpecialFile
		})
		if err != nil {
			return err
		}
	}
}

func (u *unpacker) zip(ctx context.Context, archive *io.SectionReader) error {
	bounded := &boundedReader{ctx, archive, maxZipIndex}
	r, err := zip.NewReader(bounded, archive.Size())
	if err != nil {
		return err
	}
	bounded.left = archive.Size() + int64(u.maxFiles)*entryOverhead
	for _, f := range r.File {
		if err := u.entry(ctx, f.Name, func(name string) error { return u.zipEntry(name, f) }); err != nil {
			return err
		}
	}
	return nil
}

func (u *unpacker) zipEntry(name string, f *zip.File) error {
	mode := f.Mode()
	if mode.IsDir() {
		return u.dir(name)
	}

	content, err := f.Open()
	if err != nil {
		return err
	}
	defer content.Close()
	switch mode.Type() {
	case 0:
		return u.file(name, mode, content)
	case fs.ModeSymlink:
		target, err := io.ReadAll(io.LimitReader(content, maxPathLength+1))
		if err != nil {
			return err
		}
		return u.symlink(name, string(target))
	default:
		return errSpecialFile
	}
}

var (
	errSpecialFile = errors.New("only regular files, directories and links are supported")
	errOutside     = errors.New("the path is outside the artifact's directory")
	errLinkOutside = errors.New("the link points outside the artifact's directory")
)

// entry checks the name of an entry and creates its parent directories. It then calls create with the clean name.
func (u *unpacker) entry(ctx context.Context, name string, create func(name string) error) error {
	if err := context.Cause(ctx); err != nil {
		return err
	}
	if len(name) > maxPathLength {
		return fmt.Errorf("the name of an entry is longer than %d bytes", maxPathLength)
	}
	err := errOutside
	if clean := path.Clean(name); filepath.IsLocal(clean) {
		if err = u.dir(path.Dir(clean)); err == nil {
			err = create(clean)
		}
	}
	return entryError(name, err)
}

// entryError adds the name of an entry to err, which may be nil.
func entryError(name string, err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, fs.ErrExist) {
		err = errors.New("the archive contains this path more than once, both as a directory and as a file or link")
	}
	return fmt.Errorf("entry %q: %w", name, err)
}

// count charges one file, directory or link.
func (u *unpacker) count() error {
	u.files++
	if u.files > u.maxFiles {
		return fmt.Errorf("the archive exceeds the limit of %d files", u.maxFiles)
	}
	return u.allowance.check(0)
}

// dir creates a directory and its parents, unless they exist.
func (u *unpacker) dir(name string) error {
	if u.dirs[name] {
		return nil
	}
	if err := u.dir(path.Dir(name)); err != nil {
		return err
	}
	if err := u.count(); err != nil {
		return err
	}
	u.dirs[name] = true
	return u.root.Mkdir(name, 0o700)
}

// claim charges a file or link, and removes an earlier one with the same name.
func (u *unpacker) claim(name string) error {
	if u.dirs[name] {
		return fs.ErrExist
	}
	delete(u.links, name)
	if err := u.root.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return u.count()
}

func (u *unpacker) file(name string, mode fs.FileMode, content io.Reader) error {
	if err := u.claim(name); err != nil {
		return err
	}
	f, err := u.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	perm := fs.FileMode(readOnly)
	if mode&0o111 != 0 {
		perm = executable
	}
	_, err = io.Copy(allowedFile{f, u.allowance}, content)
	return errors.Join(err, f.Chmod(perm), f.Close())
}

func (u *unpacker) hardLink(name, target string) error {
	if !filepath.IsLocal(target) {
		return errLinkOutside
	}
	target = path.Clean(target)
	if target == name { // GNU tar stores a repeated path this way
		return nil
	}
	if destination, isSymlink := u.links[target]; isSymlink {
		return u.symlink(name, destination)
	}

	if err := u.claim(name); err != nil {
		return err
	}
	return u.root.Link(target, name)
}

// hostDirs are the directories that an absolute link may point into, as a virtual environment's link to its interpreter
// does. A member follows such a link with its own permissions and mounts.
var hostDirs = []string{"/bin", "/dev", "/etc", "/lib", "/lib64", "/opt", "/sbin", "/usr"}

// symlink notes a symbolic link for createLinks.
func (u *unpacker) symlink(name, target string) error {
	switch absolute := path.IsAbs(target); {
	case len(target) > maxPathLength:
		return fmt.Errorf("the link's target is longer than %d bytes", maxPathLength)
	case absolute && !policy.Below(path.Clean(target), hostDirs...):
		return fmt.Errorf("%w. An absolute link must point into one of %s", errLinkOutside, strings.Join(hostDirs, ", "))
	case !absolute && !filepath.IsLocal(path.Join(path.Dir(name), target)):
		return errLinkOutside
	}

	if err := u.claim(name); err != nil {
		return err
	}
	u.links[name] = target
	return nil
}

// createLinks creates the relative links, and then resolves each of them. Links that each look harmless can lead out of
// the directory together. The absolute links follow, because a relative link may lead to one of them.
func (u *unpacker) createLinks(ctx context.Context) error {
	names := slices.Sorted(maps.Keys(u.links))
	relative := xslices.Filter(names, func(name string) bool { return !path.IsAbs(u.links[name]) })
	absolute := xslices.Filter(names, func(name string) bool { return path.IsAbs(u.links[name]) })

	if err := u.writeLinks(ctx, relative); err != nil {
		return err
	}
	for _, name := range relative {
		if err := context.Cause(ctx); err != nil {
			return err
		}
		if _, err := u.root.Stat(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return entryError(name, errors.New("the link cannot be resolved inside the artifact's directory"))
		}
	}
	return u.writeLinks(ctx, absolute)
}

func (u *unpacker) writeLinks(ctx context.Context, names []string) error {
	for _, name := range names {
		if err := cmp.Or(context.Cause(ctx), u.root.Symlink(u.links[name], name)); err != nil {
			return entryError(name, err)
		}
	}
	return nil
}
