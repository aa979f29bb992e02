package plan

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// reservedAtOnce bounds the members, volumes and ports of one Reserve, so that it fits into an entry of the log.
const reservedAtOnce = 2000

// placed counts, by node, the members of a set that one step of the plan has assigned.
type placed map[string]int

// reserve assigns a node, an address and ports to every desired ordinal that has no member record yet. It assigns all of them before
// any starts, even in an ordered set, so that the first member can be configured with the addresses of its peers. A large set needs
// several commands, because a log entry has a limited size.
func (p *planner) reserve(w *setPlan) {
	if w.hasAll {
		return
	}

	var slots []state.Slot
	aside, sofar := false, placed{}
	for o := w.set.Start(); w.set.Wants(o); o = w.after(o) {
		// The second test finds a member that has run onLeave. It must be removed before its ordinal gets a new record.
		if w.member(o) != nil || p.view.Member(w.set.Meta.Namespace, w.set.Meta.Name, o) != nil {
			continue
		}
		slot, ok := p.slot(w, o, sofar, "")
		if !ok {
			continue
		}
		if p.awaitsSilentNode(w, slot, sofar) {
			return
		}
		sofar[slot.Node]++
		slots = append(slots, slot)
		aside = aside || p.setsAside(w, o)
	}

	each := 1 + len(w.set.Spec.Volumes) + len(p.wantedPorts(w.set))
	for slots := range slices.Chunk(slots, max(1, reservedAtOnce/each)) {
		p.aside = p.aside || aside
		w.placing = p.view.Cluster.Frozen == nil
		c := &state.Reserve{
			Namespace: w.set.Meta.Namespace, Set: w.set.Meta.Name, IfGeneration: w.set.Meta.Generation, IfSetUID: w.set.Meta.UID,
			Slots: slots, Aside: aside,
		}
		if p.view.Supports(state.FreedAddresses) {
			c.Rest = spec.Duration(state.AddressRest)
		}
		p.propose(c)
	}
}

// silentRival returns a node that is silent, but still Ready, and would spread the set better than chosen, or "". Nodes are silent for a
// moment after each election or restart of supd. A member stays with its data, so a choice without them would leave the set crowded.
// Callers wait until the node responds or becomes Suspect.
func (p *planner) silentRival(w *setPlan, ordinal int, chosen string, sofar placed) string {
	for n := range p.view.Nodes() {
		isOnlySilent := p.unavailable(n) == justSilent && p.disallowed(w, ordinal, n, sofar) == ""
		if isOnlySilent && p.bySpread(w, ordinal, sofar)(n, p.view.Node(chosen)) < 0 {
			return n.Name
		}
	}
	return ""
}

// awaitsSilentNode adds a wait if a slot has a silentRival, unless data ties the ordinal to its node.
func (p *planner) awaitsSilentNode(w *setPlan, slot state.Slot, sofar placed) bool {
	tied, _ := p.volumeNode(w, slot.Ordinal)
	rival := p.silentRival(w, slot.Ordinal, slot.Node, sofar)
	if tied != "" || rival == "" {
		return false
	}
	p.wait(w.set, spec.MemberName(w.set.Meta.Name, slot.Ordinal), spec.ReasonNodeSilent,
		"is waiting for node %s to respond or become Suspect, because that node would spread the set better", rival)
	return true
}

// skipsTrash reports whether v is in the trash and a new volume may take its name. A scale-up then need not wait, and v
// can still be brought back.
func (p *planner) skipsTrash(v *state.Volume) bool {
	return v.InTrash() && p.view.Supports(state.ReservationsBesideTrash)
}

// setsAside reports whether one of the volumes that an ordinal needs has the name of a released volume in the trash. The reservation
// then renames the released one, so that the member can get a new volume while the old data remains recoverable.
func (p *planner) setsAside(w *setPlan, ordinal int) bool {
	return slices.ContainsFunc(p.view.SlotVolumes(w.set, ordinal), func(vs spec.VolumeSpec) bool {
		v := p.view.Volume(w.set.Meta.Namespace, spec.VolumeName(vs.Name, w.set.Meta.Name, ordinal))
		return v != nil && p.skipsTrash(v)
	})
}

// moveReservations assigns members that have never started to a node again. Such a member would otherwise wait indefinitely for a start
// that cannot happen. There are two cases:
//   - Its node is not Ready, is cordoned, cannot report its members, or is no longer allowed by the definition. The member moves only
//     if none of its directories exists yet, because a member stays with its data.
//   - One of its volumes was abandoned, so it needs a new one.
func (p *planner) moveReservations(w *setPlan) {
	for _, m := range w.wanted {
		if m.Desired != state.DesiredReserved || m.Epoch != 0 {
			continue
		}
		if p.view.AbandonedVolume(w.set, m) != "" {
			if slot, ok := p.slot(w, m.Ordinal, nil, ""); ok {
				p.propose(&state.Place{Namespace: m.Namespace, Set: m.Set, IfGeneration: m.Generation, Slot: slot})
			}
			continue
		}

		misplaced := p.view.Misplaced(w.set, m) != ""
		n := p.view.Node(m.Node)
		nodeUsable := p.nodeReady(m) && !n.Cordoned && !p.factsOf(n.Name).impaired
		if nodeUsable && !misplaced {
			continue
		}
		if tied, _ := p.volumeNode(w, m.Ordinal); tied != "" {
			continue
		}
		if slot, ok := p.slot(w, m.Ordinal, nil, m.Node); ok && slot.Node != m.Node {
			p.propose(&state.Place{Namespace: m.Namespace, Set: m.Set, IfGeneration: m.Generation, Slot: slot})
		}
		if misplaced {
			// This keeps the member from starting on its old node. It must follow slot, because volumeNode assumes that a moving
			// member has run, and would tie it to a directory that was never created.
			w.move(m.Ordinal)
		}
	}
}

// volumeNode returns the node to which an ordinal's data ties it, and the name of one volume there, or "" if any node will do.
// Assigning the ordinal elsewhere would start it with empty volumes. If its volumes are on several nodes, a node that is not Ready is
// preferred, because that is the obstacle to report.
//
// A volume whose directory no node has reported normally ties nothing. It does for a member that has run and is being reassigned,
// because its node may have created the directory and failed before reporting it.
func (p *planner) volumeNode(w *setPlan, ordinal int) (node, volume string) {
	ready := true
	for _, vs := range p.view.SlotVolumes(w.set, ordinal) {
		v := p.view.Volume(w.set.Meta.Namespace, spec.VolumeName(vs.Name, w.set.Meta.Name, ordinal))
		if v == nil || p.skipsTrash(v) {
			continue
		}
		mayExistUnreported := w.moving[ordinal] && !v.Follows()
		if v.OnlyReserved() && !mayExistUnreported {
			continue
		}

		n := p.view.Node(v.Node)
		onReadyNode := n != nil && n.State == spec.NodeReady
		if node == "" || (ready && !onReadyNode) {
			ready = onReadyNode
			node, volume = v.Node, v.Name()
		}
	}
	return node, volume
}

// slot chooses a node, an address and ports for an ordinal, and UIDs for the volumes that it still needs. It reserves them for the rest
// of this plan, so that no other member gets the same ones. sofar counts the members that the caller has already assigned, and not
// names a node to avoid.
//
// If the ordinal cannot be assigned, slot adds a wait. That includes every case in which existing data is in the way or may be the
// member's, because supd never chooses between two copies of the data, or replaces one with an empty volume.
func (p *planner) slot(w *setPlan, ordinal int, sofar placed, not string) (state.Slot, bool) {
	name := spec.MemberName(w.set.Meta.Name, ordinal)
	uids := map[string]string{}
	for _, vs := range p.view.SlotVolumes(w.set, ordinal) {
		vn := spec.VolumeName(vs.Name, w.set.Meta.Name, ordinal)
		v := p.view.Volume(w.set.Meta.Namespace, vn)
		switch {
		case v == nil || v.OnlyReserved():
			uids[vs.Name] = p.uid()
		case v.Set != w.set.Meta.Name || v.Ordinal != ordinal || v.Template != vs.Name:
			p.waitBecause(w.set, name, spec.ReasonNameTaken, "the name %s is in use by a volume of member %s", vn, v.Member())
			return state.Slot{}, false
		case p.skipsTrash(v):
			uids[vs.Name] = p.uid()
		case v.Returning():
			p.wait(w.set, name, spec.ReasonVolumeReturning, "is waiting for volume %s to be restored from the trash on node %s", vn, v.Node)
			return state.Slot{}, false
		case v.Phase == spec.VolumeReleasing:
			p.wait(w.set, name, spec.ReasonVolumeReleasing, "is waiting for its released volume %[1]s to be deleted. Volume %[3]s. "+
				"You can delete it immediately (supctl volume release %[2]s --now) or restore it (supctl volume undo-release %[2]s)",
				vn, spec.WithNamespace(vn, v.Namespace), p.view.CopyNote(v))
			return state.Slot{}, false
		}
	}

	if apart := p.volumesApart(w.set, ordinal); apart != nil {
		p.waitApart(w.set, ordinal, apart)
		return state.Slot{}, false
	}
	if found := p.view.FoundFor(w.set, ordinal); len(found) > 0 {
		p.wait(w.set, name, spec.VolumeFound, "%s", foundMessage(found))
		return state.Slot{}, false
	}

	n, reason, message := p.node(w, ordinal, sofar, not)
	if n == nil {
		p.waitBecause(w.set, name, reason, "%s", message)
		return state.Slot{}, false
	}
	ip, ports, ok := p.address(w, ordinal, n)
	if !ok {
		p.waitForAddress(w, name, p.modeOf(w, ordinal))
		return state.Slot{}, false
	}

	slot := state.Slot{Ordinal: ordinal, UID: p.uid(), Node: n.Name, IP: ip, Ports: ports, VolumeUIDs: uids}
	p.take(slot)
	return slot, true
}

func (p *planner) uid() string {
	if p.observed.UID == nil {
		panic("plan: Facts.UID is needed to reserve members")
	}
	return p.observed.UID()
}

// indexAddresses collects the addresses that are in use, and the last holder of each freed address and port. The planner needs those
// holders to give a returning member its old address, and to reuse the others as late as possible. The index is built only once for
// each plan, and only if the plan assigns an address or a port.
func (p *planner) indexAddresses() {
	if p.ips != nil {
		return
	}

	p.ips = map[string]bool{}
	p.ports = map[string]bool{}
	p.count = map[string]int{}
	p.freed = map[string]*state.Identity{}
	p.drawn = map[*state.Member]string{}
	p.fresh = map[string]netip.Addr{}
	p.reusable = map[string][]*state.Identity{}
	p.choices = map[string]*portChoice{}

	for id := range p.view.Identities() {
		p.ips[id.IP] = true
	}
	for s := range p.view.OpenServices("") {
		p.ips[s.Open.Address] = true
	}
	for _, r := range p.view.Cluster.Resting { // like a member's freed address, a service's is reused last
		p.freed[r.Address] = &state.Identity{IP: r.Address, Freed: r.At}
	}
	for id := range p.view.FreedIdentities() {
		note := func(at string) {
			if last := p.freed[at]; last == nil || last.Freed.Before(id.Freed) {
				p.freed[at] = id
			}
		}
		note(id.IP)
		for _, port := range id.Ports {
			note(addrPort(id.IP, port))
		}
	}
}

func addrPort(ip string, port int) string { return ip + ":" + strconv.Itoa(port) }

// take reserves a slot's address and ports for the rest of this plan, and counts the member on its node. The View does not show the
// plan's own commands yet, so another member could otherwise get the same ones.
func (p *planner) take(s state.Slot) {
	p.indexAddresses()
	p.ips[s.IP] = true
	p.count[s.Node]++
	for _, port := range s.Ports {
		p.ports[addrPort(s.IP, port)] = true
	}
}

// node chooses the node for an ordinal, or returns the reason and the message of its wait. An ordinal that has data can only go to the
// node that holds it. If that node is unusable, the ordinal waits, because it would start with empty volumes anywhere else. An ordinal
// without data goes to the eligible node that spreads the set best, other than the node named by not.
func (p *planner) node(w *setPlan, ordinal int, sofar placed, not string) (n *state.Node, reason, message string) {
	if tied, volume := p.volumeNode(w, ordinal); tied != "" {
		n := p.view.Node(tied)
		switch {
		case n == nil:
			return nil, spec.ReasonVolumeNodeLost, "its volume " + volume + " is on node " + tied +
				", which was forgotten and will not return automatically. " +
				"To start with an empty volume on another node, run: supctl volume abandon " + spec.WithNamespace(volume, w.set.Meta.Namespace)
		case n.State != spec.NodeReady:
			return nil, spec.ReasonVolumeNodeLost, "its volume " + volume + " is on node " + tied + ", which is not responding. " +
				"Bring the node back, or abandon the volume: supctl volume abandon " + spec.WithNamespace(volume, w.set.Meta.Namespace)
		case n.Cordoned:
			return nil, spec.ReasonVolumeNodeLost, "its volumes are on node " + tied + ", which is cordoned. " +
				"To uncordon it, run: supctl node uncordon " + tied
		case p.portConflict(w, ordinal, n) != "":
			return nil, spec.ReasonPortTaken, p.portConflict(w, ordinal, n)
		}
		if _, why := p.view.MissingClass(w.set, ordinal, n); why != "" {
			return nil, spec.ReasonNoNode, "its volume " + volume + " is on node " + tied + ", where " + why + p.classAdvice(w, ordinal)
		}
		if p.view.LacksOldPaths(w.set, ordinal, n) {
			return nil, spec.ReasonNoNode, "its volume " + volume + " is on node " + tied + ", which has not imported the service, so " + w.set.OldPathsAdvice(ordinal)
		}
		return n, "", ""
	}

	var fit []*state.Node
	var whyNot []string
	for n := range p.view.Nodes() {
		if n.Name == not {
			continue
		}
		if why := p.unfit(w, ordinal, n, sofar); why != "" {
			whyNot = append(whyNot, n.Name+": "+why)
			continue
		}
		fit = append(fit, n)
	}

	if len(fit) == 0 {
		if len(whyNot) == 0 && not != "" {
			return nil, spec.ReasonNoNode, "the cluster has no other node"
		}
		if len(whyNot) == 0 {
			return nil, spec.ReasonNoNode, "no node has joined the cluster"
		}
		return nil, spec.ReasonNoNode, "no node is eligible (" + strings.Join(whyNot, ", ") + ")" + p.classAdvice(w, ordinal) + p.importAdvice(w, ordinal)
	}

	// Jobs such as backups may still read an imported service's data at its old path, which only a host with that import has.
	if p.view.NeedsOldPaths(w.set, ordinal) {
		fit = slices.DeleteFunc(fit, func(n *state.Node) bool { return !n.HasImported(w.set, ordinal) })
	}
	if len(fit) == 0 {
		return nil, spec.ReasonNoNode, "no eligible node has imported the service, so " + w.set.OldPathsAdvice(ordinal)
	}
	return p.best(w, ordinal, fit, sofar), "", ""
}

// importAdvice continues the message of an imported ordinal without a node. Its placement admits a new host only after an import.
func (p *planner) importAdvice(w *setPlan, ordinal int) string {
	if !p.view.NeedsOldPaths(w.set, ordinal) {
		return ""
	}
	return ". A new host must also import the service, or " + w.set.OldPathsAdvice(ordinal)
}

// classAdvice continues the message of an ordinal without a node, if some node lacks one of its storage classes.
func (p *planner) classAdvice(w *setPlan, ordinal int) string {
	for n := range p.view.Nodes() {
		if class, _ := p.view.MissingClass(w.set, ordinal, n); class != "" && !n.HasClass(class) {
			return ". " + spec.HowToAddClass(class)
		}
	}
	return ""
}

// unfit returns why an ordinal cannot be assigned to n, or "". Either the node takes no new members at present, or the set's rules
// forbid it.
func (p *planner) unfit(w *setPlan, ordinal int, n *state.Node, sofar placed) string {
	if why := p.unavailable(n); why != "" {
		return why
	}
	return p.disallowed(w, ordinal, n, sofar)
}

// justSilent is why a node that is Ready in the log may be unavailable.
const justSilent = "no response in the last second"

// unavailable returns why a node gets no new members of any set now, or "". Besides nodes that are not Ready or are cordoned, that
// includes a node that has just stopped responding or reporting, because it might never start a member that is assigned to it.
func (p *planner) unavailable(n *state.Node) string {
	switch {
	case n.State != spec.NodeReady:
		return n.State
	case n.Cordoned:
		return "cordoned"
	case p.factsOf(n.Name).silent:
		return justSilent
	case p.factsOf(n.Name).impaired:
		return "not reporting its members"
	}
	return ""
}

// disallowed returns why the set's definition keeps an ordinal off a node, or "". The node must match the set's labels and affinity,
// have its storage classes, be below maxPerNode and have its fixed ports free. Unlike spread, these are requirements, so a member waits
// if no node meets them.
func (p *planner) disallowed(w *setPlan, ordinal int, n *state.Node, sofar placed) string {
	pl := w.set.Spec.Placement
	if label := p.view.MissingLabel(w.set, n); label != "" {
		return "missing label " + label
	}
	if _, why := p.view.MissingClass(w.set, ordinal, n); why != "" {
		return why
	}
	if why := p.againstAffinity(w, ordinal, n, sofar); why != "" {
		return why
	}
	if pl.MaxPerNode > 0 && p.othersOn(w, ordinal, n.Name, sofar) >= pl.MaxPerNode {
		return "maxPerNode limit of " + strconv.Itoa(pl.MaxPerNode) + " reached"
	}
	return p.portConflict(w, ordinal, n)
}

// best chooses among eligible nodes, so that the failure of one host or zone takes down as few of the set's members as possible. The
// first criterion that differs decides, and the first node wins a tie:
//   - the fewest members of this set in the node's spread domain,
//   - the fewest members of this set on the node itself,
//   - for a set that restores another set's archive, the fewest members that take the writes of that original,
//   - the fewest members of all sets.
func (p *planner) best(w *setPlan, ordinal int, fit []*state.Node, sofar placed) *state.Node {
	bySpread, originals := p.bySpread(w, ordinal, sofar), p.originalsOf(w.set)
	return slices.MinFunc(fit, func(a, b *state.Node) int {
		return cmp.Or(bySpread(a, b), originals[a.Name]-originals[b.Name], p.load(a)-p.load(b))
	})
}

// bySpread orders nodes by the first two criteria of best.
func (p *planner) bySpread(w *setPlan, ordinal int, sofar placed) func(a, b *state.Node) int {
	label, inDomain := w.set.Spec.Placement.Spread, map[string]int{}
	if label != "" && label != "node" {
		for n := range p.view.Nodes() {
			inDomain[n.Domain(label)] += p.othersOn(w, ordinal, n.Name, sofar)
		}
	}
	return func(a, b *state.Node) int {
		return cmp.Or(
			inDomain[a.Domain(label)]-inDomain[b.Domain(label)],
			p.othersOn(w, ordinal, a.Name, sofar)-p.othersOn(w, ordinal, b.Name, sofar),
		)
	}
}

// originalsOf applies to a set that restores the archive of another set. It counts, by node, the members that take the writes of that
// original: its primary, or all its members if it has no failover. best prefers other nodes for the restored copy.
func (p *planner) originalsOf(s *state.Set) map[string]int {
	if s.Spec.Restore == nil {
		return nil
	}
	ns, name, isQualified := strings.Cut(s.Spec.Restore.Set, "/")
	if !isQualified {
		ns, name = s.Meta.Namespace, s.Spec.Restore.Set
	}
	original := p.view.Set(ns, name)
	if original == nil {
		return nil
	}

	count := map[string]int{}
	for _, m := range p.view.SetMembers(ns, name) {
		if original.Spec.Failover == nil || original.IsPrimary(m) {
			count[m.Node]++
		}
	}
	return count
}

// othersOn counts the set's members on a node, except the ordinal that is being assigned. A member that needs a new volume still has
// its old node, and would otherwise keep itself off that node.
func (p *planner) othersOn(w *setPlan, ordinal int, node string, sofar placed) int {
	if w.onNode == nil {
		w.onNode = maps.Collect(p.view.SetNodes(w.set.Meta.Namespace, w.set.Meta.Name))
	}
	count := w.onNode[node] + sofar[node]
	if own := memberAt(w.members, ordinal); own != nil && own.Node == node {
		count--
	}
	return count
}

// load counts the members of all sets on a node.
func (p *planner) load(n *state.Node) int {
	if p.loads == nil {
		p.loads = p.view.Loads()
	}
	return p.loads[n.Name] + p.count[n.Name]
}
