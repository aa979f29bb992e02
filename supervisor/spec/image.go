package spec

import (
	"fmt"
	"slices"
	"strings"
)

// Runtime is the way in which a node runs a process or init step.
type Runtime int

const (
	// Native runs a command of the node as the definition describes it.
	Native Runtime = iota
	// EmulatedImage also runs a command of the node, but imitates the container of an image. A Program may supply the
	// command and other fields, and the node adds what manifests expect of any container.
	EmulatedImage
	// PulledImage runs a command of the image, which is the program's root file system.
	PulledImage
)

// Runtime returns how e runs. It is derived and not stored, so it is not part of a revision's hash.
func (e Exec) Runtime() Runtime {
	switch {
	case e.Image == "":
		return Native
	case e.ImageDigest != "":
		return PulledImage
	}
	return EmulatedImage
}

// IsContainer reports whether e follows the conventions of a container, for example for its secrets and its output.
// These do not depend on how the node provides the image.
func (e Exec) IsContainer() bool { return e.Runtime() != Native }

// Repository returns an image's name without its tag and digest.
func Repository(image string) string {
	name, _, _ := strings.Cut(image, "@")
	if i := strings.LastIndexByte(name, ':'); i > strings.LastIndexByte(name, '/') {
		return name[:i]
	}
	return name
}

// SplitRegistry divides a repository into its registry, which may be "", and its path there.
func SplitRegistry(repository string) (registry, path string) {
	first, rest, ok := strings.Cut(repository, "/")
	if ok && (strings.ContainsAny(first, ".:") || first == "localhost") {
		return first, rest
	}
	return "", repository
}

// ProgramNames lists the Program names that match an image, best match first: the full name, then the name without
// digest, without registry, without tag, and without all three.
func ProgramNames(image string) []string {
	tagged, _, _ := strings.Cut(image, "@")
	repository := Repository(image)
	_, short := SplitRegistry(repository)
	short = strings.TrimPrefix(short, "library/")
	var names []string
	for _, name := range []string{image, tagged, short + tagged[len(repository):], repository, short} {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// ByImage turns a lookup of Programs by name into the lookup by image that Resolve needs.
func ByImage(named func(name string) *ProgramSpec) func(image string) *ProgramSpec {
	return func(image string) *ProgramSpec {
		for _, name := range ProgramNames(image) {
			if p := named(name); p != nil {
				return p
			}
		}
		return nil
	}
}

// ImageUse is a process or init step that names an image.
type ImageUse struct {
	// Path is the path of its image field.
	Path string
	Exec
}

// Images lists the processes, and then the init steps, that name an image.
func (s *StatefulSetSpec) Images() []ImageUse {
	var all []ImageUse
	for i, p := range s.Processes {
		all = append(all, ImageUse{indexed("spec.processes", i) + ".image", p.Exec})
	}
	for i, step := range s.Init {
		all = append(all, ImageUse{indexed("spec.init", i) + ".image", step.Exec})
	}
	return slices.DeleteFunc(all, func(u ImageUse) bool { return !u.IsContainer() })
}

// ProgramElsewhere warns that the Program for an image is in a different namespace from the set.
func ProgramElsewhere(use ImageUse, is, wanted string) Problem {
	return Problem{Path: use.Path, Warning: true, Message: fmt.Sprintf(
		"the Program for %q is in namespace %s and applies only to sets in that namespace. "+
			"To use it for this set, apply the Program in namespace %s", use.Image, is, wanted)}
}
