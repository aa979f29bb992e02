package unit

import (
	"cmp"
	"fmt"
	"path"
	"strings"

	"supd/supervisor/spec"
)

// account is the user of a service. The fields from /etc/passwd are empty if the user is not listed there.
type account struct {
	name, uid, gid, home, shell string
	isRoot                      bool
	// isAllocated means that the conversion has chosen the ID, in place of a dynamic user.
	isAllocated bool
}

func (h Host) account(user string) account {
	a := account{name: user}
	if fields := h.entry("/etc/passwd", user); len(fields) == 7 {
		a = account{name: fields[0], uid: fields[2], gid: fields[3], home: fields[5], shell: fields[6]}
	}
	a.isRoot = a.uid == "0" || spec.Exec{User: user}.AsRoot()
	return a
}

// identity translates the user, the groups and the umask. It refuses any doubt that could leave the process running as root.
func (c *conversion) identity(e *spec.Exec) {
	e.User, e.Group = c.text("User"), c.text("Group")
	if d := c.last("User"); d.value != "" && e.User == "" {
		c.refuse(d, "the user's name is empty. Specify the unit's instance with --name")
	}
	for _, d := range c.all("DynamicUser") {
		if _, err := parseBool(d.value); err != nil {
			c.refuse(d, "%v", err)
		}
	}
	if e.User == "" && strings.Contains(c.absolutePath, "/systemd/user/") {
		c.refuse(c.whole, "the unit belongs to a user's own systemd, but its set would run as root. Add User= to a copy of the unit")
	}

	c.user = c.Host.account(cmp.Or(e.User, "root"))
	if c.enabled("DynamicUser") {
		c.dynamicUser(e)
		c.DynamicID = c.user.uid
	}

	for _, group := range c.words("SupplementaryGroups") {
		e.SupplementaryGroups = append(e.SupplementaryGroups, group.value)
	}
	if umask, found := parsed(c, "UMask", parseMode); found {
		e.Umask = fmt.Sprintf("%04o", umask&0o777)
	}
}

// dynamicUser prefers an existing account, as systemd does. Otherwise it picks an ID that is the same on all nodes.
func (c *conversion) dynamicUser(e *spec.Exec) {
	prefix, _ := c.unit.parts()
	e.User = cmp.Or(e.User, prefix)
	c.user = c.Host.account(e.User)
	if c.user.uid != "" && !c.user.isRoot {
		return
	}

	id := spec.NamespaceUser("unit/" + e.User) // no namespace has such a name
	c.user = account{name: e.User, uid: id, isAllocated: true}
	e.User = id
	if c.Host.entry("/etc/group", e.Group)[0] == "" {
		e.Group = ""
	}
	c.warn(c.last("DynamicUser"), "the process runs as the fixed ID %s, which has no name. If the program needs one, create a user on all nodes", id)
}

func (c *conversion) workingDirectory(e *spec.Exec) {
	d := c.last("WorkingDirectory")
	dir, isOptional := strings.CutPrefix(c.specifiers(d, d.value), "-")
	if dir == "~" {
		dir = cmp.Or(c.user.home, dir)
	}

	switch {
	case dir == "":
	case isOptional && c.Host.stat(dir) == nil && !c.isOwnDirectory(dir):
		c.warn(d, "the directory does not exist on this host, so the process starts in /")
	case dir == "~":
		e.WorkingDir = "${env.HOME}"
	case !path.IsAbs(dir):
		c.refuse(d, "the path is not absolute. Begin it with /, and do not quote it")
	default:
		e.WorkingDir = spec.EscapeTemplate(dir)
	}
}
