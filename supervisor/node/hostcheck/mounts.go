package hostcheck

import (
	"io/fs"
	"slices"
	"strings"

	"supd/supervisor/spec"
	"supd/supervisor/sys/mountinfo"
)

func readMounts(root fs.FS, process string) ([]mountinfo.Mount, error) {
	text, err := readText(root, "proc/"+process+"/mountinfo")
	return mountinfo.Parse(text), err
}

// mountOf returns the mount that holds a path. Of several at the same place, the last one is visible.
func mountOf(all []mountinfo.Mount, name string) (holder mountinfo.Mount) {
	for _, m := range all {
		if strings.HasPrefix(name+"/", strings.TrimSuffix(m.Point, "/")+"/") && len(m.Point) >= len(holder.Point) {
			holder = m
		}
	}
	return holder
}

func (h Host) judgeNoExec(mounts []mountinfo.Mount) []Finding {
	m := mountOf(mounts, h.runDir)
	if !m.Has("noexec") {
		return []Finding{found(NoExec, OK, "Programs can run from %s.", h.runDir)}
	}
	// A bind mount lifts the option for this directory alone, and leaves the rest of a hardened /var as it is.
	dir := spec.ShellWord(h.runDir)
	entry := strings.ReplaceAll(h.runDir, " ", `\040`)
	f := found(NoExec, Error, "%s is mounted noexec, so members with an image cannot run their start scripts from %s.", m.Point, h.runDir).
		fixedBy("mkdir -p " + dir + " && mount --rbind " + dir + " " + dir + " && mount -o remount,bind,exec " + dir +
			` && printf '%s\n' ` + spec.ShellWord(entry+" "+entry+" none bind,exec,nosuid,nodev 0 0") + " >>/etc/fstab")
	if m.Point == h.runDir {
		f.Message += " Also remove the noexec option from /etc/fstab."
		f.Fix = "mount -o remount,bind,exec " + dir
	}
	f.harmsMembers = slices.ContainsFunc(h.members, func(m Member) bool { return m.HasScripts })
	return []Finding{f}
}
