package explain

import (
	"net/netip"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
)

// reportDeadline is how long a node that sends heartbeats may take to report its members.
const reportDeadline = 15 * time.Second

const untilNodeIsFixed = "until this is fixed, the node cannot start members and no new members are assigned to it"

// describeUnreported fills in the entry of a node that sends heartbeats but has not reported its members.
func (l *problemList) describeUnreported(p *problem, n *state.Node, since time.Time) {
	if l.Known.Now.Sub(spec.Later(since, n.Since)) <= reportDeadline {
		p.Severity, p.Title = api.SeverityWaiting, n.Name+" has not reported its members yet"
		return
	}

	p.Title, p.Next = n.Name+" is not reporting its members", untilNodeIsFixed
	if l.scope.Limited {
		return
	}

	cause, command := l.whyCutOff(n)
	switch response := l.checkup[n.Name]; {
	case cause != "":
	case response.Trouble != "":
		cause = response.Trouble
	case response.Unreachable != "":
		cause = "the node's API is unreachable (" + response.Unreachable + "). Check its firewall and the addresses that supd config prints on that node"
	default:
		cause = "the node is probably not receiving the Raft log. " +
			"Check that the leader can reach its Raft address " + n.Raft + ", and check the node's own log (journalctl -u supd)"
		if l.View.Cluster.Recovered != "" {
			cause += ". If the node was not included when this cluster was recovered, it must rejoin (" + rejoin + ")"
		}
	}
	p.Message += ": " + cause
	p.offer(command)
}

const rejoin = "supd recover --rejoin"

// whyCutOff returns why a node cannot receive the log and the command that fixes it, if that is known.
func (l *problemList) whyCutOff(n *state.Node) (cause, command string) {
	if response := l.checkup[n.Name]; response.Rejoin {
		return response.Trouble, rejoin
	}
	if !isLoopback(n.Raft) {
		return "", ""
	}
	for other := range l.View.Nodes() {
		if other.Raft != "" && !isLoopback(other.Raft) {
			return "the node is listening on the loopback address " + n.Raft + ", which other hosts cannot reach. " +
				"Its configuration may have been overwritten", "supd init"
		}
	}
	return "", ""
}

func isLoopback(hostPort string) bool {
	addr, err := netip.ParseAddrPort(hostPort)
	return err == nil && addr.Addr().IsLoopback()
}
