package launch

import (
	"encoding/binary"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// The kernel's form of an access control list: acl(5), linux/posix_acl_xattr.h.
const (
	aclAttribute                = "system.posix_acl_access"
	aclHeaderSize, aclEntrySize = 4, 8

	aclUser, aclOwningGroup, aclGroup = 0x02, 0x04, 0x08
	aclWrite                          = 0o2
)

// readACL returns the access control list of a file, or nil if it has none.
func readACL(path string) ([]byte, error) {
	const maxSize = 64 << 10 // XATTR_SIZE_MAX
	var acl []byte
	n, err := unix.Getxattr(path, aclAttribute, nil)
	if err == nil {
		acl = make([]byte, maxSize) // the list may have grown since the first call
		n, err = unix.Getxattr(path, aclAttribute, acl)
	}
	switch {
	case errors.Is(err, unix.ENODATA), errors.Is(err, unix.EOPNOTSUPP):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("cannot read the access control list: %w", err)
	}
	return acl[:n], nil
}

// copyACL gives a file the access control list of another, if that has one.
func copyACL(from, to string) error {
	acl, err := readACL(from)
	if err != nil || len(acl) == 0 {
		return err
	}
	if err := unix.Setxattr(to, aclAttribute, acl, 0); err != nil {
		return fmt.Errorf("cannot copy the access control list: %w", err)
	}
	return nil
}

// mayWriteByACL reports whether a file's access control list lets w write. w must not be the owner.
func (w identity) mayWriteByACL(file unix.Stat_t, acl []byte) bool {
	maskAllows := file.Mode&0o020 != 0 // the group bits of the mode show the mask
	inGroup, groupAllows := false, false
	le := binary.LittleEndian
	for at := aclHeaderSize; at+aclEntrySize <= len(acl); at += aclEntrySize {
		tag := le.Uint16(acl[at:])
		allows := le.Uint16(acl[at+2:])&aclWrite != 0
		id := le.Uint32(acl[at+4:])
		switch {
		case tag == aclUser && id == w.uid:
			return allows && maskAllows
		case tag == aclOwningGroup && w.inGroup(file.Gid), tag == aclGroup && w.inGroup(id):
			inGroup, groupAllows = true, groupAllows || allows
		}
	}
	if inGroup {
		return groupAllows && maskAllows
	}
	return file.Mode&0o002 != 0
}
