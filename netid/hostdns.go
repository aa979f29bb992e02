package netid

import (
	"io/fs"
	"os"
	"sync"
	"time"
)

// HostDNS tracks the name servers in the host's resolv.conf, as the C library does. A network manager may rewrite the
// file at any time, including during boot after supd has started.
type HostDNS struct {
	path string

	mu      sync.Mutex // guards the fields below
	seen    fs.FileInfo
	servers []string
}

// NewHostDNS returns a HostDNS for path, usually "/etc/resolv.conf". The file is read on first use.
func NewHostDNS(path string) *HostDNS { return &HostDNS{path: path} }

// Upstreams returns the servers as host:port, for dns.Options.Upstreams. It returns none if the file cannot be read.
func (h *HostDNS) Upstreams() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	now, err := os.Stat(h.path) // follows symlinks
	if err != nil {
		h.seen, h.servers = nil, nil
		return nil
	}
	if h.seen != nil && sameFile(h.seen, now) {
		return h.servers
	}
	r, err := HostResolver(h.path)
	h.servers = r.Upstreams()
	if h.seen = now; err != nil || time.Since(now.ModTime()) < time.Second {
		h.seen = nil // it may be written again within the same tick of the clock
	}
	return h.servers
}

func sameFile(a, b fs.FileInfo) bool {
	return os.SameFile(a, b) && a.Size() == b.Size() && a.ModTime().Equal(b.ModTime())
}
