package main

import (
	"supd/supervisor/spec"
)

// staleSecrets lists the secrets that have changed since the members were started, if there are any.
func (d *describer) staleSecrets(set string, members ...spec.Member) {
	var rows [][]string
	advice := "To roll out the new values"
	for _, m := range members {
		if spec.AnySecretFile(m.Status.StaleSecrets) {
			advice = "Once the secret files are correct on every node"
		}
		for _, s := range m.Status.StaleSecrets {
			rows = append(rows, []string{m.Metadata.Name, m.Spec.Node, s.Path, s.State})
		}
	}
	d.changedFiles("Outdated secrets", rows, "Members keep the secret values that they were started with. "+advice, set, members)
}

// outdatedFiles lists the programs and libraries that members of a set run and that have changed on disk, if there are any.
func (d *describer) outdatedFiles(set string, members ...spec.Member) {
	var rows [][]string
	for _, m := range members {
		for _, f := range m.Status.OutdatedFiles {
			rows = append(rows, []string{m.Metadata.Name, m.Spec.Node, f.Path, f.State})
		}
	}
	d.changedFiles("Outdated programs and libraries", rows,
		"Members keep running the old versions of these files. When you have finished upgrading them", set, members)
}

// changedFiles prints a section of files unless it is empty. advice explains when to restart the set.
func (d *describer) changedFiles(title string, rows [][]string, advice, set string, members []spec.Member) {
	if len(rows) == 0 {
		return
	}
	d.section(title, grid{head: []string{"MEMBER", "NODE", "FILE", "STATE"}, rows: rows})
	d.app.printf("  %s, run: %s\n", advice, spec.WithNamespace("supctl restart "+set, members[0].Metadata.Namespace))
}
