package state

import (
	"cmp"
	"fmt"
	"strings"

	"supd/supervisor/spec"
)

// SetAddressPool gives the cluster an address pool, or changes it so that no member's address does. The zero Pool
// removes it.
type SetAddressPool struct {
	Pool spec.AddressPool `json:"pool"`
	// Adopted lets the pool contain the addresses of members that a recovery adopted from a pool missing from this log.
	Adopted bool `json:"adopted,omitempty"`
}

func (*SetAddressPool) traits() Traits { return administrative("SetAddressPool") }

func (c *SetAddressPool) apply(t *tx) *spec.Error {
	old, pool := t.Cluster.Pool, c.Pool
	if pool == old {
		return nil
	}
	if err := pool.Check(); err != nil && pool != (spec.AddressPool{}) {
		return spec.Errorf(spec.CodeInvalid, "cannot set the address pool: %v", err)
	}
	if pool.Local() && t.Cluster.Plan != spec.PlanLoopback {
		return spec.Errorf(spec.CodeInvalid,
			"addresses in %s work only on a single host (supd dev). Specify a range in the hosts' own network", spec.LocalPools)
	}

	for n := range t.Nodes() {
		if pool.Contains(n.HostIP) {
			return refuse(spec.ReasonAddressInUse, "%s contains %s, the address of node %s. Specify a range that no host uses", pool.IPv4, n.HostIP, n.Name)
		}
	}
	for id := range t.Identities() {
		switch {
		case c.Adopted && pool.Contains(id.IP) && t.fromLostPool(id):
		case !old.Contains(id.IP) && pool.Contains(id.IP):
			return refuse(spec.ReasonAddressInUse, "%s contains %s, a node's address that a member also uses. Specify another range, or free the address. %s",
				pool.IPv4, id.IP, t.holderOf(id))
		case old.Contains(id.IP) && !keepsAddress(old, pool, id.IP):
			return refuse(spec.ReasonAddressInUse, "address %s in pool %s is in use. While a pool is in use, its IPv4 range can only grow "+
				"and its IPv6 range cannot change. %s", id.IP, old, t.holderOf(id))
		}
	}

	for s := range t.OpenServices("") {
		if ip := s.Open.Address; ip != "" && !keepsAddress(old, pool, ip) {
			return refuse(spec.ReasonAddressInUse, "address %s in pool %s is in use. While a pool is in use, its IPv4 range can only grow "+
				"and its IPv6 range cannot change. Service %s uses the address. To list the services, run: supctl get services -A", ip, old, s.Meta.Key())
		}
	}

	t.Cluster.Pool = pool
	t.event("", "cluster/"+t.Cluster.ID, "AddressPool", "the address pool is now %s", cmp.Or(pool.String(), "none"))
	return nil
}

// keepsAddress reports whether a member with address ip of the pool old is unaffected by the change to next.
func keepsAddress(old, next spec.AddressPool, ip string) bool {
	if !next.Contains(ip) {
		return false
	}
	shrinks := next.Range().Bits() > old.Range().Bits()
	return !shrinks && next.IPv6Of(ip) == old.IPv6Of(ip)
}

// OutsidePool reports whether a member has an address of a pool that the cluster does not have. That happens when a
// recovery adopts a member, and the pool was set or widened in the lost part of the log.
func (v *View) OutsidePool(m *Member) bool {
	r, n := v.Revision(m.Namespace, m.Set, m.Revision), v.Node(m.Node)
	usesPool := r == nil || r.Template.Pool
	hasOwnAddress := n != nil && n.HostIP != m.IP
	return m.Epoch != 0 && usesPool && hasOwnAddress && !v.inPlan(m.IP)
}

// fromLostPool reports whether an address was given by a pool that this log may not know. While a recovered cluster is
// frozen, that holds for every adopted member of a pool: the pool may have had another IPv6 range, or fewer addresses.
func (t *tx) fromLostPool(id *Identity) bool {
	m := t.Member(id.Namespace, id.Set, id.Ordinal)
	if m == nil || m.IP != id.IP {
		return false
	}
	for other := range t.IdentitiesAt(id.IP) {
		own := other.Namespace == id.Namespace && other.Set == id.Set && other.Ordinal == id.Ordinal
		if !own && other.Freed.IsZero() { // members share only a node's address
			return false
		}
	}
	return t.OutsidePool(m) || (t.Cluster.Frozen != nil && t.Cluster.LostEpoch(m.Epoch) && t.Cluster.Pool.Contains(m.IP))
}

// holderOf describes what holds an ordinal's address, and how to free it.
func (t *tx) holderOf(id *Identity) string {
	name := spec.MemberName(id.Set, id.Ordinal)
	switch {
	case t.Member(id.Namespace, id.Set, id.Ordinal) != nil:
		return fmt.Sprintf("Member %s/%s uses the address. To list the members' addresses, run: supctl get members -A -o wide", id.Namespace, name)
	case t.Set(id.Namespace, id.Set) != nil:
		return fmt.Sprintf("StatefulSet %s/%s is scaled down and reserves the address for member %s. "+
			"To free it, delete the set and release its volumes, which are the only copy of its data",
			id.Namespace, id.Set, name)
	}
	var commands []string
	for vol := range walk(t.volumesBySet, ordinalKey(id.Namespace, id.Set, id.Ordinal)+"/") {
		if vol.AbandonedAt.IsZero() {
			commands = append(commands, fmt.Sprintf("supctl volume release %s -n %s --now", vol.Name(), id.Namespace))
		}
	}
	return fmt.Sprintf("StatefulSet %s/%s was deleted, but the retained volumes of member %s still reserve the address. "+
		"They are the only copy of its data. "+
		"To delete their data permanently and free the address, run: %s",
		id.Namespace, id.Set, name, strings.Join(commands, "; "))
}

// InPool reports whether members of a revision have addresses of the pool.
func (v *View) InPool(s *Set, revision string) bool {
	r := v.Revision(s.Meta.Namespace, s.Meta.Name, revision)
	return r != nil && r.Template.Pool
}

// NetworkMode returns the effective mode of a definition. One that specifies none gets Pool if the cluster has a pool,
// unless its members have other addresses already.
func (v *View) NetworkMode(set *spec.StatefulSet) string {
	ns := set.Metadata.Namespace
	name := set.Metadata.Name
	network := set.Spec.Network
	plain := set.Spec.NetworkMode(v.Cluster.Plan)
	old, first := v.Set(ns, name), v.Identity(ns, name, (&Set{Spec: set.Spec}).Start())
	switch {
	case v.Cluster.Pool.IPv4 == "":
		return plain
	case network.Mode == spec.NetworkMember && v.Cluster.PlanCIDR == "":
		return spec.NetworkPool
	case network.Mode != "":
		return plain
	case old != nil:
		return old.Spec.Network.Mode
	case network.Resolve == spec.ResolveHost, first != nil && !v.Cluster.Pool.Contains(first.IP):
		return plain
	}
	return spec.NetworkPool
}

// modeMayChange reports whether a rollout can take a set from one network mode to the other.
func modeMayChange(from, to string) bool {
	joinsPool := from == spec.NetworkNode && to == spec.NetworkPool
	leavesPool := from == spec.NetworkPool && to == spec.NetworkNode
	return from == to || joinsPool || leavesPool
}

// checkNewAddress refuses a start that changes the member's address, unless its node or its revision requires that.
func (t *tx) checkNewAddress(s *Set, m *Member, c *StartMember) *spec.Error {
	has, wants := t.Cluster.Pool.Contains(m.IP), t.InPool(s, c.Revision)
	switch {
	case wants && !has && t.Cluster.Pool.Contains(c.IP):
		return t.checkOwner(m.Namespace, m.Set, Slot{Ordinal: m.Ordinal, IP: c.IP})
	case !wants && c.IP == t.Node(m.Node).HostIP && (has || !t.inPlan(m.IP)):
		return nil
	}
	return stale("member %s cannot be given address %s", m.Name(), c.IP)
}

// checkOwner refuses an address of the plan that belongs to another ordinal or to a service.
func (t *tx) checkOwner(ns, set string, slot Slot) *spec.Error {
	if !t.inPlan(slot.IP) {
		return nil
	}
	if service := t.ServiceAt(slot.IP); service != nil {
		return stale("address %s is in use by %s", slot.IP, service.NameFrom(ns))
	}
	for id := range t.IdentitiesAt(slot.IP) {
		if id.Freed.IsZero() && (id.Namespace != ns || id.Set != set || id.Ordinal != slot.Ordinal) {
			return stale("address %s is in use by member %s", slot.IP, spec.MemberName(id.Set, id.Ordinal))
		}
	}
	return nil
}
