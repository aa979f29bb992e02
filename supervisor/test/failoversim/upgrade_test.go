package failoversim

import (
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/ideal"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// stepUpgrade does what supctl upgrade-database would do next. The conversion makes the data of all other members unusable.
func (w *world) stepUpgrade(to int) {
	s := w.set()
	if s.Upgrade == nil || (s.Upgrade.In(spec.UpgradeFinished) && s.Upgrade.To < to) {
		w.attempt(&state.UpgradeDatabase{
			Namespace: ns, Set: name, Phase: spec.UpgradePreparing, Operation: w.uid(), From: to - 1, To: to, IfGeneration: s.Meta.Generation,
		})
		return
	}
	enter := func(phase string) {
		w.attempt(&state.UpgradeDatabase{Namespace: ns, Set: name, Phase: phase, Operation: s.Upgrade.Operation})
	}

	switch s.Upgrade.Phase {
	case spec.UpgradePreparing:
		w.attempt(&state.BeginSnapshot{Namespace: ns, Set: name, Name: s.Upgrade.Snapshot, Operation: w.uid()})
		w.reportCopies()
		enter(spec.UpgradeConverting)
	case spec.UpgradeConverting:
		for _, d := range w.disks {
			d.broken = d != w.diskOf(s.Upgrade.Ordinals[0])
		}
		enter(spec.UpgradeStarting)
	case spec.UpgradeStarting:
		if w.protected() {
			enter(spec.UpgradeFinished)
		}
	}
}

func (w *world) reportCopies() {
	op := w.view().SetCopyOf(ns, name)
	if op == nil {
		return
	}
	for _, vol := range op.Copies {
		if event, due := ideal.CopyEvent(w.view(), vol, "/snapshot"); due && w.hostOf(vol.Ordinal).connected() {
			w.attempt(ideal.Report(w.view().Node(vol.Node), event))
		}
	}
}

// disturbUpgrade injects a fault, repairs all faults, or acts as another user.
func (w *world) disturbUpgrade() {
	h := w.hosts[w.rand.IntN(len(w.hosts))]
	switch w.rand.IntN(40) {
	case 0:
		w.powerOff(h)
	case 1:
		h.cut = true
	case 2:
		w.crash(h)
	case 3:
		w.attempt(&state.SetStopped{Namespace: ns, Set: name})
	case 4:
		w.attempt(&state.RequestPrimary{Namespace: ns, Set: name, PrimaryRequest: state.PrimaryRequest{Switchover: w.chance(0.5)}})
	case 5, 6, 7:
		w.endFaults()
	}
}

// followAdvice starts a set that was stopped during an election, and repeats the rebuilds that a fault has cancelled.
func (w *world) followAdvice() {
	w.attempt(&state.SetStopped{Namespace: ns, Set: name})
	for _, m := range w.view().SetMembers(ns, name) {
		if m.LastMove != nil && m.LastMove.Cancelled && m.Report().NeedsRebuild {
			w.attempt(&state.BeginMove{Namespace: ns, Set: name, Ordinal: m.Ordinal, Operation: w.uid(), To: m.Node, Rebuild: true, Limits: m.LastMove.Move.Limits})
		}
	}
}

// The second upgrade must rebuild the replicas although the volumes from their first rebuild have not been released.
func TestUpgradesSurviveFaultsAndNeverPromoteOldData(t *testing.T) {
	t.Parallel()
	for seed := range uint64(waittest.Seeds(30)) {
		w := newWorld(t, seed, "", setup{members: 1 + int(seed%3)})
		w.until(t, "the set is protected", w.protected)

		for _, to := range []int{16, 17} {
			finished := func() bool { return w.set().Upgrade.In(spec.UpgradeFinished) && w.set().Upgrade.To == to }
			for i := 0; !finished(); i++ {
				switch {
				case i < 100:
					w.disturbUpgrade()
				case i%100 == 0:
					w.endFaults()
					w.followAdvice()
				}
				w.stepUpgrade(to)
				w.round(time.Second)

				if primary := w.view().PrimaryOf(w.set()); primary != nil && w.diskOf(primary.Ordinal).broken {
					w.violate("%s was promoted with the data of the old version", primary.Name())
				}
				if w.failure != "" || i > 500 {
					t.Fatalf("seed %d, version %d, upgrade %+v: %s\n%s", seed, to, w.set().Upgrade, w.failure, w.describe())
				}
			}
		}
		w.untilWrites(t)
	}
}
