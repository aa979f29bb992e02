package network

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"supd/supervisor/sys/xslices"
)

// Port is a TCP or UDP port.
type Port struct {
	Number uint16 `json:"number"`
	UDP    bool   `json:"udp,omitempty"`
}

func (p Port) protocol() (name string, number byte) {
	if p.UDP {
		return "udp", unix.IPPROTO_UDP
	}
	return "tcp", unix.IPPROTO_TCP
}

// String returns the port in the form 5432/tcp.
func (p Port) String() string {
	protocol, _ := p.protocol()
	return fmt.Sprintf("%d/%s", p.Number, protocol)
}

// Endpoint is where a member serves its clients. IP is a pool address, or an address of the host.
type Endpoint struct {
	IP    netip.Addr `json:"ip"`
	Ports []Port     `json:"ports"`
}

// BlockedPorts returns a fault for each endpoint, by its key, if the firewall drops all its ports for every client in its network.
func BlockedPorts(endpoints map[string]Endpoint) (map[string]Fault, error) {
	rules, err := readFirewall()
	if err != nil || len(rules.hooked) == 0 {
		return nil, err
	}
	addresses, err := listAddresses(netlink.FAMILY_ALL)
	if err != nil {
		return nil, err
	}

	faults := map[string]Fault{}
	for key, endpoint := range endpoints {
		arriving, routed := packetTo(endpoint.IP, addresses)
		if !routed {
			continue
		}
		if fault, blocked := rules.blocksAll(arriving, endpoint.Ports); blocked {
			faults[key] = fault
		}
	}
	return faults, rules.failure()
}

// packetTo describes a client's packet. It reports false if the host has no path to ip, which Host.Run repairs or reports.
func packetTo(ip netip.Addr, addresses []netlink.Addr) (packet, bool) {
	p := packet{hook: *nftables.ChainHookForward, in: anyLink(), to: ip} // only other members reach a local pool
	var ok bool

	if own, isOwn := xslices.Find(addresses, func(a netlink.Addr) bool { return addrOf(a.IP) == ip }); isOwn {
		p.hook = *nftables.ChainHookInput
		p.in, ok = deviceAt(own.LinkIndex)
		return p, ok
	}
	if uplink, found := xslices.Find(addresses, func(a netlink.Addr) bool { return a.Contains(ip.AsSlice()) }); found {
		if p.in, ok = deviceAt(uplink.LinkIndex); !ok {
			return p, false
		}
	}

	routes, err := netlink.RouteGet(ip.AsSlice())
	if err != nil || len(routes) == 0 {
		return p, false
	}
	p.out, ok = deviceAt(routes[0].LinkIndex)
	return p, ok && strings.HasPrefix(p.out.name, linkPrefix)
}

func deviceAt(index int) (device, bool) {
	link, err := netlink.LinkByIndex(index)
	if err != nil {
		return device{}, false
	}
	return device{link.Attrs().Name, index}, true
}

// blocksAll reports whether the packet is dropped at each of the ports.
func (f *firewall) blocksAll(p packet, ports []Port) (Fault, bool) {
	var chains, commands []string
	for _, port := range ports {
		_, p.protocol = port.protocol()
		p.port = port.Number

		i := slices.IndexFunc(f.hooked, func(c baseChain) bool { return c.sees(p) && f.drops(c, p) })
		if i < 0 {
			return Fault{}, false
		}
		chain := f.hooked[i]
		chains = xslices.AppendNew(chains, chain.String())
		commands = xslices.AppendNew(commands, chain.allow(port))
	}

	cause := "the firewall drops connections to " + strings.Join(xslices.Map(ports, Port.String), ", ") + " in " + strings.Join(chains, " and ")
	return Fault{Cause: cause + admitsEverySource, Command: strings.Join(commands, " && ")}, len(ports) > 0
}

// allow returns the command that lets connections to a member's port through the chain.
func (c baseChain) allow(port Port) string {
	if c.hook == *nftables.ChainHookForward {
		return c.remedy()
	}

	protocol, _ := port.protocol()
	var command string
	switch t := c.table; t.manager {
	case byUfw:
		command = "ufw allow " + port.String()
	case byFirewalld:
		command = "firewall-cmd --permanent --add-port=" + port.String() + " && firewall-cmd --reload"
	case byIptables, byLegacy:
		program := strings.Replace(string(t.manager), "ip", t.familyName(), 1)
		command = fmt.Sprintf("%s -I %s -p %s --dport %d -j ACCEPT", program, c.name, protocol, port.Number)
	case byNftables:
		command = fmt.Sprintf("nft 'insert rule %s %s %s %s dport %d accept'", t.familyName(), t.Name, c.name, protocol, port.Number)
	}
	return command
}
