package spec

import (
	"slices"
	"strings"
)

// VolumesNamed returns the volumes that a program's definition refers to through a template, a SUP_VOLUME_ variable, the
// mount path, or one of its own mounts. A program that refers to none may use any of them.
func (t Template) VolumesNamed(e Exec, volumes []string) (named []string) {
	text := slices.Concat(e.Command, e.Args, []string{e.WorkingDir})
	for _, v := range e.Env {
		text = append(text, v.Value)
	}
	for _, name := range volumes {
		words := []string{"volume." + name, "SUP_VOLUME_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))}
		if path := t.VolumeMounts[name]; path != "" {
			words = append(words, path)
		}
		mentioned := slices.ContainsFunc(text, func(s string) bool {
			return slices.ContainsFunc(words, func(w string) bool { return strings.Contains(s, w) })
		})
		if mentioned || slices.ContainsFunc(e.Mounts, func(m Mount) bool { return m.Volume == name }) {
			named = append(named, name)
		}
	}
	return named
}

// VolumesWritten returns the volumes that a process may write to: those that it names, or all if it is the main process
// and names none. Read-only mounts are left out.
func (t Template) VolumesWritten(p Process, volumes []string) (written []string) {
	named := t.VolumesNamed(p.Exec, volumes)
	if len(named) == 0 && len(t.Processes) > 0 && p.Name == t.Processes[0].Name {
		named = volumes
	}
	for _, name := range named {
		if !slices.ContainsFunc(p.Mounts, func(m Mount) bool { return m.Volume == name && m.ReadOnly }) {
			written = append(written, name)
		}
	}
	return written
}
