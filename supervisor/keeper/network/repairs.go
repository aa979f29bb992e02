package network

import (
	"errors"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// repairs changes settings, and notes those that it had to change. The zero value is ready for use.
type repairs struct {
	done []string
	dirs sysctlDirs // optional
}

// note takes the result of a change. EEXIST means that no change was needed.
func (r *repairs) note(what string, err error) error {
	switch {
	case errors.Is(err, unix.EEXIST):
		return nil
	case err == nil:
		r.done = append(r.done, what)
	}
	return err
}

// sysctl changes a setting below net., unless it has the value.
func (r *repairs) sysctl(name, value string) error {
	if now, err := r.dirs.read(name); err != nil || now == value {
		return err
	}
	return r.note("net/"+name, os.WriteFile("/proc/sys/net/"+name, []byte(value), 0o644))
}

// sysctlDirs keeps directories of /proc/sys/net open for one namespace. Looking one of them up takes time in proportion
// to the number of network namespaces on the host. A nil map keeps nothing open.
type sysctlDirs map[string]*os.Root

func (d sysctlDirs) read(name string) (string, error) {
	if d == nil {
		return sysctl(name)
	}
	dir, rest, _ := strings.Cut(name, "/")
	if d[dir] == nil {
		root, err := os.OpenRoot("/proc/sys/net/" + dir)
		if err != nil {
			return "", err
		}
		d[dir] = root
	}
	b, err := d[dir].ReadFile(rest)
	return strings.TrimSpace(string(b)), err
}

func (d sysctlDirs) close() {
	for _, root := range d {
		_ = root.Close() // it was only read
	}
}
