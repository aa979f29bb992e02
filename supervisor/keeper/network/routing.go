package network

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// route returns the host's route to one of the member's addresses.
func (l Link) route(end netlink.Link, ip netip.Addr) *netlink.Route {
	// With a route of global scope the host sends from its own address, which databases' access rules expect.
	route := &netlink.Route{LinkIndex: end.Attrs().Index, Dst: only(ip)}
	if l.Local { // a host without a network has no such address
		route.Scope = netlink.SCOPE_LINK
	}
	return route
}

// addRoutes makes the host send packets for the addresses to the link. It fails if one of them already has a route.
func (l Link) addRoutes(end netlink.Link) error {
	for _, ip := range l.ips() {
		if err := netlink.RouteAdd(l.route(end, ip)); errors.Is(err, unix.EEXIST) {
			return advise(fmt.Errorf("this host already has a route to %s: %w", ip, unix.EADDRINUSE), "ip route delete "+ip.String())
		} else if err != nil {
			return fmt.Errorf("cannot add a route to %s: %w", ip, err)
		}
	}
	return nil
}

// restoreRoutes asks the kernel where it sends packets for the addresses, and writes a route again if that is not the
// link. source is the host's address in the pool's network, if it has one.
func (l Link) restoreRoutes(end netlink.Link, source netip.Addr, r *repairs) error {
	for _, ip := range l.ips() {
		if checkRoute(end, ip, source) == nil {
			continue
		}
		if err := netlink.RouteReplace(l.route(end, ip)); err != nil {
			return fmt.Errorf("cannot add a route to %s: %w", ip, err)
		}
		if err := checkRoute(end, ip, source); err != nil {
			return err
		}
		r.done = append(r.done, "route to "+ip.String())
	}
	return nil
}

// checkRoute returns why the host does not send packets for ip to end, or nil.
func checkRoute(end netlink.Link, ip, source netip.Addr) error {
	var from netlink.RouteGetOptions
	if ip.Is4() && source.IsValid() {
		from.SrcAddr = source.AsSlice()
	}
	routes, err := netlink.RouteGetWithOptions(ip.AsSlice(), &from)
	look := fmt.Sprintf("ip -%[1]d rule show; ip -%[1]d route show table all match %[2]s", ipVersion(ip), ip)
	switch {
	case err != nil || len(routes) == 0:
		return advise(errors.Join(fmt.Errorf("a route or routing rule on this host rejects packets for %s", ip), err), look)
	case routes[0].Type == unix.RTN_LOCAL:
		return advise(fmt.Errorf("member address %s is also assigned to an interface of this host", ip), "ip address show to "+ip.String())
	case routes[0].LinkIndex != end.Attrs().Index:
		return advise(fmt.Errorf("routing table %d on this host sends packets for %s to an interface other than the member's", routes[0].Table, ip), look)
	}
	return nil
}

func ipVersion(ip netip.Addr) int {
	if ip.Is4() {
		return 4
	}
	return 6
}

// mainRulePriority is the priority of the kernel's rule for the main routing table.
const mainRulePriority = 32766

// preferMemberRoutes keeps a routing rule for the pool ahead of the host's own rules, which may lead to tables without
// the members' routes. The rule applies only to routes for single addresses. A host without custom rules gets none,
// because "ip rule add" derives its default priority from the first rule.
func preferMemberRoutes(pool netip.Prefix, r *repairs) error {
	all, err := dump(func() ([]netlink.Rule, error) { return netlink.RuleList(familyOf(pool.Addr())) })
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EAFNOSUPPORT) { // a kernel without policy routing
		return nil
	} else if err != nil {
		return fmt.Errorf("cannot list the routing rules: %w", err)
	}

	add, remove := planRules(pool, all)
	if add != nil {
		err = r.note("routing rule for "+pool.String(), netlink.RuleAdd(add))
	}
	for _, old := range remove {
		if gone := netlink.RuleDel(old); !errors.Is(gone, unix.ENOENT) {
			err = errors.Join(err, gone)
		}
	}
	if err != nil {
		return advise(fmt.Errorf("cannot write the routing rule for %s: %w", pool, err), "ip rule show")
	}
	return nil
}

// planRules returns the rule that the pool lacks, if any, and the rules that it no longer needs.
func planRules(pool netip.Prefix, all []netlink.Rule) (add *netlink.Rule, remove []*netlink.Rule) {
	first := mainRulePriority
	for _, rule := range all {
		if _, ours := poolOfRule(rule); !ours && rule.Table != unix.RT_TABLE_LOCAL {
			first = min(first, rule.Priority)
		}
	}
	needed, latest := first < mainRulePriority, max(first-1, 0)
	if needed {
		add = poolRule(pool, latest)
	}

	for _, rule := range slices.Backward(all) {
		switch of, ours := poolOfRule(rule); {
		case !ours || !pool.Contains(of.Addr()) || of.Bits() < pool.Bits():
		case add != nil && of == pool && rule.Priority <= latest:
			add = nil
		default:
			remove = append(remove, poolRule(of, rule.Priority))
		}
	}
	return add, remove
}

func poolRule(pool netip.Prefix, priority int) *netlink.Rule {
	rule := netlink.NewRule()
	rule.Family = familyOf(pool.Addr())
	rule.Dst = ipNet(pool)
	rule.Priority = priority
	rule.Table, rule.SuppressPrefixlen = unix.RT_TABLE_MAIN, pool.Addr().BitLen()-1
	return rule
}

// poolOfRule is the inverse of poolRule.
func poolOfRule(rule netlink.Rule) (netip.Prefix, bool) {
	if rule.Dst == nil {
		return netip.Prefix{}, false
	}
	ones, bits := rule.Dst.Mask.Size()
	return netip.PrefixFrom(addrOf(rule.Dst.IP), ones), rule.Table == unix.RT_TABLE_MAIN && rule.SuppressPrefixlen == bits-1
}
