package uplink

import (
	"net"
	"net/netip"
	"slices"
	"time"

	"supd/supervisor/spec"
)

const (
	// readAddressesEvery is how often the host's addresses are listed. That takes time in proportion to the members' links.
	readAddressesEvery = 30 * time.Second
	// maxPoolIPs bounds the rules that each node causes on the other nodes.
	maxPoolIPs = 16
)

// addressReading is the latest result of Lease.poolIPs.
type addressReading struct {
	pool spec.AddressPool
	at   time.Time
	ips  []string
}

// poolIPs returns state.Node.PoolIPs. Only the goroutine that sends heartbeats may call it.
func (l *Lease) poolIPs(hostIP string) []string {
	last, pool := &l.addresses, l.opts.Views.View().Cluster.Pool
	isRecent := last.pool == pool && time.Since(last.at) < readAddressesEvery
	if pool.IPv4 == "" || isRecent {
		return last.ips
	}
	last.pool, last.at = pool, time.Now()

	all, err := net.InterfaceAddrs()
	if err != nil {
		l.log.Warn("cannot list the host's addresses, so members with network.allow may refuse this node", "err", err)
		return last.ips
	}
	last.ips = besidePool(all, pool, hostIP)
	return last.ips
}

// besidePool returns those of a host's addresses whose network includes the pool. Those inside the pool belong to services.
func besidePool(all []net.Addr, pool spec.AddressPool, hostIP string) (ips []string) {
	for _, address := range all {
		own, err := netip.ParsePrefix(address.String())
		if err != nil || own.Addr().String() == hostIP {
			continue
		}
		isBeside := func(r netip.Prefix) bool { return own.Overlaps(r) && !r.Contains(own.Addr()) }
		if slices.ContainsFunc(pool.Ranges(), isBeside) {
			ips = append(ips, own.Addr().String())
		}
	}

	ips = ips[:min(len(ips), maxPoolIPs)] // the kernel lists the preferred addresses first
	slices.Sort(ips)
	return ips
}
