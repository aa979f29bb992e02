package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"supd/supervisor/keeper"
	"supd/supervisor/sys/boottime"
	"supd/supervisor/test/powertest"
)

// TestPowerChild makes a keeper's changes in random order: it abandons epochs, writes records and exec records, and
// removes records.
func TestPowerChild(t *testing.T) {
	dir, say := powertest.Child(t)
	k := &Keeper{files: files{filepath.Join(dir, "keeper")}}
	if err := errors.Join(k.files.make(), k.files.syncDirs()); err != nil {
		t.Fatal(err)
	}
	var err error
	boot := dir // each simulated boot mounts the disk at another path, while a kill -9 keeps the path
	if k.journal, err = openJournal(k.files, boot, neverSuperseded, slog.New(slog.DiscardHandler)); err != nil {
		t.Fatal(err)
	}
	if _, err := k.files.recorded(); err != nil {
		t.Fatal(err)
	}
	var members sync.WaitGroup
	for i := range 3 {
		members.Go(func() { writeAtRandom(t, k, &member{name: fmt.Sprintf("default/web-%d", i)}, say) })
	}
	members.Wait()
}

func writeAtRandom(t *testing.T, k *Keeper, m *member, say func(string, ...any)) {
	for range 20 {
		p := key{m.name, "main"}
		epoch := uint64(boottime.Now()) // epochs grow across runs of the child too
		var err error
		switch rand.IntN(5) {
		case 0:
			was, rerr := k.files.readEpoch(m.name)
			if epoch = max(epoch, was); rerr == nil {
				err = m.saveGivenUp(k, epoch)
			}
			say("floor %s %d", m.name, epoch)
		case 1:
			say("begin %s 0", m.name)
			err = k.journal.put(k.files.record(p), &record{Version: recordVersion, Start: keeper.Start{Member: p.member, Process: p.process, Epoch: epoch}})
			say("record %s %d", m.name, epoch)
		case 2:
			err = writeInPlace(k.files.execRecord(p), &execRecord{Version: firstVersion, Message: strings.Repeat("x", rand.IntN(5000))})
		case 3:
			say("begin %s 0", m.name)
			err = k.journal.remove(k.files.record(p))
			say("record %s 0", m.name)
		case 4:
			err = k.journal.checkpoint()
		}
		if err != nil {
			t.Error(err)
			return
		}
	}
}

// After a power cut, no abandoned epoch is forgotten, and each record is either the last one written or the one in
// progress.
func TestPowerCut(t *testing.T) {
	t.Parallel()
	powertest.Lives(t, powertest.Life{
		Child: "TestPowerChild", Cuts: 400, PerLife: 50, KillWithin: 300,
		Check: func(dir string, said []string) error {
			f := files{filepath.Join(dir, "keeper")}
			floors, records, open := map[string]uint64{}, map[string]uint64{}, map[string]bool{}
			for _, line := range said {
				var what, m string
				var epoch uint64
				if n, err := fmt.Sscan(line, &what, &m, &epoch); n == 0 { // some lines have fewer words
					panic("line of the program under test: " + err.Error())
				}
				switch what {
				case "floor":
					floors[m] = epoch
				case "record":
					records[m], open[m] = epoch, false
				case "begin":
					open[m] = true
				}
			}
			if err := f.make(); err != nil {
				return err
			}
			if _, err := openJournal(f, "the next boot", neverSuperseded, slog.New(slog.DiscardHandler)); err != nil {
				return err
			}
			if _, err := f.recorded(); err != nil {
				return err
			}
			for m, epoch := range floors {
				if got, err := f.readEpoch(m); err != nil || got < epoch {
					return fmt.Errorf("%s: got abandoned epoch %d, want at least %d: %v", m, got, epoch, err)
				}
			}
			for m, epoch := range records {
				r, err := f.readRecord(key{m, "main"})
				if errors.Is(err, fs.ErrNotExist) {
					err = nil
				}
				if err != nil || (!open[m] && r.Start.Epoch != epoch) {
					return fmt.Errorf("%s: got a record of epoch %d, want %d: %v", m, r.Start.Epoch, epoch, err)
				}
			}
			return nil
		},
	})
}
