package volumes

import (
	"context"
	"fmt"
	"slices"
)

// Take writes epoch and node into the claim file, and marks the start, durably, before it returns. An
// equal epoch of the same node is accepted, a lower one is ErrOldEpoch.
func (p *Pool) Take(c Claim, epoch uint64, node string) (err error) {
	defer setOp("claim volume "+c.Name, &err)
	err = p.record(c, func(volumeDir *folder, h *claimRecord) (changed bool, err error) {
		switch {
		case epoch < h.Epoch:
			return false, refuse(ErrOldEpoch, "", fmt.Sprintf("already claimed by epoch %d on node %s, and this member's epoch (%d) is older",
				h.Epoch, h.Node, epoch))
		case epoch == h.Epoch && h.Node == node: // a repeated attempt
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

	// The marks follow the claim, so that a start which fails on a full disk does not change them while the volume is being copied.
	return p.update(c, func(volumeDir *folder, h *claimRecord) (bool, error) {
		return false, p.markRun(context.Background(), volumeDir, h)
	})
}

// NoteRunning completes the records of a member that is already running, because an earlier release may have started it.
func (p *Pool) NoteRunning(c Claim) (err error) {
	defer setOp("record the running member in volume "+c.Name, &err)
	return p.update(c, func(volumeDir *folder, h *claimRecord) (bool, error) { return p.noteRunning(c, volumeDir, h) })
}

// noteRunning records what is mounted at data, and creates the files that a stop will rename.
func (p *Pool) noteRunning(c Claim, volumeDir *folder, h *claimRecord) (changed bool, err error) {
	v, err := p.place(c)
	if err != nil {
		return false, err
	}
	p.reserveNote(v.marker)

	changed, err = p.noteMount(volumeDir, h)
	if err != nil || h.HasMarks {
		return changed, err
	}
	return true, p.markRun(context.Background(), volumeDir, h)
}

// OnceDone durably records that a once step has succeeded.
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

// NoteRole durably records a volume's role.
func (p *Pool) NoteRole(c Claim, role Role) (err error) {
	defer setOp("record the member's role in the claim file of volume "+c.Name, &err)
	return p.record(c, func(_ *folder, h *claimRecord) (bool, error) {
		changed := h.Role != role
		h.Role = role
		return changed, nil
	})
}

// record is update for a fact that must be durable when the call returns. If the claim file already has the fact, an
// earlier call may have been killed between its rename and its sync.
func (p *Pool) record(c Claim, f func(*folder, *claimRecord) (changed bool, err error)) error {
	return p.update(c, func(volumeDir *folder, h *claimRecord) (bool, error) {
		changed, err := f(volumeDir, h)
		if err != nil || changed {
			return changed, err
		}
		return false, p.disk.sync(volumeDir)
	})
}

// update reads the claim file of a volume in place, and writes it back if f reports a change.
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

// withLocked calls f with the directory of a volume in place, and holds the lock of that volume meanwhile.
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

func (p *Pool) openUnlocked(c Claim) (*folder, error) {
	v, err := p.place(c)
	if err != nil {
		return nil, err
	}
	return p.inPlace(v)
}
