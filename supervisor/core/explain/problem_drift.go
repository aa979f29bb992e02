package explain

import (
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/api"
)

// comparedFiles describes the words of a state.FilesNotice, in their order.
var comparedFiles = []struct{ reason, what, next, query string }{
	{
		reason: "AccessRulesDiffer", what: "access rules in pg_hba.conf or pg_ident.conf",
		next:  "declare the rules in the set's access, and undo the edits of these files. If you have edited declared rules, supctl reload restores them",
		query: "SELECT type, database, user_name, address, auth_method FROM pg_hba_file_rules",
	},
	{
		reason: "SystemSettingsDiffer", what: "settings from ALTER SYSTEM",
		next:  "declare the values in the set's settings, which removes them from each member, or run ALTER SYSTEM RESET on each member",
		query: `SELECT name, setting FROM pg_file_settings WHERE sourcefile ~ \$\$auto.conf\$\$`,
	},
}

// drift is one kind of file in which replicas differ from their primary.
type drift struct {
	// kind is an index of comparedFiles.
	kind     int
	primary  string
	replicas []string
}

func (d drift) sentence() string {
	return "the primary " + d.primary + " has other " + comparedFiles[d.kind].what + " than " + strings.Join(d.replicas, " and ") +
		". Each member uses its own, so a change of primary changes what applies to clients"
}

func digestsOf(m *state.Member) []string {
	for word, detail := range m.Notices().All() {
		if word == state.FilesNotice {
			return strings.Fields(detail)
		}
	}
	return nil
}

// findDrift compares the members of a set with failover. It ignores those that have not reported, and those of a rollout that has
// not reached the primary, which may bring other files.
func findDrift(v *state.View, s *state.Set) (found []drift) {
	primary := v.PrimaryOf(s)
	if primary == nil {
		return nil
	}
	own := digestsOf(primary)

	for kind := range min(len(own), len(comparedFiles)) {
		d := drift{kind: kind, primary: primary.Name()}
		for _, m := range v.SetMembers(s.Meta.Namespace, s.Meta.Name) {
			if other := digestsOf(m); kind < len(other) && other[kind] != own[kind] && m.Revision == primary.Revision {
				d.replicas = append(d.replicas, m.Name())
			}
		}
		if len(d.replicas) > 0 {
			found = append(found, d)
		}
	}
	return found
}

// DriftWarnings warns of the rules and settings that a change of a set's primary would not carry over.
func DriftWarnings(v *state.View, ns, name string) (warnings []string) {
	s := v.Set(ns, name)
	if s == nil {
		return nil
	}
	for _, d := range findDrift(v, s) {
		warnings = append(warnings, d.sentence())
	}
	return warnings
}

func (t *setTracer) addDrift() {
	for _, d := range findDrift(t.View, t.set) {
		files := comparedFiles[d.kind]
		t.entry(t.ref, files.reason, func(p *problem) {
			p.Severity, p.Title = api.SeverityWarning, "the members of "+t.ref.Name+" have different "+files.what
			p.Message, p.Next = d.sentence(), files.next
			for _, member := range []string{d.primary, d.replicas[0]} {
				p.Remedies = append(p.Remedies, api.Remedy{Command: t.command("exec "+member) + " -- " + psql(files.query), Effect: "shows those of " + member})
			}
		})
	}
}
