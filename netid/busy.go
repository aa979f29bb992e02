package netid

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"strconv"
	"strings"
)

// busyPlans returns the loopback plans that contain the address of a socket on this host.
func busyPlans() (map[netip.Prefix]bool, error) {
	busy := map[netip.Prefix]bool{}
	for _, table := range []string{"tcp", "udp"} {
		err := eachSocket(table, func(local netip.AddrPort, _ string) {
			if LoopbackNet.Contains(local.Addr()) {
				busy[netip.PrefixFrom(local.Addr(), LoopbackBits).Masked()] = true
			}
		})
		if err != nil {
			return nil, err
		}
	}
	return busy, nil
}

// tcpListen is the state of a listening socket in /proc/net/tcp.
const tcpListen = "0A"

// PortListeners returns the address of each UDP socket and TCP listener that has this port on this host.
func PortListeners(port uint16) (out []netip.Addr, err error) {
	for _, table := range []string{"udp", "udp6", "tcp", "tcp6"} {
		err := eachSocket(table, func(local netip.AddrPort, state string) {
			if local.Port() == port && (state == tcpListen || strings.HasPrefix(table, "udp")) {
				out = append(out, local.Addr())
			}
		})
		if errors.Is(err, fs.ErrNotExist) && strings.HasSuffix(table, "6") {
			continue // IPv6 is disabled
		}
		if err != nil {
			return nil, err
		}
	}
	return out, nil
}

// eachSocket reads a table of /proc/net. The second column is the local address, in hexadecimal 32-bit words of this
// host's byte order. On most hosts, "0100407F:1F90" is 127.64.0.1:8080. The fourth column is the state.
func eachSocket(table string, visit func(local netip.AddrPort, state string)) error {
	file, err := os.Open("/proc/net/" + table)
	if err != nil {
		return err
	}

	s := bufio.NewScanner(file)
	for s.Scan() {
		f := strings.Fields(s.Text())
		if len(f) < 4 {
			continue
		}
		hexAddr, hexPort, _ := strings.Cut(f[1], ":")
		b, err := hex.DecodeString(hexAddr)
		port, perr := strconv.ParseUint(hexPort, 16, 16)
		if err != nil || perr != nil {
			continue // the header
		}

		for word := b; len(word) >= 4; word = word[4:] {
			binary.NativeEndian.PutUint32(word, binary.BigEndian.Uint32(word))
		}
		if ip, ok := netip.AddrFromSlice(b); ok {
			visit(netip.AddrPortFrom(ip.Unmap(), uint16(port)), f[3])
		}
	}

	if err := errors.Join(s.Err(), file.Close()); err != nil {
		return fmt.Errorf("read %s: %w", file.Name(), err)
	}
	return nil
}
