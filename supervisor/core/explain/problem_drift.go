package explain

import (
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/api"
)

// comparedFiles has the problem for each state.ComparedFile, and the query that shows a member's values.
var comparedFiles = [...]struct{ reason, query string }{
	state.AccessRuleFiles:    {"AccessRulesDiffer", "SELECT type, database, user_name, address, auth_method FROM pg_hba_file_rules"},
	state.SystemSettingsFile: {"SystemSettingsDiffer", `SELECT name, setting FROM pg_file_settings WHERE sourcefile ~ \$\$auto.conf\$\$`},
	state.MainSettingsFile:   {"MainSettingsDiffer", `SELECT name, setting FROM pg_file_settings WHERE sourcefile = current_setting(\$\$data_directory\$\$) || \$\$/postgresql.conf\$\$`},
}

// drift is one kind of file in which replicas differ from their primary.
type drift struct {
	kind     state.ComparedFile
	primary  string
	replicas []string
}

func (d drift) sentence() string {
	return "the primary " + d.primary + " has other " + d.kind.Contents() + " than " + strings.Join(d.replicas, " and ") +
		". Each member uses its own, so a failover changes what applies to clients. A planned change of primary needs a replica with the same ones"
}

// findDrift compares the members of a set with failover. It ignores those that have not reported, and those of a rollout that has
// not reached the primary, which may bring other files.
func findDrift(v *state.View, s *state.Set) (found []drift) {
	primary := v.PrimaryOf(s)
	if primary == nil || !primary.Notices().Has(state.FilesNotice) {
		return nil
	}

	for kind := range state.ComparedFile(len(comparedFiles)) {
		d := drift{kind: kind, primary: primary.Name()}
		for _, m := range v.SetMembers(s.Meta.Namespace, s.Meta.Name) {
			isComparable := m.Notices().Has(state.FilesNotice) && m.Revision == primary.Revision
			if isComparable && m.HasOtherFile(primary, kind) {
				d.replicas = append(d.replicas, m.Name())
			}
		}
		if len(d.replicas) > 0 {
			found = append(found, d)
		}
	}
	return found
}

// DriftWarnings warns of the rules and settings that a failover of a set might not carry over.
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
			p.Severity, p.Title = api.SeverityWarning, "the members of "+t.ref.Name+" have different "+d.kind.Contents()
			p.Message, p.Next = d.sentence(), d.kind.Remedy()
			for _, member := range []string{d.primary, d.replicas[0]} {
				p.Remedies = append(p.Remedies, api.Remedy{Command: t.command("exec "+member) + " -- " + psql(files.query), Effect: "shows those of " + member})
			}
		})
	}
}
