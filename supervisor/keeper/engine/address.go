package engine

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/network"
)

// addressLinger is how long a member without a process keeps its address after a Run, for the next step of its start.
const addressLinger = time.Second

// memberNetwork is the network namespace that a member's processes, Runs and sessions share. The keeper holds it open,
// so it survives restarts in place. A new keeper finds it through a live process.
type memberNetwork struct {
	netNS *os.File // nil: none is open
	link  network.Link
	runs  []*runFence // of the Runs that use it, or did a moment ago; nil for a Run that is not fenced
}

func (k *Keeper) linkOf(member string, a keeper.Address) network.Link {
	link := network.NewLink(k.opts.Dir+" "+member, a)
	if !link.IsZero() {
		link.Member = member
	}
	return link
}

// linkOwner is the keeper as its network.Host sees it.
type linkOwner struct{ keeper *Keeper }

// MayClaim is false for a member that is being fenced. It is also false while the member is busy, because one slow
// member must not delay the repairs of the others. The Host then retries.
func (o linkOwner) MayClaim(name string) bool {
	o.keeper.mu.Lock()
	m := o.keeper.members[name]
	o.keeper.mu.Unlock()
	if m == nil || !m.mu.TryLock() {
		return false
	}
	defer m.mu.Unlock()

	for _, p := range m.procs {
		stopDue, _ := o.keeper.lease.dueFor(p)
		beingFenced := stopDue || (p.status.Fenced && !p.status.Gone())
		if beingFenced || p.status.Held {
			return false
		}
	}
	if slices.ContainsFunc(m.net.runs, func(r *runFence) bool { return o.keeper.lease.mayRun(r) != nil }) {
		return false
	}
	return m.needsAddress() || len(m.net.runs) > 0
}

func (o linkOwner) LeaseEnd() time.Duration { return o.keeper.lease.lastExpiry() }

func (o linkOwner) Report(faults []network.Fault) { o.keeper.table.setFaults(faults) }

// connect returns the member's namespace with address a, creating it if needed, or nil if a is zero. The caller holds
// the member's lock while it uses the result.
func (m *member) connect(k *Keeper, a keeper.Address) (*os.File, *keeper.ErrExec) {
	if a.IsZero() {
		return nil, nil
	}

	link := k.linkOf(m.name, a)
	var err error
	if m.net.netNS == nil || m.net.link.Name != link.Name {
		// A link of that name may still lead to a namespace that closing sockets keep alive.
		if err = errors.Join(m.disconnect(k), network.Remove(link)); err == nil {
			m.net.link = link
			m.net.netNS, err = k.network.NewNamespace()
		}
	}

	if err == nil {
		err = k.network.Connect(link, m.net.netNS)
	}
	if err != nil {
		return nil, &keeper.ErrExec{Step: "address", Err: err}
	}
	return m.net.netNS, nil
}

// disconnect removes the member's address from this host.
func (m *member) disconnect(k *Keeper) error {
	if err := k.network.Disconnect(m.net.link); err != nil {
		return err
	}
	if m.net.netNS != nil {
		m.net.netNS.Close()
	}
	m.net.netNS, m.net.link = nil, network.Link{}
	return nil
}

// needsAddress reports whether a process of the member runs or will be restarted in place.
func (m *member) needsAddress() bool {
	for _, p := range m.procs {
		if p.main != nil || (!p.status.Gone() && !p.status.Held) {
			return true
		}
	}
	return false
}

// releaseAddress disconnects a member that no longer needs its address.
func (m *member) releaseAddress(k *Keeper) {
	if m.net.link.IsZero() || !k.networksKnown.Load() || m.needsAddress() {
		return
	}
	if err := m.disconnect(k); err != nil { // giveUp retries, and fails until this succeeds
		k.log.Error("failed to remove a member's address", "member", m.name, "err", err)
	}
}

// adoptNetwork notes the link of a process that an earlier keeper started, and opens its namespace if main is not nil.
func (p *process) adoptNetwork(main *mainProc) {
	if p.start.Address.IsZero() || p.member.net.netNS != nil {
		return
	}

	p.member.net.link = p.keeper.linkOf(p.member.name, p.start.Address)
	if main == nil {
		return
	}

	ns, err := network.NamespaceOf(main.stat.PID)
	switch {
	case p.keeper.hasExited(main): // the PID may have been reused
		if err == nil {
			ns.Close()
		}
	case err != nil:
		p.trouble = "cannot find the network namespace of the process: " + err.Error()
	default:
		p.member.net.netNS = ns
		p.keeper.network.Adopt(p.member.net.link, ns)
	}
}

// releaseAddresses removes the links of members that exited while no keeper was running. No link is released before
// this, because a member's live process may be the last one to be adopted.
func (k *Keeper) releaseAddresses() {
	k.networksKnown.Store(true)
	for _, m := range k.allMembers() {
		m.mu.Lock()
		if len(m.runs) == 0 { // else an init step was handed over
			m.releaseAddress(k)
		}
		m.mu.Unlock()
	}
}

// connectRun returns the namespace for a Run, or nil for the host's. The caller calls done when the Run has ended.
func (k *Keeper) connectRun(run *keeper.Run, fence *runFence) (ns *os.File, done func(), err error) {
	if run.Address.IsZero() {
		return nil, func() {}, nil
	}

	m := k.member(run.Member)
	m.mu.Lock()
	defer m.mu.Unlock()
	epoch := run.Epoch
	if epoch == 0 { // a late probe must not bring back an address that has moved or changed
		p := m.procs[run.Process]
		hasAddress := p != nil && !p.status.Held && !p.status.Fenced && p.start.Address.IP == run.Address.IP
		if !hasAddress {
			return nil, nil, fmt.Errorf("%w: %s does not currently have the address %s", keeper.ErrBusy, m.name, run.Address.IP)
		}
		epoch = p.start.Epoch
	}
	if err := m.mayStart(epoch); err != nil {
		return nil, nil, err
	}

	shared, ex := m.connect(k, run.Address)
	if ex == nil {
		ns, err = os.Open(fmt.Sprintf("/proc/self/fd/%d", shared.Fd()))
	} else {
		err = ex
	}
	if err != nil {
		m.releaseAddress(k)
		return nil, nil, err
	}

	// The address lingers after the Run, for the next step of the start.
	m.net.runs = append(m.net.runs, fence)
	return ns, func() {
		ns.Close()
		time.AfterFunc(addressLinger, func() { k.task(func() { m.runEnded(k, fence) }) })
	}, nil
}

func (m *member) runEnded(k *Keeper, fence *runFence) {
	m.mu.Lock()
	defer m.mu.Unlock()
	i := slices.Index(m.net.runs, fence)
	m.net.runs = slices.Delete(m.net.runs, i, i+1)
	if len(m.net.runs) == 0 {
		m.releaseAddress(k)
	}
}
