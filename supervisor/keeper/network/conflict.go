package network

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// An address is considered free after this many probes have each gone unanswered for answerWait.
const (
	probeRounds = 2
	answerWait  = 100 * time.Millisecond
)

// maxAsked limits the addresses in one round of probes. Each uses an entry in the kernel's neighbor table.
const maxAsked = 128

// conflicts are the hardware addresses of other hosts that answer for members' addresses.
type conflicts map[netip.Addr]net.HardwareAddr

// findConflicts probes the uplink's network for the addresses. The kernel sends the probes from the host's address,
// because hosts that proxy for a member ignore RFC 5227 probes.
//
// The reply to a broadcast may come from a switch's table, as in EVPN, long after the address has left the host that it
// names. So that host is probed again by unicast, and only its own reply counts.
func findConflicts(ips []netip.Addr, uplink *netlink.LinkAttrs, broadcasts int) (conflicts, error) {
	found := conflicts{}
	for some := range slices.Chunk(ips, maxAsked) {
		named, err := ask(some, nil, uplink, broadcasts)
		if err == nil {
			named, err = ask(slices.Collect(maps.Keys(named)), named, uplink, probeRounds)
		}
		if err != nil {
			return nil, fmt.Errorf("cannot check for address conflicts on %s: %w", uplink.Name, err)
		}
		maps.Copy(found, named)
	}
	return found, nil
}

// ask returns the hosts that answer for the addresses. It uses unicast for addresses that have an entry in only, and
// broadcast for the rest.
func ask(ips []netip.Addr, only conflicts, uplink *netlink.LinkAttrs, rounds int) (found conflicts, err error) {
	forget := func(ip netip.Addr) error {
		return deleteNeighbor(&netlink.Neigh{LinkIndex: uplink.Index, IP: ip.AsSlice()})
	}
	defer func() {
		for _, ip := range ips {
			err = errors.Join(err, forget(ip))
		}
	}()

	found = conflicts{}
	for round := 0; round < rounds && len(found) < len(ips); round++ {
		for _, ip := range ips {
			question := &netlink.Neigh{LinkIndex: uplink.Index, IP: ip.AsSlice(), Flags: netlink.NTF_USE}
			if mac := only[ip]; mac != nil {
				question.Flags = 0
				question.State = netlink.NUD_PROBE
				question.HardwareAddr = mac
			}
			if err := errors.Join(forget(ip), netlink.NeighSet(question)); err != nil {
				return nil, err
			}
		}

		time.Sleep(answerWait)
		known, err := neighbors(uplink)
		if err != nil {
			return nil, err
		}
		for _, n := range known {
			answered := learned(n) && n.State != netlink.NUD_PROBE
			if ip := addrOf(n.IP); answered && slices.Contains(ips, ip) && !bytes.Equal(n.HardwareAddr, uplink.HardwareAddr) {
				found[ip] = n.HardwareAddr
			}
		}
	}
	return found, nil
}

// of returns EADDRINUSE if another host answers for one of the addresses.
func (found conflicts) of(ips ipList, uplink *netlink.LinkAttrs) error {
	for _, ip := range ips {
		if mac := found[ip]; mac != nil {
			err := fmt.Errorf("the device with MAC address %s on %s is using %s and must be given an address outside the pool: %w",
				mac, uplink.Name, ip, unix.EADDRINUSE)
			return advise(err, "ip neighbor show | grep "+mac.String())
		}
	}
	return nil
}

// mustBeFree returns EADDRINUSE if another host answers for one of the addresses. The operator can override this
// once, with a neighbor entry that points to this host.
func (ips ipList) mustBeFree(uplink *netlink.LinkAttrs) error {
	known, err := neighbors(uplink)
	if err != nil {
		return err
	}
	for _, n := range known {
		if addrOf(n.IP) == ips[0] && n.State == netlink.NUD_PERMANENT && bytes.Equal(n.HardwareAddr, uplink.HardwareAddr) {
			return deleteNeighbor(&n)
		}
	}

	found, err := findConflicts(ips, uplink, probeRounds)
	if err != nil {
		return err
	}
	if err := found.of(ips, uplink); err != nil {
		return fmt.Errorf("%w. If you are sure that the reply comes only from a switch answering on the device's behalf, "+
			"run this on the member's host: ip neighbor replace %s lladdr %s dev %s",
			err, ips[0], uplink.HardwareAddr, uplink.Name)
	}
	return nil
}

// witnesses are hosts that were recently seen on the uplink. With spanning tree, the carrier returns before the switch
// forwards. Until a witness answers, silence does not prove that an address is free.
type witnesses struct {
	ips    []netip.Addr
	silent time.Time // since when none has answered
}

const (
	maxWitnesses = 4
	// witnessWait is longer than the 30 s in which spanning tree opens a port.
	witnessWait = 35 * time.Second
)

// remember records the host's current neighbors as witnesses, and returns the uplink's neighbor entries.
func (w *witnesses) remember(uplink *netlink.LinkAttrs) ([]netlink.Neigh, error) {
	known, err := neighbors(uplink)
	var ips []netip.Addr
	for _, n := range known {
		if learned(n) && len(ips) < maxWitnesses {
			ips = append(ips, addrOf(n.IP))
		}
	}
	if len(ips) > 0 {
		w.ips, w.silent = ips, time.Time{}
	}
	return known, err
}

// await returns an error while no neighbor on the uplink has answered, and probes the witnesses. Linux flushes its
// neighbors when the carrier is lost, so any learned entry proves that the network works.
func (w *witnesses) await(uplink *netlink.LinkAttrs, now time.Time) error {
	known, err := w.remember(uplink)
	if err != nil || slices.ContainsFunc(known, learned) {
		return err
	}

	if w.silent.IsZero() {
		w.silent = now
	}
	w.ips = slices.DeleteFunc(w.ips, func(ip netip.Addr) bool { // a probe would remove the operator's entry
		return slices.ContainsFunc(known, func(n netlink.Neigh) bool { return addrOf(n.IP) == ip && n.State == netlink.NUD_PERMANENT })
	})
	if len(w.ips) == 0 || now.Sub(w.silent) > witnessWait {
		*w = witnesses{}
		return nil
	}

	for _, ip := range w.ips {
		if err := netlink.NeighSet(&netlink.Neigh{LinkIndex: uplink.Index, IP: ip.AsSlice(), Flags: netlink.NTF_USE}); err != nil {
			return fmt.Errorf("cannot probe %s on %s: %w", ip, uplink.Name, err)
		}
	}
	return advise(fmt.Errorf("no neighbor has responded on %s since the link came back up, "+
		"so this host is waiting up to %s before reclaiming its members' addresses",
		uplink.Name, witnessWait), "ip neighbor show dev "+uplink.Name)
}
