package volumes

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"golang.org/x/sys/unix"

	"supd/supervisor/spec"
)

// A marker proves which volume a directory is, but a copy has the same one. So each start and each stop of the member leaves a
// run mark, and the log learns of it afterward. A directory whose marks are behind the log is therefore an older copy.
// Nothing here reads data, because those files belong to the member and its administrator, who may change them in any way.

func (h claimRecord) mark() spec.RunMark { return spec.RunMark{Epoch: h.Epoch, Ended: h.Ended} }

// lastRun returns the latest mark that a volume's directory is known to have had.
func (p *Pool) lastRun(v place) spec.RunMark { return newestOf(v.claim.Run, p.notedRun(v.marker)) }

// whyOutdated explains why a volume's directory lacks some of the member's data, or returns "".
func (p *Pool) whyOutdated(volumeDir *folder, h claimRecord, lastRun spec.RunMark) (why string, err error) {
	first, firstErr := p.disk.readRunMarks(volumeDir, firstMarkDir)
	last, lastErr := p.disk.readRunMarks(volumeDir, lastMarkDir)
	if !h.HasMarks { // release 0.8.0 or earlier has last run the member, and marks only the claim
		first, last = []spec.RunMark{h.mark()}, []spec.RunMark{h.mark()}
	}

	const older = "is an older copy of the member's data: "
	switch err := errors.Join(firstErr, lastErr); {
	case err != nil:
		return "", err
	case h.Epoch < lastRun.Epoch:
		why = fmt.Sprintf(older+"it was last used in epoch %d, but the member has since run in epoch %d", h.Epoch, lastRun.Epoch)
	case newestOf(first...).Before(lastRun):
		why = fmt.Sprintf(older+"the copying began before the member's run in epoch %d ended", h.Epoch)
	case len(last) == 0, newestOf(last...).Before(newestOf(first...)):
		why = "is an unfinished copy of the member's data: it lacks the current file in " + lastMarkDir + ", which rsync copies last"
	default:
		return "", nil
	}

	return volumeDir.path + " " + why + ". " + copyAgain, nil
}

// refuseOutdated returns the error for a directory that whyOutdated objects to, and removes its last mark.
//
// An rsync that overlapped the stop has already copied that mark. Its next pass would make the first mark current before it has
// copied any data, and a waiting member would start in the middle of the pass. Without the last mark, the member waits for its end.
func (p *Pool) refuseOutdated(volumeDir *folder, why string, lastRun spec.RunMark) error {
	if err := p.disk.unlink(volumeDir, filepath.Join(lastMarkDir, runMarkName(lastRun))); ignoreMissing(err) != nil {
		p.log.Warn("cannot remove the last mark of an outdated copy, so stop its member before you copy it again", "err", err)
	}
	return refuseUntilAccepted(ErrOutdated, volumeDir, why)
}

const copyAgain = "If you still have the directory that the member last used, put it back, or copy it again with rsync --delete. " +
	"Replace only this directory, because other members may have written to the same disk"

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

// Examine describes the directory at a volume's path. runningEpoch is 0 for a member that does not run, whose directory is then
// checked as for a start. Otherwise, isCopy reports whether the member was started in another directory.
// Examine takes no lock, so a stop that waits for a slow disk does not delay it.
func (p *Pool) Examine(c Claim, runningEpoch uint64) (dir Dir, isCopy bool, err error) {
	defer setOp("check volume "+c.Name, &err)
	v, err := p.place(c)
	if err != nil {
		return Dir{}, false, err
	}
	volumeDir, err := p.inPlace(v)
	if err != nil {
		return Dir{}, false, err
	}
	defer volumeDir.close()

	// The required mark is read first. A start in between could otherwise make the member's own directory look outdated.
	last := p.lastRun(v)
	h, err := p.disk.readClaim(volumeDir, c.UID)
	if err != nil {
		return Dir{}, false, err
	}
	outdated, outdatedErr := p.whyOutdated(volumeDir, h, last)
	isRunning := runningEpoch != 0
	if !isRunning && outdated != "" {
		return Dir{}, false, p.refuseOutdated(volumeDir, outdated, last)
	}

	dir, err = p.describe(volumeDir, v)
	return dir, isRunning && h.Epoch == runningEpoch && h.isCopy(volumeDir), errors.Join(outdatedErr, err)
}

// End durably records the end of an epoch in the directory in which it was started, and reports whether the log may
// require that mark. wasRunning means that the caller has just stopped the epoch's processes. Otherwise a copy may have been
// taken after they exited, and nothing is known about it. ctx must end before the stop is reported, because a copy can begin then.
func (p *Pool) End(ctx context.Context, c Claim, epoch uint64, wasRunning bool) (isMarked bool, err error) {
	defer setOp("mark the member's stop in volume "+c.Name, &err)
	v, err := p.place(c)
	if err != nil {
		return false, err
	}

	var wasReplaced bool
	err = p.update(c, func(volumeDir *folder, h *claimRecord) (bool, error) {
		outdated, err := p.whyOutdated(volumeDir, *h, p.lastRun(v))
		mayBeClone := !wasRunning && outdated != ""
		switch {
		case err != nil, h.Epoch != epoch, mayBeClone:
			return false, err
		case h.isCopy(volumeDir):
			wasReplaced, isMarked = wasRunning, wasRunning
			return false, nil
		}
		isMarked = true
		return false, p.markEnd(ctx, volumeDir, *h)
	})
	if err != nil || !wasReplaced {
		return isMarked && err == nil, err
	}
	return true, p.endAtFormerPath(ctx, v, epoch)
}

// markEnd marks the end of the claim's epoch, and saves the claim.
func (p *Pool) markEnd(ctx context.Context, volumeDir *folder, h claimRecord) error {
	hadMarks := h.HasMarks
	h.Ended = true
	if err := p.markRun(ctx, volumeDir, &h); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}

	// After a downgrade, release 0.8.0 looks for the end in the claim. This version does not, so a full disk need not fail the mark.
	err := p.disk.writeRecord(volumeDir, claimName, h)
	if err != nil && hadMarks {
		p.log.Warn("marked the stop, but cannot record it in the claim file, which only release 0.8.0 needs", "err", err)
		return nil
	}
	return err
}

// endAtFormerPath is End for a class that has got another directory while the member ran. A new copy of the original is then current.
func (p *Pool) endAtFormerPath(ctx context.Context, v place, epoch uint64) error {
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
	return p.markEnd(ctx, volumeDir, h)
}
