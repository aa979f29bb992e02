package builtin

import (
	"slices"
	"strings"
	"sync"

	"supd/supervisor/spec"
)

// UpgradeCommand checks and converts a member's data for supctl upgrade-database. The node adds it to the Program's
// scripts, as it does DataCommand, so that it changes no revision.
const UpgradeCommand = "program-upgrade"

var postgresUpgrade = sync.OnceValue(func() string {
	parts := []string{"#!/bin/bash", source("common.sh"), source(postgres().script), source("postgres-upgrade.sh"), `program_upgrade "$@"`}
	return strings.Join(parts, "\n") + "\n"
})

func upgrades(proc spec.Process) bool { return Of(proc.Exec).IsPostgres() }

// UpgradeScript returns the text of UpgradeCommand for a process that Guard accepts, or "" if its Program has none.
func UpgradeScript(proc spec.Process) string {
	if !upgrades(proc) {
		return ""
	}
	return postgresUpgrade()
}

// UpgradedProcess returns the name of the process that runs a set's database, or "" if UpgradeCommand supports none.
// Later processes with the same image are sidecars.
func UpgradedProcess(set *spec.StatefulSetSpec) string {
	if i := slices.IndexFunc(set.Processes, upgrades); i >= 0 {
		return set.Processes[i].Name
	}
	if b, _ := InImage(set, false); b.IsPostgres() && set.Processes[0].Runtime() == spec.PulledImage { // an error means no Program
		return set.Processes[0].Name
	}
	return ""
}
