package network

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"supd/supervisor/sys/wake"
	"supd/supervisor/sys/xslices"
)

// changes records what netlink events have touched since the last check.
type changes struct {
	host     bool // what all links share
	firewall bool
	links    bool // all of them
}

// noNSID means that a namespace has no ID in the host's namespace.
const noNSID = -1

// eventBuffer is how many bytes of events may wait. The kernel expires several neighbor entries of every link together.
const eventBuffer = 16 << 20

// subscriptions receives the kernel's reports of changes to the network.
type subscriptions struct {
	sockets []*os.File
	readers sync.WaitGroup

	mu  sync.Mutex // guards err
	err error      // why some reports do not arrive
}

// subscribe starts listening to kernel events, which mark what has changed in h.
func subscribe(h *Host) *subscriptions {
	s := &subscriptions{}
	routing := []int{
		unix.RTNLGRP_LINK, unix.RTNLGRP_NEIGH, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR, unix.RTNLGRP_IPV4_ROUTE, unix.RTNLGRP_IPV6_ROUTE,
		unix.RTNLGRP_IPV4_RULE, unix.RTNLGRP_IPV6_RULE, unix.RTNLGRP_IPV4_NETCONF, unix.RTNLGRP_IPV6_NETCONF,
	}
	all := func() { h.mark(changes{host: true, links: true}) }
	firewall := func() { h.mark(changes{host: true, firewall: true}) }
	s.start(subscription{protocol: unix.NETLINK_ROUTE, groups: routing, received: h.hostEvent, lost: all})
	s.start(subscription{protocol: unix.NETLINK_ROUTE, groups: routing, allNamespaces: true, received: h.memberEvent, lost: all})
	s.start(subscription{protocol: unix.NETLINK_NETFILTER, groups: []int{unix.NFNLGRP_NFTABLES}, received: func(event) { firewall() }, lost: firewall})
	return s
}

type subscription struct {
	protocol      int
	groups        []int
	allNamespaces bool // also events of the namespaces that the host's links lead to
	received      func(event)
	lost          func() // events were lost
}

type event struct {
	syscall.NetlinkMessage
	nsid int
}

func (s *subscriptions) start(sub subscription) {
	socket, err := sub.open()
	switch {
	case errors.Is(err, unix.EPROTONOSUPPORT): // a kernel without nftables
	case err != nil:
		s.fail(err)
	default:
		s.sockets = append(s.sockets, socket)
		s.readers.Go(func() { s.fail(sub.read(socket)) })
	}
}

func (s *subscriptions) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = err
}

// cause returns why some events do not arrive, or nil.
func (s *subscriptions) cause() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// failure returns why some changes are found only by the periodic checks, or nil.
func (s *subscriptions) failure() error {
	err := s.cause()
	if err == nil {
		return nil
	}
	const effect = "repairing the host's network configuration may take minutes because the keeper is not receiving all netlink events"
	return advise(because(effect, err), "systemctl restart supd-keeper")
}

func (s *subscriptions) close() {
	for _, socket := range s.sockets {
		socket.Close()
	}
	s.readers.Wait()
}

func (sub subscription) open() (*os.File, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, sub.protocol)
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}

	address := &unix.SockaddrNetlink{Family: unix.AF_NETLINK}
	for _, group := range sub.groups {
		address.Groups |= 1 << (group - 1)
	}
	err = os.NewSyscallError("bind", unix.Bind(fd, address))
	if err == nil && sub.allNamespaces {
		err = because("monitoring members' network namespaces requires CAP_NET_BROADCAST",
			unix.SetsockoptInt(fd, unix.SOL_NETLINK, unix.NETLINK_LISTEN_ALL_NSID, 1))
	}
	if err != nil {
		unix.Close(fd)
		return nil, err
	}
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, eventBuffer) // without it an overflow costs a check of all links
	return os.NewFile(uintptr(fd), "netlink"), nil
}

// read passes events on until the socket fails or is closed.
func (sub subscription) read(socket *os.File) error {
	conn, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	data, control := make([]byte, 16<<10), make([]byte, unix.CmsgSpace(4))
	for {
		var n, controlLen int
		var readErr error
		if err := conn.Read(func(fd uintptr) bool {
			n, controlLen, _, _, readErr = unix.Recvmsg(int(fd), data, control, 0)
			return !errors.Is(readErr, unix.EAGAIN)
		}); err != nil {
			return err
		}

		if readErr != nil && !errors.Is(readErr, unix.ENOBUFS) {
			return os.NewSyscallError("recvmsg", readErr)
		}
		messages, err := syscall.ParseNetlinkMessage(data[:max(n, 0)])
		if readErr != nil || err != nil { // the socket has overflowed, or a message was cut off
			sub.lost()
		}

		nsid := noNSID
		if controlLen >= unix.CmsgLen(4) {
			nsid = int(int32(binary.NativeEndian.Uint32(control[unix.CmsgLen(0):])))
		}
		for _, m := range messages {
			sub.received(event{m, nsid})
		}
	}
}

// hostEvent marks what an event of the host's namespace may have broken.
func (h *Host) hostEvent(e event) {
	onLink := func(index int) bool { return h.markLinks(func(a *attachment) bool { return a.index == index }) }
	const indexAt, netconfHeader, netconfIndex = 4, 4, 1 // messages about links, addresses and neighbors agree in indexAt
	switch e.Header.Type {
	case unix.RTM_NEWNEIGH, unix.RTM_DELNEIGH:
		ip, _ := netip.AddrFromSlice(e.attribute(unix.SizeofNdMsg, unix.NDA_DST)) // an entry of a bridge has none
		index := int32At(e.Data, indexAt)
		h.markLinks(func(a *attachment) bool { return a.index == index && a.holds(ip) })
	case unix.RTM_NEWLINK, unix.RTM_DELLINK, unix.RTM_NEWADDR, unix.RTM_DELADDR:
		if !onLink(int32At(e.Data, indexAt)) {
			h.mark(changes{host: true})
		}
	case unix.RTM_NEWNETCONF:
		if !onLink(int32At(e.attribute(netconfHeader, netconfIndex), 0)) {
			h.mark(changes{host: true})
		}
	case unix.RTM_NEWROUTE, unix.RTM_DELROUTE:
		to, _ := netip.AddrFromSlice(e.attribute(unix.SizeofRtMsg, unix.RTA_DST)) // a default route has none
		via := int32At(e.attribute(unix.SizeofRtMsg, unix.RTA_OIF), 0)
		h.markLinks(func(a *attachment) bool {
			restored := e.Header.Type == unix.RTM_NEWROUTE && via == a.index
			return to.IsValid() && a.holds(to) && !restored
		})
	case unix.RTM_NEWRULE, unix.RTM_DELRULE:
		h.mark(changes{host: true, links: true})
	}
}

// memberEvent marks the link that leads to the namespace of an event. Of the neighbor entries there, only the gateway's
// belong to the keeper. The kernel adds and expires others all the time.
func (h *Host) memberEvent(e event) {
	if e.nsid == noNSID {
		return
	}
	concerns := func(*attachment) bool { return true }
	if e.Header.Type == unix.RTM_NEWNEIGH || e.Header.Type == unix.RTM_DELNEIGH {
		neighbor, _ := netip.AddrFromSlice(e.attribute(unix.SizeofNdMsg, unix.NDA_DST))
		concerns = func(a *attachment) bool {
			return slices.ContainsFunc(a.ips(), func(ip netip.Addr) bool { return a.gateway(ip) == neighbor })
		}
	}
	h.markLinks(func(a *attachment) bool { return a.nsid == e.nsid && concerns(a) })
}

// attribute returns the value of an attribute that follows a header of the given length, or nil.
func (e event) attribute(header int, kind uint16) []byte {
	return attributeOf(e.Data[min(header, len(e.Data)):], kind)
}

// attributeOf returns the value of an attribute in a list, or nil.
func attributeOf(list []byte, kind uint16) []byte {
	all, _ := nl.ParseRouteAttr(list) // a malformed message has none
	found, _ := xslices.Find(all, func(a syscall.NetlinkRouteAttr) bool { return a.Attr.Type&^unix.NLA_F_NESTED == kind })
	return found.Value
}

// int32At returns the 32-bit number at an offset, or -1 if b is too short.
func int32At(b []byte, at int) int {
	if len(b) < at+4 {
		return -1
	}
	return int(int32(binary.NativeEndian.Uint32(b[at:])))
}

func (h *Host) mark(c changes) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.changed = changes{h.changed.host || c.host, h.changed.firewall || c.firewall, h.changed.links || c.links}
	wake.Up(h.wake)
}

// markLinks marks the links that match, and reports whether there was one.
func (h *Host) markLinks(match func(*attachment) bool) (found bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, a := range h.links {
		if match(a) {
			a.changed, found = true, true
			wake.Up(h.wake)
		}
	}
	return found
}
