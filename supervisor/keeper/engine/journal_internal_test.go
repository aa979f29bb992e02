package engine

import (
	"errors"
	"io"
	"log/slog"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

func TestJournal(t *testing.T) {
	t.Parallel()
	const member = "default/web-0"
	epoch := func(n uint64) *giveUp { return &giveUp{Version: firstVersion, Member: member, Epoch: n} }
	lose := func(j *journal) error { return os.WriteFile(j.files.epoch(member), nil, modePrivate) }
	for name, c := range map[string]struct {
		then func(j *journal) error // runs after epoch 7 was abandoned
		want uint64                 // the abandoned epoch after the next boot
	}{
		"the file loses its content": {lose, 7},
		"the journal ends in half a line": {func(j *journal) error {
			c, err := changeOf(j.boot, j.files.epoch(member), epoch(8))
			return errors.Join(err, writeAndSync(j.files.journal(), os.O_APPEND, c.appendTo(nil)[:70]), lose(j))
		}, 7},
		"a keeper without a journal abandons a later epoch": {func(j *journal) error { return writeInPlace(j.files.epoch(member), epoch(9)) }, 9},
		"the journal is removed and recreated": {func(j *journal) error {
			return errors.Join(os.Remove(j.files.journal()), j.put(j.files.epoch(member), epoch(8)), j.put(j.files.epoch(member), epoch(9)), lose(j))
		}, 9},
		"a failed sync loses the content": {func(j *journal) error {
			j.syncFailed = true
			return errors.Join(lose(j), j.checkpoint())
		}, 7},
		"a power cut interrupts a checkpoint": {func(j *journal) error {
			old, err := os.OpenFile(j.files.journal(), os.O_RDWR, 0)
			if err != nil {
				return err
			}
			defer old.Close()
			first, err := io.ReadAll(old)
			err = errors.Join(err, j.remove(j.files.epoch(member)), j.checkpoint())
			_, werr := old.WriteAt(first, 0) // the old content that is still on the disk
			return errors.Join(err, werr)
		}, 0},
		"a superseded keeper exits": {func(j *journal) error {
			j.superseded = func() bool { return true }
			if err := j.checkpoint(); !errors.Is(err, errSuperseded) {
				return errors.Join(errors.New("the checkpoint of a superseded keeper was not refused"), err)
			}
			return lose(j)
		}, 7},
		"a removal on a full disk is not undone": {func(j *journal) error {
			j.broken = unix.ENOSPC
			return j.remove(j.files.epoch(member))
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := files{t.TempDir()}
			j, err := openJournal(f, "first", neverSuperseded, slog.New(slog.DiscardHandler))
			if err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(f.make(), j.checkpoint(), j.put(f.epoch(member), epoch(7)), c.then(j)); err != nil {
				t.Fatal(err)
			}
			if _, err := openJournal(f, "second", neverSuperseded, slog.New(slog.DiscardHandler)); err != nil {
				t.Fatal(err)
			}
			if got, err := f.readEpoch(member); got != c.want || err != nil {
				t.Errorf("got abandoned epoch %d, want %d: %v", got, c.want, err)
			}
		})
	}
}

func neverSuperseded() bool { return false }
