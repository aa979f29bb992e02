package render

import (
	"cmp"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"supd/supervisor/agent/failure"
	"supd/supervisor/core/shell"
	"supd/supervisor/core/template"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// chooseShells adapts the sh that containerMounts gave each container to the shell that decideShells returns.
func (rd Renderer) chooseShells(r *Rendering) (err error) {
	if !rd.Privileged || !EmulatesImage(rd.Part.Template) {
		return nil
	}
	r.Shells, err = rd.decideShells(sync.OnceValue(func() shell.Needs { return rd.shellNeeds(r) }))
	if err != nil {
		return failure.Newf(spec.ReasonCannotStart, "%v", err)
	}
	if rd.prepared && IsMissing(rd.unreservedShellScript()) {
		return nil // 0.3.0 or an earlier version has started the member, and it has the right mounts already
	}

	r.shells = map[string]chosenShell{}
	for _, proc := range rd.Part.Template.Processes {
		start := r.Starts[proc.Name]
		choice := shell.Shell(r.Shells.ByContainer[proc.Name])
		if i := rd.shellMount(start.Mounts); i >= 0 {
			r.shells[proc.Name] = chosenShell{choice: choice, target: start.Mounts[i].Target}
		}

		start.Mounts = rd.withShell(start.Mounts, choice)
		r.Starts[proc.Name] = start
		if probes := r.Probes[proc.Name]; probes != nil && probes.runner.run.Mounts != nil {
			probes.runner.run.Mounts = start.Mounts
		}
	}
	for i, step := range r.Init {
		r.Init[i].Exec.Mounts = rd.withShell(step.Exec.Mounts, shell.Shell(r.Shells.ByContainer[initContainer(step.Spec.Name)]))
	}
	return nil
}

// chosenShell is the sh of a process. target is the file that a mount must cover to replace it.
type chosenShell struct {
	choice shell.Shell
	target string
}

// SessionMounts returns the mounts that give a user's command another sh than its process has, if it needs one.
func (rd Renderer) SessionMounts(r *Rendering, process string, command []string) []keeper.Mount {
	own, replaceable := r.shells[process]
	if !replaceable {
		return nil
	}

	var needs shell.Needs
	needs.Add(containerOf(r.Starts[process].Exec, [][]string{command}, nil))
	if needs.ChooseForSession(own.choice) == own.choice {
		return nil
	}

	source := hostBash
	wrapper, visible := visiblePath(rd.unreservedShellScript(), r.Starts[process].Mounts)
	if visible && !rd.isolated() && !isNoExec(RunDir(rd.DataDir)) {
		source = wrapper
	}
	return []keeper.Mount{{Source: source, Target: own.target, ReadOnly: true, IfPossible: true}}
}

// visiblePath resolves the links in the path of a file on the host. It returns false if the file is missing, or if one
// of a process's mounts hides it.
func visiblePath(path string, mounts []keeper.Mount) (string, bool) {
	resolved, err := filepath.EvalSymlinks(path)
	if err != nil {
		return "", false
	}

	for _, m := range mounts {
		target, err := filepath.EvalSymlinks(m.Target)
		if err == nil && spec.Covers(target, resolved) {
			return "", false
		}
	}
	return resolved, true
}

// shellMount returns the index of the mount by which containerMounts has replaced sh, or -1.
func (rd Renderer) shellMount(mounts []keeper.Mount) int {
	return slices.IndexFunc(mounts, func(m keeper.Mount) bool {
		return m.IfPossible && (m.Source == hostBash || m.Source == rd.shellScript())
	})
}

func (rd Renderer) withShell(mounts []keeper.Mount, choice shell.Shell) []keeper.Mount {
	switch i := rd.shellMount(mounts); {
	case i < 0:
	case choice == shell.Dash:
		return slices.Delete(mounts, i, i+1)
	case choice == shell.UnreservedBash && !isNoExec(RunDir(rd.DataDir)):
		mounts[i].Source = rd.unreservedShellScript()
	}
	return mounts
}

// shellNeeds inspects the scripts of all of the member's containers.
func (rd Renderer) shellNeeds(r *Rendering) (needs shell.Needs) {
	files := scriptFiles(r.Files)
	add := func(x keeper.Exec, commands [][]string) {
		needs.Add(containerOf(x, append(commands, x.Argv), files))
	}

	for i, proc := range rd.Part.Template.Processes {
		if i == 0 && rd.Part.Newest != nil {
			proc.Backups = rd.Part.Newest.Backups()
		}
		if proc.Runtime() == spec.EmulatedImage {
			add(r.Starts[proc.Name].Exec, rd.otherCommands(proc, r.Facts[proc.Name]))
		}
	}
	for _, step := range r.Init {
		if step.Spec.Runtime() == spec.EmulatedImage {
			add(step.Exec, nil)
		}
	}
	return needs
}

// containerOf describes commands that run with the environment and the mounts of x.
func containerOf(x keeper.Exec, commands [][]string, files map[string]string) shell.Container {
	env := map[string]string{}
	for _, entry := range x.Env {
		name, value, _ := strings.Cut(entry, "=")
		env[name] = value
	}

	read := func(path string) (string, bool) { return readMounted(x, path) }
	return shell.Container{Commands: commands, Env: env, Files: files, Read: read}
}

// scriptFiles returns the contents of the member's files by path. It omits the long bash libraries of built-in Programs.
func scriptFiles(files []File) map[string]string {
	contents := map[string]string{}
	for _, file := range files {
		isLibrary := filepath.Dir(file.Name) == spec.ScriptDir &&
			slices.Contains([]string{"common.sh", "program.sh", "replication.sh"}, filepath.Base(file.Name))
		switch {
		case isLibrary:
		case file.From == "":
			contents[file.Name] = string(file.Content)
		default:
			if text, ok := readScript(os.Stat, os.OpenFile, file.From); ok {
				contents[file.Name] = text
			}
		}
	}
	return contents
}

// otherCommands returns the rendered commands of a process's probes, hooks, backups and replication.
func (rd Renderer) otherCommands(proc spec.Process, facts *template.Facts) (commands [][]string) {
	add := func(command []string) {
		words := make([]string, len(command))
		for i, source := range command {
			words[i] = renderLoosely(source, facts)
		}
		commands = append(commands, words)
	}

	probes := rd.Part.ProbesOf(proc)
	for _, kind := range slices.Sorted(maps.Keys(probes)) {
		add(probes[kind].Exec)
	}
	for _, name := range slices.Sorted(maps.Keys(proc.Hooks)) {
		add(proc.Hooks[name].Command)
	}
	for _, backup := range proc.Backups {
		add(backup.Command)
	}
	if r := proc.Replication; r != nil {
		for _, command := range [][]string{r.Rejoin, r.Follow, r.Detach, r.Promote, r.Status} {
			add(command)
		}
	}
	return commands
}

var templateMark = regexp.MustCompile(`\$\$\{|%%\{|[$%]\{[^}]*\}`)

// renderLoosely renders a template. Some variables exist only while a hook runs, so it falls back to placeholders.
func renderLoosely(source string, facts *template.Facts) string {
	if text, err := template.Render(source, facts); err == nil {
		return text
	}
	return templateMark.ReplaceAllStringFunc(source, func(mark string) string {
		switch mark[:2] {
		case "${":
			return "value"
		case "%{":
			return ""
		default:
			return mark[1:]
		}
	})
}

// readMounted reads a script at the path where a program sees it: in a volume, an artifact or a directory of the node.
func readMounted(x keeper.Exec, path string) (string, bool) {
	if !filepath.IsAbs(path) {
		path = filepath.Join("/", x.Dir, path)
	}

	var mount keeper.Mount
	for _, m := range x.Mounts {
		rel, err := filepath.Rel(m.Target, path)
		if err == nil && filepath.IsLocal(rel) && len(m.Target) >= len(mount.Target) {
			mount = m
		}
	}
	source := filepath.Join(mount.Source, strings.TrimPrefix(filepath.Clean(path), filepath.Clean(mount.Target)))
	if !x.Confined {
		return readScript(os.Stat, os.OpenFile, source)
	}

	// A member that is subject to its namespace's rules must not make supd read outside its mounts.
	base := cmp.Or(mount.Beneath, mount.Source)
	root, err := os.OpenRoot(base)
	if err != nil {
		return "", false
	}
	defer root.Close()
	return readScript(root.Stat, root.OpenFile, "."+strings.TrimPrefix(source, base))
}

// readScript reads a small regular file.
func readScript(stat func(string) (os.FileInfo, error), open func(string, int, os.FileMode) (*os.File, error), path string) (string, bool) {
	info, err := stat(path)
	if err != nil || !info.Mode().IsRegular() || info.Size() > shell.MaxText {
		return "", false
	}
	file, err := open(path, os.O_RDONLY|unix.O_NONBLOCK|unix.O_NOCTTY, 0)
	if err != nil {
		return "", false
	}
	defer file.Close()

	if opened, err := file.Stat(); err != nil || !os.SameFile(info, opened) {
		return "", false
	}
	text, err := io.ReadAll(io.LimitReader(file, info.Size()))
	return string(text), err == nil
}
