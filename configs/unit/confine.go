package unit

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"supd/supervisor/spec"
)

// confine translates the hardening that supd has.
func (c *conversion) confine(p *spec.Process) {
	if c.forbidsNewPrivileges() {
		p.NoNewPrivs = new(true)
	}
	if c.user.isRoot {
		p.Capabilities = c.rootCapabilities()
	} else {
		p.Capabilities = c.userCapabilities()
	}
	if d := c.last("SystemCallFilter"); d.value != "" {
		p.Seccomp = spec.SeccompDefault
		c.warn(d, "replaced by supd's filter, which also blocks io_uring and NUMA policies (numactl). If the program needs them, remove seccomp")
	}

	tmp, _ := lastValid(c, c.all("PrivateTmp"), boolOr("disconnected"))
	p.PrivateTmp = cmp.Or(tmp, "false") != "false" || c.enabled("DynamicUser")
	c.readOnlyPaths(p)
	c.writablePaths(p)
	c.bindPaths(&p.Exec, "BindPaths")
	c.bindPaths(&p.Exec, "BindReadOnlyPaths")
}

// isActive reports whether a protection is in effect. It does not take the directive.
func (c *conversion) isActive(key string) bool {
	all := c.directives[key]
	return len(all) > 0 && all[len(all)-1].value != "" && !changesNothing(all[len(all)-1])
}

// filteringDirectives imply NoNewPrivileges for a user other than root.
var filteringDirectives = strings.Fields(`SystemCallFilter SystemCallArchitectures RestrictAddressFamilies RestrictNamespaces RestrictRealtime
	RestrictSUIDSGID PrivateDevices ProtectClock ProtectHostname ProtectKernelLogs ProtectKernelModules ProtectKernelTunables
	MemoryDenyWriteExecute LockPersonality`)

func (c *conversion) forbidsNewPrivileges() bool {
	isImplied := !c.user.isRoot && slices.ContainsFunc(filteringDirectives, c.isActive)
	return c.enabled("NoNewPrivileges") || c.enabled("DynamicUser") || isImplied
}

// capabilities merges the lines of a directive. A line that begins with ~ removes capabilities.
func (c *conversion) capabilities(key string, initial []string) []string {
	set := initial
	for _, d := range c.all(key) {
		list, isInverted := strings.CutPrefix(d.value, "~")
		named := map[string]bool{}
		for word := range strings.FieldsSeq(list) {
			word = strings.Trim(word, `"'`)
			if name, isKnown := spec.CapabilityName(word); isKnown && len(name) < len(word) {
				named[name] = true
			} else {
				c.warn(d, "%s is not a capability, so systemd ignores it too", word)
			}
		}

		replaces := len(named) == 0 || slices.Equal(set, initial)
		set = slices.DeleteFunc(spec.CapabilityNames(), func(name string) bool {
			if replaces || named[name] {
				return named[name] == isInverted
			}
			return !slices.Contains(set, name)
		})
	}
	return set
}

func (c *conversion) boundingSet() (names []string, isLimited bool) {
	names = c.capabilities("CapabilityBoundingSet", spec.CapabilityNames())
	if c.isActive("PrivateUsers") { // the capabilities count only inside the unit's user namespace
		return nil, true
	}
	return names, len(names) < len(spec.CapabilityNames())
}

func (c *conversion) rootCapabilities() []string {
	c.all("AmbientCapabilities") // root has them anyway
	bounding, isLimited := c.boundingSet()
	if !isLimited {
		return nil
	}
	return c.grantable(c.last("CapabilityBoundingSet"), bounding)
}

// userCapabilities returns only the ambient capabilities, because supd grants all that a definition lists.
func (c *conversion) userCapabilities() []string {
	bounding, isLimited := c.boundingSet()
	ambient := slices.DeleteFunc(c.capabilities("AmbientCapabilities", nil), func(name string) bool { return !slices.Contains(bounding, name) })
	if len(ambient) == 0 && !isLimited {
		return nil
	}
	if isLimited && len(ambient) < len(bounding) && !c.forbidsNewPrivileges() {
		c.warn(c.last("CapabilityBoundingSet"), "programs cannot gain these from their files. Add those that the process needs to capabilities")
	}
	return c.grantable(c.last("AmbientCapabilities"), ambient)
}

func (c *conversion) grantable(d directive, names []string) (granted []string) {
	for _, name := range names {
		if c.Host.withholds(name) {
			c.warn(d, "CAP_%s is left out, because root lacks it on this host", name)
		} else {
			granted = append(granted, name)
		}
	}
	if len(granted) == 0 {
		return []string{spec.NoCapabilities}
	}
	return granted
}

// protectedPaths returns what the Protect directives make read-only.
func (c *conversion) protectedPaths() (paths []string) {
	switch system, _ := lastValid(c, c.all("ProtectSystem"), boolOr("full", "strict")); {
	case system == "strict" || c.enabled("DynamicUser"):
		paths = []string{"/"}
	case system == "full":
		paths = []string{"/usr", "/boot", "/efi", "/etc"}
	case system == "true":
		paths = []string{"/usr", "/boot", "/efi"}
	}

	if home, found := lastValid(c, c.all("ProtectHome"), boolOr("read-only", "tmpfs")); found && home != "false" {
		paths = append(paths, "/home", "/root", "/run/user")
		if home != "read-only" {
			c.warn(c.last("ProtectHome"), "the home directories are read-only, but not hidden")
		}
	}
	if c.enabled("ProtectKernelTunables") {
		paths = append(paths, "/sys", "/proc/sys")
	}
	if c.enabled("ProtectControlGroups") {
		paths = append(paths, "/sys/fs/cgroup")
	}
	return paths
}

// isReadOnly reports whether one of the process's read-only paths covers a path. / spares the kernel's directories.
func isReadOnly(p *spec.Process, name string) bool {
	isSpared := spec.Covers("/proc", name) || spec.Covers("/dev", name)
	return slices.ContainsFunc(p.ReadOnly, func(dir string) bool { return spec.Covers(dir, name) || (dir == "/" && !isSpared) })
}

func (c *conversion) readOnlyPaths(p *spec.Process) {
	for _, name := range c.protectedPaths() {
		if c.Host.stat(name) != nil && !isReadOnly(p, name) {
			p.ReadOnly = append(p.ReadOnly, name)
		}
	}
	for _, d := range c.words("ReadOnlyPaths") {
		if name, isUsable := c.listedPath(d, d.value); isUsable && !slices.Contains(p.ReadOnly, name) {
			p.ReadOnly = append(p.ReadOnly, name)
		}
	}
}

// writablePaths mounts the exceptions to the read-only paths from the host.
func (c *conversion) writablePaths(p *spec.Process) {
	for _, d := range c.words("ReadWritePaths") {
		name, isUsable := c.listedPath(d, d.value)
		p.ReadOnly = slices.DeleteFunc(p.ReadOnly, func(dir string) bool { return dir == name })
		isPrivate := c.isOwnDirectory(name) || (p.PrivateTmp && (name == "/tmp" || name == "/var/tmp"))

		switch {
		case !isUsable || isPrivate || !isReadOnly(p, name):
		case name == "/etc" || name == "/usr" || spec.Covers("/sys", name) || spec.Covers("/proc", name):
			c.warn(d, "the path stays read-only, because supd cannot mount over it. If the program writes there, change readOnlyPaths")
		default:
			mountHostPath(&p.Exec, spec.Mount{HostPath: name, MountPath: name})
		}
	}
}

func (c *conversion) bindPaths(e *spec.Exec, key string) {
	for _, d := range c.words(key) {
		source, rest, _ := strings.Cut(d.value, ":")
		target, _, _ := strings.Cut(rest, ":")

		// supd would create a missing source as a directory, and without the mount the program would see the target's own
		// files. Either way, it would start without the source's data, whereas systemd fails such a start.
		switch source, isUsable := c.listedPath(d, source); {
		case isUsable && c.Host.stat(source) == nil && !c.isMountPoint(source):
			c.refuse(d, "the source does not exist on this host, so the program would start without its files. "+
				"Run the command as root on the service's host while the source exists, or put - before an optional source")
		case isUsable && c.isOwnDirectory(source):
			c.refuse(d, "the source moves into the member. Remove the directive, and add a mount of the volume to the definition")
		case isUsable:
			mountHostPath(e, spec.Mount{HostPath: source, MountPath: cleanPath(cmp.Or(target, source)), ReadOnly: key == "BindReadOnlyPaths"})
		}
	}
}

// listedPath returns a path without its prefixes. The prefix - skips a path that is missing.
func (c *conversion) listedPath(d directive, text string) (name string, isUsable bool) {
	name = cleanPath(strings.TrimLeft(text, "-+"))
	switch {
	case !path.IsAbs(name):
		c.warn(d, "the path is not absolute, so systemd ignores it too")
	case text[0] == '-' && c.Host.stat(name) == nil && !c.isMountPoint(name):
		c.warn(d, "not translated, because the path does not exist on this host")
	default:
		return name, true
	}
	return "", false
}
