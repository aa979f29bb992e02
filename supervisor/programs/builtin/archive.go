package builtin

import (
	"maps"
	"strings"

	"supd/supervisor/spec"
)

// archiveCommand is the script that runs the commands of an archive and a restore.
const archiveCommand = "program-archive"

// archiveHooks is the script that program.sh reads if it exists.
const archiveHooks = "archive-hooks.sh"

// ToolsFor returns the ArchivePackages if the members of a revision need them.
func (b *BuiltIn) ToolsFor(t *spec.Template) []string {
	if t.Archive == nil && t.Restore == nil {
		return nil
	}
	return strings.Fields(b.ArchivePackages)
}

// archive returns what the Program adds to sets with an archive or a restore, or nil.
func (b *BuiltIn) archive() *spec.ProgramArchive {
	db := b.database
	if db == nil {
		return nil
	}

	parts := []string{"#!/bin/bash\n. " + spec.ScriptDir + "/common.sh\n. $bin/program.sh\n", text("archive.sh")}
	for _, file := range db.archiveFiles {
		parts = append(parts, text(file))
	}
	parts = append(parts, "archive \"$@\"\n")

	scripts := []spec.Script{{Name: archiveCommand, Content: strings.Join(parts, "\n")}}
	if db.archiveHooks != "" {
		scripts = append(scripts, spec.Script{Name: archiveHooks, Content: text(db.archiveHooks)})
	}

	command := func(name string) []string { return []string{archiveCommand, name} }
	return &spec.ProgramArchive{
		Base: command("base"), Check: command("check"), Test: command("test"), Restore: command("restore"),
		Continuous: db.archivesContinuously,
		Scripts:    scripts,
	}
}

// ArchiveSearchCommand returns the command that fails if a process has no database, although its archive has backups. It returns nil
// unless the process runs the unedited scripts of a built-in Program, because other scripts may lack the command. A revision does not
// list it, so that sets from older releases get it too.
func ArchiveSearchCommand(proc spec.Process) []string {
	scripts := scriptsOf(proc)
	maps.Copy(scripts, replacementsOf(scripts))

	for _, current := range currentScripts() {
		if current[archiveCommand] != "" && scripts[archiveCommand] == current[archiveCommand] {
			return []string{spec.ScriptDir + "/" + archiveCommand, "search"}
		}
	}
	return nil
}

// KeepsDataInVolumes reports whether the data of a database can be nowhere but in its volumes.
func KeepsDataInVolumes(proc spec.Process) bool {
	return !IsDisposable(proc.Exec) && spec.WritableHostPath(proc.Exec) == ""
}

// bucketProblems warns of a bucket whose name the distributions' pgBackRest refuses.
func (b *BuiltIn) bucketProblems(set *spec.StatefulSetSpec) (problems []spec.Problem) {
	check := func(path, repository string) {
		bucket, _, _ := strings.Cut(strings.TrimPrefix(repository, "s3://"), "/")
		if b.IsPostgres() && spec.IsBucket(repository) && strings.Contains(bucket, ".") {
			problems = append(problems, spec.Problem{Path: path, Warning: true, Message: "pgBackRest before version 2.58 refuses a bucket with a dot in its name, " +
				"and Debian 12 and 13 have such versions. Use another bucket, or install a newer pgBackRest"})
		}
	}

	if set.Archive != nil {
		check("spec.archive.to", set.Archive.To)
	}
	if set.Restore != nil {
		check("spec.restore.from", set.Restore.From)
	}
	return problems
}
