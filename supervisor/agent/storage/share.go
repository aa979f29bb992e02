package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"supd/supervisor/spec"
)

// A member's directories are reachable on the host, so unlike a pod's they cannot be world-accessible. An access control
// list grants access to a new directory only to the users that mount it.

// The kernel's form of an access control list: acl(5), linux/posix_acl_xattr.h.
const (
	aclAttribute = "system.posix_acl_access"
	aclVersion   = 2

	aclOwner, aclUser, aclGroup, aclMask, aclOther = 0x01, 0x02, 0x04, 0x10, 0x20
	aclReadFile, aclRead, aclAll                   = 0o4, 0o5, 0o7
)

// mounters returns the permissions that users need on one part of a volume or scratch directory; "." is all of it. Root
// is included only if it may lack the capability to bypass file modes.
func (mb *Member) mounters(volume, part string) (map[uint32]uint16, error) {
	need := map[uint32]uint16{}
	var failed error
	add := func(e spec.Exec, p spec.Privileges, more []string) {
		for _, m := range e.Mounts {
			mounted := filepath.Clean(m.SubPath) == part
			if m.SubPathExpr != "" { // it can produce any part, but not the whole
				mounted = part != "."
			}
			if m.Volume != volume || !mounted {
				continue
			}

			for _, user := range append([]string{e.User}, more...) {
				acc, err := mb.renderer.AccountOf(e, user, "", nil)
				switch names, limited := p.CapabilityList(); {
				case err != nil:
					failed = err
				case acc.UID == 0 && (!limited || slices.Contains(names, "DAC_OVERRIDE")):
				case m.ReadOnly:
					need[acc.UID] |= aclRead
				default:
					need[acc.UID] |= aclAll
				}
			}
		}
	}

	for _, p := range mb.part.Template.Processes {
		add(p.Exec, p.Privileges, p.MountUsers)
	}
	for _, s := range mb.part.Template.Init {
		add(s.Exec, s.Privileges, nil)
	}
	return need, failed
}

// share grants the users that mount it access to a new directory, part under base. The member must not be running.
func (mb *Member) share(volume, base, part string) error {
	if mb.opensDirs() {
		return mb.openDir(base, part)
	}

	need, err := mb.mounters(volume, part)
	if err != nil || len(need) == 0 {
		return err
	}
	dir, err := os.OpenInRoot(base, part)
	if err == nil {
		err = errors.Join(grant(dir, need), dir.Close())
	}
	if errors.Is(err, unix.EOPNOTSUPP) {
		mb.opts.Logger.Warn("the file system does not support access control lists, so other users that mount this directory cannot access it",
			"member", mb.part.Key.String(), "volume", volume)
		return nil
	}
	if err != nil {
		return fmt.Errorf("cannot grant access to directory %s for the users that mount it: %w", volume, err)
	}
	return nil
}

// grant gives users permissions on a directory or file, whose group gets no more than all others. It changes nothing if the
// owner is the only user.
func grant(dir *os.File, need map[uint32]uint16) error {
	var st unix.Stat_t
	if err := unix.Fstat(int(dir.Fd()), &st); err != nil {
		return err
	}
	users := slices.DeleteFunc(slices.Sorted(maps.Keys(need)), func(uid uint32) bool { return uid == st.Uid })
	if len(users) == 0 {
		return nil
	}

	le := binary.LittleEndian
	list := le.AppendUint32(nil, aclVersion)
	entry := func(tag, perm uint16, id uint32) {
		list = le.AppendUint32(le.AppendUint16(le.AppendUint16(list, tag), perm), id)
	}
	others := uint16(st.Mode & aclAll)
	mask := others
	entry(aclOwner, uint16(st.Mode>>6&aclAll), math.MaxUint32)
	for _, uid := range users {
		entry(aclUser, need[uid], uid)
		mask |= need[uid]
	}
	entry(aclGroup, others, math.MaxUint32)
	entry(aclMask, mask, math.MaxUint32)
	entry(aclOther, others, math.MaxUint32)

	if err := unix.Fsetxattr(int(dir.Fd()), aclAttribute, list, 0); err != nil {
		return err
	}
	return dir.Sync()
}

// grantsWrite reports whether the access control list of a directory, which has that mode, names uid as a user that may
// write to it.
func grantsWrite(dir string, uid, mode uint32) bool {
	list := make([]byte, 4<<10)
	n, err := unix.Getxattr(dir, aclAttribute, list)
	if err != nil || mode>>3&aclAll != aclAll { // it has no list, or a chmod has masked it
		return false
	}
	le := binary.LittleEndian
	for e := range slices.Chunk(list[4:n], 8) {
		if le.Uint16(e) == aclUser && le.Uint32(e[4:]) == uid {
			return le.Uint16(e[2:]) == aclAll
		}
	}
	return false
}
