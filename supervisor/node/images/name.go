// Package images reads OCI images from registries, archives and other nodes, stores their blobs, and unpacks them.
//
// Everything in an image is untrusted. Each blob is verified against its digest before it is stored or parsed, and layers
// are unpacked by a separate process inside a chroot (see [UnpackMain]).
package images

import (
	"fmt"

	"github.com/distribution/reference"
)

func parseName(name string) (reference.Named, error) {
	named, err := reference.ParseDockerRef(name) // a digest takes precedence over a tag
	if err != nil {
		return nil, fmt.Errorf("%.200q is not a valid image name: %w", name, err)
	}
	return named, nil
}

// FullName returns an image's name with its registry, and with its tag or digest: mysql is docker.io/library/mysql:latest.
func FullName(name string) (string, error) {
	named, err := parseName(name)
	if err != nil {
		return "", err
	}
	return named.String(), nil
}

// ShortName is the inverse of FullName.
func ShortName(name string) string {
	named, err := parseName(name)
	if err != nil {
		return name
	}
	return reference.FamiliarString(named)
}

// versionOf returns the tag or digest of a parsed name.
func versionOf(named reference.Named) string {
	if pinned, ok := named.(reference.Digested); ok {
		return pinned.Digest().String()
	}
	return named.(reference.Tagged).Tag()
}
