package system

import (
	"os"
	"os/exec"
	"path"
	"strings"
	"testing"

	"supd/supervisor/test/waittest"
)

// quickMutations are the bugs that make test must find. Each names the test of the edited package that must fail.
var quickMutations = []mutation{
	{
		name:  "an older copy of the Raft store is used",
		edits: []edit{{"raftstore/restored.go", "was.Count < s.opts.GenerationCount:", "was.Count+1 < s.opts.GenerationCount:"}},
		want:  "TestCopiesAreNotUsed",
	},
	{
		name:  "an older epoch takes a volume",
		edits: []edit{{"volumes/claim.go", "case epoch < h.Epoch:", "case epoch+1 < h.Epoch:"}},
		want:  "TestTake",
	},
	{
		name:  "the keeper starts a member whose lock is held",
		edits: []edit{{"supervisor/keeper/engine/lock.go", "\treturn fmt.Errorf(\"%w: %s is held by %s\", keeper.ErrLocked, path, holderText(path))", "\terr = nil"}},
		want:  "TestHeldLockRefusesAStart",
	},
	{
		name:  "the daemon never starts its DNS server",
		edits: []edit{{"supervisor/daemon/run.go", "\tg.Go(func() error { return d.dns.Run(base) })\n", ""}},
		want:  "TestATakenDNSPortIsTroubleUntilItIsFree",
	},
}

// TestSoakQuickTierFindsMutations expects make test to fail with each mutation. To save time, it selects only the test that must fail.
func TestSoakQuickTierFindsMutations(t *testing.T) {
	waittest.Long(t)
	for _, p := range quickMutations {
		t.Run(strings.ReplaceAll(p.name, " ", "-"), func(t *testing.T) {
			overlay, err := writeOverlay(t.TempDir(), false, p.edits)
			if err != nil {
				t.Fatal(err)
			}

			dir := path.Dir(p.edits[0].file)
			c := exec.Command("make", "-C", repository, "test", "PKGS=./"+dir)
			c.Env = append(os.Environ(), waittest.LongVariable+"=", "GOFLAGS=-overlay="+overlay+" -run="+p.want)
			out, err := c.CombinedOutput()

			if want := "--- FAIL: " + dir + " " + p.want + "\n"; err == nil || !strings.Contains(string(out), want) {
				t.Errorf("make test did not find the bug: want a failure with %q, got %v: %s", want, err, out)
			}
		})
	}
}
