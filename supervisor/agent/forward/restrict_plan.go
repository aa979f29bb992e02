package forward

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/keeper/network"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// restrictedMembers returns the members on a node whose sets have network.allow.
func restrictedMembers(v *state.View, node string) (members []*state.Member) {
	if !v.HasRestrictedSets() {
		return nil
	}
	for m := range v.NodeMembers(node) {
		if set := v.Set(m.Namespace, m.Set); set != nil && set.Spec.Network.Restricts() {
			members = append(members, m)
		}
	}
	return members
}

// planRestrictions returns how a node limits the clients of its members. It is pure.
func planRestrictions(v *state.View, node string, known starts) (r network.Restrictions) {
	for _, m := range restrictedMembers(v, node) {
		set := v.Set(m.Namespace, m.Set)
		i := slices.IndexFunc(r.Sets, func(s network.RestrictedSet) bool { return s.Name == set.Meta.Key() })
		if i < 0 {
			i = len(r.Sets)
			r.Sets = append(r.Sets, network.RestrictedSet{Name: set.Meta.Key(), Allow: set.Spec.Network.Clients()})
		}

		var processes []spec.Process
		if revision := v.Revision(m.Namespace, m.Set, m.Revision); revision != nil {
			processes = revision.Template.Processes
		}

		// The address shows the mode that the member runs in, which differs from the set's during a rollout.
		part, pool := &r.Sets[i], v.Cluster.Pool
		if pool.Contains(m.IP) {
			for _, ip := range parseAddresses(m.IP, pool.IPv6Of(m.IP)) {
				part.Members = append(part.Members, network.Endpoint{IP: ip, Ports: portsOf(m, processes)})
			}
		} else {
			listening := xslices.Filter(processes, func(p spec.Process) bool { return known.mayListen(m, p.Name) })
			part.HostPorts = append(part.HostPorts, portsOf(m, listening)...)
		}
	}

	if len(r.Sets) > 0 {
		r.Cluster = clusterRanges(v)
	}
	return r
}

// portsOf returns the ports that some of a member's processes declare.
func portsOf(m *state.Member, processes []spec.Process) (ports []network.Port) {
	for _, process := range processes {
		for _, p := range process.Ports {
			if number := cmp.Or(m.Ports[p.Name], p.Port); number != 0 {
				ports = xslices.AppendNew(ports, network.Port{Number: uint16(number), UDP: !p.IsTCP()})
			}
		}
	}
	return ports
}

// clusterRanges returns the addresses from which members and nodes connect.
func clusterRanges(v *state.View) []netip.Prefix {
	ranges := v.Cluster.Pool.Ranges()
	for n := range v.Nodes() {
		if n.Evicted() {
			continue
		}
		for _, ip := range slices.Concat(parseAddresses(n.HostIP), parseAddresses(n.PoolIPs...)) {
			ranges = xslices.AppendNew(ranges, netip.PrefixFrom(ip, ip.BitLen()))
		}
	}
	return ranges
}

// parseAddresses skips the texts that are not addresses, such as an empty one.
func parseAddresses(texts ...string) (ips []netip.Addr) {
	for _, text := range texts {
		if ip, err := netip.ParseAddr(text); err == nil {
			ips = append(ips, ip.Unmap())
		}
	}
	return ips
}

// starts is what this run of supd knows about the starts of processes before the View shows them.
type starts struct {
	// asked has the processes that have asked for their restrictions.
	asked map[processStart]bool
	// earlier is the highest epoch that an earlier run may have started without reporting it.
	earlier uint64
}

// processStart names a process of a member. An epoch is unique in the cluster.
type processStart struct {
	epoch   uint64
	process string
}

// mayListen reports whether a port that a process declares on the host is its own. Before its start, the port may belong to
// another program, such as sshd, whose clients a definition must not be able to cut off.
func (s starts) mayListen(m *state.Member, process string) bool {
	var seen state.Observation
	if m.Seen.Epoch == m.Epoch {
		seen = m.Seen
	}
	if m.Epoch == 0 || seen.Phase == spec.MemberStopped {
		return false
	}

	hasRun := slices.ContainsFunc(seen.Processes, func(p spec.ProcessStatus) bool { return p.Name == process && p.StartedAt != nil })
	mayHaveRun := m.Epoch <= s.earlier && seen.Reason != spec.ReasonPortInUse
	return hasRun || mayHaveRun || s.asked[processStart{m.Epoch, process}]
}

// prune forgets the epochs that are no longer on the node.
func (s starts) prune(v *state.View, node string) {
	if len(s.asked) == 0 {
		return
	}

	current := map[uint64]bool{}
	for m := range v.NodeMembers(node) {
		current[m.Epoch] = true
	}
	maps.DeleteFunc(s.asked, func(p processStart, _ bool) bool { return !current[p.epoch] })
}
