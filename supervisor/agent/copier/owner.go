package copier

import (
	"cmp"
	"os"
	"slices"
	"strconv"

	"supd/raftstore/state"
	"supd/supervisor/agent/render"
	"supd/supervisor/api"
	"supd/supervisor/spec"
	"supd/volumes"
)

// ownership describes the owner and the groups of a source for the destination of its move.
func (c *Copier) ownership(v *state.View, m *state.Member, vol *state.Volume, s volumes.Source) (api.Ownership, error) {
	if c.keepsIDs(v, m) {
		return api.Ownership{Numeric: true}, nil
	}
	name, err := c.ownerName(v, m, vol, s)
	if err != nil {
		return api.Ownership{}, err
	}
	owner, err := c.ownerNamed(v, m, vol, name)
	if err != nil {
		return api.Ownership{}, err
	}

	users, err := c.severalUsers(s)
	if err != nil {
		return api.Ownership{}, err
	}
	groups, err := otherGroups(s, owner)
	return api.Ownership{Owner: name, Users: users, Groups: groups, SetID: listPaths(s.SetID)}, err
}

// keepsIDs reports whether a member's files are copied by root with their numeric owners. The users of an image have the same
// IDs on all nodes, and its entry point may give files to users that the definition never names.
func (c *Copier) keepsIDs(v *state.View, m *state.Member) bool {
	return c.opts.Host.Privileged && c.lastRenderer(v, m).Part.Template.PullsImages()
}

// ownerAccount returns the account that owns a source. It has its supplementary groups if this node knows them.
func ownerAccount(host render.Host, s volumes.Source) render.Account {
	account, err := host.FindAccount(strconv.FormatUint(uint64(s.UID), 10), "", nil)
	if err != nil {
		return render.Account{UID: s.UID, GID: s.GID}
	}
	account.Groups = append(account.Groups, s.GID)
	return account
}

// receiver is the account that fills a copy on the destination of a move.
type receiver struct {
	render.Account
	// borrowed means that the source, and not the member's definition, has chosen one of the account's IDs. The source
	// must not be able to leave a program here that runs with that ID.
	borrowed bool
}

// receiverFor resolves a source's ownership on this node.
func (c *Copier) receiverFor(v *state.View, m *state.Member, vol *state.Volume, o api.Ownership) (receiver, error) {
	switch {
	case o.Numeric != c.keepsIDs(v, m):
		return receiver{}, newFault(interrupted, "the two nodes disagree on whether member %s runs images. Both must run supd as root", m.Name())
	case o.Numeric:
		return receiver{}, nil
	}

	owner, err := c.ownerNamed(v, m, vol, o.Owner)
	if err != nil {
		return receiver{}, err
	}
	if err := c.checkUsers(v, m, o.Users); err != nil {
		return receiver{}, err
	}
	groups, err := c.localGroups(o.Groups)
	if err != nil {
		return receiver{}, err
	}

	extra := extraGroups(owner, groups)
	owner.Groups = append(owner.Groups, extra...)
	borrowed := len(extra) > 0 || len(o.Users) > 0 || vol.Phase == spec.VolumeRetained
	if borrowed && o.SetID != "" {
		return receiver{}, newFault(permanent, "volume %s has setuid or setgid files (%s), and has several owners, or a user or group that no member's definition grants. "+
			"supd does not create such files on another node. Remove those bits with chmod ug-s, and set them again after the move", vol.Name(), o.SetID)
	}
	return receiver{Account: owner, borrowed: borrowed}, nil
}

// User IDs may differ between hosts, so a move identifies a volume's owner by a name in the member's definition. "" is the
// volume's configured owner. The others are needed because a program that starts as root may give its data to another user.

func ownerNames(t *spec.Template) []string {
	names := []string{""}
	for _, e := range t.Execs() {
		names = append(names, cmp.Or(e.User, "root"))
	}
	for _, p := range t.Processes {
		names = append(names, p.MountUsers...)
	}
	return names
}

// ownerNamed returns the account that one of ownerNames has on this node.
func (c *Copier) ownerNamed(v *state.View, m *state.Member, vol *state.Volume, name string) (render.Account, error) {
	if vol.Phase == spec.VolumeRetained {
		return c.opts.Host.FindAccount(name, "", nil)
	}
	rd, err := c.renderer(v, m)
	switch {
	case err != nil:
		return render.Account{}, err
	case name == "":
		return rd.VolumeOwner(vol)
	case !slices.Contains(ownerNames(rd.Part.Template), name):
		return render.Account{}, newFault(permanent, "the source belongs to user %.60q, but member %s does not run as that user", name, m.Name())
	}
	return rd.FindAccount(name, "", nil)
}

// ownerName returns the first of ownerNames that owns a source.
func (c *Copier) ownerName(v *state.View, m *state.Member, vol *state.Volume, s volumes.Source) (string, error) {
	if vol.Phase == spec.VolumeRetained {
		return c.hostUser(s)
	}
	rd, err := c.renderer(v, m)
	if err != nil {
		return "", err
	}
	for _, name := range ownerNames(rd.Part.Template) {
		if acc, err := c.ownerNamed(v, m, vol, name); err == nil && acc.UID == s.UID {
			return name, nil
		}
	}
	return "", newFault(permanent, "%s on node %s belongs to UID %d, but the definition of member %s names no such user. "+
		"Specify that user as the volume's owner in the definition, or change the directory's owner",
		s.Data, c.opts.Host.Node, s.UID, m.Name())
}

// hostUser names the owner of a retained volume, which may have no definition. It returns "" for supd's own user.
func (c *Copier) hostUser(s volumes.Source) (string, error) {
	if int(s.UID) == os.Geteuid() {
		return "", nil
	}
	account, err := c.opts.Host.FindAccount(strconv.FormatUint(uint64(s.UID), 10), "", nil)
	return account.Name, err
}
