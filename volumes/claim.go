package volumes

import (
	"context"
	"fmt"
	"slices"
)

// Take claims a volume for one start of its member, before any process runs on it. It durably records the epoch and the node in the
// claim file, and then the start in the run marks.
//
// The claim file keeps an outdated start from writing to data that a newer one has used. Take therefore fails with ErrOldEpoch if the
// file has a higher epoch, or the same epoch from another node. The same epoch from the same node is a repeated attempt, and succeeds.
func (p *Pool) Take(c Claim, epoch uint64, node string) (err error) {
	defer setOp("claim volume "+c.Name, &err)
	err = p.record(c, func(volumeDir *folder, h *claimRecord) (changed bool, err error) {
		switch {
		case epoch < h.Epoch:
			return false, refuse(ErrOldEpoch, "", fmt.Sprintf("already claimed by epoch %d on node %s, and this member's epoch (%d) is older",
				h.Epoch, h.Node, epoch))
		case epoch == h.Epoch && h.Node == node: // a repeated attempt, which must save Born again if a copy has replaced the directory
			changed = h.isCopy(volumeDir)
		case epoch == h.Epoch && h.Node != "":
			return false, refuse(ErrOldEpoch, "", fmt.Sprintf("already claimed by a member with the same epoch (%d) on node %s", epoch, h.Node))
		default:
			if err := p.dropAcceptance(volumeDir); err != nil {
				return false, err
			}
			h.Epoch, h.Node, h.Ended = epoch, node, false
			changed = true
		}

		h.Born = birthOf(volumeDir)
		wasIncomplete, err := p.noteRunning(c, volumeDir, h)
		return changed || wasIncomplete, err
	})
	if err != nil {
		return err
	}

	// The run marks change only after the claim file was written. On a full disk that write fails, so the member's repeated attempts
	// to start do not outdate the copy that an administrator may be making.
	return p.update(c, func(volumeDir *folder, h *claimRecord) (bool, error) {
		return false, p.markRun(context.Background(), volumeDir, h)
	})
}

// NoteRunning completes the records of a member that is already running, because an earlier release may have started it.
func (p *Pool) NoteRunning(c Claim) (err error) {
	defer setOp("record the running member in volume "+c.Name, &err)
	return p.update(c, func(volumeDir *folder, h *claimRecord) (bool, error) { return p.noteRunning(c, volumeDir, h) })
}

// noteRunning writes the records that a running member needs later. It records a disk that is mounted at the data directory, so that
// the next start notices if that disk is missing. It also creates the run marks and the shutdown note if they do not exist, so that a
// stop only has to rename them, even on a full disk. It reports whether h must be saved.
func (p *Pool) noteRunning(c Claim, volumeDir *folder, h *claimRecord) (changed bool, err error) {
	v, err := p.place(c)
	if err != nil {
		return false, err
	}
	p.reserveNote(v.marker)

	changed, err = p.noteMount(volumeDir, h)
	if err != nil || (h.HasMarks && h.SingleMarks) {
		return changed, err
	}

	h.SingleMarks = true
	if h.HasMarks {
		return true, p.dropOldMarks(volumeDir)
	}
	return true, p.markRun(context.Background(), volumeDir, h)
}

// OnceDone durably records that a once step has succeeded on this volume, so that no later start repeats it on existing data. The
// record is in the volume and not in the log, because a volume outlives the deletion of its set.
func (p *Pool) OnceDone(c Claim, step string) (err error) {
	defer setOp("record step "+step+" in the claim file of volume "+c.Name, &err)
	if step == "" {
		return refuse(ErrInvalid, "", "the init step has no name")
	}
	return p.record(c, func(_ *folder, h *claimRecord) (bool, error) {
		if slices.Contains(h.Once, step) {
			return false, nil
		}
		h.Once = append(h.Once, step)
		return true, nil
	})
}

// Role is the last part that a volume had in a set with failover. It outlasts the loss of the cluster's log.
type Role struct {
	Term    uint64 `json:"term"`
	Primary bool   `json:"primary,omitempty"`
}

// NoteRole durably records the failover term and the role that the member has on this volume. If the cluster's log is lost, that record
// still shows which volume belonged to the last primary.
func (p *Pool) NoteRole(c Claim, role Role) (err error) {
	defer setOp("record the member's role in the claim file of volume "+c.Name, &err)
	return p.record(c, func(_ *folder, h *claimRecord) (bool, error) {
		changed := h.Role != role
		h.Role = role
		return changed, nil
	})
}

// record is like update, but also guarantees that the claim file is durable when f changes nothing. The file may then have its content
// from an earlier call that was killed between its rename and its sync, and a power failure could still undo that.
func (p *Pool) record(c Claim, f func(*folder, *claimRecord) (changed bool, err error)) error {
	return p.update(c, func(volumeDir *folder, h *claimRecord) (bool, error) {
		changed, err := f(volumeDir, h)
		if err != nil || changed {
			return changed, err
		}
		return false, p.disk.sync(volumeDir)
	})
}

// update calls f with the claim file of a volume, and writes the file back if f reports a change. It holds the volume's lock and the
// lock against other processes meanwhile, so that no concurrent change is lost. It refuses an abandoned volume, which no member may
// use.
func (p *Pool) update(c Claim, f func(*folder, *claimRecord) (changed bool, err error)) error {
	return p.withLocked(c, func(volumeDir *folder, _ place) error {
		if err := p.notAbandoned(volumeDir); err != nil {
			return err
		}
		unlock, err := volumeDir.lockClaim()
		if err != nil {
			return err
		}
		defer unlock()

		h, err := p.disk.readClaim(volumeDir, c.UID)
		if err != nil {
			return err
		}

		changed, err := f(volumeDir, &h)
		if err != nil || !changed {
			return err
		}
		return p.disk.writeRecord(volumeDir, claimName, h)
	})
}

// lockClaim keeps other processes from changing the claim file of a volume directory. Pools.FinishStop runs beside the daemon.
func (d *folder) lockClaim() (unlock func(), err error) { return d.lockDir(writerPatience) }

// withLocked calls f with the directory of a volume, and holds the lock that serializes this process's operations on that volume. It
// fails with ErrMissing if the directory does not exist or is in the trash.
func (p *Pool) withLocked(c Claim, f func(*folder, place) error) error {
	v, err := p.place(c)
	if err != nil {
		return err
	}
	defer p.lock(v.key())()

	volumeDir, err := p.inPlace(v)
	if isMissing(err) {
		return p.missing(v)
	}
	if err != nil {
		return err
	}
	defer volumeDir.close()
	return f(volumeDir, v)
}

// openUnlocked opens a volume's directory without taking its lock, for callers that only read.
func (p *Pool) openUnlocked(c Claim) (*folder, error) {
	v, err := p.place(c)
	if err != nil {
		return nil, err
	}
	return p.inPlace(v)
}
