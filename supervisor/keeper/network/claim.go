package network

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/sys/wake"
	"supd/supervisor/sys/xslices"
)

// claim makes one address lead to a link.
type claim struct {
	link *attachment
	ips  ipList
	// expires is zero for a link's own claim, which lasts as long as the link. It is guarded like attachment.extra.
	expires time.Time

	claimHealth // only Run uses it
}

// ifHeld calls f with the link's mu held, unless the claim was released or the link was disconnected.
func (c *claim) ifHeld(f func() error) error {
	return c.link.ifAttached(func() error {
		if c != c.link.own && !slices.Contains(c.link.extra, c) {
			return nil
		}
		return f()
	})
}

// extraClaim returns the link's extra claim on ip, or nil. The caller holds a.mu or Host.mu.
func (a *attachment) extraClaim(ip netip.Addr) *claim {
	c, _ := xslices.Find(a.extra, func(c *claim) bool { return c.ips[0] == ip })
	return c
}

// holds reports whether the link has a claim on ip. The caller holds a.mu or Host.mu.
func (a *attachment) holds(ip netip.Addr) bool {
	return ip == a.IP || ip == a.IPv6 || a.extraClaim(ip) != nil
}

// extraClaimsOf returns a copy of the link's list of extra claims.
func (h *Host) extraClaimsOf(a *attachment) []*claim {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(a.extra)
}

// claimsOf returns all claims of a link.
func (h *Host) claimsOf(a *attachment) []*claim { return append(h.extraClaimsOf(a), a.own) }

// Claim gives a connected link an extra IPv4 address of its pool until expires, or sets the expiry of a claim that the
// link already has. The error is EADDRINUSE if the address is taken.
//
// Run releases the claim when it expires or when the veth pair is removed. The claim is not part of Link, so neither the
// guard nor a later keeper knows about it: without Run, the address stays until the link is removed.
func (h *Host) Claim(l Link, ip netip.Addr, expires time.Time) error {
	if !l.Pool.Contains(ip) || ip == l.IP {
		return fmt.Errorf("cannot claim %s: an extra address must be in pool %s and differ from the member's own", ip, l.Pool)
	}
	a := h.attachmentOf(l)
	if a == nil {
		return fmt.Errorf("cannot claim %s: %w", ip, errNoLink)
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	end, err := a.find()
	if end == nil || a.netNS == nil {
		return fmt.Errorf("cannot claim %s: %w", ip, cmp.Or(err, errNoLink))
	}
	if c := a.extraClaim(ip); c != nil {
		h.mu.Lock()
		defer h.mu.Unlock()
		if expires.Before(c.expires) { // Run may be asleep until the old expiry
			wake.Up(h.wake)
		}
		c.expires = expires
		return nil
	}

	c := &claim{link: a, ips: ipList{ip}, expires: expires, claimHealth: claimHealth{announcements: announcements}}
	routed := false
	err = h.acquire(l, c.ips, func(mtu int) error {
		// The route comes first, because adding it fails if another link on this host has the address.
		if err := a.addRoutes(end, c.ips); err != nil {
			return err
		}
		routed = true
		return a.configure(end, a.netNS, c.ips, mtu, h.newRepairs())
	})
	if err != nil {
		if routed { // otherwise the proxy entry, if there is one, belongs to that other link
			err = errors.Join(err, h.release(c))
		}
		return err
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	a.extra = append(a.extra, c)
	h.changed.host = true
	wake.Up(h.wake)
	return nil
}

// Release ends a link's extra claim on ip, if it has one. The member's own address is not affected.
func (h *Host) Release(l Link, ip netip.Addr) error {
	a := h.attachmentOf(l)
	if a == nil {
		return nil
	}
	return a.ifAttached(func() error {
		if c := a.extraClaim(ip); c != nil {
			return h.release(c)
		}
		return nil
	})
}

// acquire takes addresses for a link: it probes for a conflict, calls route with the links' MTU to make the addresses
// lead to the member, and then answers for them and announces them. The error is EADDRINUSE if an address is taken.
func (h *Host) acquire(l Link, ips ipList, route func(mtu int) error) error {
	h.mu.Lock()
	pool := widest(append(slices.Clone(h.links), &attachment{Link: l}))
	h.mu.Unlock()
	pool.IP = ips[0]
	host := h.prepareOnce(pool)
	if err := cmp.Or(host.err, host.ipv6); err != nil {
		return err
	}

	if slices.Contains(host.own, ips[0]) {
		return fmt.Errorf("%s is assigned to this host: %w", ips[0], unix.EADDRINUSE)
	}
	if !host.hasCarrier() { // Run probes and announces once the carrier is up
		return route(host.mtu())
	}
	if err := ips.mustBeFree(host.uplink); err != nil {
		return err
	}

	if err := route(host.mtu()); err != nil {
		return err
	}
	if err := ips.publish(host.uplink); err != nil {
		return err
	}
	out := newAnnouncer(host.uplink)
	defer out.close()
	return out.announce(ips)
}

// release undoes acquire for an extra claim. After a failure, the link keeps the claim. The caller holds the link's mu.
func (h *Host) release(c *claim) error {
	a, ip := c.link, c.ips[0]
	if err := errors.Join(c.ips.withdraw(), a.removeAddress(a.netNS, ip)); err != nil {
		return fmt.Errorf("cannot release %s: %w", ip, err)
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	a.extra = slices.DeleteFunc(a.extra, func(o *claim) bool { return o == c })
	wake.Up(h.wake) // the claim's faults are no longer reported
	return nil
}
