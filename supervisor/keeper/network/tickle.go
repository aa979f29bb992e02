package network

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// tickle is a TCP segment that makes one end of a connection find out whether the other end still exists.
//
// A socket accepts a reset only with the right sequence number, which was lost with a dead host. But it answers a segment
// outside its window with an ACK, and that ACK contains the number. Whoever receives the ACK without knowing the connection
// answers with a valid reset. A connection that is intact is not affected.
type tickle struct {
	from, to netip.AddrPort
	flags    byte
}

// tickleClient uses SYN-ACK, because a NAT in front of the client lets that pass, but may drop an ACK outside the window.
func tickleClient(c Connection) tickle { return tickle{c.Server, c.Client, tcpSYN | tcpACK} }

// tickleBackend frees a server's session, and so its locks, if the client has given up.
func tickleBackend(c trackedConnection) tickle { return tickle{c.seenAs, c.backend, tcpACK} }

// tickleNumbers are the sequence and acknowledgement numbers of every tickle. The rules recognize a tickle by them.
const tickleNumbers = "supdsupd"

func isTickle() []expr.Any {
	return slices.Concat(hasProtocol(unix.IPPROTO_TCP), header(expr.PayloadBaseTransportHeader, tcpSequence, []byte(tickleNumbers)))
}

// packet returns the IPv4 packet. The kernel fills in the length and the checksum of the IP header.
func (t tickle) packet() []byte {
	const headerWords, window, ttl = 5, 1024, 64
	from, to := t.from.Addr().AsSlice(), t.to.Addr().AsSlice()

	tcp := binary.BigEndian.AppendUint16(nil, t.from.Port())
	tcp = binary.BigEndian.AppendUint16(tcp, t.to.Port())
	tcp = append(tcp, tickleNumbers...)
	tcp = append(tcp, headerWords<<4, t.flags)
	tcp = binary.BigEndian.AppendUint16(tcp, window)
	pseudoHeader := slices.Concat(from, to, []byte{0, unix.IPPROTO_TCP, 0, 4 * headerWords})
	tcp = binary.BigEndian.AppendUint16(tcp, checksum(slices.Concat(pseudoHeader, tcp)))
	tcp = append(tcp, 0, 0) // the urgent pointer

	ip := []byte{4<<4 | headerWords, 0, 0, 0, 0, 0, 0, 0, ttl, unix.IPPROTO_TCP, 0, 0}
	return slices.Concat(ip, from, to, tcp)
}

// checksum is the Internet checksum (RFC 1071) of an even number of bytes.
func checksum(b []byte) uint16 {
	var sum uint32
	for word := range slices.Chunk(b, 2) {
		sum += uint32(binary.BigEndian.Uint16(word))
	}
	for sum>>16 != 0 {
		sum = sum&0xffff + sum>>16
	}
	return ^uint16(sum)
}

// Each tickle is sent several times, because it may be lost. Linux answers at most one in half a second.
const (
	tickleRounds = 3
	ticklePause  = 600 * time.Millisecond
)

// tickleBatch holds tickles from their first round until the answers to their last round have arrived.
type tickleBatch struct {
	tickles []tickle
	sent    int
	due     time.Time
}

// sendTickles sends each tickle once. A tickle that cannot be sent does not hold back the others.
func sendTickles(tickles []tickle) error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.IPPROTO_RAW)
	if err != nil {
		return os.NewSyscallError("socket", err)
	}
	defer unix.Close(fd)
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, eventBuffer); err != nil { // packets for a dead host wait here
		return os.NewSyscallError("setsockopt", err)
	}

	var last error
	failed := 0
	for _, t := range tickles {
		if err := unix.Sendto(fd, t.packet(), 0, &unix.SockaddrInet4{Addr: t.to.Addr().As4()}); err != nil {
			last = fmt.Errorf("%s: %w", t.to, err)
			failed++
		}
	}
	return because(fmt.Sprintf("cannot send %d of %d segments", failed, len(tickles)), last)
}
