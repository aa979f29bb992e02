package netid

import (
	"cmp"
	"context"
	crand "crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/sys/durable"
)

// MemberDNSOptions are the options of MemberDNS.
type MemberDNSOptions struct {
	// File stores the chosen address, usually DATA/member-dns.
	File string
	// Rand is the random source for choosing an address. Nil means crypto/rand.
	Rand io.Reader
	// Port defaults to 53, the only port that resolv.conf supports. Only tests set it.
	Port uint16
	// Unchecked accepts an address without trying to bind it. It is for a caller that already holds the port, or that
	// will retry until the port is free.
	Unchecked bool
}

// ErrNeedsRoot means that the daemon's user cannot listen on port 53, so members keep the host's resolver.
var ErrNeedsRoot = errors.New("listening on port 53 requires root or CAP_NET_BIND_SERVICE")

// ErrPort53 means that another program is listening on port 53 on all of this host's addresses.
var ErrPort53 = errors.New("another program is listening on port 53 on all addresses")

// MemberDNSNet is the range from which the members' DNS address is chosen. It overlaps neither the loopback plans nor
// 127.0.0.0/24, which other resolvers use.
var MemberDNSNet = netip.MustParsePrefix("127.128.0.0/10")

const dnsTries = 16

// previousAddrWait bounds the wait for the previous address, which the members' resolv.conf names.
const previousAddrWait = time.Second

// MemberDNS returns the loopback address on which this node serves DNS to its members. The caller adds ADDR:53 to
// dns.Options.Listen. The previous address is reused if it can still be bound. Otherwise a new one is chosen and saved.
// Nothing is bound when MemberDNS returns.
func MemberDNS(o MemberDNSOptions) (netip.Addr, error) {
	o.Port = cmp.Or(o.Port, 53)
	if o.Rand == nil {
		o.Rand = crand.Reader
	}
	canBind := canBind
	if o.Unchecked {
		canBind = func(netip.Addr, uint16) error { return nil }
	}

	var taken error
	if kept, ok := previousAddr(o.File); ok {
		err := canBind(kept, o.Port)
		for end := time.Now().Add(previousAddrWait); errors.Is(err, unix.EADDRINUSE) && time.Now().Before(end); {
			time.Sleep(20 * time.Millisecond) // a killed supd takes a moment to release the port
			err = canBind(kept, o.Port)
		}
		if err == nil {
			return kept, nil
		}
		taken = err
	}

	for range dnsTries {
		if taken != nil && !errors.Is(taken, unix.EADDRINUSE) {
			break
		}
		addr, err := drawAddr(o.Rand)
		if err != nil {
			return netip.Addr{}, fmt.Errorf("cannot choose an address for the members' DNS server: %w", err)
		}
		if taken = canBind(addr, o.Port); taken == nil {
			if err := durable.WriteFile(o.File, []byte(addr.String()+"\n"), 0o644); err != nil {
				return netip.Addr{}, fmt.Errorf("cannot save the address of the members' DNS server: %w", err)
			}
			return addr, nil
		}
	}

	switch {
	case errors.Is(taken, fs.ErrPermission):
		taken = ErrNeedsRoot
	case errors.Is(taken, unix.EADDRINUSE):
		taken = ErrPort53
	}
	return netip.Addr{}, fmt.Errorf("cannot find an address for the members' DNS server: %w", taken)
}

// Gateway returns the address at which members with their own network namespace reach their node and its DNS server.
// It is link-local, is derived from the node's MemberDNS address (which may be ""), and stays below 169.254.169.0, which
// cloud providers use for their services.
func Gateway(memberDNS string) netip.Addr {
	addr, err := netip.ParseAddr(memberDNS)
	if err != nil {
		return netip.AddrFrom4([4]byte{169, 254, 1, 1})
	}
	b := addr.As16()
	return netip.AddrFrom4([4]byte{169, 254, 32 + b[14]%128, b[15]})
}

// Listener returns the configuration for listening on ip. It allows binding a Gateway before any interface has it.
func Listener(ip string) *net.ListenConfig {
	if !net.ParseIP(ip).IsLinkLocalUnicast() {
		return &net.ListenConfig{}
	}
	return &net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		var set error
		err := c.Control(func(fd uintptr) { set = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_FREEBIND, 1) })
		return errors.Join(err, set)
	}}
}

// canBind tries the port at addr and at its Gateway.
func canBind(addr netip.Addr, port uint16) error {
	if err := tryBind(netip.AddrPortFrom(addr, port)); err != nil {
		return err
	}
	return tryBind(netip.AddrPortFrom(Gateway(addr.String()), port))
}

// tryBind tries both UDP and TCP.
func tryBind(at netip.AddrPort) error {
	lc := Listener(at.Addr().String())
	u, err := lc.ListenPacket(context.Background(), "udp", at.String())
	if err != nil {
		return err
	}
	t, err := lc.Listen(context.Background(), "tcp", at.String())
	if err == nil {
		err = t.Close()
	}
	return errors.Join(err, u.Close())
}

// drawAddr returns a random address in MemberDNSNet whose last byte is between 1 and 254.
func drawAddr(source io.Reader) (netip.Addr, error) {
	var b [3]byte
	if _, err := io.ReadFull(source, b[:]); err != nil {
		return netip.Addr{}, err
	}
	base := MemberDNSNet.Addr().As4()
	return netip.AddrFrom4([4]byte{base[0], base[1] | b[0]&0x3f, b[1], 1 + b[2]%254}), nil
}

// previousAddr reads the previous address. A damaged file counts as none, because another address does no harm.
func previousAddr(file string) (netip.Addr, bool) {
	b, err := os.ReadFile(file)
	if err != nil {
		return netip.Addr{}, false
	}
	addr, err := netip.ParseAddr(strings.TrimSpace(string(b)))
	return addr, err == nil && MemberDNSNet.Contains(addr)
}
