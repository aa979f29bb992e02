package spec

import (
	"path"
	"slices"
	"strings"
)

// The paths at which the commands of an archive see directories of the node.
const (
	// ArchiveDir is the set's own part of a repository that is a directory.
	ArchiveDir = "/opt/supd-program/archive"
	// RestoreDir is the whole repository of a restore. It is read-only.
	RestoreDir = "/opt/supd-program/restore"
	// ArchiveTestDir is where a definition can mount other storage for the restore test.
	ArchiveTestDir = "/opt/supd-program/test"
)

// RestoreTimeLayout is the form in which a restore gets its time. Times in this form sort as text.
const RestoreTimeLayout = "2006-01-02T15:04:05.000000Z"

// IsArchive reports whether a mount is the repository of the set's archive, which all nodes share.
func (m Mount) IsArchive() bool { return m.Volume == archiveMount && m.MountPath == ArchiveDir }

const (
	archiveMount = "supd-archive"
	restoreMount = "supd-restore"
)

// WithArchive returns a copy of the Program as the main process of a set with an archive or a restore gets it.
func (p ProgramSpec) WithArchive() ProgramSpec {
	p = p.Clone()
	if p.Archive != nil {
		p.Scripts = overlay(p.Archive.Scripts, p.Scripts, func(s Script) string { return s.Name })
	}
	return p
}

// archiveProgram returns the Program to merge into the main process of a set with an archive or a restore. prog may be nil.
func (r *resolver) archiveProgram(prog *ProgramSpec) *ProgramSpec {
	if prog != nil && prog.Archive != nil {
		return new(prog.WithArchive())
	}

	field := "archive"
	if r.set.Archive == nil {
		field = "restore"
	}
	r.problem("spec."+field, "%s requires a main process whose Program has archive commands, such as the built-in postgres, mariadb and redis. "+
		"For other programs, use a backup block and an init step", field)
	return prog
}

// fillArchive gives the main process the repository and the backups of the set's archive.
func fillArchive(p *Process, commands *ProgramArchive, set *StatefulSetSpec) {
	a := set.Archive
	location := strings.TrimSuffix(a.To, "/") + "/"
	const own = "${member.namespace}/${set.name}"
	if IsBucket(a.To) {
		location = EscapeTemplate(location) + own
	} else {
		location = ArchiveDir
		p.Mounts = append(p.Mounts, Mount{Volume: archiveMount, HostPath: path.Clean(a.To), SubPathExpr: own, MountPath: ArchiveDir})
	}
	p.Env = fillEnv(p.Env, repositoryEnv("PROGRAM_ARCHIVE_", a.To, location, a.Secret))

	byName := map[string][]string{ArchiveBase: commands.Base, ArchiveCheck: commands.Check, ArchiveTest: commands.Test}
	for _, b := range set.archiveBackups() {
		b.Command = slices.Clone(byName[b.Name])
		p.Backups = append(p.Backups, b)
	}
}

// restoreStep returns the init step of a restore. It runs like the main process, but sees only the repository to restore from.
func restoreStep(v *view, p *Process, r *RestoreSpec) InitStep {
	step := programInit(p, &ProgramSpec{Init: []InitStep{{Name: RestoreStep, Exec: Exec{Command: v.prog.Archive.Restore}}}})[0]
	v.redirect(step.Command)
	step.Timeout = new(NoInitTimeout)
	step.Privileges = clonePrivileges(p.Privileges)
	step.Mounts = slices.DeleteFunc(step.Mounts, Mount.IsArchive)
	step.Env = slices.DeleteFunc(step.Env, func(v EnvVar) bool { return strings.HasPrefix(v.Name, "PROGRAM_ARCHIVE_") })

	env, mounts := r.Access()
	step.Env = fillEnv(step.Env, env)
	step.Mounts = append(step.Mounts, mounts...)
	return step
}

// Access returns the variables and mounts with which a command reads the repository of a restore.
func (r *RestoreSpec) Access() (env Env, mounts []Mount) {
	source := r.Set
	if !strings.Contains(source, "/") {
		source = "${member.namespace}/" + source
	}
	location := EscapeTemplate(strings.TrimSuffix(r.From, "/")) + "/" + source
	if !IsBucket(r.From) {
		location = RestoreDir + "/" + source
		mounts = []Mount{{Volume: restoreMount, HostPath: path.Clean(r.From), MountPath: RestoreDir, ReadOnly: true}}
	}

	env = repositoryEnv("PROGRAM_RESTORE_", r.From, location, r.Secret)
	if r.Time != "" {
		env = append(env, EnvVar{Name: "PROGRAM_RESTORE_TIME", Value: r.Target().Format(RestoreTimeLayout)})
	}
	if r.Lineage != "" {
		env = append(env, EnvVar{Name: "PROGRAM_RESTORE_LINEAGE", Value: r.Lineage})
	}
	return env, mounts
}

// repositoryEnv returns the variables that describe a repository. location is the template of the set's own part of it.
func repositoryEnv(prefix, repository, location, secret string) Env {
	env := Env{{Name: prefix + "LOCATION", Value: location}}
	if secret == "" {
		return env
	}

	required, optional := RepositoryKeys(repository)
	for _, key := range slices.Concat(required, optional) {
		name := prefix + strings.ToUpper(strings.ReplaceAll(key, "-", "_"))
		env = append(env, EnvVar{Name: name, FromSecret: secret + "/" + key, Optional: slices.Contains(optional, key)})
	}
	return env
}
