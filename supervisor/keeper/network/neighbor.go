package network

import (
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// neighbors lists the neighbor entries of one interface. The kernel filters them, because each member has an entry too.
func neighbors(of *netlink.LinkAttrs) ([]netlink.Neigh, error) {
	messages, err := dump(func() ([][]byte, error) {
		req := nl.NewNetlinkRequest(unix.RTM_GETNEIGH, unix.NLM_F_DUMP)
		req.AddData(&netlink.Ndmsg{})
		req.AddData(nl.NewRtAttr(unix.NDA_IFINDEX, nl.Uint32Attr(uint32(of.Index))))
		return req.Execute(unix.NETLINK_ROUTE, unix.RTM_NEWNEIGH)
	})
	if err != nil {
		return nil, fmt.Errorf("cannot list the neighbor entries on %s: %w", of.Name, err)
	}

	var all []netlink.Neigh
	for _, m := range messages {
		n, err := netlink.NeighDeserialize(m)
		if err != nil {
			return nil, fmt.Errorf("cannot parse a neighbor entry on %s: %w", of.Name, err)
		}
		if n.LinkIndex == of.Index && (n.Family == netlink.FAMILY_V4 || n.Family == netlink.FAMILY_V6) {
			all = append(all, *n)
		}
	}
	return all, nil
}

// learned reports whether an entry comes from a packet of the network.
func learned(n netlink.Neigh) bool {
	return n.State&(netlink.NUD_REACHABLE|netlink.NUD_STALE|netlink.NUD_DELAY|netlink.NUD_PROBE) != 0
}

func deleteNeighbor(n *netlink.Neigh) error {
	if err := netlink.NeighDel(n); !errors.Is(err, unix.ENOENT) {
		return err
	}
	return nil
}

// proxied lists the host's proxy ARP and NDP entries.
func proxied() ([]netlink.Neigh, error) {
	return dump(func() ([]netlink.Neigh, error) { return netlink.NeighProxyList(0, netlink.FAMILY_ALL) })
}

// publish makes the host answer for the addresses.
func (ips ipList) publish(uplink *netlink.LinkAttrs) error {
	for _, ip := range ips {
		if err := netlink.NeighSet(&netlink.Neigh{LinkIndex: uplink.Index, IP: ip.AsSlice(), Flags: netlink.NTF_PROXY}); err != nil {
			return fmt.Errorf("cannot add a proxy neighbor entry for %s on %s: %w", ip, uplink.Name, err)
		}
	}
	return nil
}

// withdraw undoes publish.
func (ips ipList) withdraw() error {
	all, err := proxied()
	for _, n := range all {
		if slices.Contains(ips, addrOf(n.IP)) {
			err = errors.Join(err, deleteNeighbor(&n))
		}
	}
	if err != nil {
		return fmt.Errorf("cannot remove the proxy neighbor entry for %s: %w", ips[0], err)
	}
	return nil
}
