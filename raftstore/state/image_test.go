package state_test

import (
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// imageStory continues a story with the default mode, and with two loaded images of which one is deleted.
func imageStory() []state.Command {
	load := func(name string) *state.PutImage {
		return &state.PutImage{LoadedImage: state.LoadedImage{Namespace: "default", Node: "n1", Image: spec.Image{
			Name: name, Digest: "sha256:" + strings.Repeat("1", 64), Architectures: []string{"amd64"}, Size: 1000, Loaded: true,
			Config: spec.ImageConfig{Cmd: []string{"serve"}},
		}}}
	}
	return []state.Command{
		&state.SetImageMode{Mode: spec.ImagesPull},
		load("docker.io/library/app:1"),
		load("docker.io/library/app:2"),
		&state.DeleteImage{Namespace: "default", Name: "docker.io/library/app:1"},
	}
}
