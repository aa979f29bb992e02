package render

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/probe"
	"supd/supervisor/core/template"
	"supd/supervisor/keeper"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/programs/dbmanager/wire"
	"supd/supervisor/spec"
)

// This file holds what a node does to emulate an image (spec.EmulatedImage). None of it is part of a revision.
//
// Every such program gets what manifests expect of any container, as mounts: a capable sh (which shell.go then adapts to
// the member's scripts), and the file that names its namespace. A built-in Program also needs its package's user, this
// version's scripts, and the command that checks where its server keeps data.

const (
	hostShell = "/bin/sh"
	hostBash  = "/bin/bash"
	// accountDir is where Kubernetes mounts a pod's service account.
	accountDir = "/var/run/secrets/kubernetes.io/serviceaccount"
	// runSecrets is the part of accountDir that other software on the host may own.
	runSecrets = "/var/run/secrets"
)

// dashLike is bash with the habits of dash that scripts rely on, above all an echo that interprets backslashes. It does
// not call bash by the name sh, because that echo would then print options such as -n.
const dashLike = "#!" + hostBash + "\nexec -a bash " + bashCommand

// unreserved is dashLike for scripts that assign to UID, EUID or GROUPS. Bash allows that if it inherits the variables.
const unreserved = "#!" + hostBash + "\nexec /usr/bin/env UID=\"$UID\" EUID=\"$EUID\" GROUPS=\"$GROUPS\" " + bashCommand

const bashCommand = hostBash + " --norc -O xpg_echo -O expand_aliases -O inherit_errexit \"$@\"\n"

// busyBoxImage matches the images whose echo prints backslashes unchanged, as that of bash does.
var busyBoxImage = regexp.MustCompile(`alpine|busybox`)

func (rd Renderer) shellScript() string { return filepath.Join(rd.Dir(), "sh") }

func (rd Renderer) unreservedShellScript() string { return filepath.Join(rd.Dir(), "sh-unreserved") }

func (rd Renderer) accountFiles() string { return filepath.Join(rd.Dir(), "serviceaccount") }

// containerMounts returns the mounts for a program that emulates an image, except where others mount something already. A
// member that 0.2.0 or an earlier release prepared lacks their sources, and keeps the node's shell until its
// next start.
func (rd Renderer) containerMounts(e spec.Exec, others []keeper.Mount) (out []keeper.Mount) {
	if !rd.Privileged || e.Runtime() != spec.EmulatedImage || (rd.prepared && IsMissing(rd.accountFiles())) {
		return nil
	}

	root := rd.Root()
	overlaps := func(path string) bool {
		return slices.ContainsFunc(others, func(o keeper.Mount) bool { return spec.Covers(o.Target, path) || spec.Covers(path, o.Target) })
	}
	if dash := replaceableShell(root, hostShell, hostBash); dash != "" && !overlaps(dash) && !overlaps(hostShell) {
		source := rd.shellScript()
		if busyBoxImage.MatchString(e.Image) || isNoExec(RunDir(rd.DataDir)) {
			source = hostBash
		}
		out = append(out, keeper.Mount{Source: source, Target: dash, ReadOnly: true, IfPossible: true})
	}

	if !overlaps(accountDir) && rd.wantsAccountDir(root) {
		out = append(out, keeper.Mount{Source: rd.accountFiles(), Target: accountDir, ReadOnly: true, IfPossible: true})
	}
	return out
}

// wantsAccountDir reports whether the member's containers get the node's version of accountDir.
func (rd Renderer) wantsAccountDir(root RootFS) bool {
	hasOwnFile := func(p spec.Process) bool {
		return slices.ContainsFunc(p.Files, func(f spec.File) bool { return spec.Covers(accountDir, f.Path) })
	}
	if slices.ContainsFunc(rd.Part.Template.Processes, hasOwnFile) {
		return false
	}

	// Other software's directory may be read-only, so a mount point is created there only for a member that needs it.
	inForeignDir := !root.Lacks(runSecrets) && root.Lacks(accountDir)
	return !inForeignDir || rd.Part.Template.Mentions("kubernetes.io/serviceaccount")
}

// replaceableShell returns the file that the link sh leads to, if that is dash and the host has bash. Otherwise it returns
// "". A mount covers the file and not the link, so it would also replace bash itself, or all commands of BusyBox.
func replaceableShell(root RootFS, sh, bash string) string {
	file, err := root.resolve(sh)
	if err != nil || filepath.Base(file) != "dash" || root.Lacks(bash) {
		return ""
	}
	return file
}

func isNoExec(dir string) bool {
	var st unix.Statfs_t
	return unix.Statfs(dir, &st) == nil && st.Flags&unix.ST_NOEXEC != 0
}

// writeContainerFiles creates the sources of containerMounts.
func (rd Renderer) writeContainerFiles() error {
	if !rd.Privileged || !EmulatesImage(rd.Part.Template) {
		return nil
	}
	if err := MakeDir(rd.accountFiles(), 0o755); err != nil {
		return WriteFailure(accountDir, err)
	}
	if err := overwrite(filepath.Join(rd.accountFiles(), "namespace"), []byte(rd.Part.Key.Namespace), 0o644); err != nil {
		return WriteFailure(NamespaceFile, err)
	}
	if err := writeShell(rd.shellScript(), dashLike); err != nil {
		return err
	}
	return writeShell(rd.unreservedShellScript(), unreserved)
}

func writeShell(path, script string) error {
	// The script cannot be executed while it is open for writing, so it is not opened that way unless it differs.
	if old, err := os.ReadFile(path); err == nil && string(old) == script {
		return nil
	}
	if err := (File{Base: filepath.Dir(path), Rel: filepath.Base(path), Content: []byte(script), Mode: 0o755, UID: -1, GID: -1}).Write(); err != nil {
		return WriteFailure(hostShell, err)
	}
	return nil
}

// EmulatesImage reports whether one of a template's processes or init steps emulates an image.
func EmulatesImage(t *spec.Template) bool {
	return slices.ContainsFunc(t.Execs(), func(e spec.Exec) bool { return e.Runtime() == spec.EmulatedImage })
}

// missingPackage returns a Failure if an image runs as the user that its package creates, and the node lacks that user.
// The Program's own scripts cannot report this, because they would run as the same user.
func missingPackage(t *spec.Template, root RootFS, lookup func(name string) (Account, error)) error {
	all := spec.StatefulSetSpec{Processes: t.Processes, Init: t.Init}
	for _, use := range all.Images() {
		b := builtin.Of(use.Exec)
		if b == nil || b.User != use.User || use.Runtime() == spec.PulledImage {
			continue
		}
		if _, err := lookup(use.User); err != nil {
			install := builtin.InstallerOf(root.files()).Command(b.PackagesFor(t))
			return failure.Newf(spec.ReasonUserUnknown,
				"%v. Image %s needs a package that creates this user. To install the package, run: %s", err, use.Image, install)
		}
	}
	return nil
}

// findUser is lookup, except that it accepts the substitute for a package's user that the node lacks.
func findUser(name string, lookup func(string) (*user.User, error)) (*user.User, error) {
	u, err := lookup(name)
	_, unknown := errors.AsType[user.UnknownUserError](err)
	if substitute := builtin.SubstituteUser(name); unknown && substitute != "" {
		return lookup(substitute)
	}
	return u, err
}

// programVars returns the variables that the scripts of a built-in Program need for the process at index.
func (rd Renderer) programVars(index int) []template.Var {
	t := rd.Part.Template
	if builtin.RefusalFile(t.Processes[index].Exec) == "" {
		return nil
	}
	return []template.Var{{Name: builtin.SidecarVariable, Value: strconv.FormatBool(builtin.Sidecar(*t, index, rd.Part.VolumeNames()))}}
}

// withCurrentScripts returns a process's files with this version's scripts in place of the unedited scripts of an earlier
// release. It also returns the new scripts by path.
func withCurrentScripts(proc spec.Process, files []givenFile) ([]givenFile, map[string]string) {
	replaced := builtin.Replacements(proc.Files)
	files = slices.Clone(files)
	for i, file := range files {
		if script, ok := replaced[file.Path]; ok {
			files[i].Content = script
		}
	}
	return files, replaced
}

// DBManagerFile is the member's own link to the supd-db that belongs to its scripts.
func (rd Renderer) DBManagerFile() string { return filepath.Join(rd.Dir(), "lib", builtin.DBManager) }

// SidecarDBManagerFile is a second link, for the processes after the main one. Their directory lacks the set's
// configuration, which is meant for the main server alone.
func (rd Renderer) SidecarDBManagerFile() string {
	return filepath.Join(rd.Dir(), "sidecar-lib", builtin.DBManager)
}

// hideConfiguration makes the mounts of a sidecar show SidecarDBManagerFile.
func (rd Renderer) hideConfiguration(mounts []keeper.Mount) {
	for i, m := range mounts {
		if m.Source == filepath.Dir(rd.DBManagerFile()) {
			mounts[i].Source = filepath.Dir(rd.SidecarDBManagerFile())
		}
	}
}

// dbManagerMounts shows supd-db to a program whose scripts may call it. A member that 0.4.0 or an earlier release prepared
// has neither the file nor such scripts.
func (rd Renderer) dbManagerMounts(e spec.Exec) []keeper.Mount {
	if !builtin.UsesDBManager(e) || IsMissing(rd.DBManagerFile()) {
		return nil
	}
	return []keeper.Mount{{Source: filepath.Dir(rd.DBManagerFile()), Target: builtin.DBManagerDir, ReadOnly: true}}
}

// programDataPaths returns the paths that a built-in Program may name when it refuses to start one of the template's servers.
func programDataPaths(t *spec.Template) (paths []string) {
	for _, proc := range t.Processes {
		paths = append(paths, builtin.DataPaths(proc.Exec)...)
	}
	return paths
}

// isProgramDirectory reports whether a mount point is one of the directories that a built-in Program provides.
func isProgramDirectory(target string) bool {
	provides := func(b *builtin.BuiltIn) bool { return b.HasDirectory(target) }
	return target == builtin.DBManagerDir || slices.ContainsFunc(builtin.All(), provides)
}

// mayPrintSecrets reports whether a probe may print the secrets that its process knows. The replication script of a
// built-in Program prints none.
func mayPrintSecrets(p *spec.Probe) bool { return !builtin.IsReplicationProbe(p) }

// Program holds what the agent needs to watch where a process that runs a built-in Program or an image keeps its data.
type Program struct {
	Process string
	// Replaced has the hashes of the scripts that replace those of the revision, by path in spec.ProgramScratch.
	Replaced map[string]string
	// check runs builtin.DataCommand. It is nil if the server cannot choose locations while it runs.
	check *runner
}

// KeptDir holds the scratch directories of the member's earlier starts. The member sees it at the same path.
func (rd Renderer) KeptDir() string { return filepath.Join(rd.Dir(), "kept") }

// addProgram adds the process's built-in Program to r, if there is anything to watch. files are the process's files.
func (rd Renderer) addProgram(r *Rendering, proc spec.Process, files []File, start keeper.Start) {
	program := Program{Process: proc.Name, Replaced: map[string]string{}}
	scripts := builtin.ScriptsPath(proc.Exec)
	for _, f := range files {
		if f.StartOnly && filepath.Dir(f.Rel) == scripts {
			program.Replaced[f.Rel] = f.Sum()
		}
	}

	guarded, command := builtin.Guard(proc)
	guarded = guarded && len(rd.Part.Volumes) > 0
	addCommand := func(name, text string) {
		r.Files = append(r.Files, File{
			Name: name, Process: proc.Name, Content: []byte(text), Mode: 0o755, UID: -1, GID: -1,
			Base: rd.Scratch(spec.ProgramScratch), Rel: filepath.Join(scripts, name),
		})
	}

	if upgrade := builtin.UpgradeScript(proc); guarded && upgrade != "" {
		addCommand(builtin.UpgradeCommand, upgrade)
	}
	if configure := builtin.ConfigureScript(proc); configure != "" {
		addCommand(builtin.ConfigureCommand, configure)
	}
	if guarded && command != "" {
		addCommand(builtin.DataCommand, command)
		run := keeper.Run{Member: start.Member, Process: start.Process, Exec: start.Exec, MaxOutput: probe.MaxBody, Fence: start.Fence}
		run.Env = nil
		run.Mounts = slices.Clone(run.Mounts) // the choice of a shell edits the original
		program.check = &runner{run: run, env: keeper.PackEnv(start.Env), manager: rd.managerOf(proc)}
	}

	if hasLayer := proc.Runtime() == spec.PulledImage; guarded || hasLayer || len(program.Replaced) > 0 {
		r.Programs = append(r.Programs, program)
	}
}

// CheckData has the Program record where its running server keeps data.
func (p Program) CheckData(ctx context.Context, k Keeper, timeout time.Duration) error {
	if p.check == nil {
		return nil
	}
	return p.check.runDataCommand(ctx, k, timeout, "check")
}

// ConfirmData asks the database manager whether the result of the last CheckData still holds, which starts no process.
func (p Program) ConfirmData(ctx context.Context, timeout time.Duration) bool {
	return p.check != nil && p.check.managerSucceeds(ctx, wire.LocationsCommand, timeout)
}

// CheckLimits has supd-db record which limits of the running server are near.
func (p Program) CheckLimits(ctx context.Context, k Keeper, timeout time.Duration) error {
	if p.check == nil || p.check.managerSucceeds(ctx, wire.LimitsCommand, timeout) {
		return nil
	}
	return p.check.runDataCommand(ctx, k, timeout, "limits")
}

func (r runner) managerSucceeds(ctx context.Context, command string, timeout time.Duration) bool {
	run := r.run
	run.Env, run.Timeout = r.env.Unpack(), timeout
	result, answered := r.manager.ask(ctx, command, run, nil)
	return answered && result.Code == 0
}

// HasOwnSharedMemory reports whether the server can choose a location in a /dev/shm that disappears when the member stops.
func (p Program) HasOwnSharedMemory() bool {
	return p.check != nil && (p.check.run.PrivateIPC || p.check.run.Isolated)
}

// KeepSharedMemory waits until the server has exited, and then copies its protected data from /dev/shm to disk. It first
// writes token to builtin.KeepingFile. It requires HasOwnSharedMemory.
func (p Program) KeepSharedMemory(ctx context.Context, k Keeper, token string, timeout time.Duration) error {
	keep := *p.check
	keep.run.Cgroup = "keep." + p.Process // the cgroup of the process is emptied when the process exits
	return keep.runDataCommand(ctx, k, timeout, "keep", token)
}

func (r runner) runDataCommand(ctx context.Context, k Keeper, timeout time.Duration, args ...string) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	exit, err := keeperRunner{&r, k}.RunProbe(ctx, append([]string{spec.ScriptDir + "/" + builtin.DataCommand}, args...), timeout)
	switch {
	case err != nil:
		return err
	case exit.TimedOut:
		return fmt.Errorf("%s timed out after %s", builtin.DataCommand, timeout)
	case exit.Code != 0:
		return fmt.Errorf("%s exited with status %d: %s", builtin.DataCommand, exit.Code, failure.OneLine(string(exit.Output)))
	}
	return nil
}
