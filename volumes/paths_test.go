package volumes_test

import (
	"os"
	"slices"
	"testing"
	"time"

	"supd/volumes"
)

func TestCopyInheritsThePathsOfItsSource(t *testing.T) {
	p, _ := newPool(t)
	source := claim(0, "aaaaaaaa")
	dir := ensure(t, p, source)
	must(t, p.NotePaths(made(source), []string{"/first"}))

	history, err := p.History(made(source))
	must(t, err)
	partialCopy(t, p)
	must(t, p.FinishCopy(sampleCopy, 3, history))
	if want := []string{"/first", dir.Data}; len(history.Paths) < 2 || !slices.Equal(history.Paths[:2], want) {
		t.Fatalf("the source passes on %q, want %q", history.Paths, want)
	}

	// A snapshot passes the paths on without adding its own.
	if again, err := p.History(switchedTo()); err != nil || !slices.Equal(again.Paths, history.Paths) {
		t.Errorf("the unused copy passes on %q (error %v), want %q", again.Paths, err, history.Paths)
	}
	ensure(t, p, switchedTo())
	if got, err := p.Paths(switchedTo()); err != nil || !slices.Equal(got, history.Paths) {
		t.Errorf("the copy has %q (error %v), want %q", got, err, history.Paths)
	}
}

func TestSavedPathsAreFoundInFilesAndLinks(t *testing.T) {
	const namespace = "/var/lib/supd/volumes/default"
	p, _ := newPool(t)
	c := claim(0, "aaaaaaaa")
	data := ensure(t, p, c).Data

	write(t, data+"/redis.conf", `dir "`+namespace+`/data-web-0.11111111/data"`+"\n"+namespace+"/../x.1/data\n/other/volumes/default/data-web-0.2/data")
	must(t, os.MkdirAll(data+"/pgdata/pg_tblspc", 0o700))
	must(t, os.Symlink(namespace+"/fast-web-0.33333333/data/space", data+"/pgdata/pg_tblspc/16384"))

	outside := t.TempDir()
	write(t, outside+"/file", namespace+"/data-web-0.44444444/data")
	must(t, os.Symlink(outside, data+"/outside"))

	got, err := p.SavedPaths(made(c), []string{namespace})
	want := []string{namespace + "/data-web-0.11111111/data", namespace + "/fast-web-0.33333333/data"}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q (error %v), want %q", got, err, want)
	}
}

func TestWrittenSinceIgnoresATimeSetToTheFuture(t *testing.T) {
	p, _ := newPool(t)
	c := claim(0, "aaaaaaaa")
	row := ensure(t, p, c).Data + "/row"
	write(t, row, "1")
	must(t, os.Chtimes(row, time.Time{}, time.Now().Add(48*time.Hour)))

	for offset, want := range map[time.Duration]string{-time.Hour: row, time.Hour: ""} {
		if got, err := p.WrittenSince(made(c), time.Now().Add(offset)); err != nil || got != want {
			t.Errorf("since %s from now: got %q (error %v), want %q", offset, got, err, want)
		}
	}
	_, err := p.WrittenSince(volumes.Claim{}, time.Now())
	wants(t, err, volumes.ErrInvalid)
}
