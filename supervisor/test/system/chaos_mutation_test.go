package system

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"supd/supervisor/test/waittest"
)

// mutation is a bug that is built into the daemons to prove that a test finds it.
type mutation struct {
	name  string
	edits []edit
	want  string // text that the failure must contain
}

// edit replaces text in a file of this module for one build, through an overlay.
type edit struct{ file, old, new string }

// mutations are the bugs that TestLabChaos must find. TestSoakChaosFindsMutations tries the one named by SUPD_CHAOS_PLANT, or all.
var mutations = []mutation{
	{
		name: "the keeper ignores the end of the lease",
		edits: []edit{
			{"supervisor/keeper/engine/fence.go", "\tdue := k.lease.takeDue()\n", "\tdue := k.lease.takeDue()\n\tdue.kill, due.stop = nil, nil\n"},
			{"supervisor/keeper/guard/guard.go", "\tcase step.kill:", "\tcase step.kill && g.alone:"}, // the guard would hide the bug
		},
		want: "found another instance running",
	},
	{
		name:  "the leader does not wait for the whole lease",
		edits: []edit{{"supervisor/control/lease.go", "lease.Over(l.Longest(v.Cluster.Lease.D()))", "lease.Over(l.Longest(v.Cluster.Lease.D())) / 4"}},
		want:  "found another instance running",
	},
	{
		name: "a new keeper starts everything again",
		edits: []edit{
			{"supervisor/keeper/engine/adopt.go", "\tif found != nil {\n\t\tp.reopenNotify(l)", "\tif found = nil; found != nil {\n\t\tp.reopenNotify(l)"},
			{"supervisor/keeper/cgroup/cgroup.go", "return !bytes.Contains(b, []byte(\"populated 0\")), nil", "return bytes.Contains(b, []byte(\"populated 2\")), nil"},
			{"supervisor/keeper/cgroup/cgroup.go", "os.Remove(d); err != nil && !gone(err) {", "os.Remove(d); err != nil && !gone(err) && !errors.Is(err, unix.EBUSY) {"},
			{"supervisor/keeper/engine/lock.go", "\tif errors.Is(err, unix.EWOULDBLOCK) {\n\t\treturn fmt.Errorf(\"%w: %s is held", "\tif errors.Is(err, unix.EWOULDBLOCK) {\n\t\terr = nil\n\t}\n\tif err != nil {\n\t\treturn fmt.Errorf(\"%w: %s is held"},
		},
		want: "found another instance running",
	},
	{
		name: "retained volumes are moved to the trash",
		edits: []edit{
			{"raftstore/state/volume_phase.go", "case v.Phase != spec.VolumeReleasing:", "case v.Phase != spec.VolumeReleasing && v.Phase != spec.VolumeRetained:"},
			{"raftstore/state/volume_phase.go", "case v.Emptying:", "case v.Emptying || v.Phase == spec.VolumeRetained:"},
			{"supervisor/agent/storage/trash.go", "\t\tif err := unlessLost(s.Volume, pool, c, pool.Empty(ctx, c)); err != nil {", "\t\t_ = pool.Trash(c)\n\t\tif err := unlessLost(s.Volume, pool, c, pool.Empty(ctx, c)); err != nil {"},
		},
		want: "although it was never released",
	},
	{
		name:  "a directory in use may be released",
		edits: []edit{{"raftstore/state/volume_release.go", "spec.VolumeFound, spec.VolumeSnapshot:", "spec.VolumeFound, spec.VolumeSnapshot, spec.VolumeBound:"}},
		want:  "accepted while it was in use",
	},
	{
		name:  "a silent daemon is mistaken for a dead machine",
		edits: []edit{{"supervisor/control/clones.go", "\tcase !Elsewhere(old, n):", "\tcase n != nil:"}},
		want:  "has obtained a lease",
	},
	{
		name: "a store that was restored in place is used",
		edits: []edit{
			{"raftstore/restored.go", "note.Made):", "note.Made*0):"},
			{"raftstore/generation.go", "{ return s.generation.Load().Starts }", "{ return nil }"},
		},
		want: "runs on a restored store",
	},
	{
		name:  "the conditions of writes are ignored",
		edits: []edit{{"raftstore/state/apply.go", "\tif asked == 0 || asked == have {", "\tif asked == 0 || asked != 0 {"}},
		want:  "not linearizable",
	},
	{
		name:  "consistent reads are served from the local copy",
		edits: []edit{{"supervisor/server/route.go", "\t\tif rt.Leader || consistent || behind {", "\t\tif rt.Leader || behind {"}, {"supervisor/server/route.go", "\t\tif consistent {", "\t\tif rt.Leader && consistent {"}},
		want:  "not linearizable",
	},
	{name: "a pending stop suspends repair", edits: pendingStopSuspendsRepair, want: "not repaired"},
	{name: "undelete forgets the stop of a member", edits: undeleteForgetsStop, want: "stop is lost"},
	{name: "only one of two directories is adopted", edits: adoptionTakesOne, want: "adopted apart"},
}

// These bugs are planted for TestLongWalk too.
var (
	pendingStopSuspendsRepair = []edit{{"supervisor/core/plan/make.go", "case s.Stopped != nil && !p.view.RepairsDespiteStop(s):", "case s.Stopped != nil:"}}
	undeleteForgetsStop       = []edit{{"supervisor/core/plan/remove.go", "KeepStop: m.Stopped != nil &&", "KeepStop: false &&"}}
	adoptionTakesOne          = []edit{{"supervisor/server/write_volume.go", "Together: before.Supports(state.GroupAdoption)", "Together: false"}}
)

// TestMutationsFit checks that each mutation still applies to the source.
func TestMutationsFit(t *testing.T) {
	t.Parallel()
	for _, p := range slices.Concat(mutations, quickMutations) {
		if _, err := changedFiles(p.edits); err != nil {
			t.Errorf("%s: %v", p.name, err)
		}
	}
}

// TestSoakChaosFindsMutations builds the daemons with each mutation in turn, and expects TestLabChaos to fail because of it. Finding a bug
// can take luck, so each mutation gets several runs with different seeds.
func TestSoakChaosFindsMutations(t *testing.T) {
	waittest.Long(t)
	which := cmp.Or(os.Getenv("SUPD_CHAOS_PLANT"), "all")
	if why := chaosSkip(); why != "" {
		t.Skip("NOT run: " + why)
	}
	if i := slices.IndexFunc(mutations, func(p mutation) bool { return p.name == which }); which != "all" && i < 0 {
		t.Fatalf("there is no mutation named %s", which)
	}
	for _, p := range mutations {
		if which != "all" && which != p.name {
			continue
		}
		t.Run(strings.ReplaceAll(p.name, " ", "-"), func(t *testing.T) {
			bin, err := buildDaemons(t.TempDir(), false, p.edits)
			if err != nil {
				t.Fatal(err)
			}
			for range 5 {
				c := exec.Command("/proc/self/exe", "-test.run=^TestLabChaos$", "-test.v", "-test.timeout=20m")
				c.Env = append(os.Environ(), "SUPD_CHAOS_BIN="+bin, "SUPD_CHAOS_FOR=2m", "SUPD_TEST_LONG=1")
				out, err := c.CombinedOutput()
				if err != nil && strings.Contains(string(out), p.want) {
					for line := range strings.Lines(string(out)) {
						if strings.Contains(line, p.want) || strings.Contains(line, "SUPD_CHAOS_SEED") {
							t.Log(strings.TrimSpace(line))
						}
					}
					return
				}
				t.Logf("this run did not find the bug: want a failure with %q, got %v: %s", p.want, err, out[max(0, len(out)-3000):])
			}
			t.Errorf("TestLabChaos did not find the bug in any run")
		})
	}
}

// changedFiles applies the edits in memory. It returns the new contents, keyed by the path from the module's root.
func changedFiles(edits []edit) (map[string]string, error) {
	files := map[string]string{}
	for _, e := range edits {
		if _, ok := files[e.file]; !ok {
			b, err := os.ReadFile(filepath.Join(repository, e.file))
			if err != nil {
				return nil, err
			}
			files[e.file] = string(b)
		}
		if n := strings.Count(files[e.file], e.old); n != 1 {
			return nil, fmt.Errorf("%s contains %q %d times, want once", e.file, e.old, n)
		}
		files[e.file] = strings.Replace(files[e.file], e.old, e.new, 1)
	}
	return files, nil
}

// clockVariable names the file that holds the clock's offset, for daemons that are built with an adjustable clock.
const clockVariable = "CHAOS_CLOCK"

// wrongClock is added to package time, so that the offset applies whenever a daemon reads the time of day.
const wrongClock = `package time

import (
	"syscall"
	"unsafe"
)

var wrongBy = mapWrongBy()

func mapWrongBy() *int64 {
	path, _ := syscall.Getenv("` + clockVariable + `")
	if fd, err := syscall.Open(path, syscall.O_RDONLY|syscall.O_CLOEXEC, 0); err == nil {
		if b, err := syscall.Mmap(fd, 0, 8, syscall.PROT_READ, syscall.MAP_SHARED); err == nil {
			return (*int64)(unsafe.Pointer(&b[0]))
		}
	}
	return new(int64)
}
`

// buildDaemons builds supd and supd-keeper into dir/bin with the edits applied. If clocks is set, their clock is adjustable.
func buildDaemons(dir string, clocks bool, edits []edit) (string, error) {
	overlay, err := writeOverlay(dir, clocks, edits)
	bin := filepath.Join(dir, "bin")
	if err := errors.Join(err, os.Mkdir(bin, 0o755)); err != nil {
		return "", err
	}
	if out, err := exec.Command("go", "build", "-overlay", overlay, "-o", bin, "supd/cmd/supd", "supd/cmd/supd-keeper", "supd/cmd/supd-db").CombinedOutput(); err != nil {
		return "", fmt.Errorf("%w: %s", err, out)
	}
	return bin, nil
}

// writeOverlay writes the changed files into dir, and returns the file for the go command's flag -overlay.
func writeOverlay(dir string, clocks bool, edits []edit) (string, error) {
	replace := map[string]string{}
	put := func(path string, text []byte) error {
		at := filepath.Join(dir, fmt.Sprintf("%d.go", len(replace)))
		replace[path] = at
		return os.WriteFile(at, text, 0o644)
	}
	files, err := changedFiles(edits)
	if err != nil {
		return "", err
	}
	for file, text := range files {
		path, err := filepath.Abs(filepath.Join(repository, file))
		if err = errors.Join(err, put(path, []byte(text))); err != nil {
			return "", err
		}
	}
	if clocks {
		root, err := exec.Command("go", "env", "GOROOT").Output()
		if err != nil {
			return "", err
		}
		src := filepath.Join(strings.TrimSpace(string(root)), "src", "time")
		const old = "sec, nsec, mono := runtimeNow()\n\tif mono == 0 {"
		text, err := os.ReadFile(filepath.Join(src, "time.go"))
		if err == nil && strings.Count(string(text), old) != 1 {
			err = errors.New("cannot add the clock offset, because package time has changed in this version of Go")
		}
		if err != nil {
			return "", err
		}
		text = []byte(strings.Replace(string(text), old, strings.Replace(old, "\n", "\n\tsec += *wrongBy\n", 1), 1))
		if err := errors.Join(put(filepath.Join(src, "time.go"), text), put(filepath.Join(src, "wrong_clock.go"), []byte(wrongClock))); err != nil {
			return "", err
		}
	}
	b, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, b, 0o644)
}
