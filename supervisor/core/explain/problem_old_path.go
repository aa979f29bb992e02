package explain

import (
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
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

// UnimportedHostWarnings warns that a member of an imported service will run on a node that has not imported it. node is ""
// if the member has none yet.
func UnimportedHostWarnings(v *state.View, set *state.Set, ordinal int, node string) []string {
	if !v.WasImported(set) {
		return nil
	}
	for n := range v.Nodes() {
		if (node == "" || node == n.Name) && n.HasImported(set, ordinal) {
			return nil
		}
	}

	member := spec.MemberName(set.Meta.Name, ordinal)
	where := "a node that"
	if node != "" {
		where = "node " + node + ", which"
	}
	command := spec.WithNamespace("supd import --unit UNIT --member "+member, set.Meta.Namespace)
	return []string{"member " + Qualified(set.Meta.Namespace, member) + " will run on " + where + " has not imported its service. " +
		"If a unit such as " + set.Meta.Name + ".service is enabled there, it can take the member's port with other data at the next boot. " +
		"systemctl does not control the member there" + OldPathsClause(set) + ". Disable that unit, or afterward run on that node: " + command}
}

// OldPathsClause continues a sentence about a host that has not imported a set's service.
func OldPathsClause(set *state.Set) string {
	paths := slices.DeleteFunc(xslices.Map(set.Spec.Volumes, func(v spec.VolumeSpec) string { return v.MountPath }), func(p string) bool { return p == "" })
	if len(paths) == 0 {
		return ""
	}
	return ", and the host does not see its data at " + strings.Join(paths, " or ")
}
