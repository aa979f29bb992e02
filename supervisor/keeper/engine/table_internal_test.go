package engine

import (
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/launch"
	"supd/supervisor/keeper/network"
)

// A client that merges the changes has the whole table, however far it falls behind.
func TestTableChanges(t *testing.T) {
	t.Parallel()
	seed := rand.Uint64()
	t.Log("seed", seed)
	r, tab := rand.New(rand.NewPCG(seed, 0)), newTable(time.Now())
	var have keeper.Table
	for round := range 300 {
		steps, lost := r.IntN(4), round%100 == 0
		if lost {
			steps = 4 * keptVersions
		}
		for range steps {
			k := key{"default/web-" + strconv.Itoa(r.IntN(20)), "p" + strconv.Itoa(r.IntN(2))}
			s := keeper.Status{Member: k.member, Process: k.process, Epoch: r.Uint64()}
			[]func(){func() { tab.set(k, s) }, func() { tab.replace(k, s) }, func() { tab.remove(k) }}[r.IntN(3)]()
		}
		part, _ := tab.after(have.Version, true)
		if part == nil {
			continue
		}
		if lost != (len(part.Only) == 0) {
			t.Fatalf("after %d changes: got Only %v, want it empty exactly when the client is too far behind", steps, part.Only)
		}
		kept := slices.DeleteFunc(have.Processes, func(s keeper.Status) bool { return lost || slices.Contains(part.Only, s.Member) })
		have = keeper.Table{Version: part.Version, Processes: append(kept, part.Processes...)}
		whole, _ := tab.after(0, false)
		if len(whole.Processes) != len(have.Processes) || slices.ContainsFunc(whole.Processes, func(s keeper.Status) bool { return !slices.Contains(have.Processes, s) }) {
			t.Fatalf("round %d: the client has\n%v, the keeper\n%v", round, have.Processes, whole.Processes)
		}
	}
}

func TestTableShowsNetworkFaults(t *testing.T) {
	t.Parallel()
	tab := newTable(time.Now())
	for _, member := range []string{"default/web-0", "default/web-1"} {
		tab.set(key{member, "main"}, keeper.Status{Member: member, Process: "main"})
	}
	before, _ := tab.after(0, false)
	fault := network.Fault{Cause: "broken", Command: "fix", Members: []string{"default/web-1"}}
	tab.setFaults([]network.Fault{fault})
	got, _ := tab.after(before.Version, true)
	if got == nil || len(got.Processes) != 2 || got.Processes[0].Unreachable != "" || got.Processes[1].Unreachable != fault.String() ||
		!slices.Equal(got.NetworkFaults, []string{fault.String()}) || len(got.FaultDetails) != 1 || got.FaultDetails[0].Command != fault.Command {
		t.Fatalf("got %+v, want the fault on default/web-1 only", got)
	}
	tab.setFaults(nil)
	if got, _ = tab.after(got.Version, true); got == nil || len(got.Processes) != 2 || got.Processes[1].Unreachable != "" || got.NetworkFaults != nil {
		t.Errorf("after the repair: got %+v, want no fault", got)
	}
}

func TestTableShowsALogGuardThatCannotStart(t *testing.T) {
	t.Parallel()
	tab := newTable(time.Now())
	before, _ := tab.after(0, false)
	o := Options{CgroupRoot: os.DevNull, Logger: slog.New(slog.DiscardHandler)} // no cgroup can be created below a file
	newLogGuardLink(o, &launch.Launcher{}, func(func()) {}, tab.setOwnFault).ensure()
	got, _ := tab.after(before.Version, true)
	if got == nil || !strings.Contains(got.Fault, "cannot start its log guard") {
		t.Fatalf("got %+v, want a fault about the log guard", got)
	}
	tab.setOwnFault("")
	if got, _ = tab.after(got.Version, true); got == nil || got.Fault != "" {
		t.Errorf("once the log guard runs: got %+v, want no fault", got)
	}
}
