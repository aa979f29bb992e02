package plan

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// Ports for "port: 0" are chosen from this range. It is below Linux's ephemeral range, which starts at 32768 (ip(7),
// ip_local_port_range).
const (
	firstPort = 20000
	lastPort  = 32000
)

// reservedAtOnce bounds the members, volumes and ports of one Reserve, so that it fits into an entry of the log.
const reservedAtOnce = 2000

// placed counts, by node, the members of a set that one step of the plan has assigned.
type placed map[string]int

// reserve assigns every desired ordinal that has no record to a node, before any of them starts.
func (p *planner) reserve(w *setPlan) {
	if w.hasAll {
		return
	}
	var slots []state.Slot
	aside, sofar := false, placed{}
	for o := w.s.Start(); w.s.Wants(o); o = w.after(o) {
		if w.member(o) != nil || p.v.Member(w.s.Meta.Namespace, w.s.Meta.Name, o) != nil { // it ran onLeave, and is removed first
			continue
		}
		if slot, ok := p.slot(w, o, sofar, ""); ok {
			sofar[slot.Node]++
			slots = append(slots, slot)
			aside = aside || p.setsAside(w, o)
		}
	}
	each := 1 + len(w.s.Spec.Volumes) + len(p.wantedPorts(w.s))
	for slots := range slices.Chunk(slots, max(1, reservedAtOnce/each)) {
		p.aside = p.aside || aside
		w.placing = p.v.Cluster.Frozen == nil
		c := &state.Reserve{
			Namespace: w.s.Meta.Namespace, Set: w.s.Meta.Name, IfGeneration: w.s.Meta.Generation, Slots: slots, Aside: aside,
		}
		if p.v.KnowsField(state.ReserveRest) {
			c.Rest = spec.Duration(state.AddressRest)
		}
		p.propose(c)
	}
}

// skipsTrash reports whether v is in the trash and a new volume may take its name. A scale-up then need not wait, and v
// can still be brought back.
func (p *planner) skipsTrash(v *state.Volume) bool {
	return v.InTrash() && p.v.KnowsField(state.ReserveAside)
}

// setsAside reports whether reserving an ordinal sets a released volume aside.
func (p *planner) setsAside(w *setPlan, ordinal int) bool {
	return slices.ContainsFunc(p.v.SlotVolumes(w.s, ordinal), func(vs spec.VolumeSpec) bool {
		v := p.v.Volume(w.s.Meta.Namespace, spec.VolumeName(vs.Name, w.s.Meta.Name, ordinal))
		return v != nil && p.skipsTrash(v)
	})
}

// moveReservations places members again that never started, in two cases:
//   - Their node is silent, impaired, cordoned or no longer allowed, and none of their directories exists.
//   - One of their volumes was abandoned, and they need a new one.
func (p *planner) moveReservations(w *setPlan) {
	for _, m := range w.wanted {
		if m.Desired != state.DesiredReserved || m.Epoch != 0 {
			continue
		}
		if p.v.AbandonedVolume(w.s, m) != "" {
			if slot, ok := p.slot(w, m.Ordinal, nil, ""); ok {
				p.propose(&state.Place{Namespace: m.Namespace, Set: m.Set, IfGeneration: m.Generation, Slot: slot})
			}
			continue
		}
		misplaced := p.v.Misplaced(w.s, m) != ""
		if n := p.v.Node(m.Node); n != nil && n.State == spec.NodeReady && !n.Cordoned && !p.factsOf(n.Name).impaired && !misplaced {
			continue
		}
		if tied, _ := p.volumeNode(w, m.Ordinal); tied != "" {
			continue
		}
		if slot, ok := p.slot(w, m.Ordinal, nil, m.Node); ok && slot.Node != m.Node {
			p.propose(&state.Place{Namespace: m.Namespace, Set: m.Set, IfGeneration: m.Generation, Slot: slot})
		}
		if misplaced {
			w.move(m.Ordinal) // only after slot: volumeNode would tie it to a directory that it never used
		}
	}
}

// volumeNode returns the node that holds an ordinal's directories and one volume there, or "". It prefers a node that
// is not Ready. For a member that is being taken over, a directory that may exist unreported counts too.
func (p *planner) volumeNode(w *setPlan, ordinal int) (node, volume string) {
	ready := true
	for _, vs := range p.v.SlotVolumes(w.s, ordinal) {
		v := p.v.Volume(w.s.Meta.Namespace, spec.VolumeName(vs.Name, w.s.Meta.Name, ordinal))
		if v == nil || p.skipsTrash(v) || v.OnlyReserved() && (!w.moving[ordinal] || v.Follows()) {
			continue
		}
		if n := p.v.Node(v.Node); node == "" || ready && (n == nil || n.State != spec.NodeReady) {
			ready = n != nil && n.State == spec.NodeReady
			node, volume = v.Node, v.Name()
		}
	}
	return node, volume
}

// slot finds a node, an address and ports for an ordinal. If it cannot, it adds a wait.
func (p *planner) slot(w *setPlan, ordinal int, sofar placed, not string) (state.Slot, bool) {
	name := spec.MemberName(w.s.Meta.Name, ordinal)
	uids := map[string]string{}
	for _, vs := range p.v.SlotVolumes(w.s, ordinal) {
		vn := spec.VolumeName(vs.Name, w.s.Meta.Name, ordinal)
		v := p.v.Volume(w.s.Meta.Namespace, vn)
		switch {
		case v == nil || v.OnlyReserved():
			uids[vs.Name] = p.uid()
		case v.Set != w.s.Meta.Name || v.Ordinal != ordinal || v.Template != vs.Name:
			p.waitBecause(w.s, name, spec.ReasonNameTaken, "the name %s is in use by a volume of member %s", vn, v.Member())
			return state.Slot{}, false
		case p.skipsTrash(v):
			uids[vs.Name] = p.uid()
		case v.Returning():
			p.wait(w.s, name, spec.ReasonVolumeReturning, "is waiting for volume %s to be restored from the trash on node %s", vn, v.Node)
			return state.Slot{}, false
		case v.Phase == spec.VolumeReleasing:
			p.wait(w.s, name, spec.ReasonVolumeReleasing, "is waiting for its released volume %s to be deleted. You can delete it immediately (supctl volume release %[2]s --now) or restore it (supctl volume undo-release %[2]s)", vn, spec.WithNamespace(vn, v.Namespace))
			return state.Slot{}, false
		}
	}
	if apart := p.volumesApart(w.s, ordinal); apart != nil {
		p.waitApart(w.s, ordinal, apart)
		return state.Slot{}, false
	}
	if found := p.v.FoundFor(w.s, ordinal); len(found) > 0 {
		p.wait(w.s, name, spec.VolumeFound, "%s", foundMessage(found))
		return state.Slot{}, false
	}
	n, reason, message := p.node(w, ordinal, sofar, not)
	if n == nil {
		p.waitBecause(w.s, name, reason, "%s", message)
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
	if p.f.UID == nil {
		panic("plan: Facts.UID is needed to reserve members")
	}
	return p.f.UID()
}

// indexAddresses collects the addresses in use, and the last holders of freed ones, once per plan.
func (p *planner) indexAddresses() {
	if p.ips != nil {
		return
	}
	p.ips, p.ports, p.count = map[string]bool{}, map[string]bool{}, map[string]int{}
	for id := range p.v.Identities() {
		p.ips[id.IP] = true
	}
	p.freed, p.drawn, p.fresh = map[string]*state.Identity{}, map[*state.Member]string{}, map[string]netip.Addr{}
	p.reusable, p.choices = map[string][]*state.Identity{}, map[string]*portChoice{}
	for id := range p.v.FreedIdentities() {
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

func (p *planner) take(s state.Slot) {
	p.indexAddresses()
	p.ips[s.IP] = true
	p.count[s.Node]++
	for _, port := range s.Ports {
		p.ports[addrPort(s.IP, port)] = true
	}
}

// node chooses an ordinal's node: the one that has its directories, or else the one that spreads the set best.
func (p *planner) node(w *setPlan, ordinal int, sofar placed, not string) (n *state.Node, reason, message string) {
	if tied, volume := p.volumeNode(w, ordinal); tied != "" {
		n := p.v.Node(tied)
		switch {
		case n == nil:
			return nil, spec.ReasonVolumeNodeLost, "its volume " + volume + " is on node " + tied + ", which was forgotten and will not return automatically. To start with an empty volume on another node, run: supctl volume abandon " + spec.WithNamespace(volume, w.s.Meta.Namespace)
		case n.State != spec.NodeReady:
			return nil, spec.ReasonVolumeNodeLost, "its volume " + volume + " is on node " + tied + ", which is not responding. Bring the node back, or abandon the volume: supctl volume abandon " + spec.WithNamespace(volume, w.s.Meta.Namespace)
		case n.Cordoned:
			return nil, spec.ReasonVolumeNodeLost, "its volumes are on node " + tied + ", which is cordoned. To uncordon it, run: supctl node uncordon " + tied
		case p.portConflict(w, ordinal, n) != "":
			return nil, spec.ReasonPortTaken, p.portConflict(w, ordinal, n)
		}
		return n, "", ""
	}
	var fit []*state.Node
	var whyNot []string
	for n := range p.v.Nodes() {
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
		return nil, spec.ReasonNoNode, "no node is eligible (" + strings.Join(whyNot, ", ") + ")"
	}
	return p.best(w, fit, sofar), "", ""
}

func (p *planner) unfit(w *setPlan, ordinal int, n *state.Node, sofar placed) string {
	if why := p.unavailable(n); why != "" {
		return why
	}
	return p.disallowed(w, ordinal, n, sofar)
}

// unavailable returns why a node gets no new members of any set now, or "".
func (p *planner) unavailable(n *state.Node) string {
	switch {
	case n.State != spec.NodeReady:
		return n.State
	case n.Cordoned:
		return "cordoned"
	case p.factsOf(n.Name).silent:
		return "no response in the last second"
	case p.factsOf(n.Name).impaired:
		return "not reporting its members"
	}
	return ""
}

// disallowed returns why the set's placement rules or ports keep an ordinal off a node, or "".
func (p *planner) disallowed(w *setPlan, ordinal int, n *state.Node, sofar placed) string {
	pl := w.s.Spec.Placement
	if label := p.v.MissingLabel(w.s, n); label != "" {
		return "missing label " + label
	}
	if why := p.againstAffinity(w, ordinal, n, sofar); why != "" {
		return why
	}
	if pl.MaxPerNode > 0 && p.membersOn(w, n.Name, sofar) >= pl.MaxPerNode {
		return "maxPerNode limit of " + strconv.Itoa(pl.MaxPerNode) + " reached"
	}
	return p.portConflict(w, ordinal, n)
}

// best returns the node with the fewest members of this set in its spread domain, then on the node itself, then with
// the fewest members of all sets. The first node wins a tie.
func (p *planner) best(w *setPlan, fit []*state.Node, sofar placed) *state.Node {
	label, inDomain := w.s.Spec.Placement.Spread, map[string]int{}
	if label != "" && label != "node" {
		for n := range p.v.Nodes() {
			inDomain[n.Domain(label)] += p.membersOn(w, n.Name, sofar)
		}
	}
	return slices.MinFunc(fit, func(a, b *state.Node) int {
		return cmp.Or(inDomain[a.Domain(label)]-inDomain[b.Domain(label)], p.membersOn(w, a.Name, sofar)-p.membersOn(w, b.Name, sofar), p.load(a)-p.load(b))
	})
}

// membersOn counts the set's members on a node.
func (p *planner) membersOn(w *setPlan, node string, sofar placed) int {
	if w.onNode == nil {
		w.onNode = maps.Collect(p.v.SetNodes(w.s.Meta.Namespace, w.s.Meta.Name))
	}
	return w.onNode[node] + sofar[node]
}

// load counts the members of all sets on a node.
func (p *planner) load(n *state.Node) int {
	if p.loads == nil {
		p.loads = p.v.Loads()
	}
	return p.loads[n.Name] + p.count[n.Name]
}

// address returns the member's own address, or its node's, and its ports.
func (p *planner) address(w *setPlan, ordinal int, n *state.Node) (string, map[string]int, bool) {
	p.indexAddresses()
	id := p.v.Identity(w.s.Meta.Namespace, w.s.Meta.Name, ordinal)
	was := p.v.FreedIdentity(w.s.Meta.Namespace, w.s.Meta.Name, ordinal)
	ip := n.HostIP
	if mode := p.modeOf(w, ordinal); mode != spec.NetworkNode {
		var ok bool
		if ip, ok = p.ownIP(mode, id, was); !ok {
			return "", nil, false
		}
	}
	ports := map[string]int{}
	for _, port := range p.wantedPorts(w.s) {
		switch {
		case port.Port != 0:
			ports[port.Name] = port.Port
		case id != nil && id.Ports[port.Name] != 0:
			ports[port.Name] = id.Ports[port.Name]
		default:
			ports[port.Name] = p.freePort(ip, ports, p.formerPort(was, ip, port.Name))
		}
	}
	return ip, ports, true
}

// nextPorts returns the ports of m's next start, or nil if they do not change. Automatic ports are kept where they are
// free. If another member has one of the ports, taken describes the conflict.
func (p *planner) nextPorts(w *setPlan, m *state.Member) (ports map[string]int, taken string) {
	wanted, ip := p.revisionPorts(w.s, w.s.NextRevision(m)), m.IP
	same := hasPorts(m, wanted)
	if moved := p.newAddress(w, m); moved != "" {
		ip, same = moved, false
	}
	if same || len(wanted) == 0 {
		return nil, ""
	}
	p.indexAddresses()
	ports = map[string]int{}
	for _, port := range wanted {
		switch {
		case port.Port != 0:
			ports[port.Name] = port.Port
		case m.Ports[port.Name] != 0 && (ip == m.IP || p.holder(m, ip, m.Ports[port.Name]) == nil):
			ports[port.Name] = m.Ports[port.Name]
		}
	}
	for _, port := range wanted {
		if ports[port.Name] == 0 {
			ports[port.Name] = p.freePort(ip, ports, 0)
		}
		at := addrPort(ip, ports[port.Name])
		if other := p.holder(m, ip, ports[port.Name]); other != nil {
			return nil, "port " + port.Name + " (" + at + ") of its revision is in use by " + other.NameFrom(m.Namespace)
		}
		p.ports[at] = true
	}
	return ports, ""
}

// hasPorts reports whether m has exactly these ports.
func hasPorts(m *state.Member, wanted []spec.Port) bool {
	return len(wanted) == len(m.Ports) && !slices.ContainsFunc(wanted, func(port spec.Port) bool {
		return m.Ports[port.Name] == 0 || port.Port != 0 && port.Port != m.Ports[port.Name]
	})
}

// holder returns a member other than m that has this address and port, or nil.
func (p *planner) holder(m *state.Member, ip string, port int) *state.Member {
	return p.v.PortHolder(ip, port, m.Namespace, m.Set, m.Ordinal)
}

// holds reports whether other has a port, and is not m itself.
func holds(other, m *state.Member, port int) bool {
	if other.Set == m.Set && other.Ordinal == m.Ordinal && other.Namespace == m.Namespace {
		return false
	}
	return slices.Contains(slices.Collect(maps.Values(other.Ports)), port)
}

func (p *planner) wantedPorts(s *state.Set) []spec.Port { return p.revisionPorts(s, s.Revision) }

func (p *planner) revisionPorts(s *state.Set, revision string) (ports []spec.Port) {
	r := p.v.Revision(s.Meta.Namespace, s.Meta.Name, revision)
	if r == nil {
		return nil
	}
	for _, proc := range r.Template.Processes {
		ports = append(ports, proc.Ports...)
	}
	return ports
}

// formerPort returns the port that an ordinal had at ip if no other has had it since, else 0.
func (p *planner) formerPort(was *state.Identity, ip, name string) int {
	if was == nil || was.IP != ip || was.Ports[name] == 0 || p.freed[addrPort(ip, was.Ports[name])] != was {
		return 0
	}
	return was.Ports[name]
}

// freePort returns preferred if that is free and not 0, else the port that has been free the longest.
func (p *planner) freePort(ip string, own map[string]int, preferred int) int {
	taken := func(port int) bool {
		return p.ports[addrPort(ip, port)] || p.holder(new(state.Member), ip, port) != nil
	}
	mine := slices.Collect(maps.Values(own))
	if preferred != 0 && !taken(preferred) && !slices.Contains(mine, preferred) {
		return preferred
	}
	c := p.choices[ip]
	if c == nil {
		c = &portChoice{next: firstPort}
		p.choices[ip] = c
	}
	for i := 0; i < len(c.ports) || p.findPorts(c, ip); {
		switch port := c.ports[i]; {
		case i == 0 && taken(port):
			c.ports = c.ports[1:]
		case taken(port) || slices.Contains(mine, port):
			i++
		default:
			return port
		}
	}
	return lastPort
}

// portChoice is how far a plan has searched the ports of one address.
type portChoice struct {
	ports []int // the candidates found so far, best first
	next  int   // the lowest port that the search has not reached
}

// findPorts adds candidates, and reports whether there were any left. Unused ports come first, one at a time.
func (p *planner) findPorts(c *portChoice, ip string) bool {
	had := len(c.ports)
	for ; c.next <= lastPort && len(c.ports) == had; c.next++ {
		if c.next == lastPort {
			c.ports = append(c.ports, p.freedPorts(ip)...)
		} else if p.freed[addrPort(ip, c.next)] == nil {
			c.ports = append(c.ports, c.next)
		}
	}
	return len(c.ports) > had
}

// freedPorts returns the ports that have had a holder, the longest free first.
func (p *planner) freedPorts(ip string) (ports []int) {
	since := map[int]time.Time{}
	for port := firstPort; port < lastPort; port++ {
		if last := p.freed[addrPort(ip, port)]; last != nil {
			ports, since[port] = append(ports, port), last.Freed
		}
	}
	slices.SortStableFunc(ports, func(a, b int) int { return since[a].Compare(since[b]) })
	return ports
}

// portConflict describes a fixed (or kept) port of an ordinal that is in use on a node's address, or returns "".
func (p *planner) portConflict(w *setPlan, ordinal int, n *state.Node) string {
	if p.modeOf(w, ordinal) != spec.NetworkNode {
		return ""
	}
	id := p.v.Identity(w.s.Meta.Namespace, w.s.Meta.Name, ordinal)
	for _, port := range p.wantedPorts(w.s) {
		number := port.Port
		if number == 0 && id != nil {
			number = id.Ports[port.Name]
		}
		if number == 0 {
			continue
		}
		if p.ports[addrPort(n.HostIP, number)] {
			return "port " + strconv.Itoa(number) + " on " + n.HostIP + " is in use"
		}
		own := &state.Member{Namespace: w.s.Meta.Namespace, Set: w.s.Meta.Name, Ordinal: ordinal}
		other := p.holder(own, n.HostIP, number)
		for m := range p.v.NodeMembers(n.Name) { // members with the node's old address will get the new one too
			s := p.v.Set(m.Namespace, m.Set)
			if other == nil && m.IP != n.HostIP && s != nil && p.modeAt(s, s.NextRevision(m)) == spec.NetworkNode && holds(m, own, number) {
				other = m
			}
		}
		if other != nil {
			return "port " + strconv.Itoa(number) + " on " + n.HostIP + " is in use by " + other.NameFrom(own.Namespace)
		}
	}
	return ""
}
