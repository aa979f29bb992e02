package sim

import (
	"slices"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// These sequences are too long for a random walk to reach reliably. The checker judges them like any walk.

// populated returns a world without faults in which the set a has two members.
func populated(t *testing.T, m Machine) *World {
	t.Helper()
	for seed := uint64(1); ; seed++ {
		w := NewWorld(seed, m)
		if len(w.hosts) < 3 {
			continue
		}
		w.enableCopies()
		if !w.populate() {
			t.Fatal(w.check.broken)
		}
		w.endFaults()
		return w
	}
}

// perform sends each command, and gives the cluster time to carry it out.
func (w *World) perform(t *testing.T, commands ...state.Command) {
	t.Helper()
	for _, c := range commands {
		before := w.check.accepted[name(c)]
		w.submit(c)
		w.pass(30 * time.Second)
		if w.check.broken == nil && w.check.accepted[name(c)] == before {
			t.Fatalf("%s %+v was not accepted", name(c), brief(c))
		}
	}
}

func (w *World) pass(d time.Duration) {
	for end := w.now + d; w.now < end && w.check.broken == nil; {
		w.turn()
	}
}

// wantViolation checks which property was broken first. "" stands for none.
func (w *World) wantViolation(t *testing.T, property string) {
	t.Helper()
	if got := w.check.broken; (got == nil && property != "") || (got != nil && got.Property != property) {
		t.Errorf("got the violation %v, want %q", got, property)
	}
}

func scaleA(replicas int) state.Command {
	return &state.ScaleSet{Namespace: namespace, Name: "a", Replicas: replicas}
}

func releaseForADay(name string) state.Command {
	return &state.ReleaseVolume{Namespace: namespace, Name: name, At: birth.Add(24 * time.Hour)}
}

// setAsideAndBack gives a-1 a new data directory, and returns the name under which the old one is retained.
func (w *World) setAsideAndBack(t *testing.T) string {
	t.Helper()
	older := w.check.ref.Volume(namespace, "data-a-1").AsideName()
	w.perform(t, scaleA(1), releaseForADay("data-a-1"), scaleA(2), &state.UndoRelease{Namespace: namespace, Name: older})
	return older
}

func TestARestoreThatMatchesRecordsByNameIsFound(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	byName := plant{apply: editing(func(c *state.RegisterNode) {
		c.Node.Level.Fields = state.FirstFields + slices.Index(state.Fields(), "BeginRestore resize")
	})}
	for property, machine := range map[string]Machine{"": real(), "records": byName.machine()} {
		w := populated(t, machine)
		w.setAsideAndBack(t)
		w.save()
		w.perform(t, scaleA(1), releaseForADay("data-a-1"), scaleA(2))

		restore := w.restore().(*state.RestoreCluster)
		restore.IfIncarnation = w.check.incarnation
		w.perform(t, restore)
		w.wantViolation(t, property)
	}
}

func TestANodeThatRemovesADirectoryInUseIsFound(t *testing.T) {
	t.Parallel()
	for property, planted := range map[string]bool{"": false, "in use": true} {
		w := populated(t, real())
		w.planted.IgnoresLocks = planted
		vol := w.check.ref.Volume(namespace, "data-a-1")
		h := w.hosts[slices.IndexFunc(w.hosts, func(h *host) bool { return h.name == vol.Node })]

		h.cut = true
		w.pass(time.Minute)
		w.perform(t, &state.AbandonVolume{Namespace: namespace, Name: vol.Name()}, &state.ReleaseVolume{Namespace: namespace, Name: vol.AsideName()})
		h.cut = false
		w.pass(time.Minute)
		w.wantViolation(t, property)
	}
}

func TestARetainedVolumeIsAdopted(t *testing.T) {
	t.Parallel()
	w := populated(t, real())
	older := w.setAsideAndBack(t)
	w.perform(t, &state.AdoptVolume{Namespace: namespace, Name: older, Together: true})
	w.wantViolation(t, "")
	if got := w.check.ref.Volume(namespace, "data-a-1"); got.AsideName() != older || got.Phase != spec.VolumeBound || !w.check.arrived() {
		t.Errorf("a-1 has the volume %+v, want it to run on %s. %s", got, older, w.check.missing())
	}
}

func TestARestoreResizesItsSet(t *testing.T) {
	t.Parallel()
	w := populated(t, real())
	stop, start := &state.SetStopped{Namespace: namespace, Set: "a", Stopped: true}, &state.SetStopped{Namespace: namespace, Set: "a"}
	w.perform(t, stop, &state.BeginSnapshot{Namespace: namespace, Set: "a", Name: "two", Operation: w.uid("op")}, start)
	for _, replicas := range []int{3, 1, 0} {
		restore := &state.BeginRestore{Namespace: namespace, Set: "a", Snapshot: "two", Operation: w.uid("op"), Resize: true}
		w.perform(t, scaleA(4), scaleA(replicas), stop, restore, start)
		w.wantViolation(t, "")
		if size := w.check.ref.SetSize(namespace, "a"); size != 2 || !w.check.arrived() {
			t.Fatalf("after a restore at %d replicas, the set has %d members, want 2 healthy ones. %s", replicas, size, w.check.missing())
		}
	}
}
