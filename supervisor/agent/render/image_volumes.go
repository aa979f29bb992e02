package render

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"

	continuity "github.com/containerd/continuity/fs"

	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// This file holds what only a node can decide about the directories that an image declares as VOLUME, because it depends
// on the image's files.

// resolve returns a path without the image's symbolic links. The path need not exist.
func (im imageFS) resolve(path string) string {
	resolved, err := continuity.RootPath(im.root(), path)
	if err != nil {
		return path // the keeper reports the error if it matters
	}
	return filepath.Join("/", strings.TrimPrefix(resolved, im.root()))
}

// mountsOf returns the mounts that the definition gives to all programs, followed by those of e.
func (rd Renderer) mountsOf(e spec.Exec) (mounts []spec.Mount) {
	t := rd.Part.Template
	for _, name := range slices.Sorted(maps.Keys(t.VolumeMounts)) {
		mounts = append(mounts, spec.Mount{Volume: name, MountPath: t.VolumeMounts[name]})
	}
	for _, s := range t.Scratch {
		mounts = append(mounts, spec.Mount{Volume: s.Name, MountPath: s.MountPath})
	}
	return xslices.Filter(append(mounts, e.Mounts...), func(m spec.Mount) bool { return m.MountPath != "" })
}

// withoutAliases returns the mounts of e, except those of spec.ImageDataVolume that a symbolic link in the image puts inside
// another mount. They would hide the data that is there.
func (rd Renderer) withoutAliases(e spec.Exec) []spec.Mount {
	if e.Runtime() != spec.PulledImage {
		return e.Mounts
	}
	image, all := rd.imageOf(e), rd.mountsOf(e)
	isAutomatic := func(m spec.Mount) bool {
		return slices.ContainsFunc(rd.Part.Template.Processes, func(p spec.Process) bool { return m.IsImageData(p.Name) })
	}

	return xslices.Filter(e.Mounts, func(m spec.Mount) bool {
		if !isAutomatic(m) {
			return true
		}
		dir := image.resolve(m.MountPath)
		return !slices.ContainsFunc(all, func(other spec.Mount) bool {
			outer := image.resolve(other.MountPath)
			wins := !isAutomatic(other) || (outer == other.MountPath && dir != m.MountPath)
			return wins && spec.Covers(outer, dir) && !spec.Covers(other.MountPath, m.MountPath)
		})
	})
}

// DeclaredSubPaths returns, in the form of mounts, the VOLUME directories of e's image that are below one of its writable
// mounts. An entry point expects them to exist, because a container runtime creates them.
func (rd Renderer) DeclaredSubPaths(e spec.Exec) (parts []spec.Mount) {
	declared := rd.Part.Template.Image(e.Image)
	if declared == nil || builtin.Of(e) != nil {
		return nil
	}

	image, mounts := rd.imageOf(e), rd.mountsOf(e)
	for _, dir := range declared.Config.Volumes {
		var inner spec.Mount
		var rest string
		for _, m := range mounts {
			rel, err := filepath.Rel(image.resolve(m.MountPath), image.resolve(dir))
			if spec.Covers(m.MountPath, dir) { // the mount hides the image's links below it
				rel, err = filepath.Rel(m.MountPath, dir)
			}
			if err == nil && filepath.IsLocal(rel) && (rest == "" || rel == "." || len(rel) < len(rest)) {
				inner, rest = m, rel
			}
		}
		if rest != "" && rest != "." && !inner.ReadOnly && inner.HostPath == "" {
			parts = append(parts, spec.Mount{Volume: inner.Volume, SubPath: filepath.Join(inner.SubPath, rest), MountPath: dir})
		}
	}
	return parts
}

// layerVolumes returns the VOLUME directories of e's image that no mount covers, so that their files go to the layer.
func (rd Renderer) layerVolumes(e spec.Exec) []string {
	declared := rd.Part.Template.Image(e.Image)
	if declared == nil {
		return nil
	}
	return xslices.Filter(declared.Config.Volumes, func(dir string) bool {
		isKernels := slices.ContainsFunc([]string{"/dev", "/proc", "/sys"}, func(top string) bool { return spec.Covers(top, dir) })
		return !isKernels && !rd.Part.Template.IsMounted(e, dir)
	})
}
