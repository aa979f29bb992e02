package hostcheck

import (
	"fmt"

	"golang.org/x/sys/unix"

	"supd/supervisor/sys/mountinfo"
	"supd/supervisor/sys/quota"
)

// Quotas holds the facts about project quotas on the file system of the volumes.
type Quotas struct {
	mount  mountinfo.Mount
	device string
	state  quota.State
	err    error
}

// supported reports whether the file system is of a type that can have project quotas.
func (q Quotas) supported() bool { return q.mount.Type == "xfs" || q.mount.Type == "ext4" }

// ReadQuotas examines the file system that holds dir, which need not exist.
func ReadQuotas(s Subject, dir string) (q Quotas) {
	mounts, err := readMounts(s.Root, s.MountsOf)
	q.mount, q.err = mountOf(mounts, resolveLinks(dir)), err
	if err != nil || !q.supported() {
		return q
	}

	var major, minor uint32
	if _, q.err = fmt.Sscanf(q.mount.Device, "%d:%d", &major, &minor); q.err != nil {
		return q
	}
	dev := unix.Mkdev(major, minor)
	if q.device, q.err = quota.Device(dev); q.err == nil {
		q.state, q.err = quota.StateOf(dev)
	}
	return q
}

// JudgeQuotas returns the finding for a node that has enforce_sizes.
func JudgeQuotas(q Quotas) []Finding {
	warn := func(fix, format string, args ...any) []Finding {
		return []Finding{found(ProjectQuota, Warning, "Volume sizes are not enforced, because "+format, args...).fixedBy(fix)}
	}
	const edit = "${EDITOR:-vi} "
	switch m := q.mount; {
	case q.err != nil:
		return []Finding{NotChecked(ProjectQuota, q.err)}
	case q.state == quota.Enforced:
		return []Finding{found(ProjectQuota, OK, "%s enforces project quotas.", m.Point)}
	case !q.supported():
		return warn(edit+"/etc/supd/supd.yaml", "%s is a %s file system. Put the volumes on XFS or ext4, or disable enforce_sizes.", m.Point, m.Type)
	case m.Type == "ext4" && q.state == quota.Off:
		return warn("tune2fs -O project,quota -Q prjquota "+q.device,
			"project quotas are not enabled on %s. Enable them while the file system is unmounted, and add prjquota to its options in /etc/fstab.", m.Point)
	case m.Point == "/":
		return warn(edit+"/etc/default/grub", "/ was not mounted with prjquota. Add rootflags=prjquota to the kernel's command line, and reboot.")
	default:
		return warn(edit+"/etc/fstab", "%s was not mounted with prjquota. Add that option in /etc/fstab, and reboot. A remount is not enough.", m.Point)
	}
}
