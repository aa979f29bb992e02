package state

import (
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// settleHolders moves each service's address to the node that should hold it. It runs after every entry, so an address
// moves in the same entry as its primary.
func (t *tx) settleHolders() {
	for old := range t.OpenServices("") {
		holder := t.holderFor(old)
		if holder == old.Open.Holder {
			continue
		}

		s, open := *old, *old.Open
		open.Holder = holder
		open.Moves++
		s.Open = &open
		put(t, &t.services, s.Meta.Key(), &s)
		if open.Address != "" && holder != "" {
			t.event(s.Meta.Namespace, "service/"+s.Meta.Name, "AddressMoved", "node %s holds the address %s", holder, open.Address).Facts.Node = holder
		}
	}
}

// holderFor returns the node that should hold a service's address. Connections pass through the holder and break when it
// changes, so the present holder is preferred.
func (v *View) holderFor(s *Service) string {
	selection, holder := v.ForwardedTo(s), s.Open.Holder
	if v.Node(holder) == nil {
		holder = ""
	}

	if set := selection.PrimarySet(); set != nil {
		if primary := v.PrimaryOf(set); primary != nil && !v.isCutOff(set, primary) {
			return primary.Node
		}
		if v.responds(holder) { // it refuses connections until there is a primary, so that clients retry instead of waiting
			return holder
		}
	} else if v.mayKeepAddress(holder, selection) {
		return holder
	}

	if m, found := xslices.Find(v.MembersOf(selection), v.mayTakeAddress); found {
		return m.Node
	}
	return holder
}

// mayKeepAddress reports whether a node remains the holder of a service with several targets. A restart of its own member
// does not move the address, because that would break the connections to the other members.
func (v *View) mayKeepAddress(node string, s Selection) bool {
	if n := v.Node(node); n == nil || n.State == spec.NodeLost || n.Draining || v.ShutsDown(node) {
		return false
	}
	return v.hasSelectedMember(node, s)
}

func (v *View) hasSelectedMember(node string, s Selection) bool {
	for m := range v.NodeMembers(node) {
		if s.includes(m) {
			return true
		}
	}
	return false
}

// mayTakeAddress reports whether the node of m can become a holder.
func (v *View) mayTakeAddress(m *Member) bool {
	n := v.Node(m.Node)
	return v.responds(m.Node) && n.Root && !n.Draining && !v.ShutsDown(m.Node)
}

// MayHold reports whether a node has a member of the service, and may therefore become its holder.
func (v *View) MayHold(s *Service, node string) bool {
	return v.hasSelectedMember(node, v.ForwardedTo(s))
}
