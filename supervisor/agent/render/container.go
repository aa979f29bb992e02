package render

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// A program with an image gets what manifests expect of any container: a capable sh, and the file that names its
// namespace. The node adds both as mounts, so they are not part of any revision.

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

// containerMounts returns the mounts for a program with an image, except where others mount something already. A
// member that an earlier version prepared lacks their sources, and keeps the node's shell until its next start.
func (rd Renderer) containerMounts(image string, others []keeper.Mount) (out []keeper.Mount) {
	if !rd.Privileged || image == "" || (rd.prepared && IsMissing(rd.accountFiles())) {
		return nil
	}
	overlaps := func(path string) bool {
		return slices.ContainsFunc(others, func(o keeper.Mount) bool { return spec.Covers(o.Target, path) || spec.Covers(path, o.Target) })
	}
	if dash := replaceableShell(hostShell, hostBash); dash != "" && !overlaps(dash) && !overlaps(hostShell) {
		source := rd.shellScript()
		if busyBoxImage.MatchString(image) || isNoExec(RunDir(rd.DataDir)) {
			source = hostBash
		}
		out = append(out, keeper.Mount{Source: source, Target: dash, ReadOnly: true, IfPossible: true})
	}
	// The host's own directory may be read-only, so a mount point is created there only for a member that needs it.
	foreign := !IsMissing(runSecrets) && IsMissing(accountDir)
	hasFile := func(p spec.Process) bool {
		return slices.ContainsFunc(p.Files, func(f spec.File) bool { return spec.Covers(accountDir, f.Path) })
	}
	if !overlaps(accountDir) && !slices.ContainsFunc(rd.Part.Template.Processes, hasFile) && (!foreign || rd.Part.Template.Mentions("kubernetes.io/serviceaccount")) {
		out = append(out, keeper.Mount{Source: rd.accountFiles(), Target: accountDir, ReadOnly: true, IfPossible: true})
	}
	return out
}

// replaceableShell returns the file that the link sh leads to, if that is dash and the host has bash. Otherwise it returns
// "". A mount covers the file and not the link, so it would also replace bash itself, or all commands of BusyBox.
func replaceableShell(sh, bash string) string {
	file, err := filepath.EvalSymlinks(sh)
	if err != nil || filepath.Base(file) != "dash" || IsMissing(bash) {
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
	if !rd.Privileged || !HasImage(rd.Part.Template) {
		return nil
	}
	if err := MakeDir(rd.accountFiles(), 0o755); err != nil {
		return WriteFailure(accountDir, err)
	}
	if err := overwrite(filepath.Join(rd.accountFiles(), "namespace"), []byte(rd.Part.Key.Namespace), 0o644); err != nil {
		return WriteFailure(accountDir+"/namespace", err)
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

// HasImage reports whether a template has a container.
func HasImage(t *spec.Template) bool {
	return slices.ContainsFunc(t.Execs(), spec.Exec.IsContainer)
}
