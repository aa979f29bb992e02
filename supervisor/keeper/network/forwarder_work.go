package network

import (
	"cmp"
	"errors"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"time"

	"supd/supervisor/sys/wake"
	"supd/supervisor/sys/xslices"
)

// forwarderWork is what a Forwarder knows about the host, and what it has yet to do there.
type forwarderWork struct {
	state ForwarderState
	// active means that state is known, from a request or from an earlier keeper. clean means that it needs no rules, and
	// nothing of earlier ones is left.
	active, clean bool

	host                  interfaces
	rules, yields, rivals watchedTable
	restrictions          watchedTable
	addresses             floating

	// former are the states whose connections have not been checked against the present one yet.
	former []Forwarding
	// returned are the addresses that another host has held in between. Their clients may have been reset there.
	returned []netip.Addr
	// restarted are the backends whose members have started again. After a reboot, their hosts cannot close the connections.
	restarted []netip.AddrPort
	// lingering are the addresses of deleted services. The host keeps them until it has reset their clients.
	lingering []netip.Addr
	// closing are the node ports that services have given up. The host keeps answering their clients until it has reset them.
	closing []uint16
	// unswept means that the restrictions' rules were written after the open connections were last checked against them.
	unswept bool
	batches []tickleBatch
	// waitEnds has the deadline of each service that waits for a target, and waiting names those that have not reached it.
	waitEnds map[string]time.Time
	waiting  []string

	failures              []error // of the last converge
	rulesErr, announceErr error
	restrictErr           error
	ages                  faultAges
	reported              []Fault
}

func (w *forwarderWork) isIdle() bool { return !w.active || w.clean }

func (w *forwarderWork) lingers() bool { return len(w.lingering)+len(w.closing) > 0 }

// noteChange records the work that follows from a new state.
func (w *forwarderWork) noteChange(before, next Forwarding) {
	w.clean = false
	if len(before.Services) > 0 {
		w.former = append(w.former[max(0, len(w.former)-maxFormer):], before)
	}

	for _, at := range next.restartedSince(before) {
		w.restarted = xslices.AppendNew(w.restarted, at)
	}
	open := next.activeNodePorts()
	for _, port := range before.activeNodePorts() {
		if !slices.Contains(open, port) {
			w.closing = xslices.AppendNew(w.closing, port)
		}
	}
	for _, was := range before.Services {
		switch is, exists := next.serviceAt(was.Address); {
		case !was.Held:
		case !exists:
			w.lingering = xslices.AppendNew(w.lingering, was.Address)
		case is.Held && is.Moves != was.Moves:
			w.returned = xslices.AppendNew(w.returned, was.Address)
		}
	}
	w.lingering = slices.DeleteFunc(w.lingering, func(ip netip.Addr) bool {
		_, reused := next.serviceAt(ip)
		return reused
	})
}

// maxFormer bounds forwarderWork.former on a host where connections cannot be deleted.
const maxFormer = 16

// converge makes the host match the state, and collects the tickles for connections that have ended.
func (f *Forwarder) converge() { f.convergeWith(func() {}) }

// convergeWith calls installed as soon as the new rules are written, because deleting thousands of connections takes seconds.
func (f *Forwarder) convergeWith(installed func()) {
	// Without any trace of rules, a failure only means that the keeper lacks the privileges to look for one.
	neverUsed := !f.hasTraceOfRules()

	f.failures = f.install()
	installed()
	f.failures = append(f.failures, f.tickleRefused())
	if f.rulesErr == nil { // otherwise a client could reach the same backend again
		f.failures = append(f.failures, f.sweep())
	}
	if f.lingers() && len(f.batches) == 0 {
		f.lingering, f.closing = nil, nil
		f.failures = append(f.failures, f.install()...)
	}

	if neverUsed {
		f.failures, f.rulesErr, f.restrictErr = nil, nil, nil
	}
	f.clean = !f.state.Forwarding.NeedsRules() && !f.lingers() && errors.Join(f.failures...) == nil
}

func (w *forwarderWork) hasTraceOfRules() bool {
	hasWork := w.state.Forwarding.NeedsRules() || len(w.former) > 0
	hasChangedHost := len(w.state.Guarded)+len(w.addresses.held) > 0 || w.rules.isInstalled() || w.restrictions.isInstalled()
	return hasWork || hasChangedHost
}

// install writes the rules, addresses and settings. The order ensures that neither an address nor forwarding is ever
// enabled without the rules that limit it.
func (f *Forwarder) install() (failures []error) {
	want := f.state.Forwarding
	addresses := slices.Concat(want.HeldAddresses(), f.lingering)
	note := func(err error) bool {
		failures = append(failures, err)
		return err == nil
	}

	note(f.restrict())
	note(f.readHost(addresses))
	note(f.addresses.releaseExcept(addresses))
	note(f.dropUnusedRoutes(addresses))
	disabled, err := f.chooseGuarded()
	note(err)
	note(because("a restarted keeper will not maintain the services and network.allow until supd has contacted it", f.saver.save(f.state)))

	f.updateWaits(time.Now())
	f.rulesErr = f.rules.restore(serviceRules{want, addresses, f.closing, f.state.Guarded, f.host, f.waiting}.table(f.name))
	if !note(f.rulesErr) {
		return failures
	}
	f.retiredMu.Lock()
	f.installed = want
	f.retiredMu.Unlock()

	var settings repairs
	for _, name := range disabled {
		note(because("cannot forward the services' connections that arrive on "+name, settings.sysctl(forwardingOf(name), "1")))
	}
	if len(want.Services) > 0 { // without this, a late retransmission is not translated, and resets its connection
		note(because("busy connections to services may be reset", settings.sysctl("netfilter/nf_conntrack_tcp_be_liberal", "1")))
	}

	yielding := addresses
	if want.Local {
		yielding = nil
	}
	note(f.yields.restore(yieldTable(f.name, yielding, f.host.hardware, tagOf(want.Cluster))))
	note(f.rivals.restore(rivalTable(f.name, want)))
	if f.addresses.link != nil {
		announced, err := contested(f.rivals.want)
		note(err)
		note(f.addresses.acquire(want, addresses, announced))
	}
	return failures
}

// maxWait limits Service.Waits. The keeper enforces it, because supd may stop during a switchover.
const maxWait = 5 * time.Second

func (w *forwarderWork) updateWaits(now time.Time) {
	earlier := w.waitEnds
	w.waitEnds, w.waiting = map[string]time.Time{}, nil
	for _, s := range w.state.Forwarding.Services {
		hasTarget := slices.ContainsFunc(s.Ports, func(p ServicePort) bool { return len(p.targets()) > 0 })
		if !s.Waits || hasTarget {
			continue
		}

		w.waitEnds[s.Name] = cmp.Or(earlier[s.Name], now.Add(maxWait))
		if now.Before(w.waitEnds[s.Name]) {
			w.waiting = append(w.waiting, s.Name)
		}
	}
}

// restrict writes the rules that limit the members' clients.
func (f *Forwarder) restrict() error {
	want, before := f.state.Forwarding, f.restrictions.seen
	f.restrictErr = f.restrictions.restore(restrictionRules{want.Restrictions, want.Pool}.table(f.name + "-members"))
	if !reflect.DeepEqual(before, f.restrictions.seen) {
		f.unswept = f.restrictions.isInstalled()
	}

	if len(want.Restrictions.Sets) == 0 {
		return f.restrictErr
	}
	return because(want.Restrictions.Describe()+" is not enforced on this node", f.restrictErr)
}

// tickleRefused makes the idle connections that the restrictions refuse send a segment, which the rules then reset.
func (f *Forwarder) tickleRefused() error {
	if !f.unswept {
		return nil
	}
	refused, err := directConnections(func(c trackedConnection) bool {
		return f.state.Forwarding.Restrictions.refuses(c.Connection, f.host.own)
	})
	if err != nil {
		return because("idle connections that network.allow refuses may stay open", err)
	}

	if len(refused) > 0 {
		f.log.Info("resetting the connections that network.allow refuses", "connections", len(refused))
	}
	f.tickleBothEnds(refused)
	f.unswept = false
	return nil
}

// readHost reads the host's interfaces, and finds the one for the services' addresses.
func (f *Forwarder) readHost(addresses []netip.Addr) error {
	f.addresses.link = nil
	host, err := interfacesFor(Address{Local: true})
	if err != nil { // the last reading stays, because sweep would overlook connections with a partial one
		return err
	}
	f.host = host
	if len(addresses) == 0 {
		return nil
	}

	f.addresses.link, err = linkFor(addresses[0], f.state.Forwarding.Local)
	return because("cannot take the service address "+addresses[0].String(), err)
}

// dropUnusedRoutes removes the source routes of addresses that another program has already removed.
func (f *Forwarder) dropUnusedRoutes(wanted []netip.Addr) (err error) {
	for _, earlier := range f.former {
		for _, ip := range earlier.HeldAddresses() {
			if !slices.Contains(wanted, ip) {
				err = errors.Join(err, dropSourceRoute(ip))
			}
		}
	}
	return err
}

func forwardingOf(name string) string { return "ipv4/conf/" + name + "/forwarding" }

// chooseGuarded updates the interfaces that forward only for services, and returns those on which forwarding must be enabled.
func (f *Forwarder) chooseGuarded() (disabled []string, err error) {
	all, err := sysctl("ipv4/ip_forward")
	if err != nil {
		return nil, err
	}
	router := all != "0"
	if router && !f.state.Router { // the operator has enabled forwarding on all interfaces
		f.state.Guarded = nil
	}
	f.state.Router = router

	if want := f.state.Forwarding; len(want.Services) == 0 || !want.Source.IsValid() {
		return nil, f.disableForwarding()
	}
	for _, name := range f.host.others {
		on, readErr := sysctl(forwardingOf(name))
		if readErr == nil && on == "0" {
			disabled = append(disabled, name)
			f.state.Guarded = xslices.AppendNew(slices.Clone(f.state.Guarded), name)
		}
		err = errors.Join(err, readErr)
	}
	return disabled, err
}

// disableForwarding undoes chooseGuarded. If members' links need forwarding too, their own rules limit it from now on.
func (f *Forwarder) disableForwarding() error {
	var settings repairs
	for _, name := range f.state.Guarded {
		if f.members.hasLinks() {
			break
		}
		if err := settings.sysctl(forwardingOf(name), "0"); err != nil && !errors.Is(err, os.ErrNotExist) {
			return because("cannot disable forwarding on "+name, err)
		}
	}
	f.state.Guarded = nil
	return nil
}

// sweep deletes the tracked connections that a former state has forwarded and the present one does not keep.
func (f *Forwarder) sweep() error {
	if len(f.former) == 0 {
		return nil
	}
	ended, err := forgetConnections(func(c trackedConnection) bool {
		wasForwarded := slices.ContainsFunc(f.former, func(earlier Forwarding) bool {
			_, _, open := earlier.entrance(c.Server, f.host.own)
			return open
		})
		return wasForwarded && (!f.state.Forwarding.keeps(c, f.host.own) || f.lostSource(c))
	})
	if len(ended) > 0 {
		f.log.Info("resetting the connections that a service no longer forwards", "connections", len(ended))
	}
	f.tickleBothEnds(ended)
	if err != nil {
		return err
	}

	if len(f.returned)+len(f.restarted) > 0 {
		uncertain, err := openConnections(func(c trackedConnection) bool {
			return slices.Contains(f.returned, c.Server.Addr()) || slices.Contains(f.restarted, c.backend)
		})
		if err != nil {
			return err
		}
		f.tickleBothEnds(uncertain)
	}
	f.former, f.returned, f.restarted = nil, nil, nil
	return nil
}

// lostSource reports whether a connection's backend replies to an address that the node has given up.
func (w *forwarderWork) lostSource(c trackedConnection) bool {
	ip := c.seenAs.Addr()
	wasSource := slices.ContainsFunc(w.former, func(earlier Forwarding) bool { return earlier.Source == ip })
	return wasSource && ip != w.state.Forwarding.Source && !slices.Contains(w.host.own, ip)
}

func (w *forwarderWork) tickleBothEnds(connections []trackedConnection) {
	var tickles []tickle
	for _, c := range connections {
		tickles = append(tickles, tickleClient(c.Connection), tickleBackend(c))
	}
	w.queue(tickles)
}

// inherit queues tickles for connections that a holder has lost. The list comes from another node, so only connections
// that a service would have accepted at its address are trusted.
func (w *forwarderWork) inherit(connections []Connection) {
	var tickles []tickle
	for _, c := range connections {
		s, _ := w.state.Forwarding.serviceAt(c.Server.Addr())
		open := slices.ContainsFunc(s.Ports, func(p ServicePort) bool { return p.Port == c.Server.Port() })
		if open && c.Server.IsValid() && w.state.Forwarding.admits(s, c.Client.Addr()) {
			tickles = append(tickles, tickleClient(c))
		}
	}
	w.queue(tickles)
}

func (w *forwarderWork) queue(tickles []tickle) {
	if len(tickles) > 0 {
		w.batches = append(w.batches, tickleBatch{tickles: tickles})
	}
}

// tickle sends the rounds that are due, and drops the batches that are complete.
func (f *Forwarder) tickle(now time.Time) {
	f.batches = slices.DeleteFunc(f.batches, func(b tickleBatch) bool { return b.sent == tickleRounds && !now.Before(b.due) })
	for i := range f.batches {
		b := &f.batches[i]
		if now.Before(b.due) {
			continue
		}
		if err := sendTickles(b.tickles); err != nil {
			f.log.Warn("failed to reset some connections of a service", "err", err)
		}
		b.sent++
		b.due = now.Add(ticklePause)
	}
}

// announce claims the addresses that the host holds and has.
func (f *Forwarder) announce() {
	want := f.state.Forwarding
	ips := xslices.Filter(want.HeldAddresses(), func(ip netip.Addr) bool { return slices.Contains(f.addresses.held, ip) })
	failedBefore := f.announceErr != nil
	f.announceErr = nil
	if len(ips) > 0 && !want.Local && f.addresses.link != nil {
		f.announceErr = f.addresses.claim(want, ips, f.yields.want)
	}
	if failedBefore != (f.announceErr != nil) {
		wake.Up(f.wake)
	}
}

// endLingering removes the addresses of deleted services without waiting for their clients, because no keeper may follow.
func (f *Forwarder) endLingering() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.lingers() {
		return
	}
	f.lingering, f.closing = nil, nil
	if err := errors.Join(f.install()...); err != nil {
		f.log.Warn("failed to remove the address of a deleted service", "err", err)
	}
}
