package flock_test

import (
	"os"
	"syscall"
	"testing"

	"supd/supervisor/sys/flock"
)

func TestReleaseUnlocksDespiteAnInheritedDescriptor(t *testing.T) {
	dir := t.TempDir()
	for range 2 {
		f, err := os.Open(dir)
		if err != nil {
			t.Fatal(err)
		}
		if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
			t.Fatal(err)
		}
		inherited, err := syscall.Dup(int(f.Fd())) // as fork does
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = syscall.Close(inherited) })
		if err := flock.Release(f); err != nil {
			t.Fatal(err)
		}
	}
}
