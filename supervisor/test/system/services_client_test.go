package system

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/test/labtest"
)

// servicePath is one way from a client to a service.
type servicePath struct {
	name string
	// network is the file of the client's network namespace. source is its address, unless the kernel chooses that.
	network string
	source  net.IP
	server  netip.AddrPort
}

// dial connects without a timeout or keepalives, as most drivers do by default.
func (p servicePath) dial(ctx context.Context) (conn net.Conn, err error) {
	dialer := net.Dialer{KeepAlive: -1}
	if p.source != nil {
		dialer.LocalAddr = &net.TCPAddr{IP: p.source}
	}
	err = labtest.InNetwork(p.network, func() error {
		conn, err = dialer.DialContext(ctx, "tcp", p.server.String())
		return err
	})
	return conn, err
}

// postgresSession speaks just enough of PostgreSQL's protocol for simple queries. Unlike with psql, dozens of them cost no
// processor time that the hosts need, and their errors are those of the socket.
type postgresSession struct {
	conn    net.Conn
	replies *bufio.Reader
	unwatch func() bool
}

// connect opens a session, which is closed when ctx ends.
func (p servicePath) connect(ctx context.Context) (*postgresSession, error) {
	conn, err := p.dial(ctx)
	if err != nil {
		return nil, err
	}
	s := &postgresSession{conn: conn, replies: bufio.NewReader(conn)}
	s.unwatch = context.AfterFunc(ctx, func() { conn.Close() })

	const version3 = "\x00\x03\x00\x00"
	if _, err := s.exchange("", version3+"user\x00postgres\x00\x00"); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

// query runs a statement in a new session.
func (p servicePath) query(ctx context.Context, statement string) (string, error) {
	s, err := p.connect(ctx)
	if err != nil {
		return "", err
	}
	defer s.close()
	return s.query(statement)
}

func (s *postgresSession) close() {
	s.unwatch()
	s.conn.Close()
}

// query returns the last value of a result with one column.
func (s *postgresSession) query(statement string) (string, error) {
	return s.exchange("Q", statement+"\x00")
}

// exchange sends a message, and reads replies until the server is ready for the next one or reports an error.
func (s *postgresSession) exchange(kind, body string) (value string, err error) {
	const lengthSize, rowHeaderSize = 4, 6
	message := binary.BigEndian.AppendUint32([]byte(kind), uint32(lengthSize+len(body)))
	if _, err := s.conn.Write(append(message, body...)); err != nil {
		return "", err
	}

	for {
		header := make([]byte, 1+lengthSize)
		if _, err := io.ReadFull(s.replies, header); err != nil {
			return "", err
		}
		reply := make([]byte, binary.BigEndian.Uint32(header[1:])-lengthSize)
		if _, err := io.ReadFull(s.replies, reply); err != nil {
			return "", err
		}

		switch header[0] {
		case 'D':
			value = string(reply[rowHeaderSize:])
		case 'E':
			return "", fmt.Errorf("the server reports: %s", bytes.ReplaceAll(reply, []byte{0}, []byte(" ")))
		case 'Z':
			return value, nil
		}
	}
}

// arpWindow is how long askARP collects answers. The hosts' kernels answer before the request's system call returns.
const arpWindow = 100 * time.Millisecond

// askARP broadcasts a request for an address on eth0 of a network namespace, and returns the MAC addresses that answer.
func askARP(network string, ip netip.Addr) (answers []string, err error) {
	err = labtest.InNetwork(network, func() error {
		link, err := net.InterfaceByName("eth0")
		if err != nil {
			return err
		}
		protocol := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ARP))
		fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, int(protocol))
		if err != nil {
			return err
		}
		defer unix.Close(fd)

		requestHeader := []byte{0, 1, 8, 0, 6, 4, 0, 1}
		request := slices.Concat(requestHeader, link.HardwareAddr, hostAddress(outsideHost).AsSlice(), make([]byte, 6), ip.AsSlice())
		everyone := &unix.SockaddrLinklayer{Protocol: protocol, Ifindex: link.Index, Halen: 6, Addr: [8]byte{255, 255, 255, 255, 255, 255}}
		if err := unix.Sendto(fd, request, 0, everyone); err != nil {
			return err
		}

		pause(context.Background(), arpWindow)
		answers, err = readARPAnswers(fd, ip)
		return err
	})
	return answers, err
}

// readARPAnswers returns the senders of the queued replies for an address. It ignores announcements, which go to all hosts.
func readARPAnswers(fd int, ip netip.Addr) (senders []string, err error) {
	const reply = 2
	for packet := make([]byte, 28); ; {
		_, from, err := unix.Recvfrom(fd, packet, 0)
		if errors.Is(err, unix.EAGAIN) {
			slices.Sort(senders)
			return slices.Compact(senders), nil
		}
		if err != nil {
			return nil, err
		}

		link, ok := from.(*unix.SockaddrLinklayer)
		toThisHost := ok && link.Pkttype == unix.PACKET_HOST
		operation, senderMAC, senderIP := packet[7], packet[8:14], packet[14:18]
		if toThisHost && operation == reply && bytes.Equal(senderIP, ip.AsSlice()) {
			senders = append(senders, net.HardwareAddr(senderMAC).String())
		}
	}
}
