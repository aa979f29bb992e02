package spec

import (
	"fmt"
	"maps"
	"slices"
)

// WhyNeedsRoot names the first setting that works only if supd runs as root, or returns "". Whether limits do depends on
// the node, so needsCgroup decides that.
func (t *Template) WhyNeedsRoot(needsCgroup func(*Limits) bool) string {
	switch {
	case t.PullsImages():
		return "running an image requires root. Set images to Host, or run supd as root"
	case t.Pool:
		return "an address from the pool needs a network namespace, which only root can create. Set network.mode to Node, or run supd as root"
	case t.Isolated:
		return "the set uses isolation: Private, which requires root. Remove that setting, or run supd as root"
	}

	for _, name := range slices.Sorted(maps.Keys(t.VolumeMounts)) {
		if path := t.VolumeMounts[name]; path != "" {
			return fmt.Sprintf("mounting volume %s at %s requires root. Use ${volume.%[1]s} instead of a mount path, or run supd as root", name, path)
		}
	}
	for _, s := range t.Scratch {
		if s.MountPath != "" {
			return fmt.Sprintf("mounting scratch directory %s at %s requires supd to run as root", s.Name, s.MountPath)
		}
	}

	for _, s := range t.Init {
		if setting := settingForRoot(s.Mounts, s.Privileges, needsCgroup(s.Limits)); setting != "" {
			return "init step " + s.Name + " uses " + setting + ", so supd must run as root"
		}
	}
	for _, p := range t.Processes {
		if setting := settingForRoot(p.Mounts, p.Privileges, needsCgroup(p.Limits)); setting != "" {
			return "process " + p.Name + " uses " + setting + ", so supd must run as root"
		}
	}
	return ""
}

func settingForRoot(mounts []Mount, p Privileges, needsCgroup bool) string {
	switch {
	case len(mounts) > 0:
		return "mounts"
	case needsCgroup:
		return "a CPU, memory, PID or I/O limit"
	case len(p.ReadOnly) > 0:
		return "readOnlyPaths"
	case len(p.Capabilities) > 0:
		return "capabilities"
	case p.PrivateTmp:
		return "a private /tmp"
	}
	return ""
}
