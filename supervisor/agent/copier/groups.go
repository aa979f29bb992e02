package copier

import (
	"errors"
	"os"
	"os/user"
	"slices"
	"strconv"

	"supd/supervisor/agent/render"
	"supd/supervisor/sys/xslices"
	"supd/volumes"
)

// rsync and cp silently replace a group that their user does not belong to, so they run with all groups of the source's
// files. Group IDs may differ between hosts, so a move identifies a group by its name, as rsync does.

// groupIDs returns the groups of a source's files.
func groupIDs(s volumes.Source) []uint32 { return append([]uint32{s.GID}, s.Groups...) }

// otherGroups names the groups of a source's files, except the owner's primary group. A group without a name keeps its ID.
func otherGroups(s volumes.Source, owner render.Account) (names []string, err error) {
	for _, id := range groupIDs(s) {
		if id == owner.GID {
			continue
		}

		name := strconv.FormatUint(uint64(id), 10)
		group, err := user.LookupGroupId(name)
		if err == nil {
			name = group.Name
		} else if _, unnamed := errors.AsType[user.UnknownGroupIdError](err); !unnamed {
			return nil, err
		}
		names = append(names, name)
	}
	return names, nil
}

// localGroups returns the IDs that the names from otherGroups have on this node.
func (c *Copier) localGroups(names []string) (ids []uint32, err error) {
	for _, name := range names {
		// Without Privileged, FindAccount would also refuse the groups that supd's own user belongs to.
		account, err := render.Host{Privileged: true}.FindAccount("", name, nil)
		if err != nil {
			return nil, newFault(permanent, "some files belong to group %.60q, which does not exist on node %s. "+
				"Create the group there, or change the group of those files", name, c.opts.Host.Node)
		}
		ids = append(ids, account.GID)
	}
	return ids, c.checkGroups(ids)
}

// checkGroups refuses the groups that a tool on this node cannot give to a file.
func (c *Copier) checkGroups(ids []uint32) error {
	if c.opts.Host.Privileged {
		return nil
	}
	own, err := os.Getgroups()
	if err != nil {
		return err
	}

	own = append(own, os.Getegid())
	if id, found := xslices.Find(ids, func(id uint32) bool { return !slices.Contains(own, int(id)) }); found {
		return newFault(permanent, "some files belong to the group with ID %d, but supd on node %s is neither root nor in that group. "+
			"Add its user to the group, or change the group of those files", id, c.opts.Host.Node)
	}
	return nil
}

// extraGroups returns those of ids that an account does not belong to.
func extraGroups(account render.Account, ids []uint32) []uint32 {
	return xslices.Filter(ids, func(id uint32) bool { return id != account.GID && !slices.Contains(account.Groups, id) })
}
