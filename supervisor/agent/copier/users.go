package copier

import (
	"slices"
	"strconv"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/volumes"
)

// A program that starts as root, such as a mail server, may give its files to several users, and fails if they all get one owner. Only
// root can copy such a volume. A source could then create files for any user of the destination, so supd does that only for a member
// that can create such files itself.

// mayHaveSeveralUsers reports whether root may copy a member's volumes in order to keep their owners.
func (c *Copier) mayHaveSeveralUsers(v *state.View, m *state.Member) bool {
	return c.opts.Host.Privileged && v.Supports(state.CopiesOfSeveralUsers) &&
		slices.ContainsFunc(c.lastRenderer(v, m).Part.Template.Processes, canChangeOwners)
}

func canChangeOwners(p spec.Process) bool {
	capabilities, isLimited := p.CapabilityList()
	return p.AsRoot() && (!isLimited || slices.Contains(capabilities, "CHOWN"))
}

// severalUsers names all owners of a source's files, unless there is only one. A user without a name keeps its ID, as in rsync.
func (c *Copier) severalUsers(s volumes.Source) (names []string, _ error) {
	if len(s.Users) == 0 {
		return nil, nil
	}
	for _, id := range append([]uint32{s.UID}, s.Users...) {
		account, err := c.opts.Host.FindAccount(strconv.FormatUint(uint64(id), 10), "", nil)
		if err != nil {
			return nil, err
		}
		names = append(names, account.Name)
	}
	return names, nil
}

// checkUsers checks that this node can give a copy the owners from severalUsers.
func (c *Copier) checkUsers(v *state.View, m *state.Member, names []string) error {
	if len(names) > 0 && !c.mayHaveSeveralUsers(v, m) {
		return newFault(permanent, "the files belong to several users, but member %s could not change the owners of files on node %s. "+
			"Run supd as root there, or give all files one owner", m.Name(), c.opts.Host.Node)
	}
	return c.checkUsersExist(names)
}

// checkUsersExist refuses owners that would become someone else here. rsync silently keeps the source's ID if it finds no name to map.
func (c *Copier) checkUsersExist(names []string) error {
	for _, name := range names {
		account, err := c.opts.Host.FindAccount(name, "", nil)
		isNameless := name == strconv.FormatUint(uint64(account.UID), 10)
		switch {
		case err != nil:
			return newFault(permanent, "some files belong to user %.60q, which does not exist on node %s. "+
				"Create the user there, or change the owner of those files", name, c.opts.Host.Node)
		case isNameless && account.Name != name:
			return newFault(permanent, "some files belong to UID %s, which has no name on their node, but is user %q on node %s. "+
				"Give those files an owner that both nodes know", name, account.Name, c.opts.Host.Node)
		}
	}
	return nil
}
