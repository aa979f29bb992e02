package volumes_test

import (
	"errors"
	"os"
	"strconv"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"supd/supervisor/spec"
	"supd/volumes"
)

// withClaimOf returns a function that gives a volume its present claim back, as a clone of its disk would.
func withClaimOf(t *testing.T, dir volumes.Dir) (restore func()) {
	t.Helper()
	saved, err := os.ReadFile(dir.VolumeDir + "/claim")
	must(t, err)
	return func() { must(t, os.WriteFile(dir.VolumeDir+"/claim", saved, 0o644)) }
}

func wantOutdated(t *testing.T, p *volumes.Pool, c volumes.Claim) {
	t.Helper()
	_, ensureErr := p.Ensure(t.Context(), c)
	_, copyErr := p.Inspect(t.Context(), c)
	if !errors.Is(ensureErr, volumes.ErrOutdated) || !errors.Is(copyErr, volumes.ErrOutdated) {
		t.Fatalf("a start got %v and a copy got %v, want both to refuse the directory as outdated", ensureErr, copyErr)
	}
}

func TestACloneFromTheLastRunStaysOutdatedUntilItIsAccepted(t *testing.T) {
	t.Parallel()
	p, c := openClasses(t, classHost(t, t.TempDir())).Of(""), sample
	withRow(t, p)
	dir := ensure(t, p, c)
	mountClone := withClaimOf(t, dir)
	if isMarked, err := p.End(c, 3, true); !isMarked || err != nil {
		t.Fatalf("End = %t, %v, want a mark", isMarked, err)
	}
	c.Run = spec.RunMark{Epoch: 3, Ended: true}
	ensure(t, p, c)

	// Each new daemon ends the epoch again.
	mountClone()
	if isMarked, err := p.End(c, 3, false); isMarked || err != nil {
		t.Fatalf("End = %t, %v, want no mark on the clone", isMarked, err)
	}
	wantOutdated(t, p, c)

	write(t, dir.VolumeDir+"/accept", "")
	ensure(t, p, c)
	ensure(t, p, c)

	// An acceptance that the next start does not need admits no later clone.
	write(t, dir.VolumeDir+"/accept", "")
	must(t, p.Take(c, 4, "n1"))
	c.Run = spec.RunMark{Epoch: 4}
	mountClone()
	wantOutdated(t, p, c)
}

func TestAShutdownMarksAllVolumesOfTheRunningMembers(t *testing.T) {
	t.Parallel()
	root := classHost(t, t.TempDir())
	pools := openClasses(t, root, "fast")
	locked, stopped := sample, claim(1, "bbbbbbbb")
	beside := inClass("fast", claim(0, "cccccccc"))
	beside.Template, beside.Name = "log", "log-web-0"

	claims := []volumes.Claim{locked, beside, stopped}
	for _, c := range claims {
		must(t, runOn(t.Context(), pools.For(c), c, 3))
	}
	lock, err := os.Create(ensure(t, pools.For(locked), locked).Lock("main"))
	must(t, err)
	must(t, unix.Flock(int(lock.Fd()), unix.LOCK_EX))
	must(t, openClasses(t, root, "fast").BeginStop("")) // as another process beside the daemon

	// The disk is cloned while the servers are shutting down.
	var mountClones []func()
	for _, c := range claims {
		mountClones = append(mountClones, withClaimOf(t, ensure(t, pools.For(c), c)))
	}
	must(t, errors.Join(unix.Flock(int(lock.Fd()), unix.LOCK_UN), lock.Close()))
	must(t, openClasses(t, root, "fast").FinishStop(""))

	ensure(t, pools.For(beside), beside)
	for _, mountClone := range mountClones {
		mountClone()
	}
	wantOutdated(t, pools.For(locked), locked)

	// The marks outlast another shutdown.
	must(t, errors.Join(pools.FinishStop(""), pools.BeginStop(""), pools.FinishStop("")))
	pools = openClasses(t, root, "fast")
	wantOutdated(t, pools.For(locked), locked)
	wantOutdated(t, pools.For(beside), beside)
	ensure(t, pools.For(stopped), stopped)
}

func TestTwoProcessesLoseNoChangeOfAClaim(t *testing.T) {
	t.Parallel()
	const steps = 20
	root := classHost(t, t.TempDir())
	daemon, other := openClasses(t, root).Of(""), openClasses(t, root).Of("")
	ensure(t, daemon, sample)

	var wg sync.WaitGroup
	for i := range steps {
		p := []*volumes.Pool{daemon, other}[i%2]
		wg.Go(func() {
			if err := p.OnceDone(sample, strconv.Itoa(i)); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if got, err := daemon.UseRecord(sample); len(got.Once) != steps || err != nil {
		t.Errorf("got the steps %q (%v), want all %d", got.Once, err, steps)
	}
}
