package launch

import (
	"errors"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

func TestIPCSettingsCarryOver(t *testing.T) {
	t.Parallel()
	tuned := []string{"kernel/sem=250\t32000\t100\t128", "kernel/shmmax=123456789"}
	var got []string
	var unshared, err error
	done := make(chan struct{})
	go onSpareThread(func() {
		defer close(done)
		if unshared = unix.Unshare(unix.CLONE_NEWIPC); unshared != nil {
			return
		}
		err = writeIPCSettings(tuned)
		settings, readErr := readIPCSettings()
		if err = errors.Join(err, readErr); err != nil {
			return
		}
		if err = unix.Unshare(unix.CLONE_NEWIPC); err == nil {
			err = writeIPCSettings(settings)
		}
		got, readErr = readIPCSettings()
		err = errors.Join(err, readErr)
	})
	<-done
	if unshared != nil || unix.Access("/proc/sys/kernel/sem", unix.W_OK) != nil {
		t.Skip("needs root and a writable /proc/sys")
	}
	if err != nil || !slices.Contains(got, tuned[0]) || !slices.Contains(got, tuned[1]) {
		t.Errorf("got %q, %v, want them to include %q", got, err, tuned)
	}
}
