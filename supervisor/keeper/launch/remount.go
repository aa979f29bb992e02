package launch

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper/proc"
)

// Remount is one pass that checks a live process's mount namespace and restores the mounts it has lost.
type Remount struct {
	Launcher  *Launcher // lends its threads
	exec      Exec      // what decides on private mount points
	steps     []mountNSStep
	in        []namespace // the process's
	GraceOver bool        // missing files have been left alone for long enough
	Watch     func(dir int, name string) error

	NewPoint func(path string) (*NewPoint, error)
	Made     []*NewPoint   // replacements for missing directories
	private  []mountNSStep // lost mounts whose mount points are created in the mount namespace

	Restored     []string // what was mounted again
	RestoredDirs []string // the part of Restored that the member could write to in between
	Missing      bool     // a file is missing that the host may be about to replace
	Unwatched    error    // why some path could not be watched
}

// path returns a step's current mount point, which may be under the temporary name of a NewPoint.
func (r *Remount) path(i int) string {
	p := r.steps[i].path
	for _, n := range r.Made {
		if covers(n.Path, p) {
			return filepath.Join(filepath.Dir(n.Path), n.name) + strings.TrimPrefix(p, n.Path)
		}
	}
	return p
}

// ErrMountHung means that a mount did not return in time. Its thread is abandoned.
var ErrMountHung = errors.New("a mount operation is hung")

// mountTries bounds how often one pass restores mounts that keep disappearing.
const mountTries = 5

// MountPoints returns the targets of a program's mounts.
func MountPoints(e *Exec) []string {
	var paths []string
	for _, s := range mountNSSteps(e) {
		if s.mount != nil {
			paths = append(paths, s.path)
		}
	}
	return paths
}

// Enter opens the mount namespace of the process, which was started with e.
func (r *Remount) Enter(e *Exec, p Live) (err error) {
	r.exec, r.steps = *e, mountNSSteps(e)
	r.in, err = openNamespaces(p, []namespace{mountNamespace})
	return err
}

// Run sets the watches and restores lost mounts until none is missing.
func (r *Remount) Run() error {
	if len(r.in) == 0 { // it has no private mount namespace
		return nil
	}
	err := r.try()
	if !errors.Is(err, ErrMountHung) { // else the descriptors are still in use
		CloseNamespaces(r.in)
		closeSteps(r.steps)
	}
	return err
}

func (r *Remount) try() error {
	for range mountTries {
		var lost []int
		r.Made, r.private = nil, nil
		r.Missing = false
		r.identifySources()
		err := r.inside(func() (err error) {
			lost, err = r.lost()
			return err
		})
		if err != nil || len(lost) == 0 {
			return err
		}

		if lost, err = r.prepare(lost); err != nil {
			return err
		}
		if len(lost) == 0 {
			return nil
		}

		err = r.inside(func() error { return r.mountAgain(lost) })
		failed := err != nil && !errors.Is(err, errMoved)
		awaitsReveal := err == nil && len(r.Made) > 0
		if failed || awaitsReveal {
			return err // another pass follows when the new directories are revealed
		}
	}
	return nil // the latest change has queued an event, which causes another pass
}

// inside runs f in the process's namespaces, on a thread that nothing else uses meanwhile.
func (r *Remount) inside(f func() error) error {
	done := make(chan error, 1)
	r.Launcher.pool.borrow(mountNamespace.flag, func() { // waited for unless a mount hangs
		err := enter(r.in)
		if err == nil {
			err = f()
		}
		done <- err
	})
	t := time.NewTimer(setupTimeout)
	defer t.Stop()
	select {
	case err := <-done:
		return err
	case <-t.C:
		return fmt.Errorf("%w (timed out after %s)", ErrMountHung, setupTimeout)
	}
}

// identifySources sets the id of each mount's source; zero if the source is missing.
func (r *Remount) identifySources() {
	for i := range r.steps {
		s := &r.steps[i]
		if s.mount == nil {
			continue
		}
		s.id = proc.FileID{}
		if fd, err := openSource(s.mount); err == nil {
			s.id, _ = proc.FileIDOfFD(fd) // zero on error, as if missing
			unix.Close(fd)
		}
	}
}

// lost watches the path to each mount point, and returns the indexes of the steps that are no longer in effect.
func (r *Remount) lost() (lost []int, err error) {
	r.Unwatched = nil
	for i, s := range r.steps {
		if s.path == "/" { // cannot be removed
			continue
		}
		w := walk{path: s.path, rest: strings.Split(s.path, "/"), visit: func(dir int, name string) {
			if err := r.Watch(dir, name); err != nil {
				r.Unwatched = err
			}
		}}

		fd, err := w.run(nil)
		switch {
		case errors.Is(err, unix.ENOENT), errors.Is(err, unix.ENOTDIR):
			lost = append(lost, i)
			continue
		case err != nil:
			return nil, &os.PathError{Op: "check", Path: s.path, Err: err}
		}
		present, err := s.present(fd)
		unix.Close(fd)
		if err != nil {
			return nil, &os.PathError{Op: "check", Path: s.path, Err: err}
		}
		if !present {
			lost = append(lost, i)
		}
	}
	return lost, nil
}

// present reports whether the step is still in effect, mounted or read-only. fd is its opened path.
func (s mountNSStep) present(fd int) (bool, error) {
	if s.mount == nil {
		var fs unix.Statfs_t
		err := unix.Fstatfs(fd, &fs)
		return fs.Flags&unix.ST_RDONLY != 0, err
	}
	id, err := proc.FileIDOfFD(fd)
	if err != nil || id == s.id {
		return err == nil, err
	}
	// The member may have replaced the source in its volume. The existing mount still counts.
	var st unix.Statx_t
	if err := unix.Statx(fd, "", unix.AT_EMPTY_PATH, unix.STATX_BASIC_STATS, &st); err != nil {
		return false, os.NewSyscallError("statx", err)
	}
	return st.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0 && (s.id == proc.FileID{} || id.Dev == s.id.Dev), nil
}

// prepare opens the sources of lost mounts and creates missing mount points. It works in the host's mount namespace,
// since the member's may be read-only. It skips files that the host may be about to replace.
func (r *Remount) prepare(lost []int) (ready []int, err error) {
	for _, i := range lost {
		s := &r.steps[i]
		if s.mount == nil {
			ready = append(ready, i)
			continue
		}

		fd, err := openSource(s.mount)
		if err != nil {
			return nil, err
		}
		isDir, err := isDirectory(fd)
		if err == nil {
			s.close()
			s.tree, err = detach(fd)
		}
		unix.Close(fd)
		if err != nil {
			return nil, &os.PathError{Op: "open source", Path: s.mount.Source, Err: err}
		}

		present, err := r.point(i, isDir)
		if err != nil {
			return nil, err
		}
		if present {
			ready = append(ready, i)
		}
	}
	return ready, nil
}

// point creates a step's mount point if it is missing. It reports whether there is one to mount on now.
func (r *Remount) point(i int, isDir bool) (bool, error) {
	path := r.steps[i].path
	for _, o := range slices.Backward(r.steps[:i]) {
		if o.mount != nil && covers(o.path, path) { // below another mount: create it in that mount's source
			return createPoint(o.mount.Source+strings.TrimPrefix(path, o.path), isDir)
		}
	}

	if r.steps[i].diskGap() != "" {
		r.private = append(r.private, r.steps[i])
		return true, nil
	}

	p, err := locate(path, proc.FDPath)
	if err != nil {
		return false, err
	}
	if !p.exists && !isDir && !r.GraceOver {
		r.Missing = true
		return false, nil
	}
	private, err := needsPrivatePoint(&r.exec, p, isDir, proc.FDPath)
	switch {
	case err != nil || p.fits(isDir):
		return err == nil, err
	case private:
		r.private = append(r.private, r.steps[i])
		return true, nil
	case isDir:
		n, err := r.NewPoint(path)
		if err == nil {
			r.Made = append(r.Made, n)
		}
		return err == nil, err
	}
	return createPoint(path, false)
}

// createPoint creates a mount point unless it exists, and reports whether it exists now.
func createPoint(path string, isDir bool) (bool, error) {
	fd, err := openTarget(path, &point{dir: isDir})
	if err == nil {
		unix.Close(fd)
	}
	return err == nil, err
}

func isDirectory(fd int) (bool, error) {
	var st unix.Stat_t
	err := unix.Fstat(fd, &st)
	return st.Mode&unix.S_IFMT == unix.S_IFDIR, os.NewSyscallError("fstat", err)
}

// mountAgain repeats the lost steps. It runs inside the mount namespace.
func (r *Remount) mountAgain(lost []int) error {
	for _, n := range r.Made { // every pass locks in path order
		n.mu.Lock()
		defer n.mu.Unlock()
		if n.revealed {
			return errMoved
		}
	}

	if err := r.restorePrivatePoints(); err != nil {
		return err
	}
	for _, i := range lost {
		s := r.steps[i]
		s.path, s.asIs = r.path(i), true
		if err := s.do(); errors.Is(err, unix.ENOENT) {
			return errMoved
		} else if err != nil {
			return err
		}
		r.Restored = append(r.Restored, r.steps[i].path)
		if s.mount == nil {
			continue
		}

		fd, err := openTarget(s.path, nil)
		if err != nil {
			return err
		}
		// The source comes from the host's mount namespace, where mounts are shared. The member's must not propagate there.
		err = unix.Mount("", MountNSFDPath(fd), "", unix.MS_REC|unix.MS_SLAVE, "")
		dir, derr := isDirectory(fd)
		unix.Close(fd)
		if err := errors.Join(err, derr); err != nil {
			return &os.PathError{Op: "set mount propagation on", Path: s.path, Err: err}
		}
		if dir && !s.mount.ReadOnly && s.path == r.steps[i].path {
			r.RestoredDirs = append(r.RestoredDirs, s.path)
		}
	}
	return nil
}

// restorePrivatePoints creates the private mount points that were lost. It runs inside the mount namespace.
func (r *Remount) restorePrivatePoints() error {
	mirrors, err := planMirrors(&r.exec, r.private)
	if err != nil || len(mirrors) == 0 {
		return err
	}
	if names := mirrors["/"]; names != nil { // a running process keeps its root
		return fmt.Errorf("cannot recreate the mount point /%s while the member is running. Restart the member", names[0])
	}
	return makePrivatePoints(mirrors, r.private)
}
