// Package buildtest gives tests the programs of this source tree. All test processes share one build in bin/test, so each
// program is linked once for each change of the source.
package buildtest

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"syscall"

	"supd/supervisor/sys/flock"
)

// Copy puts what make build produces into dir, together with the main packages that extra names by their import paths.
// The caller may change its copies.
func Copy(dir string, extra ...string) (err error) {
	source, err := Source()
	if err != nil {
		return err
	}
	if err := dependOn(source); err != nil {
		return err
	}

	shared := filepath.Join(source, "bin", "test")
	lock, err := lockDirectory(shared)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, flock.Release(lock)) }()

	files := []string{"supd", "supctl", "supd-keeper", "supd-db", "third-party.txt"}
	if err := reuseBuild(shared, files); err != nil {
		return err
	}
	if err := run(source, "make", "-s", "build", "BIN="+shared); err != nil {
		return err
	}
	if len(extra) > 0 {
		build := []string{"build", "-buildvcs=false", "-ldflags=-s -w", "-o", shared + "/"}
		if err := run(source, "go", append(build, extra...)...); err != nil {
			return err
		}
	}
	for _, importPath := range extra {
		files = append(files, path.Base(importPath))
	}

	// A program cannot be executed while a forked child of this process has it open for writing, so another process copies.
	return run(shared, "install", append([]string{"-D", "-t", dir}, files...)...)
}

// reuseBuild gives a new shared directory the files that make build has left in its parent. go build then links only the
// programs that are out of date.
func reuseBuild(shared string, files []string) error {
	for _, name := range files {
		built := filepath.Join(shared, "..", name)
		if _, err := os.Stat(built); err != nil {
			continue // make builds it
		}
		if _, err := os.Stat(filepath.Join(shared, name)); errors.Is(err, fs.ErrNotExist) {
			if err := run(shared, "cp", built, name); err != nil {
				return err
			}
		}
	}
	return nil
}

// WriteProgram writes an executable file. No fork overlaps with that, because a child that has inherited the open file would make
// its execution fail.
func WriteProgram(path string, content []byte) error {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return os.WriteFile(path, content, 0o755)
}

// Source returns the root of the module, which contains the working directory of every test.
func Source() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for ; dir != "/"; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
	}
	return "", errors.New("the working directory is not in a Go module")
}

// dependOn makes go test discard a cached result when the source of the programs changes. The cache records the
// directories that the test itself reads, but not those that a child process such as go build reads.
func dependOn(source string) error {
	for _, dir := range []string{"cmd", "configs", "netid", "raftstore", "supervisor", "volumes"} {
		err := filepath.WalkDir(filepath.Join(source, dir), func(_ string, _ fs.DirEntry, err error) error { return err })
		if err != nil {
			return err
		}
	}
	return nil
}

// lockDirectory creates a directory, and waits until no other test is using it.
func lockDirectory(dir string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	lock, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return nil, errors.Join(fmt.Errorf("cannot lock %s: %w", dir, err), lock.Close())
	}
	return lock, nil
}

func run(dir, program string, args ...string) error {
	cmd := exec.Command(program, args...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", cmd, err, out)
	}
	return nil
}
