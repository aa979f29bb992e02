package system

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const firstRelease = "58a1537"

// releases returns the commits that users upgrade from, or the one that SUPD_UPGRADE_FROM names.
func releases() []string {
	if commit := os.Getenv("SUPD_UPGRADE_FROM"); commit != "" {
		return []string{commit}
	}
	return []string{firstRelease, "9afc05b", "c4f07b1"}
}

// earlier is a build of the programs from an earlier commit.
type earlier struct {
	bin, source, commit string
	// sameLog is set if the build understands the same log entries, and writes the same objects, as this source.
	sameLog bool
}

// logOnly lists the source files that decide which log entries and objects a build understands.
var logOnly = []string{"raftstore/state/*.go", "supervisor/spec", ":(exclude)*_test.go"}

// buildEarlier exports a commit and builds its programs. It skips the test if the repository's history lacks the commit.
func buildEarlier(t *testing.T, commit string) earlier {
	t.Helper()
	if _, err := git("cat-file", "-e", commit+"^{commit}"); err != nil {
		t.Skipf("NOT TESTED: compatibility with %s, which is not in the history (a shallow clone?): %v", commit, err)
	}
	e := earlier{bin: openDir(t), source: openDir(t), commit: commit, sameLog: !differs(t, commit, logOnly)}
	archive := filepath.Join(t.TempDir(), "source.tar")
	if _, err := git("archive", "-o", archive, commit); err != nil {
		t.Fatal(err)
	}
	// The variable's package depends on the commit. The linker ignores names that do not exist.
	const version = "-ldflags=-s -w -X main.version=earlier -X supd/supervisor/build.version=earlier -X supd/supervisor/sys/build.version=earlier"
	for _, c := range []*exec.Cmd{
		exec.Command("tar", "-xf", archive),
		// With -trimpath the build cache serves the same source in any directory.
		exec.Command("go", "build", "-trimpath", "-buildvcs=false", version, "-o", e.bin, "./cmd/supd", "./cmd/supd-keeper", "./cmd/supctl"),
	} {
		c.Dir = e.source
		if out, err := c.CombinedOutput(); err != nil {
			t.Fatalf("cannot build %s: %v: %s", commit, err, out)
		}
	}
	return e
}

// differs reports whether any of these paths has changed since a commit.
func differs(t *testing.T, commit string, paths []string) bool {
	t.Helper()
	_, err := git(append([]string{"diff", "--quiet", commit, "--"}, paths...)...)
	if exit := new(exec.ExitError); errors.As(err, &exit) && exit.ExitCode() == 1 {
		return true
	}
	if err != nil {
		t.Fatal(err)
	}
	return false
}

// git runs git at the top of the source tree.
func git(args ...string) (string, error) {
	c := exec.Command("git", args...)
	c.Dir = repository
	var problem strings.Builder
	c.Stderr = &problem
	out, err := c.Output()
	if err != nil && problem.Len() > 0 {
		err = errors.Join(err, errors.New(strings.TrimSpace(problem.String())))
	}
	return string(out), err
}
