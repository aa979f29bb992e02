package storage

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"
	"syscall"

	"supd/raftstore/state"
	"supd/supervisor/agent/render"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
	"supd/volumes"
)

// In Kubernetes, a pod's fsGroup gets access to the existing files of its volumes, and owns its new directories. That is the
// usual way to change the user ID of an image.

// fsGroup returns the fsGroup of a member whose entry point runs in an image.
func (mb *Member) fsGroup() (gid int, ok bool) {
	if mb.part.Set == nil {
		return 0, false
	}
	return builtin.FSGroup(mb.part.Set.Spec.Volumes, mb.part.Template)
}

// applyFSGroup gives the fsGroup access to the volumes that were created for another user or group. The member must not be
// running. A failure does not prevent the start, because the process may not need the files.
func (mb *Member) applyFSGroup(dirs map[string]volumes.Dir, user render.Account) {
	gid, ok := mb.fsGroup()
	if !ok {
		return
	}
	for _, vol := range mb.part.Volumes {
		if err := regroupVolume(vol, dirs[vol.Template].Data, int(user.UID), gid); err != nil {
			mb.opts.Logger.Warn("failed to give the fsGroup access to a volume", "member", mb.part.Key.String(), "volume", vol.Name(), "err", err)
		}
	}
}

// regroupVolume leaves a volume alone unless its user or group has changed, because a program may depend on the modes it has set.
func regroupVolume(vol *state.Volume, dir string, uid, gid int) error {
	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	owner := info.Sys().(*syscall.Stat_t)
	hasNewUser := uid != 0 && int(owner.Uid) != uid
	hadGroup := vol.Template == spec.ImageDataVolume || strings.HasSuffix(vol.Owner, ":"+strconv.Itoa(gid)) // no manifest names the former
	hasNewGroup := int(owner.Gid) != gid && !hadGroup
	if !hasNewUser && !hasNewGroup {
		return nil
	}

	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	if err := regroup(root, ".", gid); err != nil || !hasNewUser {
		return err
	}
	return root.Chown(".", uid, gid)
}

// regroup lets a group read and write a tree. A directory changes after its entries, so an interrupted call is repeated.
func regroup(root *os.Root, name string, gid int) error {
	info, err := root.Lstat(name)
	if err != nil || info.Mode().Type() == fs.ModeSymlink {
		return err
	}

	mode := info.Mode() | 0o660
	if info.IsDir() {
		mode |= 0o110 | fs.ModeSetgid
		children, err := namesIn(root, name)
		for _, child := range children {
			err = errors.Join(err, regroup(root, path.Join(name, child), gid))
		}
		if err != nil {
			return err
		}
	} else {
		mode &^= fs.ModeSetuid | fs.ModeSetgid // the group can now change the program
	}
	return errors.Join(root.Lchown(name, -1, gid), root.Chmod(name, mode))
}
