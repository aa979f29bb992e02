package network

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/sys/hostaddr"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/wake"
)

// ForwarderState is what a Forwarder needs to continue the work of an earlier keeper in the same boot.
type ForwarderState struct {
	Forwarding Forwarding `json:"forwarding"`
	// Guarded are the interfaces on which the Forwarder has enabled forwarding. Router is what ip_forward was at that time.
	Guarded []string `json:"guarded,omitempty"`
	Router  bool     `json:"router,omitempty"`
}

// ForwarderOwner is the keeper of a Forwarder.
type ForwarderOwner interface {
	// Save stores the state for the next keeper. It is called in another goroutine, and may block.
	Save(ForwarderState) error
	// Report receives all faults whenever they change. It must not block.
	Report([]Fault)
}

// Forwarder makes the kernel forward a host's services, and restrict the clients of its members. No process is involved in
// a connection, so both keep working without a keeper. Its methods may be called concurrently.
type Forwarder struct {
	log     *slog.Logger
	owner   ForwarderOwner
	saver   *stateSaver
	members *Host
	name    string // of its tables
	grace   time.Duration
	wake    chan struct{} // the host has changed, or Run has new work

	retiredMu sync.Mutex        // guards the next three fields, and is never held during a system call
	retired   map[string]uint64 // by member: the highest epoch that gets no connections
	wanted    Forwarding        // the latest state
	installed Forwarding        // the state whose rules were last written

	mu sync.Mutex // guards what follows, and is held while the host is changed
	forwarderWork
}

// NewForwarder returns a Forwarder that changes nothing before Restore or Set. id must be unique among the host's keepers.
func NewForwarder(id string, owner ForwarderOwner, members *Host, log *slog.Logger) *Forwarder {
	sum := sha256.Sum256([]byte(id))
	tag := hex.EncodeToString(sum[:4])
	return &Forwarder{
		log: log, owner: owner, members: members, name: "supd-services-" + tag, grace: faultGrace,
		wake: make(chan struct{}, 1), retired: map[string]uint64{}, saver: &stateSaver{owner: owner},
		forwarderWork: forwarderWork{addresses: floating{keeper: hostaddr.Keeper(binary.BigEndian.Uint32(sum[:]))}, ages: faultAges{}},
	}
}

// Restore continues from the state of an earlier keeper. Run applies it.
func (f *Forwarder) Restore(state ForwarderState) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.state, f.saver.saved = state, state
	f.replace(state.Forwarding)
	wake.Up(f.wake)
}

// Set applies a request. What it cannot do is reported as a fault and retried.
func (f *Forwarder) Set(request ForwardRequest) error {
	if err := request.Check(); err != nil {
		return err
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	receiveClients := func() {
		if request.Announce {
			f.announce()
		}
		// The clients are tickled after the announcement, so that their answers come to this host.
		f.inherit(request.Inherited)
		f.tickle(time.Now())
	}

	changed := f.replace(request.Forwarding)
	if changed {
		f.convergeWith(receiveClients)
		f.tickle(time.Now())
	} else {
		receiveClients()
	}
	if changed || len(f.batches) > 0 {
		wake.Up(f.wake)
	}
	return nil
}

// RestrictionError returns why the latest Restrictions are not in force, or nil.
func (f *Forwarder) RestrictionError() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.restrictErr
}

// Retire ends the forwarding to a member's epoch and all earlier ones, whatever later requests say. The keeper calls it
// before the member can start again, possibly in another role.
func (f *Forwarder) Retire(member string, epoch uint64) error {
	f.retiredMu.Lock()
	f.retired[member] = max(f.retired[member], epoch)
	affected := f.wanted.hasBackend(f.isRetiredLocked) || f.installed.hasBackend(f.isRetiredLocked)
	f.retiredMu.Unlock()
	if !affected {
		return nil
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	f.replace(f.state.Forwarding)
	f.converge()
	f.tickle(time.Now())
	wake.Up(f.wake)
	if f.rules.isInstalled() && f.rulesErr != nil { // the old rules are still in force
		return f.rulesErr
	}
	return nil
}

func (f *Forwarder) isRetiredLocked(b Backend) bool {
	return b.Member != "" && b.Epoch <= f.retired[b.Member]
}

// replace makes next the desired state, without its retired backends. It reports whether the host has to be changed.
func (f *Forwarder) replace(next Forwarding) bool {
	f.retiredMu.Lock()
	next = next.Without(func(_ Service, b Backend) bool { return f.isRetiredLocked(b) })
	f.wanted = next
	f.retiredMu.Unlock()

	before := f.state.Forwarding
	if f.active && reflect.DeepEqual(before, next) {
		return false
	}
	f.active, f.state.Forwarding = true, next
	f.noteChange(before, next)
	return true
}

// These intervals cover changes that cause no event, such as to iptables-legacy or to a listening socket.
const (
	checkServicesEvery = 30 * time.Second
	retryServicesEvery = 2 * time.Second
)

// Run repairs the rules and addresses, and repeats the tickles, until ctx ends. It sleeps while no rules are needed.
func (f *Forwarder) Run(ctx context.Context) {
	var events *subscriptions
	defer func() {
		if events != nil {
			events.close()
		}
		f.endLingering()
	}()

	var due <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.wake:
		case <-due:
		}

		began := time.Now()
		if events == nil && f.needsRules() {
			events = f.subscribe()
		}
		due = nil
		if wait := f.pass(began, events); wait > 0 {
			due = time.After(wait)
		}

		// A host that changes all the time must not keep the keeper busy.
		if !retry.Pause(ctx, min(2*time.Since(began), ticklePause)) {
			return
		}
	}
}

func (f *Forwarder) needsRules() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state.Forwarding.NeedsRules()
}

func (f *Forwarder) subscribe() *subscriptions {
	changed := func() { wake.Up(f.wake) }
	received := func(event) { changed() }
	s := &subscriptions{}
	routing := []int{unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV4_NETCONF}
	s.start(subscription{protocol: unix.NETLINK_ROUTE, groups: routing, received: received, lost: changed})
	s.start(subscription{protocol: unix.NETLINK_NETFILTER, groups: []int{unix.NFNLGRP_NFTABLES}, received: received, lost: changed})
	return s
}

// pass checks the host once. It returns the time until the next pass, or 0 if none is needed.
func (f *Forwarder) pass(now time.Time, events *subscriptions) time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.tickle(now)
	if !f.isIdle() {
		f.converge()
	}

	present := faultList{}
	if f.state.Forwarding.NeedsRules() {
		present.add(f.announceErr)
		for _, err := range f.state.Forwarding.obstacles(f.host) {
			present.add(err)
		}
		if events != nil {
			present.add(events.failure())
		}
	}
	for _, err := range f.failures {
		present.add(err)
	}
	f.report(present, now)

	var wait time.Duration
	switch {
	case len(present) > 0:
		wait = retryServicesEvery
	case !f.isIdle():
		wait = checkServicesEvery
	}
	for _, name := range f.waiting {
		wait = min(wait, max(time.Until(f.waitEnds[name]), time.Millisecond))
	}
	for _, batch := range f.batches {
		wait = min(cmp.Or(wait, ticklePause), max(time.Until(batch.due), time.Millisecond))
	}
	return wait
}

func (f *Forwarder) report(present faultList, now time.Time) {
	faults := f.ages.lasting(present, now, f.grace)
	if slices.EqualFunc(faults, f.reported, Fault.equal) {
		return
	}
	for _, fault := range faults {
		f.log.Error("cannot maintain the rules for services and members' clients", "err", fault.Cause, "command", fault.Command)
	}
	f.reported = faults
	f.owner.Report(faults)
}
