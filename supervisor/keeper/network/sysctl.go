package network

import (
	"errors"
	"os"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

const sysctlRoot = "/proc/sys/net/"

// sysctl reads a setting below net. of the calling thread's namespace.
func sysctl(name string) (string, error) { return (*sysctlDirs)(nil).read(name) }

// sysctlDirs keeps directories of /proc/sys/net open for one namespace. Looking one of them up takes time in proportion
// to the number of network namespaces on the host. A nil sysctlDirs keeps nothing open.
type sysctlDirs struct {
	mu     sync.Mutex // guards the fields below
	dirs   map[string]int
	closed bool // nothing is kept open any more
}

func (d *sysctlDirs) read(name string) (string, error) {
	fd, err := d.open(name, unix.O_RDONLY)
	if err != nil {
		return "", err
	}
	defer unix.Close(fd)
	for size := 256; ; size *= 16 { // most settings can be read only from the beginning
		value := make([]byte, size)
		switch n, err := unix.Pread(fd, value, 0); {
		case err != nil:
			return "", &os.PathError{Op: "read", Path: sysctlRoot + name, Err: err}
		case n < size/2: // Linux may stop before the buffer is full
			return strings.TrimSpace(string(value[:n])), nil
		}
	}
}

func (d *sysctlDirs) write(name, value string) error {
	fd, err := d.open(name, unix.O_WRONLY)
	if err != nil {
		return err
	}
	_, err = unix.Write(fd, []byte(value))
	if err = errors.Join(err, unix.Close(fd)); err != nil {
		return &os.PathError{Op: "write", Path: sysctlRoot + name, Err: err}
	}
	return nil
}

func (d *sysctlDirs) open(name string, flags int) (fd int, err error) {
	dir, rest := unix.AT_FDCWD, sysctlRoot+name
	if d != nil {
		d.mu.Lock()
		defer d.mu.Unlock()
		if !d.closed {
			dir, rest, err = d.dirOfLocked(name)
		}
	}
	if err == nil {
		fd, err = unix.Openat(dir, rest, flags|unix.O_CLOEXEC, 0)
	}
	if err != nil {
		return -1, &os.PathError{Op: "open", Path: sysctlRoot + name, Err: err}
	}
	return fd, nil
}

// dirOfLocked returns the top directory of a setting, and the rest of its name.
func (d *sysctlDirs) dirOfLocked(name string) (dir int, rest string, err error) {
	top, rest, _ := strings.Cut(name, "/")
	dir, open := d.dirs[top]
	if open {
		return dir, rest, nil
	}
	if dir, err = unix.Open(sysctlRoot+top, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0); err != nil {
		return -1, "", err
	}
	if d.dirs == nil {
		d.dirs = map[string]int{}
	}
	d.dirs[top] = dir
	return dir, rest, nil
}

func (d *sysctlDirs) close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, dir := range d.dirs {
		unix.Close(dir)
	}
	d.dirs, d.closed = nil, true
}
