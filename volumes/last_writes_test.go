package volumes_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"supd/supervisor/spec"
	"supd/volumes"
)

// overlappedStop is a member that wrote for the last time, and stopped, while its directory was being copied.
type overlappedStop struct {
	pool  *volumes.Pool
	claim volumes.Claim
	dir   volumes.Dir
	// original and copied are beside each other, and nothing is at the volume's path.
	original, copied string
}

func shell(t *testing.T, script string, args ...string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), "sh", append([]string{"-ec", script, "sh"}, args...)...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

func overlapStop(t *testing.T, lastWrite string) overlappedStop {
	t.Helper()
	root := t.TempDir()
	s := overlappedStop{pool: openClasses(t, classHost(t, root)).Of(""), claim: sample, original: root + "/original", copied: root + "/copied"}
	withRow(t, s.pool)
	s.dir = ensure(t, s.pool, s.claim)
	shell(t, `cd "$1"; mkdir -p pgdata/base/5; touch pgdata/base/5/table log; find . -exec touch -d @1000000000.5 {} +`, s.dir.Data)

	shell(t, `cp -a "$1" "$2"`, s.dir.VolumeDir, s.copied)
	shell(t, `cd "$1"; echo stopped >log; `+lastWrite, s.dir.Data)
	_, err := s.pool.End(s.claim, 3, true)
	must(t, err)
	shell(t, `cp -a "$1/data/log" "$2/data"; cp -a "$1/claim" "$2"`, s.dir.VolumeDir, s.copied)

	s.claim.Run = spec.RunMark{Epoch: 3, Ended: true}
	must(t, os.Rename(s.dir.VolumeDir, s.original))
	return s
}

func TestACopyThatOverlapsAStopIsOutdated(t *testing.T) {
	t.Parallel()
	for name, lastWrite := range map[string]string{
		"a changed file":         "echo 2 >>row",
		"a changed table":        "echo 2 >>pgdata/base/5/table",
		"a new file":             "touch dump",
		"a new file further in":  "touch pgdata/base/5/index",
		"within the same second": "touch -d @1000000000.6 row",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := overlapStop(t, lastWrite)
			must(t, os.Rename(s.copied, s.dir.VolumeDir))
			wantOutdated(t, s.pool, s.claim)

			write(t, s.dir.VolumeDir+"/accept", "")
			ensure(t, s.pool, s.claim)
			ensure(t, s.pool, s.claim)
		})
	}
}

func TestACopyAfterAStopIsCurrent(t *testing.T) {
	t.Parallel()
	for name, script := range map[string]string{
		"with times":             `cp -a "$1" "$3"`,
		"without times":          `cp -r "$1" "$3"`,
		"with whole seconds":     `mkdir "$3"; tar -C "$1" --format=gnu -c . | tar -C "$3" -x`,
		"in a second pass":       `cp -au "$1/." "$2"; mv "$2" "$3"`,
		"without the log":        `mkdir "$3"; tar -C "$1" --exclude=log -c . | tar -C "$3" -x`,
		"edited afterward":       `cp -a "$1" "$3"; echo 3 >>"$3/data/row"`,
		"after a cleanup":        `rm "$1/data/log" "$2/data/log"; cp -au "$1/." "$2"; mv "$2" "$3"`,
		"restored in the source": `touch -d @1 "$1/data/row"; mv "$1" "$3"`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := overlapStop(t, "echo 2 >>row; touch dump")
			shell(t, script, s.original, s.copied, s.dir.VolumeDir)
			ensure(t, s.pool, s.claim)
		})
	}
}

func TestACopyNeedsNoTimeInTheFuture(t *testing.T) {
	t.Parallel()
	s := overlapStop(t, "touch -d tomorrow row")
	shell(t, `cp -r "$1" "$2"`, s.original, s.dir.VolumeDir)
	ensure(t, s.pool, s.claim)
}

func TestAnInterruptedCopyIsRefused(t *testing.T) {
	t.Parallel()
	for name, undo := range map[string]string{
		"before the first file": "rm -r ./*",
		"before the last file":  "rm pgdata/base/5/table",
		"within a file":         "truncate -s 1 pgdata/base/5/table",
		"by a full disk":        "truncate -s 1 pgdata/base/5/table; touch -r row pgdata/base/5/table",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := overlapStop(t, "echo 2 >>pgdata/base/5/table; find . -exec touch -d @1000000001 {} +")
			shell(t, `cp -a "$1" "$2"; cd "$2/data"; `+undo, s.original, s.dir.VolumeDir)
			wantOutdated(t, s.pool, s.claim)
		})
	}
}

func TestTheMarkOfAStopIsShortAndNamesNoFile(t *testing.T) {
	t.Parallel()
	p := openClasses(t, classHost(t, t.TempDir())).Of("")
	withRow(t, p)
	dir := ensure(t, p, sample)
	shell(t, `cd "$1"; seq -f customer%g 1000 | xargs touch`, dir.Data)
	_, err := p.End(sample, 3, true)
	must(t, err)

	if claim := read(t, filepath.Join(dir.VolumeDir, "claim")); strings.Contains(claim, "customer") || len(claim) > 32<<10 {
		t.Errorf("got a claim of %d bytes, want a short one without names:\n%s", len(claim), claim)
	}
}
