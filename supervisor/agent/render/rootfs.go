package render

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"

	"supd/supervisor/agent/failure"
	"supd/supervisor/spec"
)

// RootFS is the root file system of a process on the host, before its mounts are added. It holds the programs, users and groups that
// the process can use. The node's own files, such as secrets and run directories, are not read through it.
type RootFS struct {
	nsswitch string // the path of nsswitch.conf
}

// Root returns the host's root file system.
func (h Host) Root() RootFS { return RootFS{nsswitch: h.HostNSS} }

// Lacks reports whether an absolute path definitely does not exist.
func (RootFS) Lacks(path string) bool { return IsMissing(path) }

func (RootFS) files() fs.FS { return os.DirFS("/") }

// resolve returns an absolute path with its symbolic links resolved.
func (RootFS) resolve(path string) (string, error) { return filepath.EvalSymlinks(path) }

func (RootFS) readFile(path string) ([]byte, error) { return os.ReadFile(path) }

func (root RootFS) readNSSwitch() ([]byte, error) { return root.readFile(root.nsswitch) }

// lookupUser returns the account of a user, given by name or by ID.
func (RootFS) lookupUser(name string) (Account, error) {
	u, err := findUser(name, user.Lookup)
	number, numErr := strconv.ParseUint(name, 10, 32)
	if err != nil && numErr == nil {
		u, err = user.LookupId(name)
		if _, ok := errors.AsType[user.UnknownUserIdError](err); ok {
			// A numeric ID needs no passwd entry. Its group has the same ID, and never defaults to root.
			id := uint32(number)
			return Account{UID: id, GID: id, Name: name, Home: "/"}, nil
		}
	}
	if err != nil {
		f := failure.Newf(spec.ReasonUserUnknown, "there is no user %q on this node", name)
		f.MissingUser = name
		return Account{}, f
	}

	acc := Account{Name: u.Username, Home: u.HomeDir}
	if acc.UID, err = parseID(u.Uid); err == nil {
		acc.GID, err = parseID(u.Gid)
	}
	if err != nil {
		return Account{}, failure.Newf(spec.ReasonUserUnknown, "invalid passwd entry for user %q: %v", name, err)
	}

	ids, err := u.GroupIds()
	if err != nil {
		return Account{}, failure.Newf(spec.ReasonUserUnknown, "cannot look up the groups of user %q: %v", name, err)
	}
	for _, s := range ids {
		id, err := parseID(s)
		if err != nil {
			return Account{}, failure.Newf(spec.ReasonUserUnknown, "invalid group list for user %q: %v", name, err)
		}
		if id != acc.GID {
			acc.Groups = append(acc.Groups, id)
		}
	}
	return acc, nil
}

// lookupGroup returns the ID of a group, given by name or by ID.
func (RootFS) lookupGroup(name string) (uint32, error) {
	g, err := user.LookupGroup(name)
	if err == nil {
		return parseID(g.Gid)
	}
	if id, numErr := parseID(name); numErr == nil {
		return id, nil
	}
	f := failure.Newf(spec.ReasonUserUnknown, "there is no group %q on this node", name)
	f.MissingGroup = name
	return 0, f
}

func parseID(s string) (uint32, error) {
	n, err := strconv.ParseUint(s, 10, 32)
	if err != nil {
		return 0, fmt.Errorf("%q is not a valid user or group ID", s)
	}
	return uint32(n), nil
}
