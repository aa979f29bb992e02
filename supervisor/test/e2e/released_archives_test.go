package e2e

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"supd/supervisor/test/waittest"
)

// releasedArchives holds one repository for each release, as COMMIT.tar.xz, and the scripts that write and restore them.
const releasedArchives = "testdata/released_archives"

var makeKept = flag.String("make-kept", "", "make "+releasedArchives+"/`NAME`.tar.xz with the programs in SUPD_KEPT_BIN (default: this source)")

// TestLongReleasedArchives restores the archives that each release has written, and checks their rows.
func TestLongReleasedArchives(t *testing.T) {
	waittest.Long(t)
	if *makeKept != "" {
		t.Run("save", func(t *testing.T) {
			runOnRelease(t, "save.txtar", *makeKept, keptOrBuilt(t))
		})
	}

	files, err := filepath.Glob(releasedArchives + "/*.tar.xz")
	if err != nil || len(files) == 0 {
		t.Fatalf("%s has no archives: %v", releasedArchives, err)
	}
	bin := build(t)
	for _, file := range files {
		release := strings.TrimSuffix(filepath.Base(file), ".tar.xz")
		t.Run(release, func(t *testing.T) { runOnRelease(t, "restore.txtar", release, bin) })
	}
}

// runOnRelease runs a script, in which $RELEASED is the file with the archives of a release.
func runOnRelease(t *testing.T, script, release, bin string) {
	t.Helper()
	dir, err := filepath.Abs(releasedArchives)
	if err != nil {
		t.Fatal(err)
	}

	params := scripts("", workRoot(t), bin, "", "")
	params.Files = []string{filepath.Join(dir, script)}
	setup := params.Setup
	params.Setup = func(env *testscript.Env) error {
		env.Setenv("RELEASED", filepath.Join(dir, release+".tar.xz"))
		return setup(env)
	}
	testscript.Run(t, params)
}

// keptOrBuilt returns the directory of the programs in SUPD_KEPT_BIN, or else of this source.
func keptOrBuilt(t *testing.T) string {
	t.Helper()
	if bin := os.Getenv("SUPD_KEPT_BIN"); bin != "" {
		return bin
	}
	return build(t)
}
