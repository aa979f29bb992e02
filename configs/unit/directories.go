package unit

import (
	"cmp"
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"supd/supervisor/spec"
)

// NoVolume in Options.Volumes confirms that the service keeps no data outside its StateDirectory.
const NoVolume = "none"

// defaultDirectoryMode is the mode that systemd gives a service's directories.
const defaultDirectoryMode = 0o755

func cleanPath(name string) string {
	name = path.Clean(name)
	if strings.HasPrefix(name+"/", "/var/run/") {
		return strings.TrimPrefix(name, "/var")
	}
	return name
}

// directories takes a directive such as StateDirectory, and sets the variable that lists its paths.
func (c *conversion) directories(kind, parent string) (dirs []string) {
	for _, d := range c.words(kind + "Directory") {
		name, rest, _ := strings.Cut(d.value, ":")
		if !filepath.IsLocal(name) || path.Clean(name) == "." {
			c.warn(d, "the path is not below %s, so systemd ignores it too", parent)
			continue
		}
		dir := path.Join(parent, name)
		dirs = append(dirs, dir)

		// systemd creates the link at a start. Without it, a program that uses the link would keep its data outside the volume.
		link, _, _ := strings.Cut(rest, ":")
		lacksDataLink := kind == "State" && link != "" && c.linkAt(path.Join(parent, link)) == ""
		if lacksDataLink {
			c.refuse(d, "supd does not create the link after the colon, so the program would not find its data there. Create it first: ln -sT %s %s",
				spec.ShellWord(dir), spec.ShellWord(path.Join(parent, link)))
		} else if rest != "" {
			c.warn(d, "the part after the colon is not translated")
		}
	}

	dirs = slices.Compact(slices.Sorted(slices.Values(dirs)))
	if len(dirs) > 0 {
		c.variables[strings.ToUpper(kind)+"_DIRECTORY"] = variable{value: strings.Join(dirs, ":")}
	}
	return dirs
}

func (c *conversion) mountPoints() (dirs []string) {
	for _, v := range c.Set.Spec.Volumes {
		dirs = append(dirs, v.MountPath)
	}
	for _, s := range c.Set.Spec.Scratch {
		dirs = append(dirs, s.MountPath)
	}
	return append(dirs, c.runtimeDirs...)
}

func (c *conversion) isMountPoint(name string) bool { return slices.Contains(c.mountPoints(), name) }

// isOwnDirectory reports whether a path lies in one of the member's volumes or runtime directories.
func (c *conversion) isOwnDirectory(name string) bool {
	return slices.ContainsFunc(c.mountPoints(), func(dir string) bool { return spec.Covers(dir, name) })
}

// ownDirectories translates the directories that belong to the member.
func (c *conversion) ownDirectories(e *spec.Exec) {
	state, runtime := c.directories("State", "/var/lib"), c.directories("Runtime", "/run")
	c.volumes(state)
	if c.Host.isNode() && !c.PrivateRuntime {
		c.shareRuntime(e, runtime)
	} else {
		c.scratch(runtime)
	}

	if nested := slices.DeleteFunc(slices.Concat(state, runtime), c.isMountPoint); len(nested) > 0 {
		c.addStep("mkdir", *e, command{words: append([]string{"/bin/mkdir", "-p"}, nested...)})
	}
}

func (c *conversion) addStep(name string, e spec.Exec, commands ...command) {
	e.Command = c.argv(commands...)
	c.Set.Spec.Init = append(c.Set.Spec.Init, spec.InitStep{Name: name, Exec: e})
}

// shareRuntime keeps the runtime directories on the host, where local clients look for the service's socket.
func (c *conversion) shareRuntime(e *spec.Exec, dirs []string) {
	for _, dir := range dirs {
		if !c.isOwnDirectory(dir) {
			c.runtimeDirs = append(c.runtimeDirs, dir)
			mountHostPath(e, spec.Mount{HostPath: dir, MountPath: dir, HostPathType: spec.HostDirectoryOrCreate})
		}
	}
	if len(c.runtimeDirs) == 0 {
		return
	}

	var commands []command
	if isPreserved := c.last("RuntimeDirectoryPreserve").value == "restart" || c.enabled("RuntimeDirectoryPreserve"); !isPreserved {
		empty := slices.Concat([]string{"/usr/bin/find"}, c.runtimeDirs, []string{"-xdev", "-mindepth", "1", "-delete"})
		commands = append(commands, command{words: empty, mayFail: true}) // a step may have left files of root
	}
	c.addStep("runtime", *e, append(commands, c.chmodRuntime(c.runtimeDirs))...)
}

func (c *conversion) chmodRuntime(dirs []string) command {
	mode, _ := parsed(c, "RuntimeDirectoryMode", parseMode)
	return command{words: append([]string{"/bin/chmod", fmt.Sprintf("%04o", cmp.Or(mode, defaultDirectoryMode))}, dirs...)}
}

func (c *conversion) volumes(state []string) {
	if len(state)+len(c.Volumes) == 0 {
		c.refuse(c.whole, "the unit does not say where its data is. Specify --volume PATH for each data directory, or --volume none%s", c.likelyPaths())
	}
	dirs := slices.Clone(state)
	for _, dir := range c.Volumes {
		switch info := c.Host.stat(dir); {
		case strings.EqualFold(dir, NoVolume) && len(c.Volumes) == 1:
		case !path.IsAbs(dir) || (info != nil && !info.IsDir()):
			c.refuse(c.whole, "invalid value %q for --volume: expected the absolute paths of directories, or only none", dir)
		default:
			dirs = append(dirs, cleanPath(dir))
		}
	}

	// A program that starts as root may switch to a user who needs access.
	mode, hasMode := parsed(c, "StateDirectoryMode", parseMode)
	for _, dir := range slices.Sorted(slices.Values(dirs)) {
		if c.isOwnDirectory(dir) {
			continue
		}
		v := spec.VolumeSpec{Name: numbered("data", len(c.Set.Spec.Volumes)), MountPath: dir}
		switch isState := slices.Contains(state, dir); {
		case isState && (hasMode || c.user.isRoot):
			v.Mode = fmt.Sprintf("%04o", cmp.Or(mode, defaultDirectoryMode))
		case c.user.isRoot:
			v.Owner, v.Mode = c.Host.ownership(dir)
		}
		c.Set.Spec.Volumes = append(c.Set.Spec.Volumes, v)
	}
}

// ownership returns the USER:GROUP and the octal mode of a directory, if it exists.
func (h Host) ownership(dir string) (owner, mode string) {
	info := h.stat(dir)
	if info == nil {
		return "", ""
	}
	stat := info.Sys().(*syscall.Stat_t)
	uid, gid := fmt.Sprint(stat.Uid), fmt.Sprint(stat.Gid)
	return h.account(uid).name + ":" + cmp.Or(h.entry("/etc/group", gid)[0], gid), fmt.Sprintf("%04o", stat.Mode&0o7777)
}

var dataPath = regexp.MustCompile(`/(?:var/(?:lib|spool|db)|srv|data)/[\w.@-]+`)

// likelyPaths returns a sentence with the data directories that the unit mentions, or that are named after it.
func (c *conversion) likelyPaths() string {
	const most = 8

	mentioned := []string{c.user.home}
	for _, key := range []string{"ExecStart", "WorkingDirectory", "ReadWritePaths", "Environment"} {
		for _, d := range c.list(key) {
			mentioned = append(mentioned, c.specifiers(d, d.value))
		}
	}
	paths := dataPath.FindAllString(strings.Join(mentioned, " "), most)

	family, _, _ := strings.Cut(c.Set.Metadata.Name, "-")
	for _, name := range []string{string(c.unit), family, c.user.name} {
		if dir := "/var/lib/" + name; c.Host.stat(dir) != nil {
			paths = append(paths, dir)
		}
	}

	if len(paths) == 0 {
		return ""
	}
	slices.Sort(paths)
	return ". Likely paths: " + strings.Join(slices.Compact(paths), ", ")
}

func (c *conversion) scratch(dirs []string) {
	set := &c.Set.Spec
	var mounted []string
	for _, dir := range dirs {
		if !c.isOwnDirectory(dir) {
			set.Scratch = append(set.Scratch, spec.ScratchDir{Name: numbered("run", len(set.Scratch)), MountPath: dir})
			mounted = append(mounted, dir)
			c.warn(c.last("RuntimeDirectory"), "only the member sees this directory. If other programs use a socket in it, mount a hostPath instead")
		}
	}

	// The mode matters only if the program can switch users.
	if chmod := c.chmodRuntime(mounted); c.user.isRoot && len(mounted) > 0 {
		c.addStep("chmod", spec.Exec{}, chmod)
	}
}

// hostDirectories translates the directories that stay on each node.
func (c *conversion) hostDirectories(e *spec.Exec) {
	for _, dir := range c.directories("Configuration", "/etc") {
		if c.Host.stat(dir) == nil {
			c.warn(c.last("ConfigurationDirectory"), "supd does not create %s. Create it on each node", dir)
		}
	}

	for _, dir := range slices.Concat(c.directories("Cache", "/var/cache"), c.directories("Logs", "/var/log")) {
		if c.isOwnDirectory(dir) {
			continue
		}
		mountHostPath(e, spec.Mount{HostPath: dir, MountPath: dir, HostPathType: spec.HostDirectoryOrCreate})

		// The member cannot follow a dynamic user's link. After an undo, systemd moves the directory back.
		parent, name, isPrivate := strings.Cut(c.Host.resolve(dir), "/private/")
		if c.enabled("DynamicUser") && isPrivate && parent+"/"+name == dir && c.linkAt(dir) != "" {
			c.PrivateDirs = append(c.PrivateDirs, dir)
		}
	}
}

// mountHostPath names and adds a mount, unless its target already has one.
func mountHostPath(e *spec.Exec, m spec.Mount) {
	if !slices.ContainsFunc(e.Mounts, func(other spec.Mount) bool { return other.MountPath == m.MountPath }) {
		m.Volume = label("host" + m.MountPath)
		e.Mounts = append(e.Mounts, m)
	}
}
