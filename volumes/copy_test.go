package volumes_test

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"supd/volumes"
)

var (
	sampleCopy    = claim(0, "cccccccc")
	sampleHistory = volumes.History{Epoch: 3, Once: []string{"first"}, Beside: []string{"data"}, Files: map[string]string{"conf": "sum"}}
)

func beginCopy(t *testing.T, p *volumes.Pool, pass volumes.Pass) (dir volumes.Dir, complete bool) {
	t.Helper()
	dir, complete, err := p.BeginCopy(t.Context(), sampleCopy, pass)
	must(t, err)
	return dir, complete
}

func partialCopy(t *testing.T, p *volumes.Pool) {
	dir, _ := beginCopy(t, p, volumes.Pass{Epoch: 3})
	write(t, dir.Data+"/row", "1")
}

func completeCopy(t *testing.T, p *volumes.Pool) {
	partialCopy(t, p)
	must(t, p.FinishCopy(sampleCopy, 3, sampleHistory))
}

// switchedTo is the claim of the copy after the log has switched to it.
func switchedTo() volumes.Claim {
	c := made(sampleCopy)
	c.Revived = true
	return c
}

// completeOrMarked checks that a copy is either complete or marked as incomplete, and that no member can use it.
func completeOrMarked(t *testing.T, p *volumes.Pool, _ string) {
	t.Helper()
	for _, f := range listed(t, p) {
		if f.Foreign || !f.Abandoned || (!f.Incomplete && (f.Epoch != 3 || !f.Used || read(t, f.Data()+"/row") != "1")) {
			t.Fatalf("got %+v, want an abandoned copy that is complete or marked as incomplete", f)
		}
		wants(t, p.Take(made(sampleCopy), 9, "n1"), volumes.ErrAbandoned)
	}
}

// inherited checks that the member finds its data and its history after the switch.
func inherited(t *testing.T, p *volumes.Pool, dir string) {
	t.Helper()
	ensure(t, p, switchedTo())
	rowSomewhere(t, p, dir)
	use, err := p.UseRecord(sampleCopy)
	must(t, err)
	files, err := p.Files(sampleCopy)
	if err != nil || !use.Used || use.Epoch != 3 || !slices.Equal(use.Once, sampleHistory.Once) || !maps.Equal(files, sampleHistory.Files) {
		t.Fatalf("got the use record %+v and the files %v (error %v), want the source's history", use, files, err)
	}
}

// The operations on copies join the sweeps of TestCrashAnywhere and TestDiskErrorAnywhere.
func init() {
	begin := func(t *testing.T, p *volumes.Pool) error {
		_, _, err := p.BeginCopy(t.Context(), sampleCopy, volumes.Pass{Epoch: 4, Empty: true})
		return err
	}
	emptyAndMarked := func(t *testing.T, p *volumes.Pool, _ string) {
		f := listed(t, p)[0]
		if left, err := os.ReadDir(f.Data()); err != nil || len(left) > 0 || !f.Incomplete {
			t.Fatalf("got %+v with the entries %v (error %v), want an empty, incomplete copy", f, left, err)
		}
	}
	operations["BeginCopy"] = operation{do: begin, held: completeOrMarked, after: emptyAndMarked}
	operations["BeginCopy again"] = operation{before: completeCopy, do: begin, held: completeOrMarked, after: emptyAndMarked}
	operations["FinishCopy"] = operation{
		before: partialCopy,
		do: func(t *testing.T, p *volumes.Pool) error {
			if _, complete, err := p.BeginCopy(t.Context(), sampleCopy, volumes.Pass{Epoch: 3}); err != nil || complete {
				return err
			}
			return p.FinishCopy(sampleCopy, 3, sampleHistory)
		},
		held: completeOrMarked, after: inherited,
	}
}

func TestUnfinishedCopyIsNeverUsed(t *testing.T) {
	t.Parallel()
	p, _ := newPool(t)
	partialCopy(t, p)
	_, err := p.Ensure(t.Context(), switchedTo())
	wants(t, err, volumes.ErrDamaged)
	_, err = p.Inspect(t.Context(), switchedTo())
	wants(t, err, volumes.ErrDamaged)
	if others, err := p.Others(sample); err != nil || len(others) > 0 {
		t.Errorf("Others returned %+v and %v, want no unfinished copy", others, err)
	}
}

func TestPassSparesACopyThatMayBeLive(t *testing.T) {
	t.Parallel()
	p, dir := newPool(t)
	completeCopy(t, p)
	before := tree(t, dir)
	if _, complete := beginCopy(t, p, volumes.Pass{Epoch: 3, Empty: true}); !complete || tree(t, dir) != before {
		t.Fatalf("a pass for the same epoch returned complete=%t, want true and an unchanged pool:\n%s", complete, tree(t, dir))
	}
	_, _, err := p.BeginCopy(t.Context(), sampleCopy, volumes.Pass{Epoch: 2, Empty: true})
	wants(t, err, volumes.ErrOldEpoch)
	ensure(t, p, switchedTo())
	for range 2 { // in use, and then abandoned again
		_, _, err = p.BeginCopy(t.Context(), sampleCopy, volumes.Pass{Epoch: 9, Empty: true})
		wants(t, err, volumes.ErrInTheWay)
		wants(t, p.FinishCopy(sampleCopy, 9, volumes.History{}), volumes.ErrInTheWay)
		must(t, p.Abandon(made(sampleCopy), "moved on"))
	}
	inherited(t, p, dir)
}

func TestCopyWaitsForItsTool(t *testing.T) {
	t.Parallel()
	p, _ := newPool(t)
	dir, _ := beginCopy(t, p, volumes.Pass{})
	lock, err := os.Create(dir.CopyLock())
	must(t, err)
	defer lock.Close()
	must(t, unix.Flock(int(lock.Fd()), unix.LOCK_EX))
	_, _, err = p.BeginCopy(t.Context(), sampleCopy, volumes.Pass{})
	for _, err := range []error{err, p.FinishCopy(sampleCopy, 0, sampleHistory), p.Trash(sampleCopy)} {
		wants(t, err, volumes.ErrInUse)
	}
	if !p.BeingFilled(sampleCopy) {
		t.Error("BeingFilled is false while the tool holds its lock")
	}
}

func TestInspect(t *testing.T) {
	t.Parallel()
	p, _ := newPool(t)
	withRow(t, p)
	dir := ensure(t, p, sample)
	write(t, dir.Lock("main"), "")
	must(t, os.Link(dir.Data+"/row", dir.Data+"/again"))
	must(t, os.Symlink("/etc", dir.Data+"/link"))
	s, err := p.Inspect(t.Context(), made(sample))
	if err != nil || s.Length != 1 || s.Foreign.Count+s.Special.Count > 0 || !slices.Equal(s.Processes, []string{"main"}) {
		t.Errorf("got %+v and %v, want one byte, no foreign or special files, and the process main", s, err)
	}
	if h, err := p.History(made(sample)); err != nil || h.Epoch != 3 || !h.Fresh || len(h.Once) != 1 {
		t.Errorf("got %+v and %v, want a fresh volume of epoch 3 with one once step", h, err)
	}
	if os.Geteuid() == 0 { // root's files now count as foreign, except for a mount point
		must(t, os.Chown(dir.Data, 54321, 54321))
		must(t, os.Mkdir(filepath.Join(dir.Data, "point"), 0o755))
		if s, err := p.Inspect(t.Context(), made(sample)); err != nil || !slices.Equal(s.Foreign.First, []string{"again", "link"}) {
			t.Errorf("got %+v and %v, want the foreign files again and link", s, err)
		}
	}
	must(t, p.Abandon(made(sample), "moved on")) // as seen by a log that was recovered to a point before a move
	_, err = p.Inspect(t.Context(), made(sample))
	wants(t, err, volumes.ErrAbandoned)
}

func TestSourceOnItsOwnDisk(t *testing.T) {
	t.Parallel()
	p, _ := newPool(t)
	data := ensure(t, p, sample).Data
	t.Run("mounted", func(t *testing.T) {
		mount(t, "tmpfs", data, "tmpfs", 0, "uid=54321")
		must(t, os.Mkdir(data+"/lost+found", 0o700))
		must(t, p.Take(sample, 1, "n1"))
		if s, err := p.Inspect(t.Context(), made(sample)); err != nil || !s.SkipLostFound || s.Foreign.Count > 0 {
			t.Errorf("got %+v and %v, want lost+found skipped and no foreign files", s, err)
		}
	})
	if listed(t, p)[0].Epoch == 0 {
		t.Skip("nothing could be mounted")
	}
	_, err := p.Inspect(t.Context(), made(sample))
	wants(t, err, volumes.ErrMissing) // a copy of the bare mount point would be an empty database
	if own, err := p.HasOwnDisk(made(sample)); err != nil || !own {
		t.Errorf("HasOwnDisk returned %t and %v, want true", own, err)
	}
}

func TestInspectListsLinkFiles(t *testing.T) {
	t.Parallel()
	p, _ := newPool(t)
	dir := ensure(t, p, sample)
	write(t, dir.Data+"/table.isl", "/srv/fast/db/table.ibd\n")
	write(t, dir.Data+"/Icelandic.isl", "[Messages]")
	write(t, dir.Data+"/path.txt", "/srv/fast")

	s, err := p.Inspect(t.Context(), made(sample))
	if want := []volumes.LinkFile{{Path: "table.isl", Target: "/srv/fast/db/table.ibd"}}; err != nil || !slices.Equal(s.LinkFiles, want) {
		t.Errorf("got %+v and error %v, want %+v", s.LinkFiles, err, want)
	}
}

func TestInspectListsMountsAndLinks(t *testing.T) {
	t.Parallel()
	p, _ := newPool(t)
	withRow(t, p)
	dir := ensure(t, p, sample)
	mount(t, "tmpfs", dir.Data+"/disk", "tmpfs", 0, "")
	write(t, dir.Data+"/disk/file", "outside")
	must(t, unix.Mount(dir.Data+"/disk/file", dir.Data+"/row", "", unix.MS_BIND, ""))
	t.Cleanup(func() { must(t, unix.Unmount(dir.Data+"/row", unix.MNT_DETACH)) })
	must(t, os.Symlink("row", dir.Data+"/inside"))
	must(t, os.Symlink("../..", dir.Data+"/outside"))

	s, err := p.Inspect(t.Context(), made(sample))
	slices.Sort(s.Mounts)
	if err != nil || !slices.Equal(s.Mounts, []string{"disk", "row"}) || !slices.Equal(s.Links, []string{"outside"}) {
		t.Errorf("got the mounts %q, the links %q and %v, want disk, row and outside", s.Mounts, s.Links, err)
	}
}
