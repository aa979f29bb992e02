package launch

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper/proc"
)

// mountNSStep is one change of a private mount namespace: a mount on a path, or, without one, the path made read-only.
type mountNSStep struct {
	path   string
	mount  *Mount
	tree   int         // the mount's source, as it was before anything was changed; -1 = not open
	id     proc.FileID // the source's identity, for Remount
	asIs   bool        // do not create the mount point
	spared []string    // stay writable, if the step makes an image's root read-only
}

func (s *mountNSStep) close() {
	if s.tree >= 0 {
		unix.Close(s.tree)
		s.tree = -1
	}
}

// NeedsMountNS reports whether e needs a mount namespace.
func NeedsMountNS(e *Exec) bool {
	return len(e.Mounts) > 0 || len(e.ReadOnlyPaths) > 0 || !e.Root.IsZero()
}

// mountNSSteps orders the changes parents first, so that a mount below a read-only path stays writable and no mount hides
// an earlier one. A path that is both mounted and read-only ends up read-only.
func mountNSSteps(e *Exec) []mountNSStep {
	steps := make([]mountNSStep, 0, len(e.Mounts)+len(e.ReadOnlyPaths))
	for i := range e.Mounts {
		steps = append(steps, mountNSStep{path: filepath.Clean(e.Mounts[i].Target), mount: &e.Mounts[i], tree: -1})
	}
	for _, p := range e.ReadOnlyPaths {
		steps = append(steps, mountNSStep{path: filepath.Clean(p), tree: -1})
	}
	slices.SortStableFunc(steps, func(a, b mountNSStep) int {
		return slices.Compare(strings.Split(a.path, "/"), strings.Split(b.path, "/"))
	})
	// "/" splits into two empty parts: it sorts before all else.
	return steps
}

// stageMounts creates the private mount namespace. Host mounts propagate in, but ours do not propagate out.
func stageMounts(e *Exec) error {
	if !NeedsMountNS(e) {
		return nil
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return &os.PathError{Op: "set mount propagation on", Path: "/", Err: err}
	}
	defer unix.Umask(unix.Umask(0o022)) // every user must be able to traverse new mount points
	if err := prepareHostPaths(e); err != nil {
		return err
	}

	steps := mountNSSteps(e)
	defer closeSteps(steps)
	if err := openSources(steps); err != nil { // first, because a mount may hide a later source
		return err
	}

	preparePoints := prepareHostPoints
	if !e.Root.IsZero() {
		preparePoints = enterImage
	}
	if err := preparePoints(e, steps); err != nil {
		return err
	}

	for _, s := range steps {
		if err := s.do(); err != nil {
			return err
		}
	}
	return makeWorkDir(e) // it may be inside a mount
}

func closeSteps(steps []mountNSStep) {
	for i := range steps {
		steps[i].close()
	}
}

// openSources sets the tree of each step that mounts something.
func openSources(steps []mountNSStep) error {
	for i := range steps {
		if m := steps[i].mount; m != nil {
			fd, err := openSource(m)
			if err != nil {
				return err
			}
			steps[i].tree, err = detach(fd)
			unix.Close(fd)
			if err != nil {
				return &os.PathError{Op: "open source", Path: m.Source, Err: err}
			}
		}
	}
	return nil
}

// prepareHostPoints creates the mount points that cannot be created when their turn comes.
func prepareHostPoints(e *Exec, steps []mountNSStep) error {
	mounts := outermost(steps)
	mirrors, err := planMirrors(e, mounts)
	if err == nil && (len(mirrors) > 0 || len(e.ReadOnlyPaths) > 0) { // before anything becomes read-only
		err = makePrivatePoints(mirrors, mounts)
	}
	return err
}

// makePoints creates the missing mount points of mounts.
func makePoints(mounts []mountNSStep) error {
	for _, s := range mounts {
		fd, err := s.target()
		if err != nil {
			return err
		}
		unix.Close(fd)
	}
	return nil
}

// covers reports whether path is dir or below it; both are clean.
func covers(dir, path string) bool {
	return path == dir || strings.HasPrefix(path, strings.TrimSuffix(dir, "/")+"/")
}

func (s mountNSStep) do() error {
	if s.mount == nil {
		return readOnlyPath(s.path, s.spared)
	}
	if s.mount.Replaces {
		if err := s.uncover(); err != nil {
			return err
		}
	}

	fd, err := s.target()
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := attach(s.tree, fd, s.path, s.mount.ReadOnly); err != nil {
		return &os.PathError{Op: "mount " + s.mount.Source + " on", Path: s.path, Err: err}
	}
	return nil
}

// uncover removes all mounts at the step's path from this namespace, which propagates nothing to the host.
func (s mountNSStep) uncover() error {
	for {
		fd, err := s.target()
		if err != nil {
			return err
		}
		err = unix.Unmount(MountNSFDPath(fd), unix.MNT_DETACH)
		unix.Close(fd)
		if errors.Is(err, unix.EINVAL) { // nothing is mounted there
			return nil
		}
		if err != nil {
			return &os.PathError{Op: "unmount", Path: s.path, Err: err}
		}
	}
}

// target opens the mount point, and creates it if it is missing.
func (s mountNSStep) target() (int, error) {
	if s.asIs {
		return openTarget(s.path, nil)
	}
	var st unix.Stat_t
	if err := unix.Fstat(s.tree, &st); err != nil {
		return -1, &os.PathError{Op: "stat source", Path: s.mount.Source, Err: err}
	}
	return openTarget(s.path, &point{dir: st.Mode&unix.S_IFMT == unix.S_IFDIR})
}

// openSource opens a mount's source. It follows no link that leads out of Beneath.
func openSource(m *Mount) (int, error) {
	if m.Beneath == "" {
		fd, err := unix.Open(m.Source, unix.O_PATH|unix.O_CLOEXEC, 0)
		if err != nil {
			return -1, &os.PathError{Op: "open source", Path: m.Source, Err: err}
		}
		return fd, nil
	}

	rel, err := filepath.Rel(m.Beneath, m.Source)
	if err != nil || !filepath.IsLocal(rel) {
		return -1, fmt.Errorf("mount source %s is not beneath %s: %w", m.Source, m.Beneath, unix.EXDEV)
	}
	dir, err := unix.Open(m.Beneath, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, &os.PathError{Op: "open source", Path: m.Beneath, Err: err}
	}
	defer unix.Close(dir)

	how := unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_MAGICLINKS}
	for try := 0; ; try++ {
		fd, err := unix.Openat2(dir, rel, &how)
		switch {
		case err == nil:
			return fd, nil
		case errors.Is(err, unix.EAGAIN) && try < 100, errors.Is(err, unix.EINTR): // something was renamed meanwhile
			continue
		case errors.Is(err, unix.EXDEV):
			return -1, fmt.Errorf("mount source %s contains a symbolic link that leads outside %s: %w", m.Source, m.Beneath, err)
		case errors.Is(err, unix.ENOSYS):
			return -1, fmt.Errorf("mounting part of a volume (%s) requires Linux 5.6 or later: %w", m.Source, err)
		}
		return -1, &os.PathError{Op: "open source", Path: m.Source, Err: err}
	}
}

// detach returns a detached recursive bind mount of fd. Before Linux 5.2 it returns a copy of fd, which attach also
// accepts.
func detach(fd int) (tree int, err error) {
	tree, err = unix.OpenTree(fd, "", unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_EMPTY_PATH|unix.AT_RECURSIVE)
	if errors.Is(err, unix.ENOSYS) {
		return unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
	}
	return tree, err
}

// attach mounts tree on target. Both are descriptors, so a rename since they were opened cannot redirect the mount.
func attach(tree, target int, path string, readOnly bool) error {
	later := false // before Linux 5.12 it is made read-only when it is mounted
	if readOnly {
		err := unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH|unix.AT_RECURSIVE, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY})
		if later = errors.Is(err, unix.ENOSYS); err != nil && !later {
			return err
		}
	}
	err := unix.MoveMount(tree, "", target, "", unix.MOVE_MOUNT_F_EMPTY_PATH|unix.MOVE_MOUNT_T_EMPTY_PATH)
	if errors.Is(err, unix.ENOSYS) {
		err = unix.Mount(MountNSFDPath(tree), MountNSFDPath(target), "", unix.MS_BIND|unix.MS_REC, "")
	}
	if err != nil || !later {
		return err
	}
	return remountReadOnly(path)
}

func remountReadOnly(path string) error {
	fd, err := openTarget(path, nil)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	var fs unix.Statfs_t // keep the flags that a remount would take off
	if err := unix.Fstatfs(fd, &fs); err != nil {
		return err
	}
	keep := uintptr(fs.Flags) & (unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC | unix.MS_NOATIME | unix.MS_NODIRATIME)
	return unix.Mount("", MountNSFDPath(fd), "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY|keep, "")
}

// keepWritable are the paths that stay writable under a read-only root, because most programs need them.
var keepWritable = []string{"/dev", "/proc"}

// readOnlyPath makes a path read-only. If that is the root, spared stay writable too.
func readOnlyPath(path string, spared []string) error {
	err := error(nil)
	if path == "/" {
		err = readOnlyRoot(slices.Concat(keepWritable, spared))
	} else {
		var fd int
		if fd, err = openTarget(path, nil); err == nil {
			var tree int
			if tree, err = detach(fd); err == nil {
				err = attach(tree, fd, path, true)
				unix.Close(tree)
			}
			unix.Close(fd)
		}
	}

	var named *os.PathError
	if err == nil || (errors.As(err, &named) && named.Path == path) {
		return err
	}
	return &os.PathError{Op: "make read-only", Path: path, Err: err}
}

func readOnlyRoot(writable []string) error {
	var trees []int
	defer func() {
		for _, fd := range trees {
			unix.Close(fd)
		}
	}()
	for _, p := range writable {
		fd, err := unix.OpenTree(unix.AT_FDCWD, p, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_RECURSIVE)
		if err != nil {
			return &os.PathError{Op: "keep writable", Path: p, Err: err}
		}
		trees = append(trees, fd)
	}

	err := unix.MountSetattr(unix.AT_FDCWD, "/", unix.AT_RECURSIVE, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY})
	if errors.Is(err, unix.ENOSYS) { // a remount would leave what is mounted below writable
		return fmt.Errorf("a read-only root file system requires Linux 5.12 or later: %w", err)
	}
	if err != nil {
		return err
	}

	for i, p := range writable {
		if err := unix.MoveMount(trees[i], "", unix.AT_FDCWD, p, unix.MOVE_MOUNT_F_EMPTY_PATH); err != nil {
			return &os.PathError{Op: "keep writable", Path: p, Err: err}
		}
	}
	return nil
}
