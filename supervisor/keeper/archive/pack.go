package archive

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Pack writes path and everything below it. If path is a symbolic link it is followed; links below it are packed as
// links. A file that cannot be opened is reported and skipped. One that fails or shrinks while it is read is an error.
func Pack(w io.Writer, path string) (Report, error) {
	p := packer{writer: tar.NewWriter(w), linked: map[fileID]string{}}
	root, err := filepath.EvalSymlinks(path)
	if err != nil {
		return p.Report, fmt.Errorf("cannot read %s: %w", path, err)
	}

	err = filepath.WalkDir(root, func(at string, d fs.DirEntry, err error) error {
		if err != nil {
			return p.fail(at, at == root, err)
		}
		name, rerr := filepath.Rel(root, at)
		if rerr != nil {
			return rerr
		}
		return p.add(at, filepath.ToSlash(name))
	})

	if err == nil {
		err = p.writer.WriteHeader(&tar.Header{Typeflag: tar.TypeXGlobalHeader, PAXRecords: endRecord(p.Files)})
	}
	if err == nil {
		err = p.writer.Close()
	}
	return p.Report, err
}

// fileID identifies a file as long as it is not changed: an inode may be used again while a directory is packed.
type fileID struct {
	device, inode uint64
	changed       syscall.Timespec
}

type packer struct {
	Report
	writer *tar.Writer
	linked map[fileID]string // the first name of files that have several
}

// describe puts a file's attributes into its header.
func (p *packer) describe(h *tar.Header, info fs.FileInfo) {
	st := info.Sys().(*syscall.Stat_t)
	h.Mode = int64(st.Mode & 0o7777)
	h.Uid = int(st.Uid)
	h.Gid = int(st.Gid)
	h.ModTime = info.ModTime()
	if h.Typeflag != tar.TypeReg {
		return
	}
	h.Size, h.PAXRecords = st.Size, map[string]string{}
	if st.Blocks*512 < st.Size {
		h.PAXRecords[sparseRecord] = "1"
	}
	if id := idOf(st); st.Nlink > 1 && p.linked[id] != "" {
		h.PAXRecords[linkRecord] = p.linked[id]
	} else if st.Nlink > 1 {
		p.linked[id] = h.Name
	}
}

// fail records an entry that cannot be packed. For the root it returns the error instead.
func (p *packer) fail(at string, root bool, err error) error {
	err = fmt.Errorf("cannot read %s: %w", at, cause(err))
	if root {
		return err
	}
	p.Failed = append(p.Failed, err)
	return nil
}

// add packs one entry. A regular file is checked again after it is opened, in case it was replaced.
func (p *packer) add(at, name string) error {
	st, err := os.Lstat(at)
	if err != nil {
		return p.fail(at, name == ".", err)
	}

	h := &tar.Header{Name: name, Format: tar.FormatPAX}
	switch {
	case st.IsDir():
		h.Typeflag, h.Name = tar.TypeDir, name+"/"
	case st.Mode()&fs.ModeSymlink != 0:
		h.Typeflag = tar.TypeSymlink
		if h.Linkname, err = os.Readlink(at); err != nil {
			return p.fail(at, name == ".", err)
		}
	case st.Mode().IsRegular():
		return p.file(at, h)
	default:
		if name == "." {
			return fmt.Errorf("cannot read %s: not a regular file, directory or symbolic link", at)
		}
		p.Skipped = append(p.Skipped, at)
		return nil
	}

	p.Files++
	p.describe(h, st)
	return p.writer.WriteHeader(h)
}

func (p *packer) file(at string, h *tar.Header) error {
	f, err := os.OpenFile(at, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return p.fail(at, h.Name == ".", err)
	}
	defer f.Close()
	st, err := f.Stat()
	if err == nil && !st.Mode().IsRegular() {
		err = errors.New("the file was replaced during the copy and is no longer a regular file")
	}
	if err != nil {
		return p.fail(at, h.Name == ".", err)
	}

	h.Typeflag = tar.TypeReg
	p.describe(h, st)
	if err := p.writer.WriteHeader(h); err != nil {
		return err
	}
	n, err := io.CopyN(p.writer, f, h.Size) // bytes appended meanwhile are left out
	p.Bytes += n
	switch {
	case errors.Is(err, io.EOF):
		return fmt.Errorf("cannot read %s: the file shrank from %d to %d bytes during the copy", at, h.Size, n)
	case err != nil:
		return fmt.Errorf("cannot send %s: %w", at, err)
	}
	p.Files++
	return nil
}
