// Package procnet parses the kernel's tables of sockets.
package procnet

import (
	"encoding/binary"
	"encoding/hex"
	"net/netip"
	"strconv"
	"strings"
)

// ParseAddress parses an address of /proc/net/tcp or /proc/net/tcp6. The result is invalid for any other text.
func ParseAddress(text string) netip.AddrPort {
	hexAddress, hexPort, _ := strings.Cut(text, ":")
	port, portErr := strconv.ParseUint(hexPort, 16, 16)
	raw, addressErr := hex.DecodeString(hexAddress)
	for i := 0; i+4 <= len(raw); i += 4 { // the kernel prints 32-bit words in the host's byte order
		binary.NativeEndian.PutUint32(raw[i:], binary.BigEndian.Uint32(raw[i:]))
	}

	ip, ok := netip.AddrFromSlice(raw)
	if !ok || portErr != nil || addressErr != nil {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(ip.Unmap(), uint16(port))
}
