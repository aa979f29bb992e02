package volumes_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"supd/volumes"
)

// The claim file records whether the member has ever run on the volume. For a claim of release 58a1537, the contents of the
// directory decide.
func TestUseRecord(t *testing.T) {
	t.Parallel()
	p, _ := newPool(t)
	used := func(what string, c volumes.Claim, want bool) {
		t.Helper()
		if l, err := p.UseRecord(c); err != nil || l.Used != want {
			t.Errorf("%s: got %+v and %v, want used=%v", what, l, err, want)
		}
	}
	c := claim(0, "aaaaaaaa")
	d := ensure(t, p, c)
	used("a new volume", c, false)
	must(t, p.Take(c, 3, "n1"))
	must(t, p.OnceDone(c, "create"))
	write(t, d.Data+"/row", "1")
	used("after only the init steps", c, false)
	must(t, p.Begin(c, []string{"data"}))
	used("after the member has run", c, true)
	must(t, os.Remove(d.Data+"/row"))
	used("after the member has run and its data was deleted", c, true)
	if l, err := p.UseRecord(c); err != nil || l.Epoch != 3 || !slices.Equal(l.Once, []string{"create"}) || !slices.Equal(l.Beside, []string{"data"}) {
		t.Errorf("got %+v and %v, want epoch 3, the step create and the volume data", l, err)
	}

	write(t, d.VolumeDir+"/claim", `{"version":1,"uid":"aaaaaaaa","epoch":3,"node":"n1","once":["create"]}`)
	used("an old claim with an empty directory", c, false)
	write(t, d.Data+"/row", "1")
	used("an old claim with data", c, true)
}

// A member's own disk is mounted at its data directory. Without that disk, or with another one in its place, the volume
// counts as missing. A replacement is used only after an administrator has accepted it.
func TestOwnDisk(t *testing.T) {
	t.Parallel()
	p, dir := newPool(t)
	c := claim(0, "aaaaaaaa")
	d := ensure(t, p, c)
	disk, other := filepath.Join(filepath.Dir(dir), "disk"), filepath.Join(filepath.Dir(dir), "other")
	mount(t, "disk", disk, "tmpfs", 0, "mode=0711")
	mount(t, "other", other, "tmpfs", 0, "mode=0711")
	on := func(source string) {
		t.Helper()
		must(t, unix.Mount(source, d.Data, "", unix.MS_BIND, ""))
	}
	off := func() { t.Helper(); must(t, unix.Unmount(d.Data, 0)) }
	t.Cleanup(func() { _ = unix.Unmount(d.Data, unix.MNT_DETACH) }) // after a failure
	missing := func() {
		t.Helper()
		_, err := p.Ensure(t.Context(), made(c))
		wants(t, err, volumes.ErrMissing)
		t.Log(err)
	}

	on(disk)
	must(t, p.Take(c, 1, "n1"))
	must(t, p.Begin(c, []string{"data"}))
	write(t, d.Data+"/row", "1")
	ensure(t, p, made(c))

	off()
	missing()
	wants(t, p.Trash(made(c)), volumes.ErrMissing)
	on(other)
	missing()
	write(t, d.VolumeDir+"/accept", "")
	ensure(t, p, made(c))
	if l, err := p.UseRecord(c); err != nil || l.Used || exists(t, d.VolumeDir+"/accept") {
		t.Errorf("got %+v and %v, want an unused volume on the accepted empty disk, and the accept file removed", l, err)
	}
	off()
	missing()
	on(disk)
	ensure(t, p, made(c))
	off()

	second := claim(1, "bbbbbbbb")
	ensure(t, p, second)
	d = ensure(t, p, second)
	on(disk)
	c = second
	missing()
	off()
	must(t, p.Abandon(made(c), "lost"))
	must(t, p.Trash(made(c)))
}

// The bare mount point of the pool's disk is not mistaken for the pool.
func TestPoolNotMounted(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	dir := filepath.Join(home, "volumes")
	var notes []string
	again := func() *volumes.Pool {
		return open(t, volumes.Options{Dir: dir, Home: home, Made: func() ([]string, error) { return notes, nil }})
	}
	c, released := claim(0, "aaaaaaaa"), claim(1, "bbbbbbbb")
	older := open(t, volumes.Options{Dir: dir}) // without Home the pool gets no ID, as in release 58a1537
	ensure(t, older, c)
	ensure(t, older, released)
	must(t, older.Trash(released))
	notes = []string{c.UID, released.UID}

	away := func() { t.Helper(); must(t, os.Rename(dir, dir+".away")) }
	back := func() {
		t.Helper()
		must(t, os.RemoveAll(dir))
		must(t, os.Rename(dir+".away", dir))
	}
	isAway := func(p *volumes.Pool) {
		t.Helper()
		_, err := p.Ensure(t.Context(), claim(2, "cccccccc"))
		wants(t, err, volumes.ErrMissing)
		_, err = p.Ensure(t.Context(), made(c))
		wants(t, err, volumes.ErrMissing)
		wants(t, p.Empty(t.Context(), made(released)), volumes.ErrMissing)
		if p.Trouble() == "" {
			t.Error("Trouble is empty while the pool is missing")
		}
	}
	away()
	isAway(again())
	must(t, os.Mkdir(dir, 0o711))
	isAway(again())
	back()
	p := again()
	ensure(t, p, made(c))
	ensure(t, p, claim(2, "cccccccc"))
	if p.Trouble() != "" {
		t.Errorf("got the trouble %s, want none", p.Trouble())
	}

	notes = nil
	away()
	isAway(p)
	isAway(again())
	must(t, os.MkdirAll(dir+"/.trash/default", 0o700))
	isAway(p)
	t.Log(p.Trouble())
	back()
	p.Look()
	if p.Trouble() != "" {
		t.Errorf("after the pool is back, got the trouble %s, want none", p.Trouble())
	}
	must(t, p.Empty(t.Context(), made(released)))

	away()
	must(t, os.Mkdir(dir, 0o711))
	write(t, dir+"/.pool", "")
	ensure(t, p, claim(3, "dddddddd"))
	ensure(t, again(), claim(4, "eeeeeeee"))
}
