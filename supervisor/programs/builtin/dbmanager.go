package builtin

import (
	"slices"

	"supd/supervisor/spec"
)

// The scripts of the servers that keep data call a program of the same build as they are. The node adds it at each start, so it is no
// part of a revision.
const (
	// DBManager is the name of that program.
	DBManager = "supd-db"
	// DBManagerDir is the directory in which a process sees DBManager.
	DBManagerDir = "/opt/supd-program/lib"
)

// UsesDBManager reports whether the scripts of a process or init step may call DBManager. That includes a user's copy of
// a built-in Program under another name, whose software is unknown.
func UsesDBManager(e spec.Exec) bool {
	hasScripts := slices.ContainsFunc(e.Mounts, func(m spec.Mount) bool { return m.MountPath == spec.ScriptDir })
	fromBuiltIn := slices.ContainsFunc(e.Env, func(v spec.EnvVar) bool { return v.Name == "PROGRAM_LISTEN" })
	if !hasScripts || !fromBuiltIn {
		return false
	}

	b := For(e.Image)
	return b == nil || b.isDatabase() || b.checksSeries
}
