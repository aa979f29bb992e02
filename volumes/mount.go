package volumes

import (
	"errors"
	"strconv"

	"golang.org/x/sys/unix"

	"supd/supervisor/sys/mountinfo"
)

// A member may have its own disk mounted at its data directory. If that disk is not mounted, the member must not start on the empty
// mount point as if its data were gone. So the claim file, which is outside that disk, records the mount. The root of the mounted file
// system is also tagged with the volume's UID, which distinguishes it from other disks.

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

// dataMount finds out whether a separate file system is mounted at a volume's data directory, and if so, which volume's tag it has and
// whether it is empty. Callers compare that with the claim file, to notice a disk that is missing or has been swapped.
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

// checkData refuses a volume directory that does not hold the member's latest data, because the member would silently continue without
// some of its writes. Either the directory is an older, unfinished or mixed copy, or the member's own disk is not mounted at the data
// directory, or a different or empty disk is.
//
// An administrator can override the refusal once, by creating the file acceptName. The present contents then become the member's data.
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

	// Prepare the claim file that makes this directory count as up to date. It is saved only if the administrator has accepted the
	// directory. The next start then writes new run marks.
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

// refuseUntilAccepted returns a refusal that includes the command with which an administrator can override it.
func refuseUntilAccepted(reason Reason, volumeDir *folder, why string) error {
	return refuse(reason, volumeDir.at(dataName),
		why+". To accept the volume directory's current contents instead, run: touch "+volumeDir.at(acceptName))
}

// notUnmounted refuses to move a volume to the trash while its own disk is not mounted. supd would delete only the empty mount point,
// and report the data as deleted although it still exists. An abandoned volume is exempt, because it has been declared lost.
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

// wrong explains why the file system at a volume's data directory cannot be the one that holds the member's data, or returns "". There
// are three cases: the member's own disk is not mounted, the mounted disk is tagged as another volume's, or an empty, untagged disk
// covers a volume that has been used. An untagged disk with files on it passes, so that an administrator can copy the data to a new
// disk.
func (m dataMount) wrong(h claimRecord, path string) string {
	isBlankDisk := m.mark == "" && m.empty
	hasBeenUsed := !h.Fresh && h.Epoch > 0

	switch {
	case m.own == nil && h.Mount != nil:
		return "nothing is mounted at " + path + ", but the member's data was on a separate file system there (" +
			h.Mount.String() + "). Mount that file system"
	case m.own == nil:
		return ""
	case m.mark != "" && m.mark != h.UID:
		return "the file system mounted at " + path + " (" + m.own.String() + ") belongs to another volume (uid " +
			m.mark + "). Mount the correct file system"
	case isBlankDisk && hasBeenUsed:
		return "an empty file system (" + m.own.String() + ") is mounted at " + path + ", but the member previously wrote data there. " +
			"Mount the correct file system, or copy the member's data onto the empty one"
	}
	return ""
}

// accept overrides the refusal of a data directory if an administrator has created the file acceptName, and reports whether it did. The
// directory and whatever is mounted there then become the member's data. If the directory is empty, the volume counts as new again, so
// that its once steps initialize it. The file is removed afterward, because it must not also admit a later mistake.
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

// dropAcceptance removes the file acceptName when a member starts without having needed it. If the file stayed, it would override a
// later refusal that the administrator has never seen, and the member could start on the wrong data.
func (p *Pool) dropAcceptance(volumeDir *folder) error {
	var st unix.Stat_t
	if unix.Fstatat(volumeDir.fd(), acceptName, &st, unix.AT_SYMLINK_NOFOLLOW) != nil {
		return nil //nolint:nilerr // the file usually does not exist
	}
	return p.disk.unlink(volumeDir, acceptName)
}

// noteMount records that a separate disk is mounted at the data directory, so that later starts notice if it is missing or has been
// swapped. It tags that disk with the volume's UID, describes it in h, and reports whether h must be saved. If nothing is mounted, it
// changes nothing.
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

// readMark returns the UID of the volume with which a disk's root directory is tagged, or "" if it has no tag.
func readMark(data *folder) string {
	b := make([]byte, 256)
	for _, name := range markNames {
		if n, err := unix.Fgetxattr(data.fd(), name, b); err == nil {
			return string(b[:n])
		}
	}
	return ""
}

// mark tags the root of the file system at the data directory with the volume's UID, so that the disk can be distinguished from another
// volume's. A file system that does not permit extended attributes stays untagged, which is not an error.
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
