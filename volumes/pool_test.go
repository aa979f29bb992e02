package volumes_test

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"supd/supervisor/spec"
	"supd/volumes"
)

const cluster = "c1"

func open(t *testing.T, o volumes.Options) *volumes.Pool {
	t.Helper()
	if o.ClusterID == nil {
		o.ClusterID = func() string { return cluster }
	}
	p, err := volumes.Open(o)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func newPool(t *testing.T) (p *volumes.Pool, dir string) {
	t.Helper()
	if strings.HasPrefix(t.Name(), "TestContractInClasses/") {
		root := classHost(t, t.TempDir())
		must(t, os.Mkdir(root+"/fast/supd", 0o711)) // some tests put files beside the pool
		return openClasses(t, root, "bulk", "fast").Of("fast"), root + "/fast/supd/volumes"
	}
	dir = filepath.Join(t.TempDir(), "volumes")
	return open(t, volumes.Options{Dir: dir}), dir
}

func claim(ordinal int, uid string) volumes.Claim {
	return volumes.Claim{
		Namespace: "default", Set: "web", Template: "data", Ordinal: ordinal,
		Name: spec.VolumeName("data", "web", ordinal), UID: uid,
	}
}

func made(c volumes.Claim) volumes.Claim { c.Made = true; return c }

func ensure(t *testing.T, p *volumes.Pool, c volumes.Claim) volumes.Dir {
	t.Helper()
	d, err := p.Ensure(t.Context(), c)
	if err != nil {
		t.Fatalf("Ensure(%+v): %v", c, err)
	}
	return d
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// wants checks an error's reason, and that the error names the operation that failed.
func wants(t *testing.T, err error, want volumes.Reason) {
	t.Helper()
	var e *volumes.Error
	if !errors.Is(err, want) || !errors.As(err, &e) || e.Reason() != string(want) {
		t.Fatalf("got error %v, want %s", err, want)
	}
	if e.Op == "" {
		t.Fatalf("the error %v does not name its operation", err)
	}
}

func write(t *testing.T, path, text string) {
	t.Helper()
	must(t, os.WriteFile(path, []byte(text), 0o600))
}

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	must(t, err)
	return string(b)
}

func exists(t *testing.T, path string) bool {
	t.Helper()
	_, err := os.Lstat(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	return err == nil
}

func TestVolumeDir(t *testing.T) {
	t.Parallel()
	p, dir := newPool(t)
	c := claim(3, "0123456789abcdef")
	c.Mode = 0o750
	d := ensure(t, p, c)
	if want := filepath.Join(dir, "default/data-web-3.01234567"); d.VolumeDir != want {
		t.Errorf("got the volume directory %s, want %s", d.VolumeDir, want)
	}
	if want := d.VolumeDir + "/data"; d.Data != want {
		t.Errorf("got the data directory %s, want %s", d.Data, want)
	}
	if want := d.VolumeDir + "/lock.main"; d.Lock("main") != want {
		t.Errorf("got the lock %s, want %s", d.Lock("main"), want)
	}
	for path, mode := range map[string]os.FileMode{
		dir: 0o711, filepath.Dir(d.VolumeDir): 0o711, d.VolumeDir: 0o711, d.Data: 0o750,
	} {
		st, err := os.Stat(path)
		must(t, err)
		if st.Mode().Perm() != mode {
			t.Errorf("%s has mode %v, want %v", path, st.Mode().Perm(), mode)
		}
	}
	var m volumes.Marker
	must(t, json.Unmarshal([]byte(read(t, d.VolumeDir+"/marker")), &m))
	want := volumes.Marker{
		Version: 1, ClusterID: cluster, UID: c.UID, Namespace: "default",
		Name: "data-web-3", Set: "web", Template: "data", Ordinal: 3,
	}
	if m != want {
		t.Errorf("got the marker %+v, want %+v", m, want)
	}
	if again := ensure(t, p, made(c)); again != d {
		t.Errorf("the second Ensure returned %+v, want %+v", again, d)
	}
	if w, err := p.Where(c); err != nil || w != d {
		t.Errorf("Where returned %+v and %v, want %+v", w, err, d)
	}
}

func TestModeAndDataAreNeverChangedAfterwards(t *testing.T) {
	t.Parallel()
	p, _ := newPool(t)
	c := claim(0, "aaaaaaaa")
	d := ensure(t, p, c)
	must(t, os.Chmod(d.Data, 0o755))
	write(t, d.Data+"/row", "1")
	c.Mode = 0o700
	ensure(t, p, c)
	st, err := os.Stat(d.Data)
	must(t, err)
	if st.Mode().Perm() != 0o755 || read(t, d.Data+"/row") != "1" {
		t.Errorf("got the mode %v and the row %q, want 0755 and 1", st.Mode(), read(t, d.Data+"/row"))
	}
}

func TestOwner(t *testing.T) {
	t.Parallel()
	p, _ := newPool(t)
	c := claim(0, "aaaaaaaa")
	c.HasOwner, c.OwnerUID, c.OwnerGID = true, 12345, 12346
	d, err := p.Ensure(t.Context(), c)
	if os.Geteuid() != 0 {
		wants(t, err, volumes.ErrPermission)
		return
	}
	must(t, err)
	if uid, gid := owner(t, d.Data); uid != 12345 || gid != 12346 {
		t.Errorf("the data directory is owned by %d:%d, want 12345:12346", uid, gid)
	}
	if uid, _ := owner(t, d.VolumeDir); uid != 0 {
		t.Errorf("the volume directory is owned by %d, want root", uid)
	}
}

func TestMissingVolumeIsNeverRecreated(t *testing.T) {
	t.Parallel()
	p, dir := newPool(t)
	c := claim(0, "aaaaaaaa")
	_, err := p.Ensure(t.Context(), made(c)) // even the pool does not exist
	wants(t, err, volumes.ErrMissing)
	if exists(t, dir) {
		t.Error("the pool was created for a volume that is missing")
	}
	d := ensure(t, p, c)
	must(t, os.Rename(d.Data, d.VolumeDir+"/elsewhere"))
	for _, c := range []volumes.Claim{c, made(c)} {
		_, err = p.Ensure(t.Context(), c)
		wants(t, err, volumes.ErrMissing)
	}
	must(t, os.RemoveAll(d.VolumeDir))
	_, err = p.Ensure(t.Context(), made(c))
	wants(t, err, volumes.ErrMissing)
	wants(t, p.Take(made(c), 1, "n1"), volumes.ErrMissing)
	if exists(t, d.VolumeDir) {
		t.Error("the volume directory was recreated")
	}
}

func TestForeignIsLeftAlone(t *testing.T) {
	t.Parallel()
	for name, spoil := range map[string]func(t *testing.T, marker string){
		"no marker":    func(t *testing.T, m string) { must(t, os.Remove(m)) },
		"not a marker": func(t *testing.T, m string) { write(t, m, "hello") },
		"empty marker": func(t *testing.T, m string) { write(t, m, "") },
		"cluster":      func(t *testing.T, m string) { change(t, m, "cluster", "other") },
		"uid":          func(t *testing.T, m string) { change(t, m, "uid", "aaaaaaaabbbb") },
		"ordinal":      func(t *testing.T, m string) { change(t, m, "ordinal", 7) },
		"set":          func(t *testing.T, m string) { change(t, m, "set", "db") },
		"version":      func(t *testing.T, m string) { change(t, m, "version", 99) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p, dir := newPool(t)
			c := claim(0, "aaaaaaaa")
			d := ensure(t, p, c)
			write(t, d.Data+"/row", "1")
			spoil(t, d.VolumeDir+"/marker")
			before := tree(t, dir)
			for _, c := range []volumes.Claim{c, made(c)} {
				_, err := p.Ensure(t.Context(), c)
				wants(t, err, volumes.ErrForeign)
				wants(t, p.Take(c, 9, "n1"), volumes.ErrForeign)
				wants(t, p.OnceDone(c, "x"), volumes.ErrForeign)
				wants(t, p.Trash(c), volumes.ErrForeign)
				wants(t, p.Restore(c), volumes.ErrForeign)
				wants(t, p.Empty(t.Context(), c), volumes.ErrForeign)
				_, err = p.Usage(t.Context(), c)
				wants(t, err, volumes.ErrForeign)
			}
			if after := tree(t, dir); after != before {
				t.Errorf("the refused calls changed the disk\nbefore:\n%s\nafter:\n%s", before, after)
			}
		})
	}
}

func TestForeignInTrashIsNeverEmptied(t *testing.T) {
	t.Parallel()
	p, dir := newPool(t)
	c := claim(0, "aaaaaaaa")
	d := ensure(t, p, c)
	write(t, d.Data+"/row", "1")
	must(t, p.Trash(c))
	trashed := dir + "/.trash/default/data-web-0.aaaaaaaa"
	change(t, trashed+"/marker", "cluster", "other")
	wants(t, p.Empty(t.Context(), c), volumes.ErrForeign)
	wants(t, p.Restore(c), volumes.ErrForeign)
	must(t, os.MkdirAll(dir+"/.trash/.gone", 0o700))
	must(t, os.Rename(trashed, dir+"/.trash/.gone/default.data-web-0.aaaaaaaa"))
	wants(t, p.Empty(t.Context(), c), volumes.ErrForeign)
	if got := read(t, dir+"/.trash/.gone/default.data-web-0.aaaaaaaa/data/row"); got != "1" {
		t.Errorf("the row is %q, want 1", got)
	}
}

func TestSymlinkInTheWay(t *testing.T) {
	t.Parallel()
	for name, at := range map[string]func(dir string, d volumes.Dir) string{
		"pool":             func(dir string, d volumes.Dir) string { return dir },
		"namespace":        func(dir string, d volumes.Dir) string { return filepath.Dir(d.VolumeDir) },
		"volume directory": func(dir string, d volumes.Dir) string { return d.VolumeDir },
		"data":             func(dir string, d volumes.Dir) string { return d.Data },
		"marker":           func(dir string, d volumes.Dir) string { return d.VolumeDir + "/marker" },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p, dir := newPool(t)
			c := claim(0, "aaaaaaaa")
			d := ensure(t, p, c)
			write(t, d.Data+"/row", "1")
			path := at(dir, d)
			must(t, os.Rename(path, path+"-real"))
			must(t, os.Symlink(path+"-real", path))
			before := tree(t, filepath.Dir(dir))
			for _, c := range []volumes.Claim{c, made(c)} {
				_, err := p.Ensure(t.Context(), c)
				wants(t, err, volumes.ErrSymlink)
			}
			if after := tree(t, filepath.Dir(dir)); after != before {
				t.Errorf("the refused calls changed the disk\nbefore:\n%s\nafter:\n%s", before, after)
			}
		})
	}
}

func TestFileInPlaceOfAVolumeIsRefused(t *testing.T) {
	t.Parallel()
	p, dir := newPool(t)
	must(t, os.MkdirAll(dir+"/default", 0o711))
	write(t, dir+"/default/data-web-0.aaaaaaaa", "a file")
	_, err := p.Ensure(t.Context(), claim(0, "aaaaaaaa"))
	wants(t, err, volumes.ErrInTheWay)
}

func TestBadClaims(t *testing.T) {
	t.Parallel()
	p, dir := newPool(t)
	for name, spoil := range map[string]func(*volumes.Claim){
		"namespace": func(c *volumes.Claim) { c.Namespace = ".." },
		"trash":     func(c *volumes.Claim) { c.Namespace = ".trash" },
		"name":      func(c *volumes.Claim) { c.Name = "data-web-1" },
		"slash":     func(c *volumes.Claim) { c.Name = "a/b" },
		"uid":       func(c *volumes.Claim) { c.UID = "../../x" },
		"no uid":    func(c *volumes.Claim) { c.UID = "" },
	} {
		c := claim(0, "aaaaaaaa")
		spoil(&c)
		if _, err := p.Ensure(t.Context(), c); !errors.Is(err, volumes.ErrInvalid) {
			t.Errorf("%s: got %v, want ErrInvalid", name, err)
		}
	}
	withoutID := open(t, volumes.Options{Dir: dir, ClusterID: func() string { return "" }})
	_, err := withoutID.Ensure(t.Context(), claim(0, "aaaaaaaa"))
	wants(t, err, volumes.ErrInvalid)
	if exists(t, dir) {
		t.Error("an invalid claim created the pool")
	}
	_, err = volumes.Open(volumes.Options{Dir: "relative"})
	wants(t, err, volumes.ErrInvalid)
}

func TestTake(t *testing.T) {
	t.Parallel()
	p, _ := newPool(t)
	c := claim(0, "aaaaaaaa")
	d := ensure(t, p, c)
	must(t, p.Take(c, 5, "n1"))
	must(t, p.Take(c, 5, "n1"))
	wants(t, p.Take(c, 4, "n1"), volumes.ErrOldEpoch)
	wants(t, p.Take(c, 5, "n2"), volumes.ErrOldEpoch)
	must(t, p.Take(c, 6, "n2"))
	wants(t, p.Take(c, 5, "n1"), volumes.ErrOldEpoch)
	write(t, d.VolumeDir+"/claim", "")
	wants(t, p.Take(c, 7, "n1"), volumes.ErrDamaged)
	must(t, os.Remove(d.VolumeDir+"/claim"))
	wants(t, p.Take(c, 7, "n1"), volumes.ErrDamaged)
}

func TestOnceTravelsWithTheVolume(t *testing.T) {
	t.Parallel()
	p, _ := newPool(t)
	c := claim(0, "aaaaaaaa")
	ensure(t, p, c)
	must(t, p.OnceDone(c, "initdb"))
	must(t, p.Take(c, 5, "n1"))
	must(t, p.OnceDone(c, "load"))
	must(t, p.OnceDone(c, "initdb"))
	must(t, p.Trash(c))
	must(t, p.Restore(c))
	l, err := p.UseRecord(made(c))
	must(t, err)
	if steps := l.Once; len(steps) != 2 || steps[0] != "initdb" || steps[1] != "load" {
		t.Errorf("got the steps %q, want initdb and load", steps)
	}
	wants(t, p.Take(c, 4, "n1"), volumes.ErrOldEpoch)
}

func TestConcurrentEnsureAndTake(t *testing.T) {
	t.Parallel()
	p, dir := newPool(t)
	var wg sync.WaitGroup
	for i := range 20 {
		for range 3 {
			wg.Go(func() {
				c := claim(i, "aaaaaaaa")
				if _, err := p.Ensure(context.Background(), c); err != nil {
					t.Errorf("%d: %v", i, err)
				}
				if err := p.Take(c, 1, "n1"); err != nil {
					t.Errorf("%d: %v", i, err)
				}
			})
		}
	}
	wg.Wait()
	found, err := p.List()
	must(t, err)
	if len(found) != 20 {
		t.Errorf("found %d volume directories in %s, want 20", len(found), dir)
	}
}
