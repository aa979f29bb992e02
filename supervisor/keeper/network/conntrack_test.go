package network

import (
	"testing"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
)

// Whether a tickle harms a client that is still connecting depends on the kernel of its NAT, so a test with hosts can miss this fault.
func TestOnlyAnsweredConnectionsAreOpen(t *testing.T) {
	t.Parallel()
	for state, want := range map[uint8]bool{
		nl.TCP_CONNTRACK_SYN_SENT:    false,
		nl.TCP_CONNTRACK_ESTABLISHED: true,
		nl.TCP_CONNTRACK_TIME_WAIT:   false,
		nl.TCP_CONNTRACK_CLOSE:       false,
	} {
		c, _ := tcpConnection(&netlink.ConntrackFlow{ProtoInfo: &netlink.ProtoInfoTCP{State: state}})
		if c.open != want {
			t.Errorf("a connection in the state %d is open: %v, want %v", state, c.open, want)
		}
	}
}
