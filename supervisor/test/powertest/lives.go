package powertest

import (
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"supd/supervisor/test/waittest"
)

// Life is a program whose power is cut repeatedly.
type Life struct {
	// Child is the test that works on the disk, and Env is added to its environment.
	Child string
	Env   []string
	// Cuts is how many states are checked in total. make test checks a fifth, and SUPD_POWER_CUTS overrides both.
	// PerLife is how many are checked for one run.
	// The next run starts from one of them.
	Cuts, PerLife int
	// KillWithin is roughly the number of operations in a run. Half of the runs follow one that gets SIGKILL within that many.
	KillWithin int
	// Check examines the state that a cut has left below dir, and may write there. said is everything that was acknowledged,
	// including in earlier runs.
	Check func(dir string, said []string) error
}

// Lives runs l and prints the seed. SUPD_POWER_SEED repeats the cuts but not the program's operations, so a failing state
// can be kept (see keep).
func Lives(t *testing.T, l Life) {
	t.Helper()
	seed := uint64(number(t, "SUPD_POWER_SEED", int(time.Now().UnixNano()>>10)))
	cuts := number(t, "SUPD_POWER_CUTS", waittest.Rounds(l.Cuts/5, l.Cuts))
	t.Logf("SUPD_POWER_SEED=%d, %d cuts", seed, cuts)
	rng := rand.New(rand.NewPCG(seed, 0))

	var begin *Tree
	var before, next []string // acknowledged
	for life, done := 1, 0; done < cuts; life++ {
		d := Mount(t, begin)
		if rng.IntN(2) == 0 { // SIGKILL loses no data, but the next run must not assume that unsynced data is durable
			d.Kill(t, l.Child, 1+rng.IntN(l.KillWithin), l.Env...)
		}
		d.Run(t, l.Child, l.Env...)
		r := d.Record()
		d.unmount(t)

		most := l.PerLife
		if life == 1 {
			most = max(most, cuts/2)
		}
		for n := 0; n < most && done < cuts; n++ {
			at := rng.IntN(r.Len() + 1)
			if life == 1 { // the initial creation has few operations and many ways to fail, so cut after each
				at = 1 + n%min(r.Len(), making)
			}
			tree := r.Cut(at, rng.Uint64())
			said := append(before[:len(before):len(before)], r.Said(at)...)
			if err := l.look(t, tree, said); err != nil {
				t.Fatalf("life %d, %v, after %d acknowledged: %v", life, tree, len(said), err)
			}
			done++
			begin, next = tree, said
		}
		before = next
	}
}

// making is how many operations at the beginning are cut one by one.
const making = 100

// look writes a tree and checks it.
func (l Life) look(t *testing.T, tree *Tree, said []string) error {
	t.Helper()
	dir, err := os.MkdirTemp(memory(), "supd-power-")
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	}()
	if err := tree.Write(dir); err != nil {
		t.Fatal(err)
	}
	if err := l.Check(dir, said); err != nil {
		keep(t, tree)
		return err
	}
	return nil
}

// memory returns the directory in which states are checked. It prefers RAM, because syncs do not matter there.
func memory() string {
	if info, err := os.Stat("/dev/shm"); err == nil && info.IsDir() {
		return "/dev/shm"
	}
	return ""
}

// keep saves a failing state for debugging, in the directory that SUPD_POWER_KEEP names, if it is set.
func keep(t *testing.T, tree *Tree) {
	t.Helper()
	at := os.Getenv("SUPD_POWER_KEEP")
	if at == "" {
		return
	}
	dir, err := os.MkdirTemp(at, "cut-")
	if err == nil {
		err = tree.Write(dir)
	}
	t.Logf("the failing state is kept in %s (%v)", dir, err)
}
