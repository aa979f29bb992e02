package takeover

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"supd/supervisor/sys/mountinfo"
	"supd/supervisor/test/waittest"
)

// importedDir returns a directory whose file "row" is in a volume. A package has created the old path again.
func importedDir(t *testing.T) *Dir {
	t.Helper()
	root := t.TempDir()
	if err := unmount(root); err != nil {
		t.Skipf("this user cannot unmount: %v", err)
	}

	d := &Dir{Path: root + "/link", Link: "old", Source: root + "/old", Data: root + "/volume/data", Mode: 0o755}
	err := errors.Join(os.MkdirAll(d.Data, 0o700), os.Mkdir(d.Source, 0o700), os.Mkdir(d.Path, 0o700),
		os.WriteFile(d.Data+"/row", nil, 0o600), os.WriteFile(d.Source+"/new", nil, 0o600))
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func TestReturnKeepsAllFilesWhenRepeated(t *testing.T) {
	d := importedDir(t)
	if err := errors.Join(d.Return(), d.Return()); err != nil {
		t.Fatal(err)
	}
	for _, pattern := range []string{d.Path + "/row", d.Source + "/row", d.Source + ".supd-*/new"} {
		if found, err := filepath.Glob(pattern); len(found) != 1 {
			t.Errorf("%s matches %q (%v), want one file", pattern, found, err)
		}
	}
}

func TestAMountDoesNotHideFilesThatArrivedWhileTheVolumeWasAway(t *testing.T) {
	d := importedDir(t)
	if err := errors.Join(d.show(d.Source), unmount(d.Source)); err != nil {
		t.Fatal(err)
	}
	if found, err := filepath.Glob(d.Source + ".supd-*/new"); len(found) != 1 {
		t.Errorf("found %q (%v) beside the old path, want the new file", found, err)
	}
}

func TestReturnNeedsTheVolumesDisk(t *testing.T) {
	d := importedDir(t)
	d.Data = t.TempDir() + "/unmounted/data"
	if err := d.Return(); err == nil || !strings.Contains(err.Error(), "not mounted") {
		t.Errorf("got %v, want an error about the disk", err)
	}
}

func TestReturnRefusesARunningMember(t *testing.T) {
	d := importedDir(t)
	lock, err := lockFile(filepath.Dir(d.Data) + "/lock.main")
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	if err := d.Return(); err == nil || !d.IsInVolume() {
		t.Errorf("got %v, want an error that leaves the data in the volume", err)
	}
}

func TestRecreatedPathIsReportedUnlessAMemberMountsIt(t *testing.T) {
	r := &Record{Phase: Imported, Dirs: []*Dir{{State: Adopted, Source: t.TempDir()}}}
	for _, isMounted := range []bool{false, true} {
		err := r.follow(t.Context(), Node{Locate: func(_, _ string) string { return "" }, Mounts: func(string) bool { return isMounted }}, nil, false)
		if isReported := err != nil && strings.Contains(err.Error(), "created again"); isReported == isMounted {
			t.Errorf("mounted by a member: %v: got %v, want a report: %v", isMounted, err, !isMounted)
		}
	}
}

// A restore into the bare path may pause for any time, as between two commands. Its remaining files would overwrite the volume.
func TestAReturningVolumeDoesNotCoverARestore(t *testing.T) {
	for name, begin := range map[string]func(path string) error{
		"the restore has written a file":      func(path string) error { return os.WriteFile(path, nil, 0o600) },
		"the restore has created a directory": func(path string) error { return os.Mkdir(path, 0o700) },
	} {
		t.Run(name, func(t *testing.T) {
			d := &Dir{State: Adopted, Source: t.TempDir(), Data: t.TempDir()}
			if err := begin(d.Source + "/restored"); err != nil {
				t.Fatal(err)
			}
			checkRestoreIsReported(t, d)
		})
	}
}

func checkRestoreIsReported(t *testing.T, d *Dir) {
	r := &Record{Phase: Imported, Dirs: []*Dir{d}}
	endOfPause := time.Now().Add(time.Hour)

	synctest.Test(t, func(t *testing.T) {
		<-time.After(time.Until(endOfPause))
		follow := func(volume string, isUnitDown bool) error {
			node := Node{Locate: func(_, _ string) string { return volume }, Mounts: func(string) bool { return false }}
			return r.follow(t.Context(), node, nil, isUnitDown)
		}
		want := func(situation string, err error) {
			t.Helper()
			if err == nil || !strings.Contains(err.Error(), "has files that are not in the volume") {
				t.Errorf("%s: got %v, want a report of the files", situation, err)
			}
		}

		want("the disk returns while the unit is down", follow(d.Data, true))
		want("the disk returns while the unit waits for it", follow(d.Data, false))
		want("the unit starts", r.Remount(t.Context()))
		d.Data = ""
		want("the volume returns from another node", follow(t.TempDir(), false))
	})
}

func TestAChangeOfMountsOutdatesTheOldPath(t *testing.T) {
	d := &Dir{State: Adopted, Source: "/srv/disk/old", Data: t.TempDir()}
	r := &Record{Phase: Imported, Dirs: []*Dir{d}}
	root, volume := mountinfo.Mount{Point: "/"}, mountinfo.Mount{Point: d.Source, Root: d.Data}
	d.ShownWith = d.describeMounts([]mountinfo.Mount{root, volume})

	for name, c := range map[string]struct {
		mounts   []mountinfo.Mount
		outdated bool
	}{
		"an unrelated disk is mounted": {[]mountinfo.Mount{root, volume, {Point: "/srv/disk/older"}}, false},
		"the path is unmounted":        {[]mountinfo.Mount{root}, true},
		"a late disk covers the path":  {[]mountinfo.Mount{root, volume, {Point: "/srv/disk"}}, true},
	} {
		if got := r.isOutdated(Node{Locate: func(_, _ string) string { return d.Data }}, c.mounts); got != c.outdated {
			t.Errorf("%s: got outdated %t, want %t", name, got, c.outdated)
		}
	}
}

func TestAReplacedMountPointIsReportedInsteadOfCovered(t *testing.T) {
	d := &Dir{State: Adopted, Source: t.TempDir() + "/old", Data: t.TempDir()}
	r := &Record{Phase: Imported, Dirs: []*Dir{d}}
	root := mountinfo.Mount{Device: "8:1", Root: "/", Point: "/"}
	atPath := func(device, source string) mountinfo.Mount {
		return mountinfo.Mount{Device: device, Root: source, Point: d.Source}
	}
	volume := atPath("8:1", "/volumes/a/data")
	d.ShownWith = d.describeMounts([]mountinfo.Mount{root, volume})

	const shown, unmounted, replaced = "", "was unmounted", "was replaced"
	want := func(situation, report string, mounts ...mountinfo.Mount) {
		t.Helper()
		err := cmp.Or(r.checkNotReplaced(mounts), r.checkStillMounted(mounts))
		if (err == nil) != (report == shown) || (err != nil && !strings.Contains(err.Error(), report)) {
			t.Errorf("%s: got %v, want %q", situation, err, report)
		}
	}
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}

	want("the volume is mounted", shown, root, volume)
	want("its directory was renamed and deleted", shown, root, atPath("8:1", "/trash/b/data//deleted"))
	want("another disk covers the path", shown, root, mountinfo.Mount{Device: "8:2", Point: filepath.Dir(d.Source)})
	want("a restored directory covers the volume", replaced, root, volume, atPath("8:1", "/restored"))
	propagated := mountinfo.Mount{Device: "8:1", Root: "/restored", Point: d.Data}
	want("that mount has propagated to the volume", replaced, root, volume, atPath("8:1", "/restored"), propagated)
	want("a restored disk has taken its place", replaced, root, atPath("8:2", "/data"))
	want("the mount point was moved aside", unmounted, root)

	must(os.Mkdir(d.Source, 0o700), os.WriteFile(d.Source+"/first", nil, 0o600))
	want("a restore has begun in a new directory", replaced, root)
	want("the disk has another number after a boot", replaced, mountinfo.Mount{Device: "8:17", Root: "/", Point: "/"})
	must(d.leaveNote(d.Source), os.Mkdir(d.Source+"/base", 0o700))
	want("the mount has covered a file, and a package has added a directory", unmounted, root)

	// The kernel's clock for files advances in ticks.
	waittest.Until(t, "a restore beside the note is reported", func() error {
		must(os.WriteFile(d.Source+"/base/second", []byte("restored"), 0o600))
		if r.checkNotReplaced([]mountinfo.Mount{root}) == nil {
			return errors.New("no report")
		}
		return nil
	})
}
