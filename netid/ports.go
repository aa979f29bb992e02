package netid

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"

	"golang.org/x/sys/unix"
)

// Daemons that share a host get their ports from this range. It is below the ports chosen for members and the kernel's
// ephemeral range, so that a port stays free while its daemon is stopped.
const firstDaemonPort, daemonPorts = 12000, 8000

// ClaimPorts returns n addresses of 127.0.0.1 whose ports are free for TCP and UDP. It binds none of them, but no other
// call on this host returns them until this process exits.
func ClaimPorts(n int) (addrs []string, err error) {
	start := rand.IntN(daemonPorts)
	for i := 0; len(addrs) < n; i++ {
		if i == daemonPorts {
			return nil, errors.New("cannot find a free port on 127.0.0.1")
		}
		at := netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), uint16(firstDaemonPort+(start+i)%daemonPorts))
		claimed, err := ClaimPort(at)
		if err != nil {
			return nil, err
		}
		if claimed {
			addrs = append(addrs, at.String())
		}
	}
	return addrs, nil
}

// ClaimPort keeps ClaimPorts from returning an address until this process exits. It reports false if the address is in
// use or already claimed.
func ClaimPort(at netip.AddrPort) (bool, error) {
	claim, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return false, os.NewSyscallError("socket", err)
	}
	if unix.Bind(claim, &unix.SockaddrUnix{Name: fmt.Sprintf("@supd-port-%d", at.Port())}) != nil || tryBind(at) != nil {
		return false, unix.Close(claim)
	}
	return true, nil
}
