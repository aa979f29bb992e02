package definition

import "supd/supervisor/spec"

// emptyMeanings lists the fields whose empty value counts as omitted, and so selects the widest behavior. An unset
// variable often causes that. The server cannot warn, because it does not receive empty values.
var emptyMeanings = []struct{ kind, path, meaning string }{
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
		meaning: "the restore continues to the end of the archive, including any mistake that you want to undo. Specify a time, or remove the field",
	},
	{
		kind: spec.KindStatefulSet, path: "spec.archive.secret",
		meaning: "the backups are not encrypted. Specify a secret with a passphrase, or remove the field",
	},
}

// warnOfEmptyValues examines a decoded definition. In HCL, null is the deliberate way to omit a field.
func (p *parser) warnOfEmptyValues(kind string, def Definition) {
	if s, ok := def.Object.(*spec.Service); ok && s.Spec.Type == spec.ServiceClusterIP {
		return // its default admits only nodes and members
	}

	for _, field := range emptyMeanings {
		n := def.positions[field.path]
		if field.kind != kind || n == nil || n.broken || p.reported(field.path) {
			continue
		}
		isEmpty := (n.kind == str && n.text == "") || (n.kind == list && len(n.items) == 0) || (n.kind == null && !n.hcl)
		if isEmpty {
			p.warnf(n, "the value is empty, so %s", field.meaning)
		}
	}
}
