package hostcheck

import (
	"io/fs"
	"slices"
	"strings"

	"supd/supervisor/spec"
)

// mount is a line of /proc/PID/mountinfo.
type mount struct {
	device, point, fsType string
	options               []string
}

func (m mount) has(option string) bool { return slices.Contains(m.options, option) }

func readMounts(root fs.FS, process string) (all []mount, err error) {
	text, err := readText(root, "proc/"+process+"/mountinfo")
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	for line := range strings.Lines(text) {
		before, after, _ := strings.Cut(line, " - ")
		fsType, _, _ := strings.Cut(after, " ")
		if f := strings.Fields(before); len(f) >= 6 {
			all = append(all, mount{device: f[2], point: unescape.Replace(f[4]), fsType: fsType, options: strings.Split(f[5], ",")})
		}
	}
	return all, err
}

// mountOf returns the mount that holds a path. Of several at the same place, the last one is visible.
func mountOf(all []mount, name string) (holder mount) {
	for _, m := range all {
		if strings.HasPrefix(name+"/", strings.TrimSuffix(m.point, "/")+"/") && len(m.point) >= len(holder.point) {
			holder = m
		}
	}
	return holder
}

func (h Host) judgeNoExec(mounts []mount) []Finding {
	m := mountOf(mounts, h.runDir)
	if !m.has("noexec") {
		return []Finding{found(NoExec, OK, "Programs can run from %s.", h.runDir)}
	}
	// A bind mount lifts the option for this directory alone, and leaves the rest of a hardened /var as it is.
	dir := spec.ShellWord(h.runDir)
	entry := strings.ReplaceAll(h.runDir, " ", `\040`)
	f := found(NoExec, Error, "%s is mounted noexec, so members with an image cannot run their start scripts from %s.", m.point, h.runDir).
		fixedBy("mkdir -p " + dir + " && mount --rbind " + dir + " " + dir + " && mount -o remount,bind,exec " + dir +
			` && printf '%s\n' ` + spec.ShellWord(entry+" "+entry+" none bind,exec,nosuid,nodev 0 0") + " >>/etc/fstab")
	if m.point == h.runDir {
		f.Message += " Also remove the noexec option from /etc/fstab."
		f.Fix = "mount -o remount,bind,exec " + dir
	}
	f.harmsMembers = slices.ContainsFunc(h.members, func(m Member) bool { return m.HasScripts })
	return []Finding{f}
}
