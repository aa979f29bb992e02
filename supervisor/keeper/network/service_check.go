package network

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"supd/supervisor/sys/xslices"
)

// PortInUse reports whether a program on this host listens on a TCP port of an address that a node port would cover.
func PortInUse(port uint16) (bool, error) {
	in, err := interfacesFor(Address{Local: true})
	if err != nil {
		return false, err
	}
	return listensOn(in.own, port)
}

func listensOn(own []netip.Addr, port uint16) (bool, error) {
	for _, ip := range own {
		switch err := tryBind(netip.AddrPortFrom(ip, port)); {
		case errors.Is(err, unix.EADDRINUSE):
			return true, nil
		case err != nil && !errors.Is(err, unix.EADDRNOTAVAIL): // the address may have been removed just now
			return false, fmt.Errorf("cannot check whether port %d is in use: %w", port, err)
		}
	}
	return false, nil
}

// tryBind fails if a socket listens at the address. It does not listen itself, so it cannot disturb a program that starts.
func tryBind(at netip.AddrPort) error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return os.NewSyscallError("socket", err)
	}
	defer unix.Close(fd)
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1); err != nil {
		return os.NewSyscallError("setsockopt", err)
	}
	return os.NewSyscallError("bind", unix.Bind(fd, &unix.SockaddrInet4{Addr: at.Addr().As4(), Port: int(at.Port())}))
}

// obstacles returns what else on this host conflicts with its services: programs on their node ports, a full table of
// connections, and the firewall.
func (f Forwarding) obstacles(host interfaces) (found []error) {
	active := xslices.Filter(f.Services, func(s Service) bool { return !s.Passive })
	for _, s := range active {
		for _, p := range s.Ports {
			if p.NodePort == 0 {
				continue
			}
			inUse, err := listensOn(host.own, p.NodePort)
			if inUse {
				err = advise(fmt.Errorf("another program listens on port %d, but its connections go to service %s. Give one of them another port",
					p.NodePort, s.Name), fmt.Sprintf("ss -lntp sport = :%d", p.NodePort))
			}
			found = append(found, err)
		}
	}
	forwards := len(active) > 0 && f.Source.IsValid()
	if forwards || len(f.Restrictions.Sets) > 0 {
		found = append(found, checkTracking(sysctl))
	}
	if !forwards {
		return found
	}

	rules, err := readFirewall()
	if err != nil {
		return append(found, err)
	}
	uplink, err := deviceWith(f.Source)
	if err != nil {
		return append(found, err)
	}
	for _, s := range active {
		found = append(found, rules.blocksService(s, f.Source, uplink))
	}
	if slices.Contains(host.bridges, uplink.name) && slices.ContainsFunc(active, Service.leadsToOtherHosts) {
		found = append(found, checkBridge(uplink.name))
	}
	return append(found, rules.failure())
}

// checkTracking returns an error if the kernel's table of connections is almost full. A full table drops new connections.
func checkTracking(read func(name string) (string, error)) error {
	number := func(name string) (int, error) {
		text, err := read("netfilter/" + name)
		if err != nil {
			return 0, err
		}
		return strconv.Atoi(text)
	}
	used, usedErr := number("nf_conntrack_count")
	limit, limitErr := number("nf_conntrack_max")
	if err := errors.Join(usedErr, limitErr); err != nil {
		return because("cannot check the size of the connection tracking table", err)
	}

	if hasRoom := limit == 0 || used < limit/10*9; hasRoom {
		return nil
	}
	return advise(fmt.Errorf("the connection tracking table is over 90%% full. At %d entries, this host drops new connections. "+
		"Raise the limit, and save it in /etc/sysctl.d", limit), fmt.Sprintf("sysctl net.netfilter.nf_conntrack_max=%d", 2*limit))
}

// leadsToOtherHosts reports whether this host accepts connections for the service that it forwards to another host.
func (s Service) leadsToOtherHosts() bool {
	return slices.ContainsFunc(s.Ports, func(p ServicePort) bool {
		return (s.Held || p.NodePort != 0) && slices.ContainsFunc(p.targets(), func(b Backend) bool { return b.Remote })
	})
}

// checkBridge returns an error if br_netfilter translates the frames of a bridge. The bridge then forwards a translated
// connection itself, but never through the port on which the connection has arrived.
func checkBridge(name string) error {
	filters, err := sysctl("bridge/bridge-nf-call-iptables")
	if errors.Is(err, os.ErrNotExist) || filters == "0" {
		return nil
	} else if err != nil {
		return err
	}
	return advise(fmt.Errorf("bridge %s drops the services' connections from one other host to another, because br_netfilter is enabled. "+
		"Disable it in /etc/sysctl.d, unless this host's firewall must filter bridged traffic", name), "sysctl net.bridge.bridge-nf-call-iptables=0")
}

// deviceWith returns the interface that has one of the host's addresses.
func deviceWith(ip netip.Addr) (device, error) {
	all, err := listAddresses(netlink.FAMILY_V4)
	if err != nil {
		return device{}, err
	}
	if a, found := xslices.Find(all, func(a netlink.Addr) bool { return addrOf(a.IP) == ip }); found {
		if d, ok := deviceAt(a.LinkIndex); ok {
			return d, nil
		}
	}
	return device{}, advise(fmt.Errorf("services cannot be forwarded, because this host does not have its address %s", ip), "ip address show")
}

// blocksService returns an error if the firewall drops the connections that this host forwards for a service, whatever their client.
func (f *firewall) blocksService(s Service, self netip.Addr, uplink device) error {
	for _, port := range s.Ports {
		if !s.Held && port.NodePort == 0 {
			continue
		}
		for _, b := range port.targets() {
			request := packet{
				hook: *nftables.ChainHookForward, in: uplink, out: uplink,
				to: b.At.Addr(), protocol: unix.IPPROTO_TCP, port: b.At.Port(), translated: true,
			}
			switch {
			case b.At.Addr() == self:
				request.hook, request.out = *nftables.ChainHookInput, device{}
			case !b.Remote:
				request.out = anyLink()
			}

			if i := slices.IndexFunc(f.hooked, func(c baseChain) bool { return c.sees(request) && f.drops(c, request) }); i >= 0 {
				c := f.hooked[i]
				cause := fmt.Sprintf("the firewall drops connections to service %s in %s", s.Name, c)
				if c.table.manager == byUfw { // the other commands admit only what the service has admitted
					cause += admitsEverySource
				}
				return advise(errors.New(cause), c.allowForwarded(b.At.Port()))
			}
		}
	}
	return nil
}

// allowForwarded returns the command that lets a service's connections to a backend's port through the chain.
func (c baseChain) allowForwarded(port uint16) string {
	var command string
	switch t := c.table; t.manager {
	case byUfw:
		command = fmt.Sprintf("ufw route allow proto tcp to any port %d", port)
		if c.hook == *nftables.ChainHookInput {
			command = c.allow(Port{Number: port})
		}
	case byFirewalld: // it accepts these connections unless that setting forbids it
		command = "sed -i s/^StrictForwardPorts=yes/StrictForwardPorts=no/ /etc/firewalld/firewalld.conf && firewall-cmd --reload"
	case byIptables, byLegacy:
		program := strings.Replace(string(t.manager), "ip", t.familyName(), 1)
		command = fmt.Sprintf("%s -I %s -m conntrack --ctstate DNAT -j ACCEPT", program, c.name)
	case byNftables:
		command = fmt.Sprintf("nft 'insert rule %s %s %s ct status dnat accept'", t.familyName(), t.Name, c.name)
	}
	return command
}
