package failoversim

import (
	"slices"
	"testing"
	"time"

	"supd/raftstore/state"
)

// databaseKinds describe the positions of the built-in databases.
var databaseKinds = map[string]setup{
	"PostgreSQL": {members: 3},
	"MariaDB":    {members: 3, volatile: true},
	"Redis":      {members: 3, volatile: true, history: "changes-with-each-restart"},
}

// cyclePower reboots the hosts of some members, and returns before the last primary has started again.
func (w *world) cyclePower(t *testing.T, ordinals ...int) {
	t.Helper()
	for _, ordinal := range ordinals {
		h, d := w.hostOf(ordinal), w.diskOf(ordinal)
		d.durable = len(d.data)
		w.powerOff(h)
		h.off = false
	}
	w.until(t, "the term has ended", func() bool { return w.record().Primary == nil })
}

// bootWithOlderCopy also takes the last acknowledged write from the primary's disk. No report has shown that write yet.
func (w *world) bootWithOlderCopy(t *testing.T, ordinals ...int) (original []int) {
	t.Helper()
	w.cyclePower(t, ordinals...)
	d := w.diskOf(w.record().Last)
	original, d.data = d.data, slices.Clone(d.data[:len(d.data)-1])
	return original
}

func (w *world) hasEvent(reason string) bool {
	return slices.ContainsFunc(slices.Collect(w.view().Events()), func(e *state.Event) bool { return e.Reason == reason })
}

func TestAReplicaWithMoreDataWinsAgainstAReturningPrimary(t *testing.T) {
	t.Parallel()
	for kind, s := range databaseKinds {
		t.Run(kind, func(t *testing.T) {
			w := withFloor(t, s)
			w.bootWithOlderCopy(t, 0)
			if gap := w.untilWrites(t); gap > 5*time.Second {
				t.Errorf("writes paused for %s, want at most 5s", gap)
			}
			w.wantPrimary(t, 1)
			w.until(t, "the old primary has rejoined", w.protected)
		})
	}
}

func TestAColdStartWaitsForThePositionsOfSlowerReplicas(t *testing.T) {
	t.Parallel()
	w := withFloor(t, databaseKinds["PostgreSQL"])
	w.bootWithOlderCopy(t, 0, 1, 2)
	w.diskOf(1).recovering, w.diskOf(2).recovering = true, true
	w.wait(t, 8*time.Second)

	w.endFaults()
	w.untilWrites(t)
	w.wantPrimary(t, 1)
}

func TestAPrimaryOnAnOlderCopyReturnsWithItsOriginalDisk(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"MariaDB", "Redis"} { // their restarted replicas may lack commits too
		t.Run(kind, func(t *testing.T) {
			w := withFloor(t, databaseKinds[kind])
			older := slices.Clone(w.diskOf(0).data)
			w.wait(t, 12*time.Second)
			original := w.bootWithOlderCopy(t, 0, 1, 2)
			w.diskOf(0).data = older
			w.wantAdvice(t, "put the original back")

			h := w.hostOf(0)
			w.powerOff(h)
			h.off, w.diskOf(0).data = false, original
			w.untilWrites(t)
			w.wantPrimary(t, 0)
		})
	}
}

func TestAReturningPrimaryThatReportsNoPosition(t *testing.T) {
	t.Parallel()
	for kind, primary := range map[string]int{"PostgreSQL": 1, "MariaDB": 0} {
		w := withFloor(t, databaseKinds[kind])
		w.cyclePower(t, 0, 1, 2)
		w.diskOf(0).failsDetach = true

		w.untilWrites(t)
		w.wantPrimary(t, primary)
		if warned := w.hasEvent("PositionUnknown"); warned != (primary == 0) {
			t.Errorf("%s: got a warning: %t, with the primary %d", kind, warned, primary)
		}
	}
}

func TestAnHonestColdStartKeepsItsPrimary(t *testing.T) {
	t.Parallel()
	for kind, s := range databaseKinds {
		w := withFloor(t, s)
		w.cyclePower(t, 0, 1, 2)
		w.hostOf(2).off = true

		if gap := w.untilWrites(t); gap > 4*time.Second {
			t.Errorf("%s: writes paused for %s, want at most 4s", kind, gap)
		}
		w.wantPrimary(t, 0)
	}
}
