package network

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"supd/supervisor/sys/wake"
)

// trackedConnection is a TCP connection in the kernel's table.
type trackedConnection struct {
	Connection
	// backend is where it was forwarded to, and seenAs is the client's address there.
	backend, seenAs netip.AddrPort
	// open means that the server has answered, and that neither end is known to have abandoned it. Only such a connection may be
	// tickled. A client that is still connecting repeats its SYN by itself, and a NAT in front of it would mistake the tickle for the
	// server's answer. The NAT could then drop everything that follows the real answer.
	open bool
	// finished means that both ends have closed it. A new connection with the same ports is then translated afresh.
	finished bool
}

func (c trackedConnection) isForwarded() bool { return c.backend != c.Server }

// tcpConnection converts an entry of the kernel's table. It reports false for one of another protocol.
func tcpConnection(flow *netlink.ConntrackFlow) (trackedConnection, bool) {
	sent, returned := flow.Forward, flow.Reverse
	c := trackedConnection{
		Connection: Connection{netip.AddrPortFrom(addrOf(sent.SrcIP), sent.SrcPort), netip.AddrPortFrom(addrOf(sent.DstIP), sent.DstPort)},
		backend:    netip.AddrPortFrom(addrOf(returned.SrcIP), returned.SrcPort),
		seenAs:     netip.AddrPortFrom(addrOf(returned.DstIP), returned.DstPort),
		open:       true,
	}
	if tcp, ok := flow.ProtoInfo.(*netlink.ProtoInfoTCP); ok {
		c.finished = tcp.State == nl.TCP_CONNTRACK_TIME_WAIT
		isAnswered := tcp.State != nl.TCP_CONNTRACK_SYN_SENT
		c.open = isAnswered && !c.finished && tcp.State != nl.TCP_CONNTRACK_CLOSE
	}
	return c, sent.Protocol == unix.IPPROTO_TCP
}

// openConnections lists the open forwarded connections that match.
func openConnections(match func(trackedConnection) bool) ([]trackedConnection, error) {
	return listConnections(func(c trackedConnection) bool { return c.isForwarded() && match(c) })
}

// directConnections lists the other open connections that match.
func directConnections(match func(trackedConnection) bool) ([]trackedConnection, error) {
	return listConnections(func(c trackedConnection) bool { return !c.isForwarded() && match(c) })
}

func listConnections(match func(trackedConnection) bool) (open []trackedConnection, err error) {
	flows, err := dump(func() ([]*netlink.ConntrackFlow, error) {
		return netlink.ConntrackTableList(netlink.ConntrackTable, unix.AF_INET)
	})
	if err != nil {
		return nil, fmt.Errorf("cannot list the tracked connections: %w", err)
	}
	for _, flow := range flows {
		if c, isTCP := tcpConnection(flow); isTCP && c.open && match(c) {
			open = append(open, c)
		}
	}
	return open, nil
}

// flowFilter is a function as a netlink.CustomConntrackFilter.
type flowFilter func(*netlink.ConntrackFlow) bool

func (f flowFilter) MatchConntrackFlow(flow *netlink.ConntrackFlow) bool { return f(flow) }

// forgetConnections deletes the forwarded connections that are stale, and returns those of them that were open.
// Finished connections are left to expire. A busy service has tens of thousands, and deleting them would delay a failover.
func forgetConnections(stale func(trackedConnection) bool) (open []trackedConnection, err error) {
	kernel, err := netlink.NewHandle(unix.NETLINK_NETFILTER) // otherwise each deletion opens a socket
	if err != nil {
		return nil, fmt.Errorf("cannot list the tracked connections: %w", err)
	}
	defer kernel.Close()

	_, err = kernel.ConntrackDeleteFilters(netlink.ConntrackTable, unix.AF_INET, flowFilter(func(flow *netlink.ConntrackFlow) bool {
		c, isTCP := tcpConnection(flow)
		if !isTCP || !c.isForwarded() || c.finished || !stale(c) {
			return false
		}
		if c.open {
			open = append(open, c)
		}
		return true
	}))
	return open, because("cannot delete the connections to members that have stopped", err)
}

// ConnectionUpdate is one message of WatchConnections.
type ConnectionUpdate struct {
	// Complete means that Connections replaces all earlier ones. Otherwise they are new.
	Complete    bool         `json:"complete,omitempty"`
	Connections []Connection `json:"connections,omitempty"`
}

// CompleteUpdateEvery is the longest time between two complete updates. They are the only way in which a receiver learns of
// closed connections.
const CompleteUpdateEvery = 30 * time.Second

// WatchConnections reports this host's connections to some services' addresses as they are opened, until ctx ends or send fails.
func WatchConnections(ctx context.Context, addresses []netip.Addr, send func(ConnectionUpdate) error) error {
	news := newConnections{addresses: addresses, wake: make(chan struct{}, 1)}
	events := &subscriptions{}
	events.start(subscription{protocol: unix.NETLINK_NETFILTER, groups: []int{unix.NFNLGRP_CONNTRACK_NEW}, received: news.add, lost: news.lose})
	defer events.close()
	complete := time.NewTicker(CompleteUpdateEvery)
	defer complete.Stop()

	for due := true; ; {
		if err := events.cause(); err != nil {
			return fmt.Errorf("cannot watch the tracked connections: %w", err)
		}
		opened, lost := news.take()
		update := ConnectionUpdate{Complete: due || lost, Connections: opened}
		if update.Complete {
			open, err := openConnections(func(c trackedConnection) bool { return slices.Contains(addresses, c.Server.Addr()) })
			if err != nil {
				return err
			}
			update.Connections = nil
			for _, c := range open {
				update.Connections = append(update.Connections, c.Connection)
			}
		}
		if err := send(update); err != nil {
			return err
		}

		select {
		case <-ctx.Done():
			return nil
		case <-complete.C:
			due = true
		case <-news.wake:
			due = false
		}
	}
}

// maxUnsent bounds the connections that wait for a slow receiver.
const maxUnsent = 1 << 16

// newConnections collects the kernel's reports of new connections to some addresses.
type newConnections struct {
	addresses []netip.Addr
	wake      chan struct{}

	mu     sync.Mutex // guards what follows
	opened []Connection
	lost   bool
}

func (n *newConnections) add(e event) {
	c, isTCP := connectionOf(e)
	if !isTCP || !slices.Contains(n.addresses, c.Server.Addr()) {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.opened) < maxUnsent {
		n.opened = append(n.opened, c)
	} else {
		n.lost = true
	}
	wake.Up(n.wake)
}

func (n *newConnections) lose() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lost = true
	wake.Up(n.wake)
}

func (n *newConnections) take() (opened []Connection, lost bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	opened, lost = n.opened, n.lost
	n.opened, n.lost = nil, false
	return opened, lost
}

// connectionOf returns the connection that an event of connection tracking is about. It reports false unless that uses TCP over IPv4.
func connectionOf(e event) (Connection, bool) {
	tuple := e.attribute(nl.SizeofNfgenmsg, nl.CTA_TUPLE_ORIG)
	ips, ports := attributeOf(tuple, nl.CTA_TUPLE_IP), attributeOf(tuple, nl.CTA_TUPLE_PROTO)
	end := func(ipKind, portKind uint16) netip.AddrPort {
		ip, ok := netip.AddrFromSlice(attributeOf(ips, ipKind))
		port := attributeOf(ports, portKind)
		if !ok || len(port) != 2 {
			return netip.AddrPort{}
		}
		return netip.AddrPortFrom(ip, binary.BigEndian.Uint16(port))
	}

	c := Connection{end(nl.CTA_IP_V4_SRC, nl.CTA_PROTO_SRC_PORT), end(nl.CTA_IP_V4_DST, nl.CTA_PROTO_DST_PORT)}
	isTCP := slices.Equal(attributeOf(ports, nl.CTA_PROTO_NUM), []byte{unix.IPPROTO_TCP})
	return c, isTCP && c.Client.IsValid() && c.Server.IsValid()
}
