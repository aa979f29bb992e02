package explain

import (
	"fmt"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/human"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// portHolders returns the running members that could be using a port that ms needs. Other namespaces are not revealed.
func (t *setTracer) portHolders(ms memberState) (holders []*state.Member) {
	m, own := ms.member, t.nodeOf(ms.member)
	if ms.reason != spec.ReasonPortInUse || own == nil {
		return nil
	}

	for n := range t.View.Nodes() {
		if isSameHost := n == own || (n.Machine != "" && n.Machine == own.Machine); !isSameHost {
			continue
		}
		for other := range t.View.NodeMembers(n.Name) {
			runs := other.Namespace == m.Namespace && other.Name() != m.Name() && other.Seen.Phase == spec.MemberRunning
			sharesAddress := n == own && other.IP == m.IP // a definition does not have to declare its ports
			if runs && (sharesAddress || t.mayListenEverywhere(other, ms)) {
				holders = append(holders, other)
			}
		}
	}
	return holders
}

// mayListenEverywhere reports whether m uses its host's network, and has the port that the message of blocked names.
func (t *setTracer) mayListenEverywhere(m *state.Member, blocked memberState) bool {
	for _, port := range m.Ports {
		if strings.Contains(blocked.message, fmt.Sprintf(":%d)", port)) {
			return !t.View.Cluster.Pool.Contains(m.IP)
		}
	}
	return false
}

// findOutdatedPortHolder returns a member whose earlier revision may keep an updated one from starting, or nil. The rollout would
// then wait forever, although the new revision is not at fault.
func (t *setTracer) findOutdatedPortHolder() *state.Member {
	for _, ms := range t.members {
		for _, holder := range t.portHolders(ms) {
			isEarlier := holder.Set == t.ref.Name && t.set.Outdated(holder) && !t.set.Outdated(ms.member)
			if isEarlier && !holder.Seen.CannotRun() && t.mayListenEverywhere(holder, ms) {
				return holder
			}
		}
	}
	return nil
}

// describePortHolders names the members that could be using the port. It replaces the advice if an update would free the port.
func (t *setTracer) describePortHolders(p *problem, ms memberState) {
	holders := xslices.Map(t.portHolders(ms), (*state.Member).Name)
	switch {
	case len(holders) == 0:
	case t.outdatedPortHolder == nil:
		p.Message += ". That program may be another member, because " + human.ListWithVerb(holders, "uses", "use") + " the same network"
	default:
		name := t.outdatedPortHolder.Name()
		command := t.command("delete member " + name)
		p.Message += ". " + name + " still has the earlier definition, and may hold that port. To update it, run: " + command
		p.Next = "the rollout continues once " + name + " has restarted with the new definition"
		p.Remedies = []api.Remedy{Remedy(command)}
	}
}
