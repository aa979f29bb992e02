package volumes_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/test/waittest"
	"supd/volumes"
)

// classHost creates a data directory and two disks below root.
func classHost(t *testing.T, root string) string {
	t.Helper()
	for _, name := range []string{"node", "fast", "bulk"} {
		must(t, os.MkdirAll(filepath.Join(root, name, "lost+found"), 0o755))
	}
	return root
}

func classOptions(root string) volumes.Options {
	return volumes.Options{Dir: root + "/node/volumes", Home: root + "/node", ClusterID: func() string { return cluster }}
}

// openClasses opens the pools of a classHost, as a start of the daemon does.
func openClasses(t *testing.T, root string, names ...string) *volumes.Pools {
	t.Helper()
	classes := map[string]string{}
	for _, name := range names {
		classes[name] = filepath.Join(root, name)
	}
	pools, err := volumes.OpenPools(classOptions(root), classes)
	must(t, err)
	return pools
}

func inClass(class string, c volumes.Claim) volumes.Claim { c.Class = class; return c }

// Under this test's name, newPool returns one of two storage classes.
func TestContractInClasses(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	for name, test := range map[string]func(*testing.T){
		"VolumeDir":                              TestVolumeDir,
		"ModeAndDataAreNeverChangedAfterwards":   TestModeAndDataAreNeverChangedAfterwards,
		"Owner":                                  TestOwner,
		"MissingVolumeIsNeverRecreated":          TestMissingVolumeIsNeverRecreated,
		"ForeignIsLeftAlone":                     TestForeignIsLeftAlone,
		"ForeignInTrashIsNeverEmptied":           TestForeignInTrashIsNeverEmptied,
		"SymlinkInTheWay":                        TestSymlinkInTheWay,
		"FileInPlaceOfAVolumeIsRefused":          TestFileInPlaceOfAVolumeIsRefused,
		"Take":                                   TestTake,
		"OnceTravelsWithTheVolume":               TestOnceTravelsWithTheVolume,
		"ConcurrentEnsureAndTake":                TestConcurrentEnsureAndTake,
		"TrashRestoreEmpty":                      TestTrashRestoreEmpty,
		"ReleaseOfAVolumeThatWasNeverCreated":    TestReleaseOfAVolumeThatWasNeverCreated,
		"TrashRefusesWhileALockIsHeld":           TestTrashRefusesWhileALockIsHeld,
		"EmptyFollowsNoLink":                     TestEmptyFollowsNoLink,
		"EmptyDeepAndLocked":                     TestEmptyDeepAndLocked,
		"EmptyStopsWithItsContext":               TestEmptyStopsWithItsContext,
		"List":                                   TestList,
		"Usage":                                  TestUsage,
		"UnfinishedCopyIsNeverUsed":              TestUnfinishedCopyIsNeverUsed,
		"PassSparesACopyThatMayBeLive":           TestPassSparesACopyThatMayBeLive,
		"CopyWaitsForItsTool":                    TestCopyWaitsForItsTool,
		"Inspect":                                TestInspect,
		"SourceOnItsOwnDisk":                     TestSourceOnItsOwnDisk,
		"InspectListsLinkFiles":                  TestInspectListsLinkFiles,
		"InspectListsMountsAndLinks":             TestInspectListsMountsAndLinks,
		"UseRecord":                              TestUseRecord,
		"OwnDisk":                                TestOwnDisk,
		"CopyInheritsThePathsOfItsSource":        TestCopyInheritsThePathsOfItsSource,
		"SavedPathsAreFoundInFilesAndLinks":      TestSavedPathsAreFoundInFilesAndLinks,
		"WrittenSinceIgnoresATimeSetToTheFuture": TestWrittenSinceIgnoresATimeSetToTheFuture,
		"EmptyCrossesNoMountPoint":               TestEmptyCrossesNoMountPoint,
		"AnotherUsersDirectory":                  TestAnotherUsersDirectory,
	} {
		t.Run(name, test)
	}
}

func TestWrongDiskYieldsNoVolume(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		renames [][2]string
		classes []string
		want    string
	}{
		"the disk is not mounted": {[][2]string{{"fast/supd", "away"}}, []string{"bulk", "fast"}, "Check that the correct disk is mounted"},
		"the directory is gone":   {[][2]string{{"fast", "away"}}, []string{"bulk", "fast"}, "Check that the correct disk is mounted"},
		"the disks are swapped":   {[][2]string{{"fast", "away"}, {"bulk", "fast"}, {"away", "bulk"}}, []string{"bulk", "fast"}, "belongs to storage class bulk"},
		"the class was removed":   {nil, []string{"bulk"}, "storage class fast is not configured"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			root := classHost(t, t.TempDir())
			old, fresh := inClass("fast", claim(0, "aaaaaaaa")), inClass("fast", claim(1, "bbbbbbbb"))
			pools := openClasses(t, root, "bulk", "fast")
			pools.Of("bulk").Look()
			write(t, ensure(t, pools.For(old), old).Data+"/row", "kept")

			for _, r := range c.renames {
				must(t, os.Rename(filepath.Join(root, r[0]), filepath.Join(root, r[1])))
			}
			before := tree(t, root)
			p := openClasses(t, root, c.classes...).For(old)
			p.Look()
			_, oldErr := p.Ensure(t.Context(), made(old))
			_, freshErr := p.Ensure(t.Context(), fresh)
			_, _, copyErr := p.BeginCopy(t.Context(), fresh, volumes.Pass{})
			for _, err := range []error{oldErr, freshErr, copyErr, p.Trash(old), p.Empty(t.Context(), old)} {
				wants(t, err, volumes.ErrMissing)
			}
			if got := p.Trouble(); !strings.Contains(got, c.want) {
				t.Errorf("got the trouble %q, want %q in it", got, c.want)
			}
			if after := tree(t, root); after != before {
				t.Errorf("the disks have changed from\n%s\nto\n%s", before, after)
			}

			for _, r := range slices.Backward(c.renames) {
				must(t, os.Rename(filepath.Join(root, r[1]), filepath.Join(root, r[0])))
			}
			if got := read(t, ensure(t, openClasses(t, root, "fast").For(old), made(old)).Data+"/row"); got != "kept" {
				t.Errorf("after the repair, the volume has %q, want its data", got)
			}
		})
	}
}

func TestNewClassNeedsAPrivateDirectory(t *testing.T) {
	t.Parallel()
	root := classHost(t, t.TempDir())
	must(t, os.Chmod(root+"/bulk", 0o777))
	must(t, os.Symlink("fast", root+"/twin"))
	pools := openClasses(t, root, "absent", "bulk", "fast", "twin")
	for _, p := range pools.All() {
		p.Look()
	}

	if _, got := pools.Classes(); !slices.Equal(got, []string{"absent", "bulk", "twin"}) {
		t.Errorf("got the unavailable classes %q, want all but fast", got)
	}
	if err := volumes.CheckNewClass("renamed", root+"/fast"); !errors.Is(err, volumes.ErrInTheWay) {
		t.Errorf("for the disk of another class, got the error %v, want a refusal", err)
	}
	if exists(t, root+"/absent") || exists(t, root+"/bulk/supd") {
		t.Errorf("a refused class has created directories:\n%s", tree(t, root))
	}
}

func TestImportChoosesAClass(t *testing.T) {
	t.Parallel()
	for source, want := range map[string]string{"fast/db": "fast", "bulk/supd/import": "bulk", "node/import": ""} {
		root := classHost(t, t.TempDir())
		im := volumes.Import{Source: filepath.Join(root, source), Claim: claim(0, "aaaaaaaa")}
		must(t, os.MkdirAll(im.Source, 0o700))
		write(t, im.Source+"/row", "kept")

		pools := openClasses(t, root, "bulk", "fast")
		for range 2 { // a repeated import finds the volume
			done, err := pools.Import(im)
			must(t, err)
			if done.Class != want || read(t, done.Path+"/row") != "kept" {
				t.Errorf("%s: got the class %q, want %q with the data", source, done.Class, want)
			}
			_, err = pools.Import(volumes.Import{Source: done.Path, Claim: claim(1, "bbbbbbbb")})
			wants(t, err, volumes.ErrInvalid)
		}

		// The data keeps its member from getting an empty volume in any class.
		others, err := pools.Others(inClass("bulk", claim(0, "cccccccc")))
		if err != nil || len(others) != 1 || others[0].Class != want {
			t.Errorf("%s: got the other directories %+v (%v), want one in class %q", source, others, err, want)
		}
	}
}

func TestHungDiskAffectsOnlyItsClass(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		root, thaw := classHost(t, t.TempDir()), make(chan struct{})
		o := classOptions(root)
		o.Fault = func(_, path string) error {
			if strings.HasPrefix(path, root+"/bulk") {
				<-thaw
			}
			return nil
		}
		pools, err := volumes.OpenPools(o, map[string]string{"fast": root + "/fast", "bulk": root + "/bulk"})
		must(t, err)

		go pools.Of("bulk").Look()
		<-time.After(time.Minute)
		c := inClass("fast", claim(0, "aaaaaaaa"))
		_, err = pools.Others(c)
		must(t, err)
		ensure(t, pools.For(c), c)
		if _, got := pools.Classes(); !slices.Equal(got, []string{"bulk"}) {
			t.Errorf("got the unavailable classes %q, want bulk", got)
		}

		close(thaw)
		synctest.Wait()
		if _, got := pools.Classes(); got != nil {
			t.Errorf("after the disk has recovered, got the unavailable classes %q, want none", got)
		}
	})
}

func TestNewClassTakesADiskThatIsMountedLate(t *testing.T) {
	t.Parallel()
	root := classHost(t, t.TempDir())
	must(t, os.Mkdir(root+"/late", 0o755))
	if !volumes.MayBeBareMountPoint(root + "/late") {
		t.Skip("the temporary directory is not on the root file system")
	}

	p := openClasses(t, root, "late").Of("late")
	p.Look()
	must(t, os.Remove(root+"/late")) // fails if anything was written there
	must(t, os.Rename(root+"/fast", root+"/late"))
	ensure(t, p, inClass("late", claim(0, "aaaaaaaa")))
}

func TestClassThatCannotBeCreatedStaysUnavailable(t *testing.T) {
	t.Parallel()
	root := classHost(t, t.TempDir())
	o := classOptions(root)
	o.Fault = func(_, _ string) error { return unix.EROFS }
	pools, err := volumes.OpenPools(o, map[string]string{"fast": root + "/fast"})
	must(t, err)

	p := pools.Of("fast")
	p.Look()
	_, err = p.List()
	must(t, err)
	if p.Trouble() == "" {
		t.Error("after a read, the class on a read-only disk is available, want it to stay unavailable")
	}

	must(t, os.MkdirAll(root+"/fast/supd/volumes", 0o711))
	write(t, root+"/fast/supd/volumes/.pool", "")
	p.Look()
	if got := p.Trouble(); !strings.Contains(got, "restart supd") {
		t.Errorf("after the disk was accepted, got the trouble %q, want the advice to restart supd", got)
	}
}

func TestPrintedStepsImportAMountPoint(t *testing.T) {
	t.Parallel()
	for name, route := range map[string]struct{ command, source, class string }{
		"in place":  {`\(cd .*chmod 755 \.\)`, "/fast/imported", "fast"},
		"as a copy": {`\(cp -aT [^)]*\)`, "/node/import", ""},
	} {
		root := classHost(t, t.TempDir())
		mount(t, "disk", root+"/fast", "tmpfs", 0, "mode=0700,uid=1234")
		write(t, root+"/fast/.row", "kept")
		im := volumes.Import{Source: root + "/fast", Claim: claim(0, "aaaaaaaa")}
		_, refusal := openClasses(t, root).Import(im)
		wants(t, refusal, volumes.ErrInTheWay)

		command := strings.ReplaceAll(regexp.MustCompile(route.command).FindString(refusal.Error()), "/mnt/data", im.Source)
		if out, err := exec.Command("sh", "-c", command).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", command, err, out)
		}
		im.Source = root + route.source
		done, err := openClasses(t, root, strings.Fields(route.class)...).Import(im)
		must(t, err)

		var st unix.Stat_t
		must(t, unix.Stat(done.Path, &st))
		if done.Class != route.class || st.Uid != 1234 || read(t, done.Path+"/.row") != "kept" {
			t.Errorf("%s: got the class %q and the owner %d, want %q and 1234 with the data", name, done.Class, st.Uid, route.class)
		}
	}
}

func TestNewVolumesInAClassListTheNodesRecordsOnce(t *testing.T) {
	t.Parallel()
	root, listings := classHost(t, t.TempDir()), 0
	o := classOptions(root)
	o.Made = func() ([]string, error) { listings++; return nil, nil }
	pools, err := volumes.OpenPools(o, map[string]string{"fast": root + "/fast"})
	must(t, err)

	for ordinal := range 3 {
		_, err := pools.Others(inClass("fast", claim(ordinal, "aaaaaaaa")))
		must(t, err)
	}
	if listings != 1 {
		t.Errorf("got %d listings, want 1", listings)
	}
}

func TestNextDaemonAvoidsADiskThatTheLastOneWaitsFor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		root, c := classHost(t, t.TempDir()), inClass("fast", claim(0, "aaaaaaaa"))
		ensure(t, openClasses(t, root, "fast").For(c), c)
		o := classOptions(root)
		o.Fault = func(_, _ string) error { <-t.Context().Done(); return unix.EIO }
		old, err := volumes.OpenPools(o, map[string]string{"fast": root + "/fast"})
		must(t, err)

		hung := make(chan error, 1)
		go func() { hung <- old.For(c).Take(made(c), 1, "node-1") }()
		t.Cleanup(func() { wants(t, <-hung, volumes.ErrDisk) })
		<-time.After(time.Second)
		must(t, old.HoldHung(time.Second))
		wants(t, openClasses(t, root, "fast").For(c).Take(made(c), 2, "node-1"), volumes.ErrDisk)
	})
}

func TestAnIdleClassNoticesThatItsDiskRefusesWrites(t *testing.T) {
	t.Parallel()
	root := classHost(t, t.TempDir())
	var result error
	o := classOptions(root)
	o.Fault = func(_, _ string) error { return result }
	pools, err := volumes.OpenPools(o, map[string]string{"fast": root + "/fast"})
	must(t, err)
	p := pools.Of("fast")
	ensure(t, p, inClass("fast", claim(0, "aaaaaaaa")))

	for _, c := range []struct {
		result      error
		unavailable bool
	}{{unix.EIO, true}, {nil, false}, {unix.EROFS, true}, {unix.ENOSPC, false}} {
		result = c.result
		p.CheckWrites()
		p.Look() // reads still succeed
		if why := p.Trouble(); (why != "") != c.unavailable {
			t.Errorf("after the result %v: got the trouble %q, want an unavailable class: %t", c.result, why, c.unavailable)
		}
	}
}

func TestANewDaemonTrustsAClassOnlyAfterAWrite(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		root, c := classHost(t, t.TempDir()), inClass("fast", claim(0, "aaaaaaaa"))
		ensure(t, openClasses(t, root, "fast").For(c), c)
		o, resumed := classOptions(root), make(chan struct{})
		o.Fault = func(_, _ string) error { <-resumed; return nil }
		pools, err := volumes.OpenPools(o, map[string]string{"fast": root + "/fast"})
		must(t, err)

		pools.CheckClasses(time.Second)
		_, during := pools.Classes()
		close(resumed)
		synctest.Wait()
		if _, after := pools.Classes(); len(during) != 1 || len(after) != 0 {
			t.Errorf("got the unavailable classes %q during the hang and %q after it, want fast and then none", during, after)
		}
	})
}
