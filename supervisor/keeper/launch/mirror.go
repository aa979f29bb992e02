package launch

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"
)

// A mirror is a tmpfs that covers a directory in one mount namespace, and on which each entry of that directory is
// mounted again. So it shows the same files, and can have more. It does not follow later changes of the directory's own
// entries. It ends up read-only, because whatever a program created in it would be lost.

// maxMirrored bounds the entries of a mirror, each of which costs a mount at every start.
const maxMirrored = 4096

// mountMirror covers dir with a mirror that lacks the entries in omit, and returns a descriptor of the mirror.
func mountMirror(dir string, omit []string) (int, error) {
	at, err := openTarget(dir, nil)
	if err != nil {
		return -1, err
	}
	defer unix.Close(at)
	entries, err := readEntries(at)
	if err != nil {
		return -1, err
	}

	mirror, err := newTmpfsLike(at)
	if err != nil {
		return -1, err
	}

	err = os.NewSyscallError("move_mount", unix.MoveMount(mirror, "", at, "", unix.MOVE_MOUNT_F_EMPTY_PATH|unix.MOVE_MOUNT_T_EMPTY_PATH))
	for _, e := range entries { // at still leads to the directory beneath
		if err == nil && !slices.Contains(omit, e.Name()) {
			if err = mirrorEntry(at, mirror, e); errors.Is(err, unix.ENOENT) { // it was removed meanwhile
				err = nil
			}
		}
	}
	if err == nil && dir == "/" {
		err = changeRoot(mirror)
	}
	if err != nil {
		unix.Close(mirror)
		return -1, err
	}
	return mirror, nil
}

func readEntries(dir int) ([]fs.DirEntry, error) {
	f, err := os.Open(MountNSFDPath(dir))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	entries, err := f.ReadDir(maxMirrored + 1)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if len(entries) > maxMirrored {
		return nil, fmt.Errorf("a parent directory of the mount point has more than %d entries. "+
			"Create the mount point on this node, or choose another path", maxMirrored)
	}
	return entries, nil
}

// newTmpfsLike returns a detached tmpfs with the owner, mode and access control list of a directory.
func newTmpfsLike(dir int) (int, error) {
	var st unix.Stat_t
	if err := unix.Fstat(dir, &st); err != nil {
		return -1, os.NewSyscallError("fstat", err)
	}

	config, err := unix.Fsopen("tmpfs", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return -1, os.NewSyscallError("fsopen", err)
	}
	defer unix.Close(config)
	err = errors.Join(
		unix.FsconfigSetString(config, "mode", strconv.FormatUint(uint64(st.Mode&0o7777), 8)),
		unix.FsconfigSetString(config, "uid", strconv.FormatUint(uint64(st.Uid), 10)),
		unix.FsconfigSetString(config, "gid", strconv.FormatUint(uint64(st.Gid), 10)),
		unix.FsconfigCreate(config),
	)
	if err != nil {
		return -1, os.NewSyscallError("fsconfig", err)
	}

	fd, err := unix.Fsmount(config, unix.FSMOUNT_CLOEXEC, 0)
	if err != nil {
		return -1, os.NewSyscallError("fsmount", err)
	}
	if err := copyACL(MountNSFDPath(dir), MountNSFDPath(fd)); err != nil {
		unix.Close(fd)
		return -1, err
	}
	return fd, nil
}

// mirrorEntry shows an entry of dir in the mirror. It follows no link, because the directory may be another user's.
func mirrorEntry(dir, mirror int, e fs.DirEntry) error {
	if e.Type() == fs.ModeSymlink {
		return copyLink(dir, mirror, e.Name())
	}
	tree, err := unix.OpenTree(dir, e.Name(), unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_RECURSIVE|unix.AT_SYMLINK_NOFOLLOW|unix.AT_NO_AUTOMOUNT)
	if err == nil {
		defer unix.Close(tree)
		err = (&walk{at: mirror}).make(e.Name(), e.IsDir())
	}
	if err == nil {
		err = unix.MoveMount(tree, "", mirror, e.Name(), unix.MOVE_MOUNT_F_EMPTY_PATH)
	}
	return os.NewSyscallError("mount "+e.Name(), err)
}

// copyLink copies a symbolic link with its owner, who decides whether openTarget follows it.
func copyLink(dir, mirror int, name string) error {
	link, err := unix.Openat(dir, name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return os.NewSyscallError("open "+name, err)
	}
	defer unix.Close(link)
	var st unix.Stat_t
	to := make([]byte, unix.PathMax)
	n, err := unix.Readlinkat(link, "", to)
	if err == nil {
		err = unix.Fstat(link, &st)
	}
	if err == nil {
		err = unix.Symlinkat(string(to[:n]), mirror, name)
	}
	if err == nil {
		err = unix.Fchownat(mirror, name, int(st.Uid), int(st.Gid), unix.AT_SYMLINK_NOFOLLOW)
	}
	return os.NewSyscallError("copy link "+name, err)
}

// changeRoot makes a mirror of "/" this thread's root, which mounting on "/" alone does not do. It keeps the working
// directory, for MountNSFDPath.
func changeRoot(mirror int) error {
	cwd, err := unix.Open(".", unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return os.NewSyscallError("open", err)
	}
	defer unix.Close(cwd)
	if err := unix.Fchdir(mirror); err != nil {
		return os.NewSyscallError("fchdir", err)
	}
	return errors.Join(os.NewSyscallError("chroot", unix.Chroot(".")), os.NewSyscallError("fchdir", unix.Fchdir(cwd)))
}

// sealMirror makes a mirror read-only. Its entries stay as writable as they are on the host.
func sealMirror(mirror int) error {
	return os.NewSyscallError("mount", unix.Mount("", MountNSFDPath(mirror), "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, ""))
}
