package explain

import (
	"slices"
	"strings"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
)

// SkipWithPeers begins a startup probe that always passes if the set has several members. Revisions store this text.
const SkipWithPeers = "%{ if set.replicas > 1 }exit 0; %{ endif }"

// listenGrace is how long a server may take to listen after the last member of its set has started.
const listenGrace = 30 * time.Second

// HasUnprobedServer reports whether the main process of a revision starts a built-in server, and counts as ready before
// that server listens.
func HasUnprobedServer(set *spec.StatefulSetSpec, t spec.Template) bool {
	main := t.Processes[0]
	if main.Startup != nil || main.Readiness != nil {
		return skipsProbe(main)
	}

	program := builtin.Of(main.Exec)
	if program == nil || len(set.Processes) == 0 || len(set.Processes[0].Command) == 0 {
		return false
	}
	serves, _ := program.Serves(set)
	return serves
}

func skipsProbe(p spec.Process) bool {
	return p.Startup != nil && slices.ContainsFunc(p.Startup.Exec, func(word string) bool { return strings.HasPrefix(word, SkipWithPeers) })
}

// addObstacles lists the obstacles that the nodes have observed for the set's members.
func (t *setTracer) addObstacles() {
	members := t.View.SetMembers(t.ref.Namespace, t.ref.Name)
	mayBeWaiting := len(members) < t.set.Replicas() || slices.ContainsFunc(members, t.isStarting)

	for _, m := range members {
		for _, o := range t.checkup[m.Node].Measured.Obstacles[m.Namespace+"/"+m.Name()] {
			current := o.Epoch == m.Epoch && m.Desired == state.DesiredRun
			if current && (o.Reason != api.NotListening || !mayBeWaiting) {
				t.addObstacle(m, o)
			}
		}
	}
}

func (t *setTracer) isStarting(m *state.Member) bool {
	if m.Stopped != nil {
		return false
	}
	isYoung := func(p spec.ProcessStatus) bool {
		return t.Known.Now.Sub(m.ProcessSince(p.Name)) < listenGrace
	}
	return !m.Seen.Started || slices.ContainsFunc(m.Seen.Processes, isYoung)
}

func (t *setTracer) addObstacle(m *state.Member, o api.Obstacle) {
	severity, command := api.SeverityWarning, "logs "
	next := "on each affected node, run: " + o.Command
	var title verb

	switch o.Reason {
	case api.NotListening:
		title = verb{"counts as ready, but its server is not listening", "count as ready, but their servers are not listening"}
		next = "check the log to see what the start script is waiting for. If the server is not meant to listen there, add a readiness probe"
		if r := t.View.Revision(m.Namespace, m.Set, m.Revision); r != nil && skipsProbe(r.Template.Processes[0]) {
			severity = api.SeverityError
		}
	case api.CommandMissing:
		if t.scope.Limited { // as in apply, such an account does not learn what is installed on the nodes
			return
		}
		title = verb{"calls a command that is not installed", "call commands that are not installed"}
	case api.PingForbidden:
		title = verb{"calls ping without the permission to use it", "call ping without the permission to use it"}
	case api.PortsBlocked:
		title, command = verb{"is blocked by its node's firewall", "are blocked by their nodes' firewalls"}, "describe member "
		if t.scope.Limited {
			o.Message, next = "the firewall drops connections to all of the member's ports", "ask an admin to open the ports"
		}
	case api.UnitEdited:
		if t.scope.Limited {
			return
		}
		title, command = verb{"ignores a change to its unit", "ignore changes to their units"}, "describe member "
		next = "make the same change in the definition, if the server needs it. To clear this warning on node " + m.Node + ", run: " + o.Command
	case api.UnitEnabled:
		if t.scope.Limited {
			return
		}
		title, command = verb{"competes with a systemd unit", "compete with systemd units"}, "describe member "
		next = "disable that unit. To let it control the member instead, run on node " + m.Node + ": " + o.Command
	default: // reported by a newer version
		return
	}

	p := t.entry(t.ref, string(o.Reason), func(p *problem) {
		p.Severity, p.verb = severity, title
		p.Message, p.Next = "on node "+m.Node+", "+o.Message, next
		p.offer(t.command(command + m.Name()))
	})
	p.subjects = append(p.subjects, m.Name())
	p.Members = append(p.Members, memberRef(m.Namespace, m.Name()))
}
