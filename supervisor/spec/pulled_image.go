package spec

import (
	"cmp"
	"slices"
	"strings"
)

// The values of StatefulSetSpec.ImageMode.
const (
	// ImagesHost emulates each image with the programs of the node.
	ImagesHost = "Host"
	// ImagesPull runs each process inside its image.
	ImagesPull = "Pull"
)

// AnnotationImages sets StatefulSetSpec.ImageMode in a Kubernetes manifest.
const AnnotationImages = "supd/images"

// NamedImageMode returns the image mode that a definition specifies, by its field or its annotation, or "".
func (s *StatefulSet) NamedImageMode() string {
	mode := cmp.Or(s.Spec.ImageMode, s.Metadata.Annotations[AnnotationImages])
	respell(&mode, imageModes...)
	return mode
}

// ImageCopies is how many nodes hold a loaded image, or the image of a member that can start on any node.
const ImageCopies = 2

// RegistryKey is the key of a secret that holds credentials for registries, in the format of Docker's config.json.
const RegistryKey = ".dockerconfigjson"

// ImageDataVolume is the volume that holds the directories which an image declares as VOLUME, if no mount covers them.
const ImageDataVolume = "image-data"

// FormatImage is the Artifact.Format of an image. It is not valid in a definition.
const FormatImage = "image"

// MaxPullSecrets bounds StatefulSetSpec.ImagePullSecrets.
const MaxPullSecrets = 16

// Image is an image name that is pinned to a digest.
type Image struct {
	// Name is the reference as a definition has it, such as mysql:5.7.
	Name string `json:"name"`
	// Digest identifies the image's index, or its manifest if it has no index.
	Digest string `json:"digest"`
	// Architectures are those for which the image has a Linux variant, as in the node label LabelArch.
	Architectures []string `json:"architectures"`
	// Size is the number of bytes that a node downloads.
	Size int64 `json:"size"`
	// Loaded means that the image came from an archive, so no registry is asked for it.
	Loaded bool        `json:"loaded,omitempty"`
	Config ImageConfig `json:"config"`
}

// ImageConfig is the part of an image's configuration that becomes part of a revision. None of its texts is a template.
type ImageConfig struct {
	Entrypoint []string `json:"entrypoint,omitempty"`
	Cmd        []string `json:"cmd,omitempty"`
	// Env has only the ProgramVariables. A node reads the others from the image.
	Env        map[string]string `json:"env,omitempty"`
	User       string            `json:"user,omitempty"`
	WorkingDir string            `json:"workingDir,omitempty"`
	StopSignal string            `json:"stopSignal,omitempty"`
	// Volumes are clean absolute paths, in order.
	Volumes []string `json:"volumes,omitempty"`
}

// ProgramVariables returns the variables of an image that take precedence over those of a built-in Program inside it.
func ProgramVariables() []string { return []string{"LANG", "PATH", "PGDATA"} }

// ParseImageMode returns the mode that a word names, in any case.
func ParseImageMode(word string) (mode string, ok bool) {
	for _, mode := range imageModes {
		if strings.EqualFold(word, mode) {
			return mode, true
		}
	}
	return "", false
}

// Download returns the image as the artifact that a node must have.
func (im Image) Download() Artifact {
	return Artifact{Name: im.Name, SHA256: strings.TrimPrefix(im.Digest, "sha256:"), Format: FormatImage}
}

// ImageKey is the Artifact.Key of the image with that digest.
func ImageKey(namespace, digest string) string {
	return Image{Digest: digest}.Download().Key(namespace)
}

// Downloads returns the template's artifacts, followed by its images.
func (t Template) Downloads() []Artifact {
	out := slices.Clip(t.Artifacts)
	for _, im := range t.Images {
		out = append(out, im.Download())
	}
	return out
}

// PullsImages reports whether one of the template's processes or init steps runs inside an image.
func (t Template) PullsImages() bool { return len(t.Images) > 0 }

// Image returns the template's image with that name, or nil.
func (t Template) Image(name string) *Image {
	if i := slices.IndexFunc(t.Images, func(im Image) bool { return im.Name == name }); i >= 0 {
		return &t.Images[i]
	}
	return nil
}

// PullsImages reports whether the definition names an image, and has the mode ImagesPull.
func (s *StatefulSetSpec) PullsImages() bool { return s.ImageMode == ImagesPull && len(s.Images()) > 0 }

func (s *StatefulSetSpec) hasOnlyImages() bool {
	return len(s.Images()) == len(s.Processes)+len(s.Init)
}

// SetDigests sets the ImageDigest of each process and init step to what digestOf returns for its image.
func (s *StatefulSetSpec) SetDigests(digestOf func(image string) string) {
	for i := range s.Processes {
		s.Processes[i].ImageDigest = digestOf(s.Processes[i].Image)
	}
	for i := range s.Init {
		s.Init[i].ImageDigest = digestOf(s.Init[i].Image)
	}
}

// restoreImageMode gives a definition the mode of a revision, unless that revision has no images.
func restoreImageMode(t *Template, s *StatefulSetSpec) {
	if slices.ContainsFunc(t.Execs(), Exec.IsContainer) {
		restoreChoice(&s.ImageMode, t.PullsImages(), ImagesPull, "")
	}
}

func (v *validator) imageMode(s *StatefulSetSpec, annotations map[string]string) {
	if s.ImageMode != "" {
		v.oneOf("spec.images", s.ImageMode, imageModes...)
	}
	if mode, ok := annotations[AnnotationImages]; ok {
		v.oneOf("metadata.annotations."+AnnotationImages, mode, imageModes...)
	}

	if !v.atMost("spec.imagePullSecrets", len(s.ImagePullSecrets), MaxPullSecrets) {
		return
	}
	for i, name := range s.ImagePullSecrets {
		v.err(indexed("spec.imagePullSecrets", i), CheckSecretName(name))
	}
}
