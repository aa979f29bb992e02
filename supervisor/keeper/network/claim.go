package network

import (
	"cmp"
	"fmt"
	"net/netip"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// holds reports whether ip is one of the link's addresses.
func (l Link) holds(ip netip.Addr) bool { return ip == l.IP || ip == l.IPv6 }

// acquire probes for a conflict, creates the link to ns, and then answers for its addresses and announces them. The error
// is EADDRINUSE if an address is taken.
func (h *Host) acquire(l Link, ns *os.File) error {
	h.mu.Lock()
	pool := widest(append(slices.Clone(h.links), &attachment{Link: l}))
	h.mu.Unlock()
	pool.IP = l.IP
	host := h.prepareOnce(pool)
	if err := cmp.Or(host.err, host.ipv6); err != nil {
		return err
	}

	if slices.Contains(host.own, l.IP) {
		return fmt.Errorf("%s is assigned to this host: %w", l.IP, unix.EADDRINUSE)
	}
	if !host.hasCarrier() { // Run probes and announces once the carrier is up
		return l.create(ns, host.mtu(), h.newRepairs())
	}
	ips := l.ips()
	if err := ips.mustBeFree(host.uplink); err != nil {
		return err
	}

	if err := l.create(ns, host.mtu(), h.newRepairs()); err != nil {
		return err
	}
	if err := ips.publish(host.uplink); err != nil {
		return err
	}
	out := newAnnouncer(host.uplink)
	defer out.close()
	return out.announce(ips)
}
