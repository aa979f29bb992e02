package launch

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper/proc"
)

// Root makes an unpacked image the root file system of a program. It requires Exec.Isolated.
type Root struct {
	// Image is the image's directory, which is never changed.
	Image string `json:"image"`
	// Layer is a directory for the program's changes. Programs of a member with the same Layer see the same files.
	Layer string `json:"layer"`
}

// The directories in a Root.Layer. The keeper creates them.
const (
	// LayerFiles holds the files that programs have created or changed.
	LayerFiles = "upper"
	layerWork  = "work"
	layerPoint = "root"
)

// IsZero reports whether the program runs in the host's root file system.
func (r Root) IsZero() bool { return r == Root{} }

// inImage reports whether the program's root file system is an image, whose files are not trusted.
func inImage(e *Exec) bool { return !e.Root.IsZero() || e.JoinsImage }

func checkRoot(e *Exec) error {
	switch {
	case e.Root.IsZero():
		return nil
	case !filepath.IsAbs(e.Root.Image) || !filepath.IsAbs(e.Root.Layer):
		return fmt.Errorf("image %q and its layer %q must be absolute paths", e.Root.Image, e.Root.Layer)
	case !e.Isolated:
		return errors.New("a program that runs in an image must be isolated")
	}
	return nil
}

// mountRoot mounts the overlay of a Root unless it is mounted already. It runs on a thread in the mount namespace of the
// member's pid 1, from which each program copies its own.
func mountRoot(r Root) error {
	if r.IsZero() {
		return nil
	}
	return withLayer(r, func(isMounted bool) error {
		if isMounted {
			return nil
		}
		return mountOverlay(r)
	})
}

// ReplaceLayer unmounts the overlay of n, which has joined its member's pid 1, and renames its LayerFiles to name. The next
// program then gets a new layer. Earlier files of that name are deleted.
func (l *Launcher) ReplaceLayer(n Program, name string) *ErrExec {
	r := n.Exec.Root
	replace := func(isMounted bool) error {
		if point := filepath.Join(r.Layer, layerPoint); isMounted {
			if err := unix.Unmount(point, unix.MNT_DETACH); err != nil {
				return &os.PathError{Op: "unmount", Path: point, Err: err}
			}
		}
		target := filepath.Join(r.Layer, name)
		if err := os.RemoveAll(target); err != nil {
			return err
		}
		return os.Rename(filepath.Join(r.Layer, LayerFiles), target)
	}

	return l.onThread(&Exec{Umask: -1}, n.Join, func() *ErrExec {
		if err := withLayer(r, replace); err != nil {
			return &ErrExec{"mount", err}
		}
		return nil
	})
}

// withLayer calls f under the lock of a layer, because two overlays on one layer would each cache their own view of it.
func withLayer(r Root, f func(isMounted bool) error) error {
	layer, err := os.Open(r.Layer)
	if err != nil {
		return err
	}
	defer layer.Close()

	if err := unix.Flock(int(layer.Fd()), unix.LOCK_EX); err != nil {
		return &os.PathError{Op: "lock", Path: r.Layer, Err: err}
	}
	defer unix.Flock(int(layer.Fd()), unix.LOCK_UN) //nolint:errcheck // closing releases it too, but only after concurrent forks

	beneath, err := proc.FileIDOfFD(int(layer.Fd()))
	if err != nil {
		return err
	}
	point, err := proc.FileIDAt(filepath.Join(r.Layer, layerPoint))
	return f(err == nil && point.Dev != beneath.Dev)
}

func mountOverlay(r Root) error {
	if err := makeLayer(r); err != nil {
		return err
	}

	// The options name descriptors, because a path may contain their separators.
	var dirs []any
	for _, path := range []string{r.Image, filepath.Join(r.Layer, LayerFiles), filepath.Join(r.Layer, layerWork)} {
		fd, err := unix.Open(path, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		if err != nil {
			return &os.PathError{Op: "open", Path: path, Err: err}
		}
		defer unix.Close(fd)
		dirs = append(dirs, MountNSFDPath(fd))
	}

	// Without metacopy, each file in the layer is complete, so a user can recover it.
	options := fmt.Sprintf("lowerdir=%s,upperdir=%s,workdir=%s,index=off,metacopy=off", dirs...)
	if err := unix.Mount("overlay", filepath.Join(r.Layer, layerPoint), "overlay", unix.MS_NODEV, options); err != nil {
		return fmt.Errorf("cannot mount an overlay file system in %s: %w. "+
			"The kernel must support overlayfs, and supd's data directory must be on a local file system such as ext4 or XFS", r.Layer, err)
	}
	return nil
}

// makeLayer creates the missing directories of a layer. The overlay's root gets the owner and mode of LayerFiles.
func makeLayer(r Root) error {
	var image unix.Stat_t
	if err := unix.Stat(r.Image, &image); err != nil {
		return &os.PathError{Op: "open image", Path: r.Image, Err: err}
	}
	for _, name := range []string{layerWork, layerPoint} {
		if err := os.Mkdir(filepath.Join(r.Layer, name), 0o700); err != nil && !errors.Is(err, os.ErrExist) {
			return err
		}
	}

	files := filepath.Join(r.Layer, LayerFiles)
	if err := os.Mkdir(files, 0o700); errors.Is(err, os.ErrExist) {
		return nil
	} else if err != nil {
		return err
	}
	return errors.Join(os.Chown(files, int(image.Uid), int(image.Gid)), os.NewSyscallError("chmod", unix.Chmod(files, image.Mode&0o7777)))
}

// sealedBinary is an unchangeable copy of the keeper's binary. The stage of a program in an image runs from it, because a
// process in the image could otherwise overwrite the binary through /proc/PID/exe (CVE-2019-5736).
type sealedBinary struct {
	mu   sync.Mutex // guards file
	file *os.File
}

// open returns the descriptor of the copy. The first call creates it.
func (b *sealedBinary) open() (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.file == nil {
		file, err := copyBinary()
		if err != nil {
			return -1, fmt.Errorf("cannot copy the keeper's binary into memory: %w", err)
		}
		b.file = file
	}
	return int(b.file.Fd()), nil
}

func (b *sealedBinary) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.file != nil {
		b.file.Close()
		b.file = nil
	}
}

func copyBinary() (*os.File, error) {
	self, err := os.Open(SelfExe)
	if err != nil {
		return nil, err
	}
	defer self.Close()

	const flags = unix.MFD_CLOEXEC | unix.MFD_ALLOW_SEALING
	fd, err := unix.MemfdCreate("supd-keeper", flags|unix.MFD_EXEC)
	if errors.Is(err, unix.EINVAL) { // before Linux 6.3, every such file is executable
		fd, err = unix.MemfdCreate("supd-keeper", flags)
	}
	if err != nil {
		return nil, os.NewSyscallError("memfd_create", err)
	}

	file := os.NewFile(uintptr(fd), "supd-keeper")
	if _, err = io.Copy(file, self); err == nil {
		_, err = unix.FcntlInt(uintptr(fd), unix.F_ADD_SEALS, unix.F_SEAL_SEAL|unix.F_SEAL_SHRINK|unix.F_SEAL_GROW|unix.F_SEAL_WRITE)
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// imageFiles are the descriptors that only the stage of a program in an image gets.
type imageFiles struct {
	binary int
	// console is a detached mount of the program's terminal, or -1.
	console int
}

// stagedInImage starts a program in an image.
func (l *Launcher) stagedInImage(n Program, env []string, c *Child) *ErrExec {
	binary, err := l.binary.open()
	if err != nil {
		return &ErrExec{"stage", err}
	}
	n.image = imageFiles{binary: binary, console: -1}

	if n.TTY {
		if n.image.console, err = detachTerminal(n.Stdio[0]); err != nil {
			return &ErrExec{"terminal", err}
		}
		defer unix.Close(n.image.console)
	}

	return l.onThread(&Exec{Umask: -1}, n.Join, func() *ErrExec {
		if err := mountRoot(n.Exec.Root); err != nil {
			return &ErrExec{"mount", err}
		}
		return l.staged(n, env, c)
	})
}

// detachTerminal returns a detached mount of a terminal. It opens the terminal by name, because the descriptor belongs to a
// mount in the client's namespace.
func detachTerminal(terminal int) (int, error) {
	path, err := os.Readlink(proc.FDPath(terminal))
	if err != nil {
		return -1, err
	}
	tree, err := unix.OpenTree(unix.AT_FDCWD, path, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return -1, &os.PathError{Op: "open", Path: path, Err: err}
	}

	given, givenErr := proc.FileIDOfFD(terminal)
	found, foundErr := proc.FileIDOfFD(tree)
	if err = errors.Join(givenErr, foundErr); err == nil && given != found {
		err = fmt.Errorf("supd and its keeper see different terminals at %s", path)
	}
	if err != nil {
		unix.Close(tree)
		return -1, err
	}
	return tree, nil
}
