package builtin

import (
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"supd/supervisor/spec"
)

// replicationCommand is the script that runs the replication commands and the readiness probe.
const replicationCommand = "program-replication"

// IsReplicationProbe reports whether p is the resolved readiness probe of a built-in Program in a set with failover.
func IsReplicationProbe(p *spec.Probe) bool {
	return p != nil && ManagedCommand(p.Exec) == "ready"
}

// managedCommands are those that the replication command only forwards to supd-db.
var managedCommands = []string{"status", "ready", "follow", "detach", "promote", "checkpoint"}

// ManagedCommand returns the name under which supd-db runs a resolved replication command or readiness probe, or "" for any other command.
func ManagedCommand(argv []string) string {
	isScript := len(argv) == 2 && argv[0] == spec.ScriptDir+"/"+replicationCommand
	if !isScript || !slices.Contains(managedCommands, argv[1]) {
		return ""
	}
	return argv[1]
}

// ManagedRunDir returns the run directory of a process, relative to the scratch directory spec.ProgramScratch, if the replication
// command only forwards managedCommands to supd-db. It returns "" if a user has edited that command or a library.
func ManagedRunDir(proc spec.Process) string {
	if proc.Replication == nil || RefusalFile(proc.Exec) == "" {
		return ""
	}
	scripts := scriptsOf(proc)
	maps.Copy(scripts, replacementsOf(scripts))

	for _, current := range currentScripts() {
		hasCommand := current[replicationCommand] != "" && scripts[replicationCommand] == current[replicationCommand]
		if hasCommand && haveSameLibraries(scripts, current) {
			return path.Dir(RefusalFile(proc.Exec))
		}
	}
	return ""
}

// CheckpointCommand returns the command that shortens the shutdown of a primary, or nil if the process has none. A
// revision does not list this command, so that sets from older releases get it too.
func CheckpointCommand(proc spec.Process) []string {
	b := Of(proc.Exec)
	if !b.isDatabase() || !b.database.checkpoints || proc.Replication == nil {
		return nil
	}

	script := spec.ScriptDir + "/" + replicationCommand
	if !slices.Equal(proc.Replication.Promote, []string{script, "promote"}) {
		return nil
	}
	return []string{script, "checkpoint"}
}

// IsAsynchronous reports whether proc is a built-in database whose commits never wait for a replica.
func IsAsynchronous(proc spec.Process) bool {
	b := Of(proc.Exec)
	return b.isDatabase() && b.database.asynchronous
}

// replication returns what the Program adds to sets with failover, or nil. The commands that start the server also read
// replication.sh, which replaces the hooks of program.sh.
func (b *BuiltIn) replication() *spec.ProgramReplication {
	db := b.database
	if db == nil {
		return nil
	}
	command := func(name string) []string { return []string{replicationCommand, name} }
	script := func(name, function string) spec.Script {
		return spec.Script{
			Name:    name,
			Content: "#!/bin/bash\n. " + spec.ScriptDir + "/common.sh\n. $bin/program.sh\n. $bin/replication.sh\n" + function + " \"$@\"\n",
		}
	}

	library := text("replication.sh")
	for _, file := range db.replicationFiles {
		library += "\n" + text(file)
	}
	scripts := []spec.Script{
		{Name: "replication.sh", Content: library},
		script(entrypoint, "entrypoint"), script(replicationCommand, "replication"),
	}
	for name, function := range b.commands {
		if function == "server" || function == "entrypoint" {
			scripts = append(scripts, script(name, function))
		}
	}
	slices.SortFunc(scripts, func(x, y spec.Script) int { return strings.Compare(x.Name, y.Name) })
	return &spec.ProgramReplication{
		Replication: spec.Replication{
			Rejoin: command("rejoin"), Follow: command("follow"), Detach: command("detach"), Promote: command("promote"), Status: command("status"),
			Volatile: db.volatile, Port: db.port.Name,
		},
		Scripts: scripts,
		Ports:   []spec.Port{db.port},
		Readiness: &spec.Probe{
			Exec: command("ready"), Period: new(spec.Duration(time.Second)), Timeout: new(spec.Duration(5 * time.Second)), FailureThreshold: 2,
		},
	}
}
