package system

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"supd/supervisor/sys/build"
	"supd/supervisor/sys/flock"
)

var firstRelease = build.Releases()[0].Commit

// releases returns the commits whose programs the tests run: the one that SUPD_UPGRADE_FROM names, all releases with
// SUPD_ALL_RELEASES=1, and otherwise the last release.
func releases() []string {
	if commit := os.Getenv("SUPD_UPGRADE_FROM"); commit != "" {
		return []string{commit}
	}
	if os.Getenv("SUPD_ALL_RELEASES") == "1" {
		return build.CommitsSince("0.1.0")
	}
	return []string{build.LastRelease().Commit}
}

// earlier is a build of the programs from an earlier commit.
type earlier struct {
	bin, source, commit string
	// sameLog is set if the build understands the same log entries, and writes the same objects, as this source.
	sameLog bool
}

// logOnly lists the source files that decide which log entries and objects a build understands.
var logOnly = []string{"raftstore/state/*.go", "supervisor/spec", ":(exclude)*_test.go"}

// buildEarlier exports a commit and returns its programs. It skips the test if the repository's history lacks the commit.
func buildEarlier(t *testing.T, commit string) earlier {
	t.Helper()
	hash, err := git("rev-parse", "--verify", commit+"^{commit}")
	if err != nil {
		t.Skipf("NOT TESTED: compatibility with %s, which is not in the history (a shallow clone?): %v", commit, err)
	}

	e := earlier{bin: openDir(t), source: openDir(t), commit: commit, sameLog: !differs(t, commit, logOnly)}
	archive := filepath.Join(t.TempDir(), "source.tar")
	if _, err := git("archive", "-o", archive, commit); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("tar", "-xf", archive, "-C", e.source).CombinedOutput(); err != nil {
		t.Fatalf("cannot export %s: %v: %s", commit, err, out)
	}

	cached, err := cachedBuild(strings.TrimSpace(hash), e.source)
	if err != nil {
		t.Fatalf("cannot build %s: %v", commit, err)
	}
	// Other users cannot enter the cache. A child copies the files, because one that this process has written can be busy.
	if out, err := exec.Command("cp", "-R", cached+"/.", e.bin).CombinedOutput(); err != nil {
		t.Fatalf("cannot copy the programs of %s: %v: %s", commit, err, out)
	}
	return e
}

// cachedBuild returns the directory in the user's cache that has the programs of a commit. The first caller builds them from
// source, and concurrent callers wait for it.
func cachedBuild(hash, source string) (dir string, err error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir = filepath.Join(cache, "supd", "releases", strings.Join([]string{hash, runtime.Version(), runtime.GOARCH}, "-"))
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return "", err
	}

	lock, err := os.Create(dir + ".lock")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, flock.Release(lock)) }()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return "", err
	}
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return dir, err
	}

	partial := dir + ".partial"
	if err := os.RemoveAll(partial); err != nil {
		return "", err
	}
	// The variable's package depends on the commit. The linker ignores names that do not exist.
	const version = "-ldflags=-s -w -X main.version=earlier -X supd/supervisor/build.version=earlier -X supd/supervisor/sys/build.version=earlier"
	// With -trimpath the build cache serves the same source in any directory. The inherited GOFLAGS let it serve our libraries too.
	compile := exec.Command("go", "build", "-trimpath", "-buildvcs=false", version, "-o", partial+"/", "./cmd/...")
	compile.Dir = source
	if out, err := compile.CombinedOutput(); err != nil {
		return "", fmt.Errorf("%w: %s", err, out)
	}
	return dir, os.Rename(partial, dir)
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
