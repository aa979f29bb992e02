package network

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// announcements is how many times an address is announced when it is added, or when clients may have a stale entry for
// it.
const announcements = 5

// asksPerPatrol is how many claims each round checks for address conflicts, in addition to those with a known conflict.
const asksPerPatrol = 16

// maxBackoff bounds the pause after a failure to restore a claim, as a multiple of pace.burst.
const maxBackoff = 8

// claimHealth is what Run knows about a claim.
type claimHealth struct {
	unanswered    bool          // the host does not answer for its addresses
	unclaimed     error         // why the last attempt to create its link or to answer for it failed
	backoff       time.Duration // the pause after that attempt
	retry         time.Time     // the end of the pause
	conflict      error         // another host uses the same address
	adopted       bool          // an earlier keeper made it, and no conflict check has run since
	asked         time.Time     // the last conflict check
	announcements int           // still to send
}

// checkUplink finds the claims that the host has stopped answering for, and restores the uplink's settings. The kernel
// sends no event for either.
func (r *reconciler) checkUplink(claims []*claim) {
	r.askErr = nil
	if !r.state.hasCarrier() {
		r.witnesses.silent = time.Time{}
		return
	}

	fixed := r.newRepairs()
	if r.state.err == nil {
		r.state.err, r.state.ipv6 = r.state.forward(fixed), r.state.forwardIPv6(r.pool, fixed)
	}
	if len(fixed.done) > 0 {
		r.log.Info("repaired the host's network configuration", "what", fixed.done)
	}

	all, err := proxied()
	if err == nil {
		_, err = r.witnesses.remember(r.state.uplink)
	}
	if err != nil {
		r.askErr = because("cannot check the proxy ARP and NDP entries for members' addresses", err)
		return
	}

	answered := make(map[netip.Addr]bool, len(all))
	for _, n := range all {
		if n.LinkIndex == r.state.uplink.Index {
			answered[addrOf(n.IP)] = true
		}
	}
	for _, c := range claims {
		c.unanswered = slices.ContainsFunc(c.ips, func(ip netip.Addr) bool { return !answered[ip] })
	}
}

// reclaim recreates missing links and proxy entries, unless another host has taken their address.
func (r *reconciler) reclaim(claims []*claim, now time.Time) {
	hasCarrier := r.state.hasCarrier()
	var pending []*claim
	for _, c := range claims {
		switch needed := c.link.missing || (c.unanswered && hasCarrier); {
		case !needed:
			c.unclaimed = nil
			c.backoff, c.retry = 0, time.Time{}
		case !now.Before(c.retry):
			pending = append(pending, c)
		}
	}
	if len(pending) == 0 {
		return
	}

	// An address may have moved while this host did not answer for it.
	var found conflicts
	var err error
	if hasCarrier {
		if err = r.witnesses.await(r.state.uplink, now); err == nil {
			found, err = findConflicts(addressesOf(pending), r.state.uplink, probeRounds)
		}
	}

	for _, c := range pending {
		c.unclaimed = err
		if err != nil {
			continue
		}
		c.conflict = found.of(c.ips, r.state.uplink)
		if c.conflict != nil {
			continue
		}
		c.unclaimed = r.restoreUnlessFenced(c)
		if c.unclaimed != nil { // the events of a failed attempt must not start the next
			c.backoff = min(max(2*c.backoff, r.pace.burst), maxBackoff*r.pace.burst)
			c.retry = now.Add(c.backoff)
		}
	}
}

// restoreUnlessFenced restores a claim if its member may have it. Fencing removes links without waiting for Run, and may
// do so just before the link is restored. So the link is removed again if the lease has expired in the meantime.
func (r *reconciler) restoreUnlessFenced(c *claim) error {
	a := c.link
	end := r.owner.LeaseEnd()
	if !r.owner.MayClaim(a.Member) {
		return nil
	}
	return a.ifAttached(func() error {
		err := r.restore(c)
		if r.owner.LeaseEnd() == end {
			return err
		}
		a.missing = true
		return errors.Join(err, Remove(a.Link))
	})
}

// restore takes a claim's addresses, which were found to be free. The caller holds the link's mu.
func (r *reconciler) restore(c *claim) error {
	if a := c.link; a.missing {
		if err := a.create(a.netNS, r.state.mtu(), r.newRepairs()); err != nil {
			return errors.Join(err, Remove(a.Link))
		}
		a.missing = false
		c.unanswered = !a.Local
		r.markLinks(func(o *attachment) bool { return o == a })
		r.log.Info("recreated a member's network link", "member", a.Member)
	}
	if !r.state.hasCarrier() {
		return nil
	}

	if err := c.ips.publish(r.state.uplink); err != nil {
		return err
	}
	c.unanswered = false
	c.adopted = false
	c.announcements = announcements
	return nil
}

// checkConflicts checks the least recently probed addresses for conflicts. Those without a conflict are announced, in
// case a client has missed the earlier announcements.
func (r *reconciler) checkConflicts(claims []*claim, now time.Time) {
	if !r.state.hasCarrier() {
		return
	}

	var contested, due []*claim
	for _, c := range claims {
		switch {
		case c.link.missing || c.unanswered: // reclaim probes these
		case c.conflict != nil:
			contested = append(contested, c)
		case c.adopted:
			due = append(due, c)
		case c.asked.IsZero(): // it was probed when it was added
			c.asked = now
		case now.Sub(c.asked) >= r.pace.ask:
			due = append(due, c)
		}
	}
	slices.SortFunc(due, func(a, b *claim) int { return a.asked.Compare(b.asked) })
	due = append(contested, due[:min(len(due), asksPerPatrol)]...)

	broadcasts := 1 // the next round finds a conflict whose reply was lost
	if len(contested) > 0 {
		broadcasts = probeRounds
	}
	found, err := findConflicts(addressesOf(due), r.state.uplink, broadcasts)
	if err != nil {
		r.askErr = err
		return
	}

	for _, c := range due {
		c.announcements = max(c.announcements, 1)
		if c.conflict != nil { // clients may have learned the other host's hardware address
			c.announcements = announcements
		}
		c.adopted = false
		c.asked = now
		c.conflict = found.of(c.ips, r.state.uplink)
	}
}

// announce sends the announcements that are due.
func (r *reconciler) announce(claims []*claim, now time.Time) {
	if !r.state.hasCarrier() || now.Sub(r.announced) < r.pace.burst {
		return
	}

	out := newAnnouncer(r.state.uplink)
	defer out.close()
	failed, last := 0, error(nil)
	for _, c := range claims {
		if c.link.missing || c.unanswered || c.conflict != nil {
			c.announcements = 0
		}
		if c.announcements == 0 {
			continue
		}
		c.announcements--
		r.announced = now
		if !r.owner.MayClaim(c.link.Member) {
			continue
		}
		if err := c.link.ifAttached(func() error { return out.announce(c.ips) }); err != nil {
			failed, last = failed+1, err
		}
	}

	if failed > 0 { // the host still answers ARP and NDP requests
		r.log.Warn("failed to announce some addresses, will retry",
			"err", fmt.Errorf("%d of %d failed, last error: %w", failed, len(claims), last))
	}
}

func addressesOf(claims []*claim) (ips []netip.Addr) {
	for _, c := range claims {
		ips = append(ips, c.ips...)
	}
	return ips
}
