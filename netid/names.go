package netid

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"
	"strings"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// Host is a line of a member's /etc/hosts.
type Host struct {
	IP   string
	FQDN string
	// Names are shorter names, such as "web-0.web" and "web-0".
	Names []string
}

// MemberHost returns the line for one member.
func MemberHost(ip, member, service, namespace, zone string) Host {
	return Host{
		IP: ip, FQDN: spec.MemberFQDN(member, service, namespace, zone),
		Names: []string{member + "." + service, member},
	}
}

const hostsHead = `# Written by supd for this member; changes here are lost.
127.0.0.1	localhost
::1	localhost ip6-localhost ip6-loopback
ff02::1	ip6-allnodes
ff02::2	ip6-allrouters
`

// Hosts returns a member's /etc/hosts. It lists localhost, the member itself, and then every reserved member of its set
// in the given order. members may include own.
func Hosts(own Host, members []Host) []byte {
	const line = 80 // estimated length
	b := make([]byte, 0, len(hostsHead)+line*(len(members)+1))
	b = append(b, hostsHead...)
	b = own.line(b)
	for _, h := range members {
		if h.FQDN != own.FQDN {
			b = h.line(b)
		}
	}
	return b
}

// line appends the host's line, if it has an address.
func (h Host) line(b []byte) []byte {
	if h.IP == "" {
		return b
	}
	b = append(b, h.IP...)
	b = append(b, '\t')
	b = append(b, h.FQDN...)
	for _, name := range h.Names {
		b = append(b, ' ')
		b = append(b, name...)
	}
	return append(b, '\n')
}

// Resolver holds the settings in a resolv.conf.
type Resolver struct {
	Servers []string
	Search  []string
	Options []string
}

// NSSwitch returns a member's /etc/nsswitch.conf: the host's, with "hosts: files dns". The host's other sources
// (systemd-resolved, mDNS, a directory service) cannot resolve the cluster's names, and may stop the lookup.
func NSSwitch(host string) []byte {
	const own = "hosts: files dns\n"
	var b strings.Builder
	written := false
	for line := range strings.Lines(host) {
		if name, _, ok := strings.Cut(line, ":"); !ok || strings.TrimSpace(name) != "hosts" {
			b.WriteString(line)
			continue
		}
		if !written {
			b.WriteString(own)
			written = true
		}
	}

	if !written {
		if s := b.String(); s != "" && !strings.HasSuffix(s, "\n") {
			b.WriteByte('\n')
		}
		b.WriteString(own)
	}
	return []byte(b.String())
}

// maxSearch is the maximum number of search domains in older C libraries.
const maxSearch = 6

// ResolvConf returns a member's /etc/resolv.conf. It names server (the node's MemberDNS address) and the search list of
// the member's namespace, followed by the host's domains. As in Kubernetes, names with fewer than five dots try the
// search list first. So "web-0.web" never leaves the host, and "web.default.svc" is found.
//
// The host's own servers are omitted, and server forwards to them. If they were listed, clients would trust their
// NXDOMAIN. musl could do so at any time, because it queries all servers in parallel, and any C library while server is down.
func ResolvConf(server, namespace, zone string, host Resolver) []byte {
	search := firstDistinct(maxSearch, append([]string{namespace + ".svc." + zone, "svc." + zone, zone}, host.Search...))
	options := []string{"ndots:5"}
	for _, o := range host.Options {
		// trust-ad is removed because supd does not validate DNSSEC.
		if !strings.HasPrefix(o, "ndots:") && o != "rotate" && o != "trust-ad" {
			options = append(options, o)
		}
	}
	var b strings.Builder
	b.WriteString("# Written by supd for this member; changes here are lost.\n")
	fmt.Fprintf(&b, "nameserver %s\n", server)
	fmt.Fprintf(&b, "search %s\n", strings.Join(search, " "))
	fmt.Fprintf(&b, "options %s\n", strings.Join(options, " "))
	return []byte(b.String())
}

// firstDistinct returns the first n distinct words, skipping ".". systemd-resolved writes "." for a host without a
// domain, and musl turns it into a name that no server resolves.
func firstDistinct(n int, words []string) []string {
	var out []string
	for _, w := range words {
		if w != "" && w != "." && !slices.Contains(out, w) && len(out) < n {
			out = append(out, w)
		}
	}
	return out
}

// HostResolver reads the host's resolver settings from path, usually "/etc/resolv.conf". A missing file gives an empty
// Resolver.
func HostResolver(path string) (Resolver, error) {
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return Resolver{}, nil
	}
	if err != nil {
		return Resolver{}, fmt.Errorf("cannot read the host's resolver settings: %w", err)
	}
	return ParseResolver(string(b)), nil
}

// ParseResolver parses a resolv.conf. Like the C library, it ignores lines that it does not recognize.
func ParseResolver(text string) Resolver {
	var r Resolver
	for line := range strings.Lines(text) {
		f := strings.Fields(line)
		if len(f) < 2 || line[0] == '#' || line[0] == ';' {
			continue
		}
		switch f[0] {
		case "nameserver":
			r.Servers = append(r.Servers, f[1])
		case "search":
			r.Search = f[1:]
		case "domain":
			r.Search = f[1:2]
		case "options":
			r.Options = append(r.Options, f[1:]...)
		}
	}
	return r
}

// Upstreams returns the servers of r as host:port, for dns.Options.Upstreams.
func (r Resolver) Upstreams() []string {
	return xslices.Map(r.Servers, func(s string) string { return net.JoinHostPort(s, "53") })
}
