package explain

import (
	"supd/supervisor/api"
)

const reasonOldPathEmpty = "OldPathEmpty"

// addEmptyOldPaths lists the members of an imported service that an adoption or an earlier version has put on another host.
func (t *setTracer) addEmptyOldPaths() {
	if !t.set.Spec.SystemdDefaults {
		return
	}
	for _, m := range t.View.SetMembers(t.ref.Namespace, t.ref.Name) {
		n := t.View.Node(m.Node)
		if n == nil || m.Down() || !t.View.LacksOldPaths(t.set, m.Ordinal, n) {
			continue
		}
		t.entry(t.ref, reasonOldPathEmpty, func(p *problem) {
			p.Severity = api.SeverityWarning
			p.subjects = []string{m.Name()}
			p.verb = verb{"has no data at the service's old path", "have no data at the service's old path"}
			p.Message = "node " + m.Node + " has not imported the service"
			p.Next = t.set.OldPathsAdvice(m.Ordinal)
			p.offer(t.command("edit sts " + t.ref.Name))
		})
	}
}
