package builtin

import (
	"path"
	"slices"
	"strings"
	"sync"

	"supd/supervisor/spec"
)

// The files by which the scripts report to the node. They are in the same directory as RefusalFile.
const (
	// CheckedFile exists once a server has passed the data guard, or was found running.
	CheckedFile = "supd-checked"
	// ProtectedFile lists the data that the node must not delete. Each line has a path relative to the member's run
	// directory, a tab, and the path that the process sees.
	ProtectedFile = "supd-protected"
	// CheckedUntilFile has the time up to which the checks have found every location of the latest server, in
	// microseconds since 1970. It exists only if that server has data to protect.
	CheckedUntilFile = "supd-checked-until"
	// UncheckedFile has a line for each earlier server in these directories, with the last content of CheckedUntilFile, a
	// space, and the time at which the next server started.
	UncheckedFile = "supd-unchecked"
	// KeepingFile has the argument of DataCommand's "keep", once that command waits for the server to exit.
	KeepingFile = "supd-keeping"
	// OutsideFile lists the running server's data outside the volumes. Each line has a kind, a space and a path.
	OutsideFile = "supd-outside"
	// WarningFile has one line for each problem that did not prevent the start.
	WarningFile = "supd-warning"
	// CollationsFile exists while the collations of some databases have another version than they have recorded. It has
	// one line with their names.
	CollationsFile = "supd-collations"
	// ArchiveFile exists while the server cannot use the repository of the set's archive. It has one line with the cause.
	ArchiveFile = "supd-archive-problem"
	// NoticesFile has the notices that supd-db has recorded about the running server, in the form of state.NoticeList.
	NoticesFile = "supd-notices"
)

// KeptSharedMemory is part of each path in ProtectedFile that stands for data in /dev/shm. DataCommand's "keep" copies
// the data to that path.
const KeptSharedMemory = "/kept_memory/dev/shm"

// The kinds in OutsideFile whose data is at risk. Data of the kind "node" survives a restart, but stays on the node.
const (
	OutsideMovable = "movable" // does not survive a restart, and DataCommand can move it into the volume
	OutsideFixed   = "fixed"   // does not survive a restart, and the user must export it
)

// DataCommand checks where a running server keeps its data, and moves such data into the volume. The node adds it to the
// Program's scripts. It contains all the functions that it needs, so it also works beside the scripts of a release.
const DataCommand = "program-data"

// dataCommands holds the text of DataCommand for the servers that can choose locations while they run, by script file.
var dataCommands = sync.OnceValue(func() map[string]string {
	commands := map[string]string{}
	for _, name := range []string{"postgres", "mariadb", "redis"} {
		parts := []string{"#!/bin/bash", source("common.sh"), source(name + ".sh"), source("data.sh"), source(name + "-data.sh"), `program_data "$@"`}
		commands[name+".sh"] = strings.Join(parts, "\n") + "\n"
	}
	return commands
})

// Guard reports whether a process starts its server through this version's data guard. command is the text of
// DataCommand, or "" if the server has fixed locations.
func Guard(proc spec.Process) (guarded bool, command string) {
	if RefusalFile(proc.Exec) == "" {
		return false, ""
	}
	scripts := scriptsOf(proc)
	if e, unedited := editionOf(scripts); len(unedited) > 0 {
		scripts = currentScripts()[e.variant]
	}

	all := All()
	i := slices.IndexFunc(all, func(b *BuiltIn) bool {
		current := currentScripts()[b.Name()]
		return scripts["common.sh"] == current["common.sh"] && scripts["program.sh"] == current["program.sh"]
	})
	if i < 0 || all[i].places == nil {
		return false, ""
	}
	return true, dataCommands()[all[i].script]
}

// ScriptsPath returns the directory of a built-in Program's scripts, relative to the scratch directory spec.ProgramScratch.
func ScriptsPath(e spec.Exec) string { return path.Join(RefusalFile(e), "../../bin") }
