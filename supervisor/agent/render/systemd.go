package render

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"supd/supervisor/agent/failure"
	"supd/supervisor/core/template"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// UnitOf returns how the keeper stops and restarts a process with systemd's defaults, or nil for any other process.
func (rd Renderer) UnitOf(r *Rendering, proc spec.Process) *keeper.Unit {
	t := rd.Part.Template
	if !t.SystemdDefaults {
		return nil
	}

	unit := &keeper.Unit{SignalAll: !proc.SignalMainOnly}
	if len(t.Processes) == 1 { // otherwise the other processes are still using the directories
		unit.Scratch = rd.disposableDirs(r)
	}
	for _, step := range r.Init {
		if proc.Name == t.Processes[0].Name && !step.Spec.Once {
			unit.Init = append(unit.Init, keeper.InitStep{Name: step.Spec.Name, Run: rd.InitRun(r, step)})
		}
	}
	return unit
}

// disposableDirs returns the member's temporary directories, except those with files or mount points that only supd can recreate.
func (rd Renderer) disposableDirs(r *Rendering) (dirs []string) {
	for _, s := range rd.Part.Template.Scratch {
		dirs = append(dirs, rd.Scratch(s.Name))
	}
	if wantsTmp(rd.Part.Template) {
		for _, t := range privateTmp {
			dirs = append(dirs, filepath.Join(rd.TmpDir(), t.name))
		}
	}

	mounts := slices.Concat(r.Views()...)
	return slices.DeleteFunc(dirs, func(dir string) bool {
		return slices.ContainsFunc(r.Files, func(f File) bool { return f.Base == dir }) ||
			slices.ContainsFunc(mounts, func(m keeper.Mount) bool { return m.Beneath == dir || (m.Source == dir && m.ReadOnly) })
	})
}

// localeSetting matches the lines that systemd passes on from a locale file. LC_ALL is not one of them.
var localeSetting = regexp.MustCompile(`(?m)^\s*(LANG|LANGUAGE|LC_[A-Z]{4,})=["']?([\w.:@-]+)`)

// unitVars adds the host's locale to the default variables. It removes HOSTNAME, which some programs prefer to the real name.
func unitVars(base []template.Var) ([]template.Var, error) {
	base = slices.DeleteFunc(base, func(v template.Var) bool { return v.Name == "HOSTNAME" })

	var locale []template.Var
	for _, path := range []string{"/etc/locale.conf", "/etc/default/locale"} {
		text, err := os.ReadFile(path)
		if err != nil && !IsMissing(path) {
			return nil, failure.Newf(spec.ReasonFileFailed, "cannot read the host's locale: %v", err)
		}
		for _, match := range localeSetting.FindAllStringSubmatch(string(text), -1) {
			locale = append(locale, template.Var{Name: match[1], Value: match[2]})
		}
		if len(locale) > 0 {
			return append(base, xslices.LastOfEach(locale, func(v template.Var) string { return v.Name })...), nil
		}
	}
	return append(base, template.Var{Name: "LANG", Value: "C.UTF-8"}), nil
}

// mayCoverOldPaths reports whether the host may show the member's volumes at their mount paths, as it does after an import.
// For a few seconds after a restore, those paths show the previous directories.
func (rd Renderer) mayCoverOldPaths() bool { return rd.Part.Template.SystemdDefaults }
