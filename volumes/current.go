package volumes

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"golang.org/x/sys/unix"

	"supd/supervisor/spec"
)

// An administrator may copy a volume directory, for example to a new disk, and the copy has the same marker as the original. If the
// member ran again after the copy was made, starting it on the copy would silently lose those writes. So each start and each stop of the
// member leaves a run mark in the directory, and the log learns of it afterward. A directory whose run marks are behind the log is
// therefore an older copy. Nothing here reads the data directory, because the member and its administrator may change it in any way.

func (h claimRecord) mark() spec.RunMark { return spec.RunMark{Epoch: h.Epoch, Ended: h.Ended} }

// lastRun returns the latest start or stop that the member is known to have had on this volume, which an up-to-date directory must
// show. The log has most of them. A stop at the host's shutdown never reaches the log, so the node's own note of it counts too.
func (p *Pool) lastRun(v place) spec.RunMark { return newestOf(v.claim.Run, p.notedRun(v.marker)) }

// whyOutdated checks whether a volume directory is a copy that differs from the member's data, so that the member must not start on
// it. It returns the explanation for the user, or "" if the directory is up to date. h is the directory's claim file.
//
// The directory is an older copy if its claim file or its first run mark is behind lastRun, because the member then wrote to the
// original after the copying began. It is an unfinished copy if its last run mark, which rsync copies after the data, is missing or
// behind the first. It is a mixed copy if it still has the run marks of an earlier pass.
func (p *Pool) whyOutdated(volumeDir *folder, h claimRecord, lastRun spec.RunMark) (why string, err error) {
	first, firstErr := p.disk.readRunMarks(volumeDir, firstMarkDir)
	last, lastErr := p.disk.readRunMarks(volumeDir, lastMarkDir)
	if !h.HasMarks { // the run marks are missing or invalid, as after release 0.8.0, so the claim file takes their place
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
	case h.isMixed(volumeDir, first), h.isMixed(volumeDir, last):
		why = "has the files of more than one pass of a copy, as after rsync without --delete. " +
			"It may contain files that the member had deleted, and a database can lose data by reading them"
	case len(last) == 0, newestOf(last...).Before(newestOf(first...)):
		why = "is an unfinished copy of the member's data: it lacks the current file in " + lastMarkDir + ", which rsync copies last"
	default:
		return "", nil
	}

	return volumeDir.path + " " + why + ". " + copyAgain, nil
}

// refuseOutdated returns the error for a directory that whyOutdated has found to lack data, and removes that directory's last run mark.
//
// The removal protects the administrator's next attempt. An rsync that was running while the member stopped has already copied the
// current last mark. A second rsync would make the first mark current before it has copied any data, and the waiting member would start
// in the middle of the copy. Without the last mark, the directory stays refused until that rsync has finished.
func (p *Pool) refuseOutdated(volumeDir *folder, why string, lastRun spec.RunMark) error {
	if err := p.disk.unlink(volumeDir, filepath.Join(lastMarkDir, runMarkName(lastRun))); ignoreMissing(err) != nil {
		p.log.Warn("cannot remove the last mark of an outdated copy, so stop its member before you copy it again", "err", err)
	}
	return refuseUntilAccepted(ErrOutdated, volumeDir, why)
}

const copyAgain = "If you still have the directory that the member last used, put it back, or copy it again with rsync --delete. " +
	"That overwrites this directory, so keep both directories until you know which has the newest data. " +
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

// isCopy reports whether volumeDir is a copy of the directory in which the claim file's epoch was started. A copy has the same files,
// but a different creation time from the one that the start recorded. The result is false if either time is unknown, and also for a
// clone of a whole disk, which keeps the creation times.
func (h claimRecord) isCopy(volumeDir *folder) bool {
	born := birthOf(volumeDir)
	return h.Born != 0 && born != 0 && born != h.Born
}

// Examine checks the directory at a volume's path. The agent calls it periodically, so that an administrator learns of a bad copy
// before the next start. runningEpoch is the epoch of the running member, or 0 if the member does not run.
//
// For a member that does not run, an outdated directory is refused as it would be at a start. For a running member, isCopy reports
// whether a copy has replaced the directory at that path, while the member still writes to the original. Examine takes no lock, so a
// stop that waits for a slow disk does not delay it.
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

	if runningEpoch == 0 {
		err = p.notOutdated(volumeDir, v)
	} else {
		var h claimRecord
		h, err = p.disk.readClaim(volumeDir, c.UID)
		isCopy = h.Epoch == runningEpoch && h.isCopy(volumeDir)
	}
	if err != nil {
		return Dir{}, false, err
	}
	return v.where(), isCopy, nil
}

// notOutdated refuses a volume directory that is an older, unfinished or mixed copy, because its member would lose writes by starting on it.
func (p *Pool) notOutdated(volumeDir *folder, v place) error {
	// The required mark is read first. A start in between could otherwise make the member's own directory look outdated.
	last := p.lastRun(v)
	h, err := p.disk.readClaim(volumeDir, v.claim.UID)
	if err != nil {
		return err
	}
	outdated, err := p.whyOutdated(volumeDir, h, last)
	if outdated == "" {
		return err
	}
	return p.refuseOutdated(volumeDir, outdated, last)
}

// End durably records in a volume's run marks that an epoch has stopped, so that copies from before the stop can be recognized as
// outdated. It reports whether the log may require that mark from now on. Only the directory in which the epoch ran gets the mark,
// because marking a copy would make it pass for up to date.
//
// wasRunning means that the caller has just stopped the epoch's processes, so any copy at the volume's path was made too early.
// Otherwise the processes exited at an unknown time, and a copy may be complete, so the log must not require a mark that the copy
// lacks. ctx must end before the stop is reported, because an administrator may begin a copy then, and a later mark would outdate it.
func (p *Pool) End(ctx context.Context, c Claim, epoch uint64, wasRunning bool) (isMarked bool, err error) {
	defer setOp("mark the member's stop in volume "+c.Name, &err)
	v, err := p.place(c)
	if err != nil {
		return false, err
	}

	var wasReplaced bool
	err = p.update(c, func(volumeDir *folder, h *claimRecord) (bool, error) {
		outdated, err := p.whyOutdated(volumeDir, *h, p.lastRun(v))

		// isCopy cannot recognize a clone of a whole disk, so a directory that is already outdated is not marked after the fact.
		mayBeClone := !wasRunning && outdated != ""
		switch {
		case err != nil, h.Epoch != epoch, mayBeClone:
			return false, err
		case h.isCopy(volumeDir): // if the member ran until now, the log requires the mark, and this copy is refused for lacking it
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

// markEnd records the stop of the claim file's epoch, first in the run marks and then in the claim file. It writes nothing more once
// ctx has ended. A full disk is the usual reason for copying a volume, so the stop counts as marked even if the claim file cannot be
// written, provided that the file already declares the run marks valid.
func (p *Pool) markEnd(ctx context.Context, volumeDir *folder, h claimRecord) error {
	hadMarks := h.HasMarks
	h.Ended = true
	if err := p.markRun(ctx, volumeDir, &h); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}

	// Only release 0.8.0, after a downgrade, looks for the stop in the claim file.
	err := p.disk.writeRecord(volumeDir, claimName, h)
	if err != nil && hadMarks {
		p.log.Warn("marked the stop, but cannot record it in the claim file, which only release 0.8.0 needs", "err", err)
		return nil
	}
	return err
}

// endAtFormerPath marks a stop in the original directory of a volume whose storage class was given another directory while the member
// ran. The member kept writing to the original, at the path that the log last saw. The log is about to require this stop, so without
// the mark even a fresh copy of the original would be refused. Nothing is marked unless that path still leads to the directory in which
// the epoch started.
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
