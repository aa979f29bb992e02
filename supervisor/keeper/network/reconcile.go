package network

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"
)

// Owner is the keeper of the members whose links a Host maintains. Its methods must not block.
type Owner interface {
	// MayClaim reports whether the host may reclaim a member's address. It is false for a member whose lease has
	// expired, because that member may be running on another host.
	MayClaim(member string) bool
	// LeaseEnd returns a value that changes whenever the lease expires, which is when the links of fenced members are
	// removed.
	LeaseEnd() time.Duration
	// Report receives all faults whenever they change.
	Report(faults []Fault)
}

// pace is the timing of Run. Netlink events drive the repairs. The periodic checks cover what causes no event, and do
// the same amount of work however many links there are.
type pace struct {
	settle   time.Duration // from an event to the check, so that one check covers a burst of events
	burst    time.Duration // between the first announcements of an address, and between attempts to claim one
	patrol   time.Duration // between rounds of the periodic checks
	ask      time.Duration // minimum time between two conflict checks of the same address
	host     time.Duration // between checks of what all links share
	firewall time.Duration // between readings of the firewall
	grace    time.Duration // see faultGrace
}

func defaultPace() pace {
	return pace{
		settle: 200 * time.Millisecond, burst: time.Second, patrol: 3 * time.Second, ask: 14 * time.Second,
		host: 30 * time.Second, firewall: 5 * time.Minute, grace: faultGrace,
	}
}

// linksPerPatrol is how many links each round checks without an event.
const linksPerPatrol = 3

// maxPause bounds the pause after an expensive check.
const maxPause = 3 * time.Second

// linkHealth is what Run knows about a link.
type linkHealth struct {
	missing  bool      // the veth pair has to be created again
	broken   error     // why its last repair failed
	filtered *verdicts // nil if the firewall has to be checked
}

// reconciler is the state of Run.
type reconciler struct {
	*Host
	owner  Owner
	events *subscriptions // nil before the host has had a link

	pool      Address // zero before the host has had a link
	state     hostState
	filter    *firewall // nil if it has to be read
	filterErr error
	askErr    error
	witnesses witnesses
	next      int // the link at which the next patrol begins

	refused    refusals
	refusedErr error

	patrolled, announced, hostChecked, filterRead time.Time

	ages     faultAges
	reported []Fault
}

// Run repairs the host's setup and reports what it cannot repair, until ctx ends. It sleeps until the host has a link.
func (h *Host) Run(ctx context.Context, owner Owner) {
	r := &reconciler{Host: h, owner: owner, ages: faultAges{}}
	defer func() {
		r.dirs.close()
		if r.events != nil {
			r.events.close()
		}
	}()

	r.recallPool()
	for {
		began := time.Now()
		var due <-chan time.Time
		if wait := r.pass(began); wait > 0 {
			due = time.After(wait)
		}

		// A host that changes all the time must not keep the keeper busy.
		pause := min(max(h.pace.settle, time.Since(began)), maxPause)
		select {
		case <-ctx.Done():
			return
		case <-due:
			continue
		case <-h.wake:
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
	}
}

// recallPool resumes maintaining the rules that an earlier keeper installed.
func (r *reconciler) recallPool() {
	if os.Geteuid() != 0 {
		return
	}
	switch pool, err := installedPool(); {
	case err != nil: // without CAP_NET_ADMIN no keeper has written any
		r.log.Debug("cannot check for nftables rules left by an earlier keeper", "err", err)
	case pool.IsValid():
		r.pool = Address{IP: pool.Addr(), Pool: pool}
	}
}

// pass checks what has changed or is due. It returns the time until the next pass, or 0 if none is needed.
func (r *reconciler) pass(now time.Time) time.Duration {
	if r.events == nil {
		r.mu.Lock()
		idle := len(r.links) == 0 && r.pool.IsZero()
		r.mu.Unlock()
		if idle {
			return 0
		}
		r.events = subscribe(r.Host)
	}

	patrol := now.Sub(r.patrolled) >= r.pace.patrol
	if patrol {
		r.patrolled = now
	}
	links, changed, stale := r.takeChanges(patrol)

	failing := r.state.err != nil || errors.Join(r.state.flaws...) != nil || r.events.failure() != nil
	hostDue := changed.host || (patrol && failing) || now.Sub(r.hostChecked) >= r.pace.host
	if hostDue {
		r.hostChecked = now
		if r.checkHost(links) {
			stale = links
		}
	}
	for _, a := range stale {
		r.checkLink(a)
	}

	if len(links) > 0 {
		if hostDue || patrol {
			r.checkUplink(links)
			r.checkRefusals(now)
		}
		r.reclaim(links, now)
		if patrol {
			r.checkConflicts(links, now)
		}
		r.announce(links, now)
	}

	if changed.firewall || now.Sub(r.filterRead) >= r.pace.firewall || (patrol && r.filter.outdated()) {
		r.filter = nil
	}
	r.checkFirewall(links, now)
	r.report(links, now)
	return r.untilNextPass(links)
}

func (r *reconciler) untilNextPass(links []*attachment) time.Duration {
	hurried := func(a *attachment) bool {
		return a.missing || (r.state.hasCarrier() && (a.unanswered || a.announcements > 0))
	}
	switch {
	case len(r.ages) > len(r.reported), slices.ContainsFunc(links, hurried):
		return r.pace.burst
	case len(links) == 0:
		return r.pace.host
	}
	return max(time.Until(r.patrolled.Add(r.pace.patrol)), time.Millisecond)
}

// takeChanges returns all links, what events have marked, and the links to check.
func (r *reconciler) takeChanges(patrol bool) (links []*attachment, changed changes, stale []*attachment) {
	r.mu.Lock()
	defer r.mu.Unlock()
	links, changed = slices.Clone(r.links), r.changed
	r.changed = changes{}
	if patrol {
		for range min(linksPerPatrol, len(links)) {
			r.next = (r.next + 1) % len(links)
			links[r.next].changed = true
		}
	}
	for _, a := range links {
		if a.changed || changed.links || (patrol && a.broken != nil) {
			stale = append(stale, a)
		}
		a.changed = false
	}
	return links, changed, stale
}

// checkHost repairs what all links share. It reports whether the uplink has changed in a way that concerns each link.
func (r *reconciler) checkHost(links []*attachment) bool {
	fixed := r.newRepairs()
	before := r.state
	if len(links) == 0 {
		r.state = r.guard(r.pool, fixed)
	} else {
		r.pool = widest(links)
		r.state = r.prepare(r.pool, fixed)
	}
	if len(fixed.done) > 0 {
		r.log.Info("repaired the host's network configuration", "what", fixed.done)
	}

	was, is := before.uplink, r.state.uplink
	if is == nil {
		return false
	}
	for _, a := range links {
		if was == nil || was.Index != is.Index || was.Name != is.Name {
			a.filtered = nil
		}
		macChanged := was == nil || !slices.Equal(was.HardwareAddr, is.HardwareAddr)
		if macChanged && !a.adopted {
			a.announcements = announcements
		}
	}
	return was == nil || was.MTU != is.MTU || before.source != r.state.source
}

// checkLink repairs both ends of a link, and the host's routes to it.
func (r *reconciler) checkLink(a *attachment) {
	fixed := r.newRepairs()
	err := a.ifAttached(func() error {
		end, err := a.find()
		if end != nil && r.identify(a, end.Attrs().Index, end.Attrs().NetNsID) {
			end, err = a.find() // an event in between was not recognized
		}
		if err != nil {
			return fmt.Errorf("cannot find the link %s: %w", a.Name, err)
		}
		if end == nil {
			return errNoLink
		}

		if err := a.configure(end, a.netNS, r.state.mtu(), fixed); err != nil {
			return err
		}
		return a.restoreRoutes(end, r.state.source, fixed)
	})

	a.missing, a.broken = errors.Is(err, errNoLink), err
	if a.missing {
		a.broken = nil
	}
	if len(fixed.done) > 0 {
		r.log.Info("repaired a member's network link", "member", a.Member, "what", fixed.done)
	}
}

// identify notes the numbers by which events name a link. It reports whether they are new.
func (r *reconciler) identify(a *attachment, index, nsid int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if a.index == index && a.nsid == nsid {
		return false
	}
	a.index, a.nsid = index, nsid
	a.filtered = nil
	return true
}

// checkFirewall finds out what the host's firewall does to the links for which that is not known.
func (r *reconciler) checkFirewall(links []*attachment, now time.Time) {
	if len(links) == 0 {
		r.filter, r.filterErr = nil, nil
		return
	}
	reread := r.filter == nil
	if reread {
		r.filterRead = now
		r.filter, r.filterErr = readFirewall()
		if r.filterErr != nil {
			return
		}
	}
	for _, a := range links {
		if reread || a.filtered == nil {
			a.filtered = r.filter.check(a.Link, a.index, r.state.uplink)
		}
	}
}

// report sends the persistent faults to the owner.
func (r *reconciler) report(links []*attachment, now time.Time) {
	present := faultList{}
	for _, err := range append([]error{r.events.failure(), r.filterErr, r.filter.failure(), r.state.ipv6}, r.state.flaws...) {
		present.add(err)
	}
	if len(links) > 0 {
		r.addRefusals(present, now)
	}

	shared := r.state.err
	if up := r.state.uplink; shared == nil && up != nil && !r.state.hasCarrier() {
		shared = advise(fmt.Errorf("interface %s is down or has no carrier", up.Name), "ip link show "+up.Name)
	}
	for _, a := range links {
		present.add(r.askErr)
		for _, err := range []error{shared, a.broken, a.unclaimed, a.conflict} {
			present.add(err, a.Member)
		}
		if a.filtered != nil {
			present.add(a.filtered.cutOff, a.Member)
			for _, err := range a.filtered.hindered {
				present.add(err)
			}
		}
	}

	faults := r.ages.lasting(present, now, r.pace.grace)
	if slices.EqualFunc(faults, r.reported, Fault.equal) {
		return
	}

	for _, f := range faults {
		if !slices.ContainsFunc(r.reported, func(old Fault) bool { return old.Cause == f.Cause }) {
			r.log.Error("cannot repair the host's network configuration", "err", f.Cause, "command", f.Command)
		}
	}
	if len(faults) == 0 {
		r.log.Info("all host network faults are resolved")
	}
	r.reported = faults
	r.owner.Report(faults)
}
