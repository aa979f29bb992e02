package takeover

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"supd/supervisor/sys/mountinfo"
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
		err := r.follow(t.Context(), Node{Locate: func(_, _ string) string { return "" }, Mounts: func(string) bool { return isMounted }}, nil)
		if isReported := err != nil && strings.Contains(err.Error(), "created again"); isReported == isMounted {
			t.Errorf("mounted by a member: %v: got %v, want a report: %v", isMounted, err, !isMounted)
		}
	}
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
	root, volume := mountinfo.Mount{Point: "/"}, mountinfo.Mount{Point: d.Source, Root: d.Data}
	d.ShownWith = d.describeMounts([]mountinfo.Mount{root, volume})
	want := func(situation string, wantReport bool, mounts ...mountinfo.Mount) {
		t.Helper()
		if err := r.checkNotReplaced(mounts); (err != nil) != wantReport {
			t.Errorf("%s: got %v, want a report: %v", situation, err, wantReport)
		}
	}

	want("the volume is mounted", false, root, volume)
	want("another disk covers the path", false, root, mountinfo.Mount{Point: filepath.Dir(d.Source)})
	want("the mount point was moved aside", true, root)
	if err := errors.Join(os.Mkdir(d.Source, 0o700), os.WriteFile(d.Source+"/restored", nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	want("a restore has begun", true, root)
	if err := d.leaveNote(d.Source); err != nil {
		t.Fatal(err)
	}
	want("the path was only unmounted", false, root)
}
