package dns

import (
	"net"
	"net/netip"
	"sync"
	"time"
)

// hostAddressesAge is how long the host's addresses are cached. Reading them for each query would be slow.
const hostAddressesAge = time.Second

// hostAddresses caches the addresses of this host's interfaces. The zero value is ready for use.
type hostAddresses struct {
	mu    sync.Mutex // guards the fields below
	read  time.Time
	addrs map[netip.Addr]bool
}

// has reports whether ip is an address of this host. If the list cannot be read, the previous one is used.
func (h *hostAddresses) has(ip netip.Addr) bool {
	ip = ip.Unmap().WithZone("")
	if ip.IsLoopback() || ip.IsUnspecified() {
		return true
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(h.read) < hostAddressesAge {
		return h.addrs[ip]
	}

	h.read = time.Now()
	if list, err := net.InterfaceAddrs(); err == nil {
		h.addrs = map[netip.Addr]bool{}
		for _, a := range list {
			if p, err := netip.ParsePrefix(a.String()); err == nil {
				h.addrs[p.Addr()] = true
			}
		}
	}
	return h.addrs[ip]
}
