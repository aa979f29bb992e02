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
	x.Seccomp = p.Seccomp == spec.SeccompDefault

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
	if rd.hasTLSDir() {
		own = append(own, rd.TLSDir())
	}
	return own
}

// TmpDir holds the member's private /tmp. Only root may enter it; the member reaches its contents through mounts.
func (rd Renderer) TmpDir() string { return filepath.Join(rd.Dir(), "private") }

// needsRoot returns a Failure if the template needs root and the daemon is not root.
func (rd Renderer) needsRoot() error {
	if rd.Privileged {
		return nil
	}

	needsCgroup := func(limits *spec.Limits) bool { return LimitsOf(limits) != nil && !rd.OptionalLimits }
	if why := rd.Part.Template.WhyNeedsRoot(needsCgroup); why != "" {
		return failure.Newf(spec.ReasonNeedsRoot, "%s", why)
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
