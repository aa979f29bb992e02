// Package racetest simulates a hostile member for tests. While root works in one of the member's directories, the member
// swaps a directory for a symbolic link and back, as fast as it can.
//
// Goroutines: one for each Flip, on its own thread with the member's user ID. It ends with the test.
package racetest

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// UID is the member's user, an unprivileged one that owns no files.
const UID = 65534

// Canary creates a directory that only root may change, with files of the given names. The test fails if anything in it
// has changed when the test ends.
func Canary(t *testing.T, names ...string) (dir string) {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("only root can be tricked into changing what others may not")
	}
	dir = t.TempDir()
	for _, name := range names {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("canary"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	was := picture(t, dir)
	t.Cleanup(func() {
		if now := picture(t, dir); now != was {
			t.Errorf("the canary was\n%sand is\n%s", was, now)
		}
	})
	return dir
}

// picture describes the modes, owners and contents of a tree.
func picture(t *testing.T, dir string) string {
	var b strings.Builder
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		st := info.Sys().(*syscall.Stat_t)
		fmt.Fprintf(&b, "%s %v %d:%d", path, info.Mode(), st.Uid, st.Gid)
		if info.Mode().IsRegular() {
			content, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			fmt.Fprintf(&b, " %x", sha256.Sum256(content))
		}
		b.WriteByte('\n')
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// Flip repeatedly swaps path with a symbolic link to target, until stop is called or the test ends. The parent of path
// must exist and belong to the member. path itself may come and go. flips returns the number of swaps.
func Flip(t *testing.T, path, target string) (flips func() int64, stop func()) {
	t.Helper()
	dir, err := os.Open(filepath.Dir(path)) // held open, because it may be moved where the member cannot reach it by name
	if err != nil {
		t.Fatal(err)
	}

	name := filepath.Base(path)
	link := name + ".link"
	var n atomic.Int64
	var end atomic.Bool
	done := make(chan error, 1)
	go func() { // ends when stop is called
		defer dir.Close()
		fd := int(dir.Fd())
		runtime.LockOSThread() // and never unlocked: the thread with the other user ends with it
		done <- asMember(func() error {
			for !end.Load() {
				_ = unix.Symlinkat(target, fd, link) // fails if the link exists, or if its directory is gone
				if unix.Renameat2(fd, name, fd, link, unix.RENAME_EXCHANGE) == nil {
					n.Add(1)
				}
			}
			return nil
		})
	}()

	stopped := false
	stop = func() {
		if stopped {
			return
		}
		stopped = true
		end.Store(true)
		if err := <-done; err != nil {
			t.Errorf("cannot be another user: %v", err)
		}
	}
	t.Cleanup(stop)
	return n.Load, stop
}

// asMember runs f on this thread alone with the member's rights.
func asMember(f func() error) error {
	if _, _, e := syscall.RawSyscall(unix.SYS_SETGROUPS, 0, 0, 0); e != 0 {
		return e
	}
	if _, _, e := syscall.RawSyscall(unix.SYS_SETRESGID, UID, UID, UID); e != 0 {
		return e
	}
	if _, _, e := syscall.RawSyscall(unix.SYS_SETRESUID, UID, UID, UID); e != 0 {
		return e
	}
	return f()
}
