package storage

import (
	"context"

	"supd/raftstore/state"
	"supd/volumes"
)

// NoteRole durably records in each of the member's volumes that it is about to be the primary or a replica in a term.
func (mb *Member) NoteRole(term uint64, primary bool) error {
	for _, vol := range mb.part.Volumes {
		if vol.Added && !vol.Made {
			continue // the next start creates it
		}
		if err := mb.opts.Pools.Of(vol.StorageClass).NoteRole(claimMade(mb.part, vol.Template), volumes.Role{Term: term, Primary: primary}); err != nil {
			return err
		}
	}
	return nil
}

// Role claims the member's volumes, and returns the role that they all record. It is zero if they differ. A volume
// that was added later and has no role does not count.
func (mb *Member) Role(ctx context.Context) (state.VolumeRole, error) {
	if _, err := mb.claim(ctx); err != nil {
		return state.VolumeRole{}, err
	}
	var role volumes.Role
	for _, vol := range mb.part.Volumes {
		l, err := mb.opts.Pools.Of(vol.StorageClass).UseRecord(claimMade(mb.part, vol.Template))
		switch {
		case err != nil:
			return state.VolumeRole{}, err
		case l.Role.Term == 0 && vol.Added:
		case l.Role.Term == 0 || (role.Term != 0 && role != l.Role):
			return state.VolumeRole{}, nil
		default:
			role = l.Role
		}
	}
	return state.VolumeRole{Term: role.Term, Primary: role.Primary}, nil
}
