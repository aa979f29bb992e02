package launch

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// maxLinks bounds the links on the way to a mount point, as the kernel does.
const maxLinks = 40

// point specifies how to create a missing mount point: as a directory or an empty file.
type point struct{ dir bool }

// mark returns the extended attribute for everything that is created for the mount point.
func (p *point) mark() string {
	if p.dir {
		return directoryMark
	}
	return placeholderMark
}

// openTarget opens a mount point by its absolute path. If missing is set, it creates one that does not exist, owned by
// root. Members may write to directories on the way, so only root's links are followed, and the caller mounts on the
// descriptor.
func openTarget(path string, missing *point) (int, error) {
	how := unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_SYMLINKS}
	if fd, err := unix.Openat2(unix.AT_FDCWD, path, &how); err == nil {
		return fd, nil
	}
	w := walk{path: path, rest: strings.Split(path, "/")}
	fd, err := w.run(missing)
	if err != nil {
		if _, ok := errors.AsType[*os.PathError](err); ok {
			return -1, err
		}
		op := "open"
		if missing != nil {
			op = "create mount point"
		}
		return -1, &os.PathError{Op: op, Path: path, Err: err}
	}
	return fd, nil
}

// walk goes down a path by descriptors, one name after the other.
type walk struct {
	path  string
	at    int      // the directory reached
	rest  []string // names still to go
	links int
	visit func(dir int, name string) // called before each name is opened; may be nil
}

func (w *walk) run(missing *point) (int, error) {
	var err error
	if w.at, err = unix.Open("/", unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0); err != nil {
		return -1, err
	}
	for len(w.rest) > 0 {
		name := w.rest[0]
		w.rest = w.rest[1:]
		if name == "" || name == "." {
			continue
		}
		if err := w.step(name, missing); err != nil {
			unix.Close(w.at)
			return -1, err
		}
	}
	return w.at, nil
}

func (w *walk) step(name string, missing *point) error {
	if w.visit != nil {
		w.visit(w.at, name)
	}
	fd, err := w.open(name)
	if errors.Is(err, unix.ENOENT) && missing != nil {
		err = w.make(name, missing.dir || w.more())
		if err == nil {
			mark(w.at, name, missing.mark())
		}
		if err == nil || errors.Is(err, unix.EEXIST) { // another member's start was faster
			fd, err = w.open(name)
		}
	}
	if err != nil {
		return err
	}

	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		unix.Close(fd)
		return err
	}
	if st.Mode&unix.S_IFMT != unix.S_IFLNK {
		unix.Close(w.at)
		w.at = fd
		return nil
	}
	defer unix.Close(fd)
	return w.follow(fd, name, &st)
}

// open opens one component, without following a link.
func (w *walk) open(name string) (int, error) {
	return unix.Openat(w.at, name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
}

// more reports whether another name follows.
func (w *walk) more() bool {
	return slices.ContainsFunc(w.rest, func(n string) bool { return n != "" && n != "." })
}

// make creates one directory or empty file.
func (w *walk) make(name string, dir bool) error {
	if dir {
		return unix.Mkdirat(w.at, name, 0o755)
	}
	fd, err := unix.Openat(w.at, name, unix.O_CREAT|unix.O_EXCL|unix.O_WRONLY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0o644)
	if err != nil {
		return err
	}
	return unix.Close(fd)
}

// follow follows a link that root or the keeper's user owns, or that is part of an image. It reads the link by descriptor,
// so it cannot be swapped.
func (w *walk) follow(fd int, name string, st *unix.Stat_t) error {
	if st.Uid != 0 && int(st.Uid) != os.Geteuid() && !isImageFile(fd) {
		return fmt.Errorf("refusing to follow symbolic link %s, which is owned by user %d: %w", name, st.Uid, unix.ELOOP)
	}
	w.links++
	if w.links > maxLinks {
		return unix.ELOOP
	}

	b := make([]byte, unix.PathMax)
	n, err := unix.Readlinkat(fd, "", b)
	if err != nil {
		return err
	}
	to := string(b[:n])
	w.rest = append(strings.Split(to, "/"), w.rest...)
	if !strings.HasPrefix(to, "/") {
		return nil
	}

	root, err := unix.Open("/", unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	unix.Close(w.at)
	w.at = root
	return nil
}
