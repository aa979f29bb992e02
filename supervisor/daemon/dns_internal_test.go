package daemon

import (
	"net"
	"syscall"
	"testing"
	"time"

	"supd/configs"
)

// A wildcard address cannot be queried, so the node advertises a specific one.
func TestReachedDNS(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		config      configs.Daemon
		bound, want string
	}{
		{configs.Daemon{Advertise: "10.0.0.1"}, "127.0.0.1:7953", "127.0.0.1:7953"},
		{configs.Daemon{Advertise: "10.0.0.1"}, "[::]:7953", "10.0.0.1:7953"},
		{configs.Daemon{HostIP: "10.0.0.2"}, "0.0.0.0:7953", "10.0.0.2:7953"},
		{configs.Daemon{HostIP: "127.0.0.1"}, "[::]:7953", "127.0.0.1:7953"},
		{configs.Daemon{Advertise: "fd00::1"}, "[::]:7953", "[fd00::1]:7953"},
	} {
		if got, err := reachedDNS(c.config, c.bound); err != nil || got != c.want {
			t.Errorf("a server bound to %s is reached at %s, %v, want %s", c.bound, got, err, c.want)
		}
	}
}

func TestAnOldViewIsUsedOnlyWithoutALeader(t *testing.T) {
	t.Parallel()
	for c, want := range map[catchUp]bool{
		{}:                                  true,
		{age: leaderWait}:                   false,
		{continues: true}:                   false,
		{continues: true, leader: true}:     true,
		{age: time.Hour, leader: true}:      true,
		{age: leaderWait, majority: true}:   true,
		{age: electionWait, majority: true}: false,
	} {
		if got := c.viewIsOld(); got != want {
			t.Errorf("viewIsOld of %+v is %v, want %v", c, got, want)
		}
	}
}

// This test is not parallel, because a process that another test starts would keep the closed listener open until its exec.
func TestAHostRespondsWhetherOrNotItsDaemonRuns(t *testing.T) {
	daemon, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var hosts hostChecks
	now, address := time.Now(), daemon.Addr().String()
	if !hosts.responds(address, now) {
		t.Error("a host that accepts the connection counts as unreachable")
	}

	if err := daemon.Close(); err != nil {
		t.Fatal(err)
	}
	if !hosts.responds(address, now.Add(hostCheckAge)) {
		t.Error("a host that refuses the connection counts as unreachable")
	}
	if hosts.responds("127.0.0.1:invalid", now) {
		t.Error("a failed attempt counts as a response")
	}
}

func TestAResetIsAnAnswerFromTheHost(t *testing.T) {
	t.Parallel()
	for errno, want := range map[syscall.Errno]bool{syscall.ECONNREFUSED: true, syscall.ECONNRESET: true, syscall.EHOSTUNREACH: false} {
		if got := isRejection(&net.OpError{Op: "dial", Err: errno}); got != want {
			t.Errorf("isRejection of %q is %v, want %v", errno, got, want)
		}
	}
}
