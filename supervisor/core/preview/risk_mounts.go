package preview

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// A volume can stay in the definition while a process finds another directory in its place: after a change of a mount's path or
// subPath, or of a server's data directory. The process would then create a new, empty database.

// changedDirectories returns a risk for each process that would no longer find its data in a volume that the set keeps.
func (c relayout) changedDirectories() (risks []api.Risk) {
	if c.from.definition == nil {
		return nil
	}
	for i := range c.from.template.Processes {
		next := successorOf(c.from.template.Processes, c.to.template.Processes, i)
		if len(c.data[spec.ImageDataVolume]) > 0 {
			risks = append(risks, c.hiddenImageData(i, next)...)
		}
		if next >= 0 {
			risks = append(risks, c.changedDirectoriesOf(i, next)...)
		}
	}
	return risks
}

// successorOf returns the index in after of the process that continues before[i], or -1.
func successorOf(before, after []spec.Process, i int) int {
	named := func(name string) func(spec.Process) bool { return func(p spec.Process) bool { return p.Name == name } }
	next := slices.IndexFunc(after, named(before[i].Name))
	isRenamedMain := next < 0 && i == 0 && !slices.ContainsFunc(before, named(after[0].Name))
	if isRenamedMain {
		return 0
	}
	return next
}

func (c relayout) changedDirectoriesOf(i, next int) (risks []api.Risk) {
	old, now := c.from.template.Processes[i], c.to.template.Processes[next]

	// A server's settings show where its data is, so its mounts may change as long as that directory stays the same.
	was, wasKnown := builtin.DataDirectory(c.from.definition, i)
	is, isKnown := builtin.DataDirectory(c.to.definition, next)
	hasData := c.keepsData(was.Volume) || (was.HostPath != "" && c.hasRun())
	isDecided := wasKnown && isKnown && hasData
	if isDecided && !sameDirectory(was, is) {
		risks = append(risks, c.risk(api.RiskDataHidden,
			fmt.Sprintf("process %s has its database in %s, but would use %s instead", old.Name, describeDirectory(was), c.describeAfter(is)),
			"Keep the data directory at "+was.MountPath+", and the mount that provides it"))
	} else if isDecided {
		risks = append(risks, c.mountsInDatabase(was, is, old, now)...)
	}

	for _, mount := range mountsOf(c.from.template, old) {
		holdsDatabase := isDecided && mount.Volume == was.Volume && spec.Covers(subdirectoryOf(mount), subdirectoryOf(was))
		isWritten := c.keepsData(mount.Volume) && !mount.ReadOnly && !mount.IsImageData(old.Name)
		if holdsDatabase || !isWritten {
			continue
		}
		if instead := c.replacementOf(mount, now); instead != "" {
			risks = append(risks, c.risk(api.RiskDataHidden,
				fmt.Sprintf("process %s has %s at %s, but would find %s there", old.Name, describeDirectory(mount), mount.MountPath, instead),
				"Keep that mount, and add any other at a new path"))
		}
	}
	return risks
}

// mountsInDatabase covers a new mount inside a server's data directory, which is at was before the change and at is afterward. A new
// volume is empty, so it hides the database's files at that path, such as pg_wal.
func (c relayout) mountsInDatabase(was, is spec.Mount, old, now spec.Process) (risks []api.Risk) {
	inside := func(dir spec.Mount, t *spec.Template, p spec.Process) map[string]spec.Mount {
		mounts := map[string]spec.Mount{}
		for _, m := range mountsOf(t, p) {
			below := builtin.PathInData(dir, m.MountPath)
			if below != "" && (m.HostPath != "" || definesVolume(c.to.definition, m.Volume)) {
				mounts[below] = m
			}
		}
		return mounts
	}

	before, after := inside(was, c.from.template, old), inside(is, c.to.template, now)
	for _, below := range slices.Sorted(maps.Keys(after)) {
		if _, existed := before[below]; !existed {
			risks = append(risks, c.risk(api.RiskDataHidden,
				fmt.Sprintf("the new mount at %s is inside the database of process %s, and would hide the files that it has there", after[below].MountPath, old.Name),
				"Mount it outside the data directory, and move the files with the database's own commands"))
		}
	}
	return risks
}

// hasRun reports whether a member of the set has been started.
func (c relayout) hasRun() bool {
	return slices.ContainsFunc(c.before.SetMembers(c.set.Meta.Namespace, c.set.Meta.Name), func(m *state.Member) bool { return m.Epoch != 0 })
}

// keepsData reports whether a volume has data and stays in the definition. droppedVolumes covers the others.
func (c relayout) keepsData(volume string) bool {
	return len(c.data[volume]) > 0 && definesVolume(c.from.definition, volume) && definesVolume(c.to.definition, volume)
}

// replacementOf describes what a process would find at the path of an earlier mount. It returns "" if that is the same directory,
// and also if the mount has only moved, because supd cannot tell whether the program's settings have followed it.
func (c relayout) replacementOf(old spec.Mount, now spec.Process) string {
	if found, isMounted := directoryAt(mountsOf(c.to.template, now), old.MountPath); isMounted {
		if sameDirectory(old, found) {
			return ""
		}
		return c.describeAfter(found)
	}

	usesVolume := func(p spec.Process) bool {
		return c.to.template.VolumeMounts[old.Volume] != "" || len(c.to.template.VolumesNamed(p.Exec, []string{old.Volume})) > 0
	}
	if now.IsContainer() && !slices.ContainsFunc(c.to.template.Processes, usesVolume) {
		return "no volume"
	}
	return ""
}

// mountsOf lists the mounts that a process of a template has, sorted by their paths.
func mountsOf(t *spec.Template, p spec.Process) []spec.Mount {
	mounts := slices.Clone(p.Mounts)
	for volume, at := range t.VolumeMounts {
		mounts = append(mounts, spec.Mount{Volume: volume, MountPath: at})
	}
	for _, scratch := range t.Scratch {
		if scratch.MountPath != "" {
			mounts = append(mounts, spec.Mount{Volume: scratch.Name, MountPath: scratch.MountPath})
		}
	}
	slices.SortStableFunc(mounts, func(a, b spec.Mount) int { return strings.Compare(a.MountPath, b.MountPath) })
	return mounts
}

// directoryAt returns the directory that sorted mounts show at a path, as a mount of its own.
func directoryAt(mounts []spec.Mount, at string) (spec.Mount, bool) {
	for _, mount := range slices.Backward(mounts) { // the innermost mount comes last
		if spec.Covers(mount.MountPath, at) {
			below := strings.TrimPrefix(path.Clean(at), path.Clean(mount.MountPath))
			return spec.Mount{Volume: mount.Volume, MountPath: at, SubPath: path.Join(subdirectoryOf(mount), below), HostPath: mount.HostPath}, true
		}
	}
	return spec.Mount{}, false
}

func subdirectoryOf(m spec.Mount) string { return path.Join("/", cmp.Or(m.SubPath, m.SubPathExpr)) }

func sameDirectory(a, b spec.Mount) bool {
	if a.HostPath != "" && b.HostPath != "" { // the name of such a mount means nothing
		return describeDirectory(a) == describeDirectory(b)
	}
	return a.Volume == b.Volume && a.HostPath == b.HostPath && subdirectoryOf(a) == subdirectoryOf(b)
}

func describeDirectory(m spec.Mount) string {
	if m.HostPath != "" {
		return "the node's directory " + path.Join(m.HostPath, subdirectoryOf(m))
	}
	if below := subdirectoryOf(m)[1:]; below != "" {
		return "the directory " + below + " of volume " + m.Volume
	}
	return "volume " + m.Volume
}

func (c relayout) describeAfter(m spec.Mount) string {
	if m.HostPath == "" && !definesVolume(c.to.definition, m.Volume) {
		return "a directory outside the volumes"
	}
	return describeDirectory(m)
}

// hiddenImageData covers the directories that supd has put into spec.ImageDataVolume. Each belongs to one process, so it is also
// hidden by a new name of that process, and by a new mount below it.
func (c relayout) hiddenImageData(i, next int) (risks []api.Risk) {
	old := c.from.template.Processes[i]
	var stored, added []string
	if next >= 0 {
		now := c.to.template.Processes[next]
		stored = ImageDataOf(c.to.template, old.Name)
		added = xslices.Filter(c.to.template.MountPaths(now.Exec), func(at string) bool { return !slices.Contains(c.from.template.MountPaths(old.Exec), at) })
	}

	for _, dir := range ImageDataOf(c.from.template, old.Name) {
		isCovered := slices.ContainsFunc(added, func(at string) bool { return spec.Covers(dir, at) })
		if isCovered || !slices.Contains(stored, dir) {
			risks = append(risks, c.risk(api.RiskDataHidden,
				fmt.Sprintf("process %s keeps %s in the volume %s, and would no longer see all of that data", old.Name, dir, spec.ImageDataVolume),
				"Keep the process's name and mounts, or save the data first with supctl cp"))
		}
	}
	return risks
}

// ImageDataOf returns the directories of a template's process that are in spec.ImageDataVolume. t may be nil.
func ImageDataOf(t *spec.Template, process string) (dirs []string) {
	if t == nil {
		return nil
	}
	p, _ := xslices.Find(t.Processes, func(p spec.Process) bool { return p.Name == process })
	for _, m := range p.Mounts {
		if m.IsImageData(process) {
			dirs = append(dirs, m.MountPath)
		}
	}
	return dirs
}
