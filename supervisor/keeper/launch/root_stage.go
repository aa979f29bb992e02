package launch

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// The stage enters an image in this order: it opens everything that it needs from the host, changes its root, and only
// then resolves paths of the image. The image's symbolic links therefore cannot lead to the host.

var (
	// imageDevices are the host's devices that a program in an image gets.
	imageDevices = strings.Fields("/dev/null /dev/zero /dev/full /dev/random /dev/urandom /dev/tty")
	// deviceLinks maps the symbolic links in its /dev to their targets.
	deviceLinks = map[string]string{
		"/dev/fd": "/proc/self/fd", "/dev/stdin": "/proc/self/fd/0", "/dev/stdout": "/proc/self/fd/1", "/dev/stderr": "/proc/self/fd/2",
		"/dev/ptmx": "pts/ptmx",
	}
	// maskedPaths appear empty, and protectedPaths are read-only. Both lists are those of Docker.
	maskedPaths = strings.Fields(`/proc/acpi /proc/asound /proc/interrupts /proc/kcore /proc/keys /proc/latency_stats /proc/sched_debug
		/proc/scsi /proc/timer_list /proc/timer_stats /sys/devices/virtual/powercap /sys/firmware`)
	protectedPaths = strings.Fields("/proc/bus /proc/fs /proc/irq /proc/sys /proc/sysrq-trigger")
)

const (
	consolePath = "/dev/console"
	noPrograms  = unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC
)

// kernelMount is a file system without a source.
type kernelMount struct {
	kind, path string
	flags      uintptr
	options    string
}

func (m kernelMount) do() error {
	if err := os.Mkdir(m.path, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if info, err := os.Lstat(m.path); err != nil || !info.IsDir() {
		return errors.Join(fmt.Errorf("%s must be a directory in the image, and not a file or a symbolic link", m.path), err)
	}
	if err := unix.Mount(m.kind, m.path, m.kind, m.flags, m.options); err != nil {
		return &os.PathError{Op: "mount " + m.kind + " on", Path: m.path, Err: err}
	}
	return nil
}

var kernelMounts = []kernelMount{
	{"proc", "/proc", noPrograms, ""},
	{"sysfs", "/sys", noPrograms | unix.MS_RDONLY, ""},
	{"tmpfs", "/dev", unix.MS_NOSUID | unix.MS_NODEV, "mode=755,size=65536k"},
	{"devpts", "/dev/pts", unix.MS_NOSUID | unix.MS_NOEXEC, "newinstance,ptmxmode=0666,mode=0620,gid=5"},
}

// enterImage makes the overlay this process's root, and gives it /proc, /sys and /dev. The sources of steps are open.
func enterImage(e *Exec, steps []mountNSStep) error {
	devices, err := openDevices(e.Root)
	defer closeSteps(devices)
	if err != nil {
		return err
	}
	for _, s := range steps {
		if s.mount == nil || s.mount.HostType != "" {
			continue
		}
		err := unix.MountSetattr(s.tree, "", unix.AT_EMPTY_PATH|unix.AT_RECURSIVE, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_NODEV})
		if err != nil && !errors.Is(err, unix.ENOSYS) { // before Linux 5.12, only the lack of CAP_MKNOD keeps devices out
			return &os.PathError{Op: "forbid devices in", Path: s.mount.Source, Err: err}
		}
	}

	if err := pivot(filepath.Join(e.Root.Layer, layerPoint)); err != nil {
		return err
	}
	imageMount = mountIDAt(unix.AT_FDCWD, "/")
	if err := fillDev(devices); err != nil {
		return err
	}
	if err := protectKernel(); err != nil {
		return err
	}
	if err := errors.Join(makePoints(outermost(steps)), makeWorkDir(e), addToImage(e)); err != nil { // the root may become read-only
		return err
	}
	for i := range steps {
		if steps[i].path == "/" {
			steps[i].spared = writableVolumes(e)
		}
	}
	orderInImage(steps)
	return nil
}

// orderInImage orders steps by the places that the image's symbolic links give them. Otherwise a mount on /var/run would
// hide one on /run/secrets.
func orderInImage(steps []mountNSStep) {
	mounts, places := outermost(steps), map[string][]string{}
	for _, s := range steps {
		outer := s.path // only the way to the outermost mount leads through the image
		if i := slices.IndexFunc(mounts, func(m mountNSStep) bool { return covers(m.path, s.path) }); i >= 0 {
			outer = mounts[i].path
		}
		place := s.path
		if resolved, err := filepath.EvalSymlinks(outer); err == nil {
			place = filepath.Join(resolved, strings.TrimPrefix(s.path, outer))
		}
		places[s.path] = strings.Split(place, "/")
	}
	slices.SortStableFunc(steps, func(a, b mountNSStep) int { return slices.Compare(places[a.path], places[b.path]) })
}

// imageMount is the ID of the mount that holds the image, after this process has entered one. Only a stage sets it.
var imageMount uint64

// isImageFile reports whether a file belongs to the image that this process has entered, and not to one of its volumes.
func isImageFile(fd int) bool { return imageMount != 0 && mountIDAt(fd, "") == imageMount }

// mountIDAt returns the ID of the mount that holds a file, or 0 if it is unknown.
func mountIDAt(dir int, path string) uint64 {
	var st unix.Statx_t
	err := unix.Statx(dir, path, unix.AT_EMPTY_PATH|unix.AT_SYMLINK_NOFOLLOW, unix.STATX_MNT_ID, &st)
	if err != nil || st.Mask&unix.STATX_MNT_ID == 0 {
		return 0
	}
	return st.Mnt_id
}

// openDevices opens the host's devices, and the member's shared memory.
func openDevices(r Root) ([]mountNSStep, error) {
	var mounts []Mount
	for _, path := range imageDevices {
		mounts = append(mounts, Mount{Source: path, Target: path})
	}
	if _, err := os.Stat(SharedMemory); err == nil && !covers(SharedMemory, r.Layer) { // pid 1 keeps the host's if the node's data is there
		mounts = append(mounts, Mount{Source: SharedMemory, Target: SharedMemory})
	}
	steps := mountNSSteps(&Exec{Mounts: mounts})
	return steps, openSources(steps)
}

// pivot changes the root, mounts kernelMounts and detaches the host's file systems. The working directory becomes the new
// /proc, for MountNSFDPath.
func pivot(root string) error {
	host, err := unix.Open("/", unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return os.NewSyscallError("open", err)
	}
	defer unix.Close(host)
	if err := os.Chdir(root); err != nil {
		return err
	}
	if err := unix.PivotRoot(".", "."); err != nil {
		return os.NewSyscallError("pivot_root", err)
	}

	// In a user namespace, Linux mounts proc and sysfs only while the host's are still present.
	for _, m := range kernelMounts {
		if err := m.do(); err != nil {
			return err
		}
	}

	if err := unix.Fchdir(host); err != nil {
		return os.NewSyscallError("fchdir", err)
	}
	if err := unix.Unmount(".", unix.MNT_DETACH); err != nil {
		return os.NewSyscallError("umount", err)
	}
	return os.Chdir("/proc")
}

func fillDev(devices []mountNSStep) error {
	for _, s := range devices {
		if err := s.do(); err != nil {
			return err
		}
	}
	for path, target := range deviceLinks {
		if err := os.Symlink(target, path); err != nil {
			return err
		}
	}
	if err := (kernelMount{"mqueue", MessageQueues, noPrograms, ""}).do(); err != nil && !errors.Is(err, unix.ENODEV) { // the kernel may lack them
		return err
	}
	if _, err := os.Stat(SharedMemory); err != nil {
		return kernelMount{"tmpfs", SharedMemory, unix.MS_NOSUID | unix.MS_NODEV, "mode=1777"}.do()
	}
	return nil
}

// protectKernel applies maskedPaths and protectedPaths, as far as this kernel has them.
func protectKernel() error {
	for _, path := range maskedPaths {
		info, err := os.Stat(path)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			continue
		case err != nil:
		case info.IsDir():
			err = unix.Mount("tmpfs", path, "tmpfs", noPrograms|unix.MS_RDONLY, "")
		default:
			err = unix.Mount(os.DevNull, path, "", unix.MS_BIND, "")
		}
		if err != nil {
			return &os.PathError{Op: "mask", Path: path, Err: err}
		}
	}

	for _, path := range protectedPaths {
		if err := readOnlyPath(path, nil); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// makeWorkDir creates the working directory of a program in an image, if that is missing.
func makeWorkDir(e *Exec) error {
	if _, err := os.Stat(workDir(e)); e.Root.IsZero() || !errors.Is(err, fs.ErrNotExist) {
		return nil // any other error is reported when the program enters the directory
	}
	fd, err := openTarget(workDir(e), &point{dir: true})
	if err != nil {
		return err
	}
	return unix.Close(fd)
}

// stageOwnCgroup shows a program in an image its own cgroup, from which runtimes such as the JVM read their limits.
func stageOwnCgroup(c *stageConfig) error {
	if c.Root.IsZero() || !c.HasCgroup {
		return nil
	}
	if err := unix.Unshare(unix.CLONE_NEWCGROUP); err != nil {
		return os.NewSyscallError("unshare", err)
	}
	return kernelMount{"cgroup2", "/sys/fs/cgroup", noPrograms | unix.MS_RDONLY, ""}.do()
}

// stageConsole gives the terminal a name in the image, where the host's /dev/pts is not visible.
func stageConsole(c *stageConfig) error {
	if !c.Console {
		return nil
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return &os.PathError{Op: "set mount propagation on", Path: "/", Err: err}
	}
	return mountNSStep{path: consolePath, mount: &Mount{Source: "the terminal"}, tree: stageConsoleFD}.do()
}

// stageLeaveHost closes the descriptors through which a path in the image could reach the host (CVE-2024-21626).
func stageLeaveHost(c *stageConfig) error {
	if !inImage(&c.Exec) {
		return nil
	}
	return os.NewSyscallError("close", errors.Join(unix.Close(stageCgroupFD), unix.Close(stageBinaryFD), unix.Close(stageConsoleFD)))
}

// chdirInImage changes the directory without following the special links of /proc.
func chdirInImage(dir string) error {
	how := unix.OpenHow{Flags: unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_MAGICLINKS}
	fd, err := unix.Openat2(unix.AT_FDCWD, dir, &how)
	if err == nil {
		err = unix.Fchdir(fd)
		unix.Close(fd)
	}
	if err != nil {
		return &os.PathError{Op: "chdir", Path: dir, Err: err}
	}
	return nil
}
