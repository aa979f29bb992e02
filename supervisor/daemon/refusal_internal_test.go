package daemon

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"supd/configs"
)

func TestFailedSystemCallsAreNoRefusals(t *testing.T) {
	t.Parallel()
	if err := errors.Join(refuse(errLeft), syscall.EBADF); !IsRefusal(err) {
		t.Errorf("%v is not a refusal, want one", err)
	}
	if err := refuse(fmt.Errorf("cannot save: %w", syscall.ENOSPC)); IsRefusal(err) {
		t.Errorf("%v is a refusal, want an ordinary error", err)
	}
}

func TestLoopbackIsRefusedBesideOtherMachines(t *testing.T) {
	t.Parallel()
	loopback, reachable := configs.DefaultDaemon(), configs.DefaultDaemon()
	reachable.Advertise = "203.0.113.3"
	if err := checkNotCutOff(loopback, []string{"127.0.0.1:1", "h1.invalid:7951"}); err == nil || !strings.Contains(err.Error(), "supd init") {
		t.Errorf("got %v, want a refusal that names supd init", err)
	}
	if err := checkNotCutOff(loopback, []string{"127.0.0.1:1"}); err != nil {
		t.Errorf("a cluster on one host was refused: %v", err)
	}
	if err := checkNotCutOff(reachable, []string{"h1.invalid:7951"}); err != nil {
		t.Errorf("a reachable node was refused: %v", err)
	}
}
