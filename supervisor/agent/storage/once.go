package storage

import (
	"slices"

	"supd/supervisor/agent/reconcile"
	"supd/supervisor/spec"
)

// Histories reads the history of each of the member's volumes.
func (mb *Member) Histories() ([]reconcile.VolumeHistory, error) {
	saved, err := mb.Load()
	if err != nil {
		return nil, err
	}
	var all []reconcile.VolumeHistory
	for _, vol := range mb.part.Volumes {
		l, err := mb.opts.Pools.Of(vol.StorageClass).UseRecord(claimMade(mb.part, vol.Template))
		if err != nil {
			return nil, err
		}
		if l.Used && len(l.Beside) == 0 && mb.stillInit(saved) {
			l.Used = false // its content was left by the step that has not succeeded yet
		}
		all = append(all, reconcile.VolumeHistory{Template: vol.Template, Name: vol.Name(), Added: vol.Added, UseRecord: l})
	}
	return all, nil
}

// stillInit reports whether a once step was tried and has not succeeded yet.
func (mb *Member) stillInit(saved *SavedState) bool {
	return slices.ContainsFunc(mb.part.Template.Init, func(s spec.InitStep) bool { return s.Once && saved.Attempts[s.Name] > 0 })
}

// MarkUsed records in the member's volumes that its processes are about to use them.
func (mb *Member) MarkUsed() error {
	beside := mb.part.VolumeNames()
	slices.Sort(beside)
	for _, vol := range mb.part.Volumes {
		if err := mb.opts.Pools.Of(vol.StorageClass).Begin(claimMade(mb.part, vol.Template), beside); err != nil {
			return err
		}
	}
	return nil
}

// NoteDone durably records in each of the member's volumes that a once step has succeeded.
func (mb *Member) NoteDone(step string) error {
	for _, vol := range mb.part.Volumes {
		if err := mb.opts.Pools.Of(vol.StorageClass).OnceDone(claimMade(mb.part, vol.Template), step); err != nil {
			return err
		}
	}
	return nil
}
