package network

import (
	"errors"

	"golang.org/x/sys/unix"
)

// repairs changes settings, and notes those that it had to change. The zero value is ready for use.
type repairs struct {
	done []string
	dirs *sysctlDirs // optional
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
	return r.note("net/"+name, r.dirs.write(name, value))
}
