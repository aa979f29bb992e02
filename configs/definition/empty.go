package definition

import "supd/supervisor/spec"

const howToOmit = "remove the field, or set it to null in HCL"

// emptyMeanings lists the fields whose empty value counts as omitted, and so selects the widest behavior. An unset
// variable often causes that. The server cannot tell, because it does not receive empty values.
var emptyMeanings = []struct {
	kind, path, meaning string
	// isIn makes the empty value a Hazard instead of a warning. It reports whether a stored set already lacks the value.
	isIn func(stored *spec.StatefulSetSpec) bool
}{
	{
		kind: spec.KindService, path: "spec.allow",
		meaning: `the service gets the default, which admits all private addresses. To admit only nodes and members, specify ["` + spec.AllowCluster + `"]`,
	},
	{
		kind: spec.KindStatefulSet, path: "spec.network.allow",
		meaning: `the members accept all clients. To admit only nodes and members, specify ["` + spec.AllowCluster + `"]`,
	},
	{
		kind: spec.KindStatefulSet, path: "spec.access",
		meaning: `the server's own pg_hba.conf applies, which by default admits every role that has a password. To admit no client, specify ["host all all all reject"]`,
	},
	{
		kind: spec.KindStatefulSet, path: "spec.restore.time",
		meaning: "the restore would continue to the end of the archive, including any mistake that you want to undo. Specify a time. " +
			"To restore everything, " + howToOmit,
		isIn: func(stored *spec.StatefulSetSpec) bool { return stored.Restore != nil && stored.Restore.Time == "" },
	},
	{
		kind: spec.KindStatefulSet, path: "spec.archive.secret",
		meaning: "the backups would not be encrypted. Specify a secret with a passphrase. To store them unencrypted, " + howToOmit,
		isIn:    func(stored *spec.StatefulSetSpec) bool { return stored.Archive != nil && stored.Archive.Secret == "" },
	},
}

// checkEmptyValues examines a decoded definition. In HCL, null is the deliberate way to omit a field.
func (p *parser) checkEmptyValues(kind string, def *Definition) {
	if s, ok := def.Object.(*spec.Service); ok && s.Spec.Type == spec.ServiceClusterIP {
		return // its default admits only nodes and members
	}

	for _, field := range emptyMeanings {
		n := def.positions[field.path]
		if field.kind != kind || n == nil || n.broken || p.reported(field.path) {
			continue
		}
		isEmpty := (n.kind == str && n.text == "") || (n.kind == list && len(n.items) == 0) || (n.kind == null && !n.hcl)
		if !isEmpty {
			continue
		}

		diag := p.at(n, "the value is empty, so %s", field.meaning)
		if field.isIn == nil {
			p.diags = append(p.diags, warning(diag))
		} else {
			const advice = "the value is empty, which is accepted only because the set already runs without it. To keep it that way, " + howToOmit
			def.addHazard(Hazard{Diagnostic: diag, Advice: advice, isIn: field.isIn})
		}
	}
}
