package volumes

import (
	"errors"
	"strconv"

	"golang.org/x/sys/unix"

	"supd/supervisor/sys/mountinfo"
)

// A member may have its own disk mounted at its data directory, and the bare mount point must not be mistaken for its
// data. So the claim file, which is outside the mount, records it. The root of the mounted file system is also tagged
// with the volume's UID, which distinguishes it from other disks.

// acceptName is the file that an administrator creates in the volume directory to make the member use whatever is now at
// its data directory.
const acceptName = "accept"

// ownMount is a file system that was mounted at data.
type ownMount struct {
	Type   string `json:"type,omitempty"`   // "ext4"
	Source string `json:"source,omitempty"` // "/dev/sdb1"
}

func (m ownMount) String() string { return m.Type + " on " + m.Source }

// dataMount describes what is mounted at a volume's data directory.
type dataMount struct {
	own   *ownMount // nil: nothing
	mark  string    // the UID that its root is tagged with, or ""
	empty bool
}

func (p *Pool) dataMount(volumeDir *folder) (m dataMount, err error) {
	data, err := p.disk.open(volumeDir, dataName)
	if err != nil {
		return m, err
	}
	defer data.close()
	outside, err := mountOf(volumeDir)
	if err != nil {
		return m, err
	}
	inside, err := mountOf(data)
	if err != nil || inside == outside {
		return m, err
	}
	m.own = describeMount(inside)
	m.mark = readMark(data)
	m.empty, err = data.empty()
	return m, err
}

// checkData refuses a directory that does not hold the member's latest data: it is an older copy, or the member's file
// system is not mounted there, or another or an empty one is.
func (p *Pool) checkData(volumeDir *folder, v place) error {
	unlock, err := volumeDir.lockClaim()
	if err != nil {
		return err
	}
	defer unlock()

	h, err := p.disk.readClaim(volumeDir, v.claim.UID)
	if err != nil {
		return nil //nolint:nilerr // Take reports an unreadable claim
	}
	m, err := p.dataMount(volumeDir)
	if err != nil {
		return err
	}
	last := p.lastRun(v)
	outdated, err := p.whyOutdated(volumeDir, h, last)
	if err != nil {
		return err
	}

	wrongMount := m.wrong(h, volumeDir.at(dataName))
	if wrongMount == "" && outdated == "" {
		return nil
	}

	// Only an acceptance saves these changes. The next start then writes new marks.
	h.HasMarks = false
	if h.mark().Before(last) {
		h.Epoch, h.Ended = last.Epoch, last.Ended
	}
	if accepted, err := p.accept(volumeDir, &h, m); accepted || err != nil {
		return err
	}
	if wrongMount != "" {
		return refuseUntilAccepted(ErrMissing, volumeDir, wrongMount)
	}
	return p.refuseOutdated(volumeDir, outdated, last)
}

func refuseUntilAccepted(reason Reason, volumeDir *folder, why string) error {
	return refuse(reason, volumeDir.at(dataName),
		why+". To accept the volume directory's current contents instead, run: touch "+volumeDir.at(acceptName))
}

// notUnmounted refuses to release a volume whose file system is not mounted: its data would be reported as deleted, and
// still exist. An abandoned volume is exempt.
func (p *Pool) notUnmounted(volumeDir *folder, v place) error {
	h, err := p.disk.readClaim(volumeDir, v.claim.UID)
	if err != nil || h.Mount == nil || p.notAbandoned(volumeDir) != nil {
		return nil //nolint:nilerr // a damaged claim does not prevent a release
	}
	m, err := p.dataMount(volumeDir)
	if err != nil || m.own != nil {
		return ignoreMissing(err)
	}
	return refuse(ErrMissing, volumeDir.at(dataName), m.wrong(h, volumeDir.at(dataName))+" so that its data is released too")
}

// wrong explains how the mount at path differs from the one that the member used, or returns "".
func (m dataMount) wrong(h claimRecord, path string) string {
	switch {
	case m.own == nil && h.Mount != nil:
		return "nothing is mounted at " + path + ", but the member's data was on a separate file system there (" +
			h.Mount.String() + "). Mount that file system"
	case m.own == nil:
		return ""
	case m.mark != "" && m.mark != h.UID:
		return "the file system mounted at " + path + " (" + m.own.String() + ") belongs to another volume (uid " +
			m.mark + "). Mount the correct file system"
	case m.mark == "" && m.empty && !h.Fresh && h.Epoch > 0:
		return "an empty file system (" + m.own.String() + ") is mounted at " + path + ", but the member previously wrote data there. " +
			"Mount the correct file system, or copy the member's data onto the empty one"
	}
	return ""
}

// accept makes the current data directory the member's, if an administrator has created acceptName. If the directory is
// empty, the volume counts as new.
func (p *Pool) accept(volumeDir *folder, h *claimRecord, m dataMount) (bool, error) {
	f, err := p.disk.openFile(volumeDir, acceptName)
	if err != nil {
		return false, ignoreMissing(err)
	}
	if err := f.Close(); err != nil {
		return false, failed("close", f.Name(), err)
	}

	if m.empty, err = p.emptyData(volumeDir); err != nil {
		return false, err
	}
	h.Mount = m.own
	if m.empty {
		h.Fresh = true
		h.Once = nil
		h.Beside = nil
		h.Role = Role{}
	}
	if m.own != nil {
		if err := p.mark(volumeDir, h.UID); err != nil {
			return false, err
		}
	}

	if err := p.disk.writeRecord(volumeDir, claimName, *h); err != nil {
		return false, err
	}
	p.log.Info("accepted the current contents of the volume directory, as the operator requested", "path", volumeDir.at(dataName))
	return true, errors.Join(p.disk.unlink(volumeDir, acceptName), p.disk.sync(volumeDir))
}

// dropAcceptance removes an acceptName that no start has needed, because it would later admit any contents.
func (p *Pool) dropAcceptance(volumeDir *folder) error {
	var st unix.Stat_t
	if unix.Fstatat(volumeDir.fd(), acceptName, &st, unix.AT_SYMLINK_NOFOLLOW) != nil {
		return nil //nolint:nilerr // the file usually does not exist
	}
	return p.disk.unlink(volumeDir, acceptName)
}

// noteMount records what is mounted at data, both on that file system and in h.
func (p *Pool) noteMount(volumeDir *folder, h *claimRecord) (changed bool, err error) {
	m, err := p.dataMount(volumeDir)
	if err != nil || m.own == nil {
		return false, err
	}
	if m.mark != h.UID {
		if err := p.mark(volumeDir, h.UID); err != nil {
			return false, err
		}
	}
	changed = h.Mount == nil || *h.Mount != *m.own
	h.Mount = m.own
	return changed, nil
}

// markNames are the extended attributes that hold the volume's uid. A file would not do: many programs want an empty
// directory. Only root can see and set the first.
var markNames = []string{"trusted.supd.volume", "user.supd.volume"}

func readMark(data *folder) string {
	b := make([]byte, 256)
	for _, name := range markNames {
		if n, err := unix.Fgetxattr(data.fd(), name, b); err == nil {
			return string(b[:n])
		}
	}
	return ""
}

// mark tags the root of the file system mounted at data with the volume's UID, if it supports extended attributes.
func (p *Pool) mark(volumeDir *folder, uid string) error {
	data, err := p.disk.open(volumeDir, dataName)
	if err != nil {
		return err
	}
	defer data.close()
	for _, name := range markNames {
		err = p.disk.do("setxattr", data.path, func() error { return unix.Fsetxattr(data.fd(), name, []byte(uid), 0) })
		if err == nil {
			return p.disk.sync(data)
		}
	}
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EPERM) || errors.Is(err, unix.EACCES) {
		return nil
	}
	return err
}

// describeMount looks a mount up in the kernel's list, and falls back on its device.
func describeMount(id mountID) *ownMount {
	m := &ownMount{Type: "a file system", Source: "device " + strconv.FormatUint(id.dev>>32, 10) + ":" + strconv.FormatUint(id.dev&0xffffffff, 10)}
	mounts, err := mountinfo.Own()
	if err != nil {
		return m
	}
	for _, mount := range mounts {
		if mount.ID == strconv.FormatUint(id.mount, 10) {
			m.Type, m.Source = mount.Type, mount.Source
		}
	}
	return m
}
