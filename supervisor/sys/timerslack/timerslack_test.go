package timerslack

import (
	"errors"
	"os/exec"
	"syscall"
	"testing"
)

func TestChildrenCanKeepTheOriginalSlack(t *testing.T) {
	var slack []byte
	child := func() (err error) {
		slack, err = exec.Command("cat", "/proc/self/timerslack_ns").Output()
		return err
	}
	if err := child(); err != nil {
		t.Fatal(err)
	}
	before := string(slack)
	if err := Relax(); errors.Is(err, syscall.ENOTSUP) {
		t.Skip("the test binary uses cgo")
	} else if err != nil {
		t.Fatal(err)
	}
	defer func() { // for a repeated run
		if _, _, errno := syscall.AllThreadsSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, uintptr(original.Swap(0)), 0); errno != 0 {
			t.Error(errno)
		}
	}()
	if err := Without(child); err != nil || string(slack) != before {
		t.Errorf("a child started through Without has the slack %q (%v), want %q", slack, err, before)
	}
	if err := child(); err != nil || string(slack) != "1000000\n" {
		t.Errorf("another child has the slack %q (%v), want a millisecond", slack, err)
	}
}
