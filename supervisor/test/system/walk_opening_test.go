package system

import (
	"errors"
	"slices"
	"time"

	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// walkOpening begins a short walk, whose few steps would otherwise miss these actions. The picks choose two members of the
// set with volumes, and no cancellation. So the restore returns one member to its earlier node, and one from a rebuild.
var walkOpening = []walkAction{{"snapshot-volumes", 0}, {"move", 2}, {"rebuild", 4}, {"restore-volumes", 0}, {"move-retained", 0}}

// open performs the actions of walkOpening and a backup, without a failure. It repeats each until it has succeeded,
// because a command is refused while a member is not steady.
func (w *walk) open() {
	for _, d := range walkOpening {
		w.t.Logf("opening: %v", d)
		before := w.users.volumes(1, func(*spec.Volume) bool { return true })
		isNew := func(v *spec.Volume) bool {
			return slices.Contains([]string{spec.VolumeBound, spec.VolumeSnapshot}, v.Status.Phase) && !hasVolume(before, v)
		}
		w.must(d.do, waittest.Retry(walkHeal, func() error {
			w.users.do(d, 1, 0)
			w.must(d.do, w.heal())
			if w.t.Failed() || len(w.users.volumes(1, isNew)) > 0 {
				return nil
			}
			<-time.After(time.Second)
			return errors.New("the action has produced no new directory")
		}))
	}
	w.users.backingUp = true
	w.checkBackups()
}
