package sim

import (
	"flag"
	"maps"
	"os"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	miekg "github.com/miekg/dns"

	"supd/netid/dns"
	"supd/raftstore/state"
	"supd/supervisor/test/waittest"
)

var seedFlag = flag.Uint64("seed", 0, "walk this seed only")

const (
	walkSteps = 240
	longSeeds = 200 // enough to reach every command
)

// real is the machine as it ships, with the answers of its DNS server.
func real() Machine {
	m := Real()
	m.Resolve = func(v *state.View, name string) (ips []string) {
		r, _ := dns.Answer(v, miekg.Question{Name: name + ".", Qtype: miekg.TypeA, Qclass: miekg.ClassINET})
		for _, rr := range r.Answer {
			if a, ok := rr.(*miekg.A); ok {
				ips = append(ips, a.A.String())
			}
		}
		return ips
	}
	return m
}

// TestWalk checks the properties of random walks. SUPD_SIM_SEEDS sets how many.
func TestWalk(t *testing.T) {
	t.Parallel()
	walkSeeds(t, waittest.Rounds(4, 20))
}

func TestLongSimulationOfRareSequences(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	for _, c := range []struct {
		name        string
		seed        uint64
		isReachedBy scenario
	}{
		{"a reload follows a crash on the new revision", 2246, reloadsAfterCrash},
		{"an unchanged definition follows a pause", 46, reappliesWhilePaused},
		{"a volume is abandoned while an adoption is waiting", 2647, abandonsDuringAdoption},
		{"a lower member is being removed when higher ones become surplus", 3384, outlastsRemovalOfLowerMember},
		{"two missing volumes are abandoned one after the other", 3551, abandonsSecondMissingVolume},
		{"a scale-up comes too late for a member whose onLeave hook has failed", 2614, retriesLeaveOfWantedMember},
		{"an undelete cancels a scale-down", 1779, undeletesSurplusMembers},
	} {
		t.Run(c.name, func(t *testing.T) {
			playPinned(t, worldOf(t, c.seed), func(w *World) *Violation { return w.Walk(walkSteps) }, c.isReachedBy)
		})
	}
}

// TestLongSimulation also checks that the walks reach every command.
func TestLongSimulation(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	walkSeeds(t, longSeeds)
}

func walkSeeds(t *testing.T, seeds int) {
	if *seedFlag != 0 {
		if v := worldOf(t, *seedFlag).Walk(walkSteps); v != nil {
			t.Fatal(v)
		}
		return
	}
	seeds = seedCount(t, seeds)
	var next atomic.Uint64
	var wg sync.WaitGroup
	var mu sync.Mutex
	reached := map[string]int{} // guarded by mu
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for seed := next.Add(1); seed <= uint64(seeds); seed = next.Add(1) {
				w := worldOf(t, seed)
				if v := w.Walk(walkSteps); v != nil {
					t.Errorf("seed %d: %v", seed, v)
				}
				mu.Lock()
				for k, n := range w.check.accepted {
					reached[k] += n
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	if seeds < longSeeds {
		return
	}

	// Only a working member is reloaded, and few members work amid that many faults. The walks with mistakes have fewer.
	for seed := range uint64(longSeeds / 10) {
		w := NewWorld(seed+1, Real())
		if v := w.Mistakes(); v != nil {
			t.Errorf("seed %d with mistakes: %v", seed+1, v)
		}
		undo := name(&state.UndoReload{})
		reached[undo] += w.check.accepted[undo]
	}

	for _, k := range slices.Sorted(maps.Keys(reached)) {
		t.Logf("%7d %s", reached[k], k)
	}
	for _, c := range state.Commands() {
		switch c.(type) {
		case *state.PutService:
			// The walks of package failoversim have services.
		case *state.DeleteService, *state.PutProgram, *state.DeleteProgram,
			*state.AddJoinToken, *state.RevokeJoinToken, *state.AdmitNode, *state.PutAccount, *state.RevokeAccount,
			*state.RemoveNode, *state.NoteCA, *state.RotateGossipKey, *state.NoteTransfer:
			// No property of the walks depends on these commands.
		case *state.EvictNode, *state.BeginRotation, *state.AdvanceRotation:
			// The walks have no credentials. The planner treats an evicted node like one that is cut off.
		case *state.PutNamespace, *state.DeleteNamespace, *state.SetRestricted:
			// The walks have no accounts, and no rules for them.
		case *state.StartElection, *state.Promote, *state.SetReplication, *state.ChooseOrigin, *state.RequestPrimary:
			// Package failoversim has the walks of sets with failover.
		case *state.UpgradeDatabase:
			// Package failoversim has the walks of upgrades.
		case *state.PutWebhook, *state.DeleteWebhook, *state.AddNotice, *state.NoteDelivery:
			// The walks have no sender, and the planner reads no webhook. The failover walk of package system checks the messages.
		case *state.LabelSet:
			// The walks do not select by labels.
		case *state.SetAddressPool:
			// The walks take addresses from the loopback plan, and the same code reserves those.
		default:
			if reached[name(c)] == 0 {
				t.Errorf("no walk had %s accepted, want the walks to reach every command", name(c))
			}
		}
	}
}

// seedCount returns the value of SUPD_SIM_SEEDS, or else usual.
func seedCount(t *testing.T, usual int) int {
	t.Helper()
	text := os.Getenv("SUPD_SIM_SEEDS")
	if text == "" {
		return usual
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		t.Fatalf("SUPD_SIM_SEEDS=%q: %v", text, err)
	}
	return n
}
