package spec

import (
	"path"
	"slices"
	"strings"

	"supd/supervisor/sys/xslices"
)

// Pulled is what ResolvePulled needs to know about the images of a set that runs them.
type Pulled struct {
	// Images has an entry for each image that the definition names.
	Images []Image
	// Main is the Program that replaces the entry point of the main process, or nil.
	Main *ProgramSpec
	// DataPaths has, by process, the directories that are stored in ImageDataVolume.
	DataPaths map[string][]string
}

// ResolvePulled is Resolve for a definition whose images have digests. Each image supplies the fields that a Program would.
func ResolvePulled(set StatefulSetSpec, pulled Pulled) (Template, []Problem) {
	set = set.Clone()
	images := Template{Images: pulled.Images}
	for i := range set.Processes {
		p := &set.Processes[i]
		for _, dir := range pulled.DataPaths[p.Name] {
			p.Mounts = append(p.Mounts, Mount{Volume: ImageDataVolume, SubPath: path.Join(p.Name, dir), MountPath: dir})
		}
	}

	r := resolver{set: &set, pulled: func(at string, e *Exec) *ProgramSpec {
		if at == "spec.processes[0]" && pulled.Main != nil {
			return pulled.Main
		}
		return images.Image(e.Image).Config.program(e)
	}}
	t, problems := r.resolve("")
	t.Images = pulled.Images
	return t, problems
}

// program returns the image's defaults for one process or init step.
func (c ImageConfig) program(e *Exec) *ProgramSpec {
	p := &ProgramSpec{Command: xslices.Map(c.Entrypoint, EscapeTemplate), Args: xslices.Map(c.Cmd, EscapeTemplate)}
	if len(p.Command) == 0 && len(e.Command) == 0 { // the arguments are the whole command
		p.Command, p.Args = p.Args, nil
		if len(e.Args) > 0 {
			p.Command, e.Args = e.Args, nil
		}
	}

	p.User, p.Group, _ = strings.Cut(c.User, ":")
	if c.WorkingDir != "" {
		p.WorkingDir = EscapeTemplate(path.Join("/", c.WorkingDir))
	}
	p.Stop.Signal = c.StopSignal
	return p
}

// CanMountOn reports whether a path is allowed as a mount point.
func CanMountOn(p string) bool { return checkTarget(p) == nil }

// IsImageData reports whether supd has added a mount for a directory that the image of a process declares as VOLUME.
func (m Mount) IsImageData(process string) bool {
	return m.Volume == ImageDataVolume && m.SubPath == path.Join(process, m.MountPath)
}

// MountPaths lists the mount points that a process or init step of the definition has.
func (s *StatefulSetSpec) MountPaths(e Exec) []string {
	t := Template{Scratch: s.Scratch}
	setFields["volumeMounts"].save(&t, s)
	return mountPaths(t, e)
}

// MountPaths lists the mount points that a process or init step of the template has.
func (t Template) MountPaths(e Exec) []string { return mountPaths(t, e) }

// IsMounted reports whether a process or init step of the template sees a path through one of its mounts.
func (t Template) IsMounted(e Exec, p string) bool {
	return slices.ContainsFunc(mountPaths(t, e), func(dir string) bool { return Covers(dir, p) })
}
