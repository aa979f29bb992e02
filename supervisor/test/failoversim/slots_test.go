package failoversim

import (
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
)

// lackingSlots returns a set of three in which these replicas are still copying a replication slot.
func lackingSlots(t *testing.T, ordinals ...int) *world {
	t.Helper()
	w := formed(t, setup{members: 3})
	for _, ordinal := range ordinals {
		w.hostOf(ordinal).database().found.Notice = state.NoticeSlotsPending
	}
	w.wait(t, 3*time.Second)
	return w
}

func (w *world) wantHeldForSlots(t *testing.T) {
	t.Helper()
	w.wait(t, 30*time.Second)
	w.wantPrimary(t, 0)
	if why := w.assess().WhyNoSuccessor; !strings.Contains(why, "db-1 has no usable copy") {
		t.Fatalf("got the objection %q, want the slot that db-1 lacks: %s", why, w.describe())
	}
}

func (w *world) wantSuccessor(t *testing.T, ordinal int) {
	t.Helper()
	w.until(t, "a replica has taken over", func() bool { return w.record().Last != 0 })
	if got := w.record().Last; got != ordinal {
		t.Errorf("got the primary db-%d, want db-%d: %s", got, ordinal, w.describe())
	}
}

func TestADrainWaitsForAReplicaThatHasTheSlots(t *testing.T) {
	t.Parallel()
	w := lackingSlots(t, 1, 2)
	w.must(t, &state.DrainNode{Name: w.hostOf(0).name})
	w.wantHeldForSlots(t)

	w.hostOf(2).database().found.Notice = ""
	w.wantSuccessor(t, 2)
}

func TestASwitchoverWaitsUntilItsTargetHasTheSlots(t *testing.T) {
	t.Parallel()
	w := lackingSlots(t, 1)
	if err := w.request(state.PrimaryRequest{To: new(1), Switchover: true}); err != nil {
		t.Fatal(err)
	}
	w.wantHeldForSlots(t)

	w.hostOf(1).database().found.Notice = ""
	w.wantSuccessor(t, 1)
}

func TestAFailoverPrefersAReplicaThatHasTheSlots(t *testing.T) {
	t.Parallel()
	w := lackingSlots(t, 1)
	w.powerOff(w.hostOf(0))
	w.wantSuccessor(t, 2)
}

func TestAnElectionWaitsWhileTheReplicaWithTheSlotsAppliesItsLog(t *testing.T) {
	t.Parallel()
	w := lackingSlots(t, 1)
	holder := w.hostOf(2).database()
	holder.stall()
	w.wait(t, time.Second)
	w.powerOff(w.hostOf(0))
	w.until(t, "the election has begun", func() bool { return w.record().Primary == nil })

	w.wait(t, 3*time.Second)
	holder.stalled = false
	w.wantSuccessor(t, 2)
}

func TestMissingSlotsDoNotPreventAFailover(t *testing.T) {
	t.Parallel()
	w := lackingSlots(t, 1, 2)
	w.powerOff(w.hostOf(0))
	w.wantSuccessor(t, 1)
}

func TestSlotsOutweighADiskThatIsLowOnSpace(t *testing.T) {
	t.Parallel()
	for name, endTerm := range map[string]func(*testing.T, *world){
		"drain":    func(t *testing.T, w *world) { t.Helper(); w.must(t, &state.DrainNode{Name: w.hostOf(0).name}) },
		"failover": func(_ *testing.T, w *world) { w.powerOff(w.hostOf(0)) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := lackingSlots(t, 1)
			w.hostOf(2).low = true
			w.wait(t, 3*time.Second)

			endTerm(t, w)
			w.wantSuccessor(t, 2)
		})
	}
}
