package volumes_test

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"supd/supervisor/spec"
	"supd/supervisor/test/powertest"
	"supd/volumes"
)

// TestRunsPowerChild starts a member again and again. Each run ends with a stop, a shutdown or a crash. At random times,
// the child reports the records that a copy of the directory would have.
func TestRunsPowerChild(t *testing.T) {
	dir, say := powertest.Child(t)
	pools, c := powerPools(t, dir), inClass("fast", sample)
	p := pools.For(c)
	volume := ensure(t, p, c)
	found, _, err := p.Find(c)
	must(t, err)
	done := func(what string, epoch uint64) {
		say("%s %d", what, epoch)
		if rand.IntN(2) == 0 {
			records, err := json.Marshal(readRunRecords(t, volume))
			must(t, err)
			say("copy %x", records)
		}
	}

	for epoch := found.Epoch + 1; epoch <= found.Epoch+10; epoch++ {
		must(t, runOn(t.Context(), p, c, epoch))
		done("started", epoch)

		switch rand.IntN(3) {
		case 0:
			_, err := p.End(t.Context(), c, epoch, true)
			must(t, err)
			done("stopped", epoch)
		case 1:
			exit := holdLock(t, volume)
			say("shutting-down %d", epoch)
			must(t, pools.BeginStop(""))
			exit()
			must(t, pools.FinishStop(""))
			done("shut-down", epoch)
		}
	}
}

// runHistory is what the child has acknowledged.
type runHistory struct {
	logged spec.RunMark
	// older and current are the records of the latest copy that has missed a start or an end, and of one that has not.
	older, current runRecords
	// mayHaveEnded means that an unfinished shutdown may have outdated the current copy.
	mayHaveEnded bool
}

func rememberRuns(t *testing.T, said []string) (h runHistory) {
	for _, line := range said {
		what, arg, _ := strings.Cut(line, " ")
		switch what {
		case "copy":
			records, err := hex.DecodeString(arg)
			must(t, err)
			h.current = nil
			must(t, json.Unmarshal(records, &h.current))
			continue
		case "shutting-down":
			h.mayHaveEnded = true
			continue
		case "started", "stopped": // the log never learns of a shutdown
			mustScan(arg, &h.logged.Epoch)
			h.logged.Ended = what == "stopped"
		}

		h.mayHaveEnded = false
		if h.current != nil {
			h.older, h.current = h.current, nil
		}
	}
	return h
}

// check starts the member on the directory that a power cut has left, and then on each copy.
func (h runHistory) check(t *testing.T, dir string) error {
	p, c := powerPool(t, dir), inClass("fast", sample)
	c.Run, c.Made = h.logged, h.logged.Epoch > 0
	volume, err := p.Ensure(t.Context(), c)
	if err != nil {
		return fmt.Errorf("the member's own directory is refused: %w", err)
	}

	must(t, os.Rename(volume.VolumeDir, dir+"/original"))
	startOnCopy := func(records runRecords) error {
		must(t, os.RemoveAll(volume.VolumeDir))
		must(t, os.CopyFS(volume.VolumeDir, os.DirFS(dir+"/original")))
		records.restore(t, volume)

		// A new daemon first ends the epoch that it finds in the log.
		_, err := p.End(t.Context(), c, h.logged.Epoch, false)
		must(t, err)
		_, err = p.Ensure(t.Context(), c)
		return err
	}

	if h.older != nil {
		if err := startOnCopy(h.older); !errors.Is(err, volumes.ErrOutdated) {
			return fmt.Errorf("an older copy got %v, want a refusal. The log has %+v, and the copy has the records %q", err, h.logged, h.older)
		}
	}
	if h.current != nil && !h.mayHaveEnded {
		return startOnCopy(h.current)
	}
	return nil
}

// After a power cut at any point, a directory is refused if and only if it is a copy that has missed a start or an end.
func TestPowerCutWithOlderCopies(t *testing.T) {
	t.Parallel()
	powertest.Lives(t, powertest.Life{
		Child: "TestRunsPowerChild", Cuts: 600, PerLife: 50, KillWithin: 200,
		Check: func(dir string, said []string) error { return rememberRuns(t, said).check(t, dir) },
	})
}
