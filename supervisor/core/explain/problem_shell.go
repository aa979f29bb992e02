package explain

import (
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
)

const reasonShellUnknown = "ShellUnknown"

// addUnknownShell lists a set whose containers may get another sh at their next start than they last ran with.
func (t *setTracer) addUnknownShell() {
	v, set := t.View, t.set
	if !v.ShellIsUnknown(set) || set.Deleting || spec.NamedShell(set.Meta.Annotations) != "" {
		return
	}

	// Only root can replace sh. A member's own node can tell its shell from the run directory.
	nodeCanTell := func(m *state.Member) bool {
		n := v.Node(m.Node)
		return m.Epoch != 0 && n != nil && n.State != spec.NodeLost
	}
	if !v.Supports(state.ShellRecords) || !v.CanForward() || slices.ContainsFunc(v.SetMembers(t.ref.Namespace, t.ref.Name), nodeCanTell) {
		return
	}

	t.entry(t.ref, reasonShellUnknown, func(p *problem) {
		p.Severity = api.SeverityWarning
		p.subjects = []string{"statefulset " + t.ref.Name}
		p.verb = verb{"gets bash as sh at its next start", "get bash as sh at their next start"}
		p.Message = "an earlier version of supd ran its containers, and did not record whether their sh was bash or dash"
		p.Next = "check that the set's sh scripts work with bash. To choose the shell, set the annotation " + spec.AnnotationShell + " to bash or dash"
		p.offer(t.command("edit sts " + t.ref.Name))
	})
}
