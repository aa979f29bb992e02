package volumes

import (
	"errors"
	"fmt"
	"path/filepath"

	"golang.org/x/sys/unix"

	"supd/supervisor/spec"
)

// A marker proves which volume a directory is, but a copy has the same one. So the claim also records the start and the end
// of each run, and the log learns of both afterward. A claim that is behind the log therefore belongs to an older copy.

func (h claimRecord) mark() spec.RunMark { return spec.RunMark{Epoch: h.Epoch, Ended: h.Ended} }

// lastRun returns the latest mark that a volume's directory is known to have had.
func (p *Pool) lastRun(v place) spec.RunMark {
	if noted := p.readNote(shutdownName).markOf(v); v.claim.Run.Before(noted) {
		return noted
	}
	return v.claim.Run
}

// whyOutdated explains which run of its member a directory has missed, or returns "".
func whyOutdated(h claimRecord, last spec.RunMark, path string) string {
	if !h.mark().Before(last) {
		return ""
	}
	missed := fmt.Sprintf("it was last used in epoch %d, but the member has since run in epoch %d", h.Epoch, last.Epoch)
	if h.Epoch == last.Epoch {
		missed = fmt.Sprintf("it was copied before the member's run in epoch %d ended", h.Epoch)
	}
	return olderCopy(path, missed)
}

const putBack = "Put back the directory that the member last used, and keep both until you know which has the newest data. " +
	"Replace only this directory, because other members may have written to the same disk"

func olderCopy(path, missed string) string {
	return path + " is an older copy of the member's data: " + missed + ". " + putBack
}

// birthOf returns the creation time of a directory, or 0 if its file system records none. Unlike its device and inode, that
// time outlasts every remount.
func birthOf(f *folder) int64 {
	var st unix.Statx_t
	err := retryEINTR(func() error { return unix.Statx(f.fd(), "", unix.AT_EMPTY_PATH, unix.STATX_BTIME, &st) })
	if err != nil || st.Mask&unix.STATX_BTIME == 0 {
		return 0
	}
	return st.Btime.Sec*1e9 + int64(st.Btime.Nsec)
}

// isCopy reports whether the claim's epoch was started in another directory. A clone of a whole disk does not count.
func (h claimRecord) isCopy(volumeDir *folder) bool {
	born := birthOf(volumeDir)
	return h.Born != 0 && born != 0 && born != h.Born
}

// IsCopy reports whether the directory at a volume's path is a copy of the one in which an epoch was started.
func (p *Pool) IsCopy(c Claim, epoch uint64) (isCopy bool, err error) {
	defer setOp("read the claim file of volume "+c.Name, &err)
	err = p.update(c, func(volumeDir *folder, h *claimRecord) (bool, error) {
		isCopy = h.Epoch == epoch && h.isCopy(volumeDir)
		return false, nil
	})
	return isCopy, err
}

// End durably records the end of an epoch in the directory in which it was started, and reports whether the log may
// require that mark. wasRunning means that the caller has just stopped the epoch's processes. Otherwise a copy may have been
// taken after they exited, and nothing is known about it.
func (p *Pool) End(c Claim, epoch uint64, wasRunning bool) (isMarked bool, err error) {
	defer setOp("record the member's stop in the claim file of volume "+c.Name, &err)
	v, err := p.place(c)
	if err != nil {
		return false, err
	}

	var wasReplaced bool
	err = p.record(c, func(volumeDir *folder, h *claimRecord) (bool, error) {
		mayBeClone := !wasRunning && h.mark().Before(p.lastRun(v))
		switch {
		case h.Epoch != epoch, mayBeClone:
			return false, nil
		case h.isCopy(volumeDir):
			wasReplaced, isMarked = wasRunning, wasRunning
			return false, nil
		}
		isMarked = true
		if h.Ended && !wasRunning {
			return false, nil
		}
		p.markEnd(volumeDir, h)
		return true, nil
	})
	if err != nil || !wasReplaced {
		return isMarked && err == nil, err
	}
	return true, p.endAtFormerPath(v, epoch)
}

// endAtFormerPath is End for a class that has got another directory while the member ran. A new copy of the original is then current.
func (p *Pool) endAtFormerPath(v place, epoch uint64) error {
	if v.claim.Path == "" {
		return nil
	}
	volumeDir, err := p.disk.openBase(filepath.Dir(v.claim.Path))
	if err != nil {
		return ignoreMissing(err)
	}
	defer volumeDir.close()
	unlock, err := volumeDir.lockClaim()
	if err != nil {
		return err
	}
	defer unlock()

	h, err := p.disk.readClaim(volumeDir, v.claim.UID)
	if errors.Is(err, ErrDamaged) { // the path no longer leads to this volume
		return nil
	}
	if err != nil || h.Epoch != epoch || h.isCopy(volumeDir) {
		return err
	}
	p.markEnd(volumeDir, &h)
	return p.disk.writeRecord(volumeDir, claimName, h)
}
