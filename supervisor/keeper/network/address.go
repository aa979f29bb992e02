// Package network gives a member a network namespace with its own address, which the host routes to.
//
//	other hosts ── uplink ── host ── sup… ══ eth0 ── member
//	               answers ARP       Gateway   IP/32
//	               for IP
//
// A namespace is never pinned by a mount, so it disappears, with its link and route, once the keeper and the member's
// processes have exited.
//
// A link is the veth pair. A claim makes the member's address lead to its link: the host probes for a conflict, adds a
// route, answers for the address on the uplink, and announces it.
//
// A Forwarder maintains the rules and addresses of the cluster's services, and the rules that limit the members' clients,
// independently of the members' links.
//
// Host.Run compares the host's configuration with what the links need, repairs it, and reports what it cannot repair.
// It starts one goroutine for each netlink subscription. These only mark what has to be checked, and exit with Run.
package network

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net"
	"net/netip"
	"slices"
)

// Address is a member's network configuration. The zero value means that the member shares the host's network.
type Address struct {
	IP netip.Addr `json:"ip"`
	// IPv6 is optional.
	IPv6 netip.Addr `json:"ipv6,omitzero"`
	// Gateway is the link-local address of the host's end of the link.
	Gateway netip.Addr `json:"gateway"`
	// Pool holds IP and the addresses of the other members.
	Pool netip.Prefix `json:"pool"`
	// Local means that the pool exists only on this host, so the address is not announced.
	Local bool `json:"local,omitempty"`
}

// IsZero reports whether there is no address.
func (a Address) IsZero() bool { return a == Address{} }

// Check refuses an address that is neither zero nor complete.
func (a Address) Check() error {
	inPool := a.IP.Is4() && a.Pool.Contains(a.IP)
	hasGateway := a.Gateway.Is4() && a.Gateway.IsLinkLocalUnicast()
	complete := inPool && hasGateway && !a.IPv6.Is4()
	if a.IsZero() || complete {
		return nil
	}
	return errors.New("a member address requires an IPv4 address, a pool that contains it, and a link-local gateway")
}

// ipList is an IPv4 address, followed by its IPv6 counterpart if it has one. They are claimed and withdrawn together.
type ipList []netip.Addr

func (a Address) ips() ipList {
	if a.IPv6.IsValid() {
		return ipList{a.IP, a.IPv6}
	}
	return ipList{a.IP}
}

// pools returns the range of the pool in each family. A member's IPv6 address ends like its IPv4 address.
func (a Address) pools() []netip.Prefix {
	if a.IPv6.IsValid() {
		return []netip.Prefix{a.Pool, netip.PrefixFrom(a.IPv6, 96+a.Pool.Bits()).Masked()}
	}
	return []netip.Prefix{a.Pool}
}

// samePool reports whether two addresses need the same setup of the host.
func (a Address) samePool(b Address) bool {
	return a.Local == b.Local && a.Gateway == b.Gateway && slices.Equal(a.pools(), b.pools())
}

// gateway returns the member's next hop in the family of ip.
func (a Address) gateway(ip netip.Addr) netip.Addr {
	if ip.Is4() {
		return a.Gateway
	}
	return netip.MustParseAddr("fe80::1")
}

// linkPrefix begins the names of members' links, for the host's firewall to match.
const linkPrefix = "supd"

// Link is a member's connection to its host. It holds no resource, so any process can Remove it. The zero value is no
// link.
type Link struct {
	Name string `json:"name"` // of the host's end
	Address
	// Member is the name by which faults and the Owner know the link.
	Member string `json:"-"`
}

// NewLink returns the link of an address. owner must be unique among the members of all keepers on this host.
func NewLink(owner string, a Address) Link {
	if a.IsZero() {
		return Link{}
	}
	sum := sha256.Sum256([]byte(owner + " " + a.IP.String()))
	return Link{Name: linkPrefix + hex.EncodeToString(sum[:5]), Address: a}
}

// only returns the network that contains only ip.
func only(ip netip.Addr) *net.IPNet { return ipNet(netip.PrefixFrom(ip, ip.BitLen())) }

func ipNet(p netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}
