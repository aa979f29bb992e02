package launch

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// HostAny is the Mount.HostType of a path of any type, which is created as a directory if it is missing.
const HostAny = "AnyOrCreate"

var hostTypes = map[string]fs.FileMode{
	"Directory": fs.ModeDir, "File": 0, "Socket": fs.ModeSocket, "CharDevice": fs.ModeDevice | fs.ModeCharDevice, "BlockDevice": fs.ModeDevice,
}

// prepareHostPaths checks the host paths that a program mounts. It creates missing ones for the program's user if their
// type allows that.
func prepareHostPaths(e *Exec) error {
	for _, m := range e.Mounts {
		if m.HostType == "" {
			continue
		}
		path := cmp.Or(m.Beneath, m.Source)
		err := prepareHostPath(path, m.HostType, e)
		if _, missing := os.Lstat(m.Source); err == nil && m.Beneath != "" && errors.Is(missing, fs.ErrNotExist) {
			err = makeDirFor(e, m.Beneath, m.Source)
		}
		if err != nil {
			return fmt.Errorf("hostPath %s: %w", path, err)
		}
	}
	return nil
}

func prepareHostPath(path, hostType string, e *Exec) error {
	kind, create := strings.CutSuffix(hostType, "OrCreate")
	st, err := os.Stat(path)
	wrongType := err == nil && hostType != HostAny && st.Mode().Type() != hostTypes[kind]
	switch {
	case wrongType && isMountPoint(path):
		return fmt.Errorf("the path is not of type %s, because supd created it as a mount point for another member. "+
			"Change the path in one of the two sets", kind)
	case wrongType:
		return fmt.Errorf("the path is not of type %s", kind)
	case err == nil && create && isMountPoint(path):
		return claimMountPoint(path, e)
	case !errors.Is(err, fs.ErrNotExist):
		return err
	case !create:
		return fmt.Errorf("expected a path of type %s, but it does not exist. Create it on this node", kind)
	case kind == "File":
		f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return err
		}
		return handOver(f, 0o644, e)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return makeDirFor(e, filepath.Dir(path), path)
}

// claimMountPoint gives an unused mount point to the program's user, as if it had been missing and was created for the
// program. It leaves one that has content or a new owner as it is.
func claimMountPoint(path string, e *Exec) error {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer f.Close()

	fd := int(f.Fd())
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil || st.Uid != 0 {
		return os.NewSyscallError("fstat", err)
	}
	if st.Mode&unix.S_IFMT == unix.S_IFDIR {
		if _, err := f.Readdirnames(1); !errors.Is(err, io.EOF) {
			return err
		}
	} else if st.Size > 0 {
		return nil
	}

	// Removing the mark by descriptor proves that this is still the marked file, and lets only one member claim it.
	claimed := unix.Fremovexattr(fd, directoryMark) == nil || unix.Fremovexattr(fd, placeholderMark) == nil
	if !claimed || !e.SetUser {
		return nil
	}
	return f.Chown(int(e.UID), int(e.GID))
}

// makeDirFor creates the directory path, without following any link that leads out of base.
func makeDirFor(e *Exec, base, path string) error {
	rel, err := filepath.Rel(base, path)
	if err != nil {
		return err
	}
	root, err := os.OpenRoot(base)
	if err != nil {
		return err
	}
	defer root.Close()

	if err := root.MkdirAll(filepath.Dir(rel), 0o755); err != nil {
		return err
	}
	if err := root.Mkdir(rel, 0o700); errors.Is(err, fs.ErrExist) {
		return nil // another member was first
	} else if err != nil {
		return err
	}
	dir, err := root.OpenFile(rel, unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	return handOver(dir, 0o755, e)
}

// handOver gives a new file to the program's user, and closes it.
func handOver(f *os.File, mode fs.FileMode, e *Exec) error {
	err := f.Chmod(mode)
	if err == nil && e.SetUser {
		err = f.Chown(int(e.UID), int(e.GID))
	}
	return errors.Join(err, f.Close())
}
