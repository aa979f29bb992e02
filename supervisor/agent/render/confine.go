package render

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"supd/supervisor/agent/failure"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
	"supd/volumes"
)

// privateTmp lists the directories that a private /tmp replaces.
var privateTmp = []struct{ name, target string }{{"tmp", "/tmp"}, {"var-tmp", "/var/tmp"}}

// confine applies a program's privileges to x.
func (rd Renderer) confine(x *keeper.Exec, p spec.Privileges, dirs map[string]volumes.Dir) {
	x.NoNewPrivs = p.NoNewPrivs == nil || *p.NoNewPrivs
	x.Capabilities, x.SetCapabilities = p.CapabilityList()
	x.ReadOnlyPaths = p.ReadOnly

	hidden := slices.Clone(p.ReadOnly)
	if p.PrivateTmp {
		for _, t := range privateTmp {
			x.Mounts = append(x.Mounts, keeper.Mount{Source: filepath.Join(rd.TmpDir(), t.name), Target: t.target})
			hidden = append(hidden, t.target)
		}
	}
	if len(hidden) == 0 || x.Isolated { // isolationMounts shows its directories
		return
	}

	// Programs also access the member's directories by their host paths.
	for _, dir := range rd.ownDirs(dirs) {
		for _, path := range hidden {
			if rel, err := filepath.Rel(path, dir); err == nil && rel != "." && filepath.IsLocal(rel) {
				x.Mounts = append(x.Mounts, keeper.Mount{Source: dir, Target: dir})
				break
			}
		}
	}
}

// ownDirs returns the host's paths of the member's volumes, scratch directories and TLS directory.
func (rd Renderer) ownDirs(dirs map[string]volumes.Dir) []string {
	own := make([]string, 0, len(dirs))
	for _, name := range slices.Sorted(maps.Keys(dirs)) {
		if rd.Paths[name] == nil { // otherwise planPaths mounts it
			own = append(own, dirs[name].Data)
		}
	}
	for _, s := range rd.Part.Template.Scratch {
		own = append(own, rd.Scratch(s.Name))
		if s.Name == spec.ProgramScratch && !IsMissing(rd.KeptDir()) {
			own = append(own, rd.KeptDir())
		}
	}
	if rd.Part.Template.TLS != spec.TLSOff && !IsMissing(rd.TLSDir()) { // a session on a stopped member may not have it
		own = append(own, rd.TLSDir())
	}
	return own
}

// TmpDir holds the member's private /tmp. Only root may enter it; the member reaches its contents through mounts.
func (rd Renderer) TmpDir() string { return filepath.Join(rd.Dir(), "private") }

// programNeedsRoot returns a Failure that names the first setting of a process or init step that requires root, or nil.
func (rd Renderer) programNeedsRoot(what string, mounts []spec.Mount, limits *spec.Limits, p spec.Privileges) error {
	switch {
	case len(mounts) > 0:
		return failure.Newf(spec.ReasonNeedsRoot, "%s uses mounts, so supd must run as root", what)
	case LimitsOf(limits) != nil && !rd.OptionalLimits:
		return failure.Newf(spec.ReasonNeedsRoot, "%s uses a CPU, memory, PID or I/O limit, so supd must run as root", what)
	case len(p.ReadOnly) > 0:
		return failure.Newf(spec.ReasonNeedsRoot, "%s uses readOnlyPaths, so supd must run as root", what)
	case len(p.Capabilities) > 0:
		return failure.Newf(spec.ReasonNeedsRoot, "%s uses capabilities, so supd must run as root", what)
	case p.PrivateTmp:
		return failure.Newf(spec.ReasonNeedsRoot, "%s uses a private /tmp, so supd must run as root", what)
	}
	return nil
}

// needsRoot returns a Failure if the template needs root and the daemon is not root.
func (rd Renderer) needsRoot() error {
	if rd.Privileged {
		return nil
	}

	t := rd.Part.Template
	if t.PullsImages() {
		return failure.Newf(spec.ReasonNeedsRoot, "running an image requires root. Set images to Host, or run supd as root")
	}
	if t.Pool {
		return failure.Newf(spec.ReasonNeedsRoot, "an address from the pool needs a network namespace, which only root can create. "+
			"Set network.mode to Node, or run supd as root")
	}
	if t.Isolated {
		return failure.Newf(spec.ReasonNeedsRoot, "the set uses isolation: Private, which requires root. Remove that setting, or run supd as root")
	}

	for _, name := range slices.Sorted(maps.Keys(t.VolumeMounts)) {
		if t.VolumeMounts[name] != "" {
			return failure.Newf(spec.ReasonNeedsRoot,
				"mounting volume %s at %s requires root. Use ${volume.%s} instead of a mount path, or run supd as root",
				name, t.VolumeMounts[name], name)
		}
	}
	for _, s := range t.Scratch {
		if s.MountPath != "" {
			return failure.Newf(spec.ReasonNeedsRoot, "mounting scratch directory %s at %s requires supd to run as root", s.Name, s.MountPath)
		}
	}

	for _, s := range t.Init {
		if err := rd.programNeedsRoot("init step "+s.Name, s.Mounts, s.Limits, s.Privileges); err != nil {
			return err
		}
	}
	for _, proc := range t.Processes {
		if err := rd.programNeedsRoot("process "+proc.Name, proc.Mounts, proc.Limits, proc.Privileges); err != nil {
			return err
		}
	}
	return nil
}

// MakeTmp creates the member's private /tmp, if any of its programs uses one.
func (rd Renderer) MakeTmp() error {
	if !wantsTmp(rd.Part.Template) {
		return nil
	}
	err := os.Mkdir(rd.TmpDir(), 0o700)
	for _, t := range privateTmp {
		path := filepath.Join(rd.TmpDir(), t.name)
		if err == nil {
			err = os.Mkdir(path, 0o777)
		}
		if err == nil {
			err = os.Chmod(path, 0o777|os.ModeSticky) // regardless of the daemon's umask
		}
	}
	if err != nil {
		return fmt.Errorf("cannot create the private /tmp: %w", err)
	}
	return nil
}

func wantsTmp(t *spec.Template) bool {
	return slices.ContainsFunc(t.Init, func(s spec.InitStep) bool { return s.PrivateTmp }) ||
		slices.ContainsFunc(t.Processes, func(p spec.Process) bool { return p.PrivateTmp })
}
