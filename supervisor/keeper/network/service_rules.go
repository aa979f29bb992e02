package network

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// serviceRules are the nftables rules that forward a host's services. They decide only about a connection's first packet.
// Connection tracking forwards the rest, so replacing the rules breaks no connection.
type serviceRules struct {
	Forwarding
	// addresses are the services' addresses that the host has or is about to get.
	addresses []netip.Addr
	// closing are former node ports whose clients are being reset.
	closing []uint16
	// guarded are the interfaces that forward packets only because of services.
	guarded []string
	host    interfaces
	// waiting names the services for which Service.Waits is in effect.
	waiting []string
}

// beforeDNAT is the priority of a chain that sees a tracked packet with its original destination.
var beforeDNAT = nftables.ChainPriorityMangle

// clusterChain accepts nodes and members.
const clusterChain = "cluster"

func (r serviceRules) table(name string) table {
	t := table{family: nftables.TableFamilyIPv4, name: name}
	active := slices.DeleteFunc(slices.Clone(r.Services), func(s Service) bool { return s.Passive })
	if len(active)+len(r.addresses)+len(r.closing)+len(r.guarded) == 0 {
		return t
	}

	// Established connections leave these chains at the first rule.
	known := slices.Concat(inNoState(expr.CtStateBitNEW|expr.CtStateBitINVALID), verdict(expr.VerdictAccept))
	remote, local := [][]expr.Any{known}, [][]expr.Any{known}
	var translate, returnPath [][]expr.Any
	t.chains = []chain{{name: clusterChain, rules: r.acceptCluster()}}

	for i, s := range active {
		allow := chain{name: fmt.Sprintf("allow-%d", i), rules: acceptClients(s)}
		t.chains = append(t.chains, allow)
		for j, p := range s.Ports {
			choose := chain{name: fmt.Sprintf("targets-%d-%d", i, j), rules: chooseTarget(p.targets())}
			if slices.Contains(r.waiting, s.Name) {
				choose.rules = append(choose.rules, verdict(expr.VerdictDrop))
			}
			t.chains = append(t.chains, choose)
			returnPath = append(returnPath, r.returnPath(p.targets())...)

			for _, entrance := range r.entrances(s, p) {
				refuse := slices.Concat(entrance, resetTCP())
				if len(choose.rules) > 0 { // then only segments of connections that this host does not know are refused
					refuse = slices.Concat(entrance, notSYN(), resetTCP())
				}
				local = append(local, refuse)
				remote = append(remote, refuse, slices.Concat(entrance, jump(allow.name)))
				translate = append(translate, slices.Concat(entrance, jump(choose.name)))
			}
		}
	}

	// The kernel would send this reset by itself, but a firewall may drop the client's answer to a tickle before that.
	for _, port := range r.closing {
		remote = append(remote, slices.Concat(toTCPPort(port), toThisHost(), notSYN(), resetTCP()))
	}

	const filter, nat = nftables.ChainTypeFilter, nftables.ChainTypeNAT
	t.chains = append(t.chains,
		chain{"untracked", filter, nftables.ChainHookOutput, nftables.ChainPriorityRaw, [][]expr.Any{append(isTickle(), &expr.Notrack{})}},
		chain{"admit-remote", filter, nftables.ChainHookPrerouting, beforeDNAT, remote},
		chain{"admit-local", filter, nftables.ChainHookOutput, beforeDNAT, local},
		chain{"prerouting", nat, nftables.ChainHookPrerouting, nftables.ChainPriorityNATDest, translate},
		chain{"output", nat, nftables.ChainHookOutput, nftables.ChainPriorityNATDest, translate},
		chain{"postrouting", nat, nftables.ChainHookPostrouting, nftables.ChainPriorityNATSource, returnPath},
		chain{"input", filter, nftables.ChainHookInput, nftables.ChainPriorityFilter, r.closeOtherPorts()},
		chain{forwardChain, filter, nftables.ChainHookForward, nftables.ChainPriorityFilter, r.limitForwarding()},
	)
	return t
}

// entrances returns a match for the port on the service's address, and one for its node port, where they exist.
func (r serviceRules) entrances(s Service, p ServicePort) (matches [][]expr.Any) {
	if s.Held {
		matches = append(matches, toEndpoint(netip.AddrPortFrom(s.Address, p.Port)))
	}
	if p.NodePort == 0 {
		return matches
	}

	// A database may trust clients on loopback. The members' gateway and the services' addresses are not the node's own.
	excluded := []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("169.254.0.0/16")}
	if r.Pool.IsValid() {
		excluded = append(excluded, r.Pool)
	}
	match := slices.Concat(toTCPPort(p.NodePort), toThisHost())
	for _, prefix := range excluded {
		match = append(match, outsideRange(destination, prefix)...)
	}
	return append(matches, match)
}

func (r serviceRules) acceptCluster() (out [][]expr.Any) {
	for _, node := range r.Nodes {
		out = append(out, slices.Concat(hasAddress(source, node), verdict(expr.VerdictAccept)))
	}
	if r.Pool.IsValid() {
		out = append(out, slices.Concat(inRange(source, r.Pool), verdict(expr.VerdictAccept)))
	}
	return out
}

// acceptClients enforces Service.Allow. The host's own input rules never see a connection that is forwarded.
func acceptClients(s Service) [][]expr.Any {
	return append(acceptRanges(inRange, source, s.Allow), jump(clusterChain), resetTCP())
}

// chooseTarget gives each target the same chance: the first of n rules matches one in n connections, the next one in n-1.
func chooseTarget(targets []Backend) (out [][]expr.Any) {
	for i, b := range targets {
		rule := hasProtocol(unix.IPPROTO_TCP)
		if left := len(targets) - i; left > 1 {
			rule = append(rule,
				&expr.Numgen{Register: 1, Modulus: uint32(left), Type: unix.NFT_NG_RANDOM},
				&expr.Cmp{Register: 1, Data: make([]byte, 4)},
			)
		}
		out = append(out, append(rule,
			&expr.Immediate{Register: 1, Data: b.At.Addr().AsSlice()},
			&expr.Immediate{Register: 2, Data: binaryutil.BigEndian.PutUint16(b.At.Port())},
			&expr.NAT{Type: expr.NATTypeDestNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: 1, RegProtoMin: 2},
		))
	}
	return out
}

// returnPath makes the host the source of connections whose replies would otherwise bypass it: those to another host, and
// those of a member to itself. A member on this host sees the real address of all other clients.
func (r serviceRules) returnPath(targets []Backend) (out [][]expr.Any) {
	for _, b := range targets {
		switch ip := b.At.Addr(); {
		case b.Remote:
			out = append(out, slices.Concat(toEndpoint(b.At), translated(), r.fromHost(ip)))
		case r.Pool.Contains(ip):
			out = append(out, slices.Concat(hasAddress(source, ip), toEndpoint(b.At), translated(), r.fromHost(ip)))
		}
	}
	return out
}

// fromHost gives a connection to a backend this host's address as its source. A node admits only the address that the
// cluster knows. A member's reply must return through the pool's network, which may be another one.
func (r serviceRules) fromHost(backend netip.Addr) []expr.Any {
	own := r.Source
	if !own.IsValid() {
		return []expr.Any{&expr.Masq{FullyRandom: true}}
	}
	if r.Pool.Contains(backend) {
		own = r.host.sourceFor(backend, own)
	}
	return []expr.Any{
		&expr.Immediate{Register: 1, Data: own.AsSlice()},
		&expr.NAT{Type: expr.NATTypeSourceNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: 1, FullyRandom: true},
	}
}

// closeOtherPorts keeps the host's own servers from answering on a service's address. Forwarded connections have another
// destination by now. A client on this host connects from that address unless it has a source route, as with supd dev, so
// replies and tickles must pass. Neither can open a connection.
func (r serviceRules) closeOtherPorts() (out [][]expr.Any) {
	for _, address := range r.addresses {
		to := hasAddress(destination, address)
		out = append(out,
			slices.Concat(to, hasProtocol(unix.IPPROTO_ICMP), verdict(expr.VerdictAccept)),
			slices.Concat(to, isReply(), verdict(expr.VerdictAccept)),
			slices.Concat(to, isTickle(), notSYN(), verdict(expr.VerdictAccept)),
			slices.Concat(to, resetTCP()),
			slices.Concat(to, verdict(expr.VerdictDrop)),
		)
	}
	return out
}

// limitForwarding keeps the host from becoming a router.
func (r serviceRules) limitForwarding() [][]expr.Any {
	if len(r.guarded) == 0 {
		return nil
	}
	out := [][]expr.Any{slices.Concat(translated(), verdict(expr.VerdictAccept)), slices.Concat(toMember(), verdict(expr.VerdictAccept))}
	for _, name := range r.guarded {
		from := named(expr.MetaKeyIIFNAME, name)
		if slices.Contains(r.host.bridges, name) { // with br_netfilter, this chain also sees the frames that the bridge passes to its guests
			out = append(out, slices.Concat(from, named(expr.MetaKeyOIFNAME, name), verdict(expr.VerdictAccept)))
		}
		out = append(out, slices.Concat(from, verdict(expr.VerdictDrop)))
	}
	return out
}
