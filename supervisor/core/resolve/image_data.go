package resolve

import (
	"fmt"
	"slices"

	"supd/supervisor/core/policy"
	"supd/supervisor/core/preview"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// An image declares the directories of its data as VOLUME. In a set with volumes, those that no mount covers are stored in
// spec.ImageDataVolume. Refusing them would reject correct manifests, because images also declare their log directories.

// uncoveredDirs returns the outermost of dirs that are in none of the mounts.
func uncoveredDirs(dirs, mounts []string) (out []string) {
	for _, dir := range slices.Sorted(slices.Values(dirs)) {
		if !slices.ContainsFunc(slices.Concat(mounts, out), func(mount string) bool { return spec.Covers(mount, dir) }) {
			out = append(out, dir)
		}
	}
	return out
}

// declaredDirs returns the VOLUME directories of the process at index. A built-in Program guards its data by itself.
func declaredDirs(s *spec.StatefulSetSpec, index int, pulled spec.Pulled) []string {
	image := spec.Template{Images: pulled.Images}.Image(s.Processes[index].Image)
	if image == nil || (index == 0 && pulled.Main != nil) {
		return nil
	}
	return xslices.Filter(image.Config.Volumes, func(dir string) bool {
		return spec.CanMountOn(dir) && dir != "/tmp" && !policy.Below(dir, "/dev", "/proc", "/sys", "/run", "/var/run")
	})
}

// dataPaths returns spec.Pulled.DataPaths. A directory stays in the volume even if a later image no longer declares it.
func (im Images) dataPaths(s *spec.StatefulSetSpec, pulled spec.Pulled) map[string][]string {
	if len(s.Volumes) == 0 {
		return nil
	}
	_, earlier := im.earlier()

	paths := map[string][]string{}
	for i, p := range s.Processes {
		mounts := s.MountPaths(p.Exec)
		stored := preview.ImageDataOf(earlier, p.Name)
		dirs := xslices.Filter(stored, func(dir string) bool { return len(uncoveredDirs([]string{dir}, mounts)) > 0 })
		declared := declaredDirs(s, i, pulled)
		if runsSameImage(earlier, p) {
			// Release 0.4.0 left these in the layer. An unchanged definition must not restart the members without that data.
			declared = xslices.Filter(declared, func(dir string) bool { return !policy.Below(dir, "/tmp") })
		}
		dirs = append(dirs, uncoveredDirs(declared, slices.Concat(mounts, dirs))...)
		if len(dirs) > 0 && p.IsContainer() {
			paths[p.Name] = slices.Sorted(slices.Values(dirs))
		}
	}
	return paths
}

// runsSameImage reports whether a template has the process with the same digest. t may be nil.
func runsSameImage(t *spec.Template, p spec.Process) bool {
	return t != nil && slices.ContainsFunc(t.Processes, func(old spec.Process) bool { return old.Name == p.Name && old.ImageDigest == p.ImageDigest })
}

// addImageDataVolume adds the volume to the definition, if it is needed or the stored set has it.
func (im Images) addImageDataVolume(needed bool) {
	isImageData := func(v spec.VolumeSpec) bool { return v.Name == spec.ImageDataVolume }
	hadIt := im.old != nil && slices.ContainsFunc(im.old.Spec.Volumes, isImageData)
	if (needed || hadIt) && !slices.ContainsFunc(im.set.Spec.Volumes, isImageData) {
		im.set.Spec.Volumes = append(slices.Clip(im.set.Spec.Volumes), spec.VolumeSpec{Name: spec.ImageDataVolume})
		spec.Default(im.set)
	}
}

// dataWarnings says where the data in each VOLUME directory goes, unless the definition has decided that.
func (im Images) dataWarnings(pulled spec.Pulled) (warnings []spec.Problem) {
	s := &im.set.Spec
	_, earlier := im.earlier()
	for i, p := range s.Processes {
		warn := func(format, dir string) {
			warnings = append(warnings, spec.Problem{Path: fmt.Sprintf("spec.processes[%d].image", i), Warning: true, Message: fmt.Sprintf(format, p.Image, dir)})
		}

		for _, dir := range pulled.DataPaths[p.Name] {
			if !slices.Contains(preview.ImageDataOf(earlier, p.Name), dir) {
				warn("image %s keeps data in %s, where the definition mounts no volume. supd stores that directory in the volume "+spec.ImageDataVolume+
					", unless it is a symbolic link into another mount", dir)
			}
		}
		if len(s.Volumes) == 0 && !builtin.IsDisposable(p.Exec) && !builtin.LacksVolume(s, i) {
			for _, dir := range uncoveredDirs(declaredDirs(s, i, pulled), s.MountPaths(p.Exec)) {
				warn("image %s keeps data in %s, but the set has no volumes, so each start of a member begins without that data", dir)
			}
		}
	}
	return warnings
}
