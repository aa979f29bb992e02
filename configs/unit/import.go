package unit

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"

	"supd/supervisor/spec"
)

func (c *conversion) inNamespace(command string) string {
	return spec.WithNamespace(command, cmp.Or(c.Namespace, spec.DefaultNS))
}

// planImport writes the commands that move existing data into the set's volumes, and those that move it back.
func (c *conversion) planImport() {
	isRunning := c.linkAt("/run/systemd/units/invocation:"+string(c.unit)+".service") != ""
	for _, v := range c.Set.Spec.Volumes {
		// A directory that this user cannot list may have data. A dynamic user's link must go even if it leads to none.
		names, err := c.Host.list(v.MountPath)
		maySaveAtStop := isRunning && c.Host.stat(v.MountPath) != nil
		if err != nil || len(names) > 0 || maySaveAtStop || c.linkAt(v.MountPath) != "" {
			c.importVolume(v)
			c.warnOfOtherFileSystem(v.MountPath)
		} else if isRunning {
			c.warn(c.whole, "the service is running, but %s does not exist, so its volume will be empty. Check that path", v.MountPath)
		}
	}
	if len(c.Import) == 0 && !isRunning {
		return
	}

	units := spec.ShellWord(string(c.unit) + ".service")
	socket := string(c.unit) + ".socket"
	if slices.ContainsFunc(unitDirectories, func(dir string) bool { return c.linkAt(dir+"/sockets.target.wants/"+socket) != "" }) {
		units += " " + spec.ShellWord(socket) // an enabled socket holds the port, and would start the service again
	}

	// A dependency can start a disabled unit, and a masked one fails its dependents. A false condition does neither.
	// The drop-in sorts last, because a later one could reset the conditions.
	block := spec.ShellWord("/etc/systemd/system/" + string(c.unit) + ".service.d/zz-moved-to-supd.conf")
	c.Import = slices.Insert(c.Import, 0,
		`printf '[Unit]\nConditionPathExists=!/\n' | install -Dm644 /dev/stdin `+block,
		"systemctl disable --now --job-mode=ignore-requirements "+units)

	c.Undo = slices.Insert(c.Undo, 0, c.inNamespace("supctl delete sts "+c.Set.Metadata.Name+" --wait"))
	for i := range c.Undo { // the service must not start without its data
		c.Undo[i] += " &&"
	}
	c.Undo = append(c.Undo, "rm "+block+" && systemctl enable --now "+units)
}

// warnOfOtherFileSystem predicts a refusal of the import, which would come only after the service has stopped.
func (c *conversion) warnOfOtherFileSystem(dir string) {
	dataDir := cmp.Or(c.Host.fact("/etc/supd/supd.yaml", `data_dir:\s*["']?([^\s"']+)`), "/var/lib/supd")
	source, target := c.Host.stat(dir), cmp.Or(c.Host.stat(dataDir+"/volumes"), c.Host.stat(dataDir))
	if source != nil && target != nil && source.Sys().(*syscall.Stat_t).Dev != target.Sys().(*syscall.Stat_t).Dev {
		c.warn(c.whole, "supd import will refuse %s, which is not on the file system of %s. "+
			"After you have stopped the service, copy the directory there with cp -a, and import the copy", dir, dataDir)
	}
}

// linkAt returns the target of a symbolic link, or "" for any other path.
func (c *conversion) linkAt(name string) string {
	target, err := os.Readlink(c.Host.Root + name)
	if err != nil {
		return ""
	}
	return target
}

func (c *conversion) importVolume(v spec.VolumeSpec) {
	member := c.Set.Metadata.Name + "-0"
	volume := v.Name + "-" + member
	dir := spec.ShellWord(c.Host.resolve(v.MountPath))
	owner, mode := c.Host.ownership(v.MountPath)

	move := c.inNamespace(fmt.Sprintf("supd import %s --member %s --volume %s", dir, member, v.Name))
	locate := c.inNamespace("supctl get volume " + volume + " -o 'jsonpath={.status.path}'")
	if c.user.isAllocated { // systemd gives the directory back to its own user
		c.Import = append(c.Import, fmt.Sprintf("chown -R %s:%[1]s %s", c.user.uid, dir))
	}
	c.Import = append(c.Import, c.inNamespace("supctl volume adopt")+` "$(`+move+` | sed -n 's/^Found as //p')"`)

	// The volume is released only if its data has left.
	c.Undo = append(c.Undo, fmt.Sprintf(`mv -T "$(%s)" %s && %s`, locate, dir, c.inNamespace("supctl volume release "+volume)))

	// The import closes the directory to other users, but a program that does not own it may be one of them.
	if owner != "" && mode[len(mode)-1] != '0' {
		c.Undo = append(c.Undo, "chmod "+mode+" "+dir)
		if isOwner := !c.user.isRoot && strings.HasPrefix(owner, c.user.name+":"); !isOwner && !c.user.isAllocated {
			c.Import = append(c.Import, fmt.Sprintf(`chmod %s "$(%s)"`, mode, locate))
		}
	}

	if target := c.linkAt(v.MountPath); target != "" {
		link := spec.ShellWord(v.MountPath)
		c.Import = append(c.Import, "rm "+link)
		c.Undo = append(c.Undo, "rm -df "+link, "ln -sT "+spec.ShellWord(target)+" "+link)
	}
}
