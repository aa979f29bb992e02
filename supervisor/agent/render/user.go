package render

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"supd/raftstore/state"
	"supd/supervisor/agent/failure"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// Account is the user and groups that a process runs as.
type Account struct {
	Set      bool // if false, the process keeps the daemon's user and groups
	UID, GID uint32
	Groups   []uint32
	Name     string
	Home     string
}

// FindAccount resolves the user, group and supplementary groups of a definition, which may be names or numeric IDs.
// Without root, only the daemon's own account is allowed.
func (h Host) FindAccount(userName, groupName string, more []string) (Account, error) {
	own, err := daemonAccount()
	if err != nil {
		return Account{}, err
	}

	root := h.Root()
	acc := own
	if userName != "" {
		if acc, err = root.lookupUser(userName); err != nil {
			return Account{}, err
		}
	}
	if groupName != "" {
		if acc.GID, err = root.lookupGroup(groupName); err != nil {
			return Account{}, err
		}
	}
	for _, g := range more {
		id, err := root.lookupGroup(g)
		if err != nil {
			return Account{}, err
		}
		acc.Groups = append(acc.Groups, id)
	}
	if acc.UID == own.UID && acc.GID == own.GID && len(more) == 0 {
		acc.Set = false
		return acc, nil
	}
	acc.Set = true
	if !h.Privileged {
		return Account{}, failure.Newf(spec.ReasonNeedsRoot, "running as user %q and group %q requires root, but supd runs as %s on this node",
			cmp.Or(userName, own.Name), cmp.Or(groupName, strconv.Itoa(int(acc.GID))), own.Name)
	}
	return acc, nil
}

func daemonAccount() (Account, error) {
	uid, gid := os.Geteuid(), os.Getegid()
	acc := Account{UID: uint32(uid), GID: uint32(gid), Name: strconv.Itoa(uid), Home: "/"}
	u, err := user.LookupId(strconv.Itoa(uid))
	var unknown user.UnknownUserIdError
	switch {
	case err == nil:
		acc.Name, acc.Home = u.Username, u.HomeDir
	case !errors.As(err, &unknown):
		return Account{}, failure.Newf(spec.ReasonUserUnknown, "cannot look up the user that supd runs as (UID %d): %v", uid, err)
	}
	return acc, nil
}

// UserIsMissing reports whether this node definitely has no user of that name.
func UserIsMissing(name string) bool {
	_, err := findUser(name, user.Lookup)
	_, unknown := errors.AsType[user.UnknownUserError](err)
	return unknown
}

// MayWrite reports whether the mode of a directory lets a program create files in it.
func MayWrite(x keeper.Exec, st *syscall.Stat_t) bool {
	const capability = "DAC_OVERRIDE" // bypasses modes
	all := x.UID == 0 && !x.SetCapabilities
	need := uint32(0o3) // to write and to enter
	switch {
	case all, slices.Contains(x.Capabilities, capability):
		return true
	case x.UID == st.Uid:
		need <<= 6
	case x.GID == st.Gid, slices.Contains(x.Groups, st.Gid):
		need <<= 3
	}
	return st.Mode&need == need
}

// MainAccount returns the user and group of the member's main process.
func (rd Renderer) MainAccount() (Account, error) {
	main := rd.mainProcess()
	return rd.AccountOf(main.Exec, main.User, main.Group, nil)
}

// VolumeOwner returns the account that would own the volume if it were created now.
func (rd Renderer) VolumeOwner(vol *state.Volume) (Account, error) {
	if vol.Owner == "" {
		return rd.MainAccount()
	}
	name, group, _ := strings.Cut(vol.Owner, ":")
	main := rd.mainProcess()
	return rd.AccountOf(main.Exec, cmp.Or(name, main.User), group, nil)
}

func (rd Renderer) mainProcess() spec.Process {
	if len(rd.Part.Template.Processes) == 0 {
		return spec.Process{}
	}
	return rd.Part.Template.Processes[0]
}

// nameOwnUser gives a program that runs as its namespace's user passwd and group files that contain that user. No host
// has an entry for it, and programs such as initdb and ssh refuse to run without one.
func (rd Renderer) nameOwnUser(x *keeper.Exec, user string, r *Rendering) error {
	id, name := spec.NamespaceUser(rd.Part.Key.Namespace), spec.NamespaceUserName(rd.Part.Key.Namespace)
	if user != id {
		return nil
	}

	for _, f := range []struct{ name, entry string }{
		{"passwd", fmt.Sprintf("%s:x:%s:%s::/:/bin/sh\n", name, id, id)},
		{"group", fmt.Sprintf("%s:x:%s:\n", name, id)},
	} {
		target := "/etc/" + f.name
		x.Mounts = append(x.Mounts, keeper.Mount{Source: filepath.Join(rd.Dir(), f.name), Target: target, IfPossible: true})
		if slices.ContainsFunc(r.Files, func(o File) bool { return o.Base == rd.Dir() && o.Rel == f.name }) {
			continue
		}

		host, err := rd.Root().readFile(target)
		if err != nil {
			return failure.Newf(spec.ReasonFileFailed, "cannot read the host's users and groups: %v", err)
		}
		r.Files = append(r.Files, File{
			Name: target, Base: rd.Dir(), Rel: f.name, Content: append([]byte(f.entry), host...), Mode: 0o644, UID: -1, GID: -1, InPlace: true,
		})
	}
	return nil
}
