package images

import (
	"cmp"
	"context"
	_ "crypto/sha256" // the algorithms of digests
	_ "crypto/sha512"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sys/unix"

	"supd/supervisor/spec"
)

const (
	// maxDocument bounds an index, a manifest or a configuration.
	maxDocument = 4 << 20
	maxLayers   = 256
	// maxVariants bounds the entries of an index that are examined.
	maxVariants = 64
	// maxStoredConfig bounds the part of a configuration that becomes part of a revision.
	maxStoredConfig = 32 << 10

	dockerManifest = "application/vnd.docker.distribution.manifest.v2+json"
	dockerConfig   = "application/vnd.docker.container.image.v1+json"
)

// blob identifies one file of an image.
type blob struct {
	digest digest.Digest
	// size is unknownSize for the index or manifest that the image's digest names.
	size int64
	// manifest is true for an index or a manifest, which a registry serves at another path.
	manifest bool
}

const unknownSize = -1

func rootBlob(imageDigest string) blob {
	return blob{digest: digest.Digest(imageDigest), size: unknownSize, manifest: true}
}

func blobOf(d oci.Descriptor) blob {
	return blob{digest: d.Digest, size: max(d.Size, 0), manifest: isManifest(d)}
}

func isManifest(d oci.Descriptor) bool {
	return d.MediaType == oci.MediaTypeImageManifest || d.MediaType == dockerManifest
}

// String abbreviates the digest.
func (b blob) String() string { return fmt.Sprintf("%.19s", b.digest) }

// errDamaged means that the content of a blob does not match its digest or size.
var errDamaged = errors.New("does not match its digest")

// copyVerified copies a blob, and fails unless the content is complete and correct.
func copyVerified(to io.Writer, from io.Reader, b blob) error {
	if err := b.digest.Validate(); err != nil {
		return fmt.Errorf("invalid digest %.80q: %w", b.digest, err)
	}
	limit := b.size
	if limit == unknownSize {
		limit = maxDocument
	}

	verifier := b.digest.Verifier()
	n, err := io.CopyBuffer(io.MultiWriter(to, verifier), io.LimitReader(from, limit), make([]byte, 256<<10))
	if err != nil {
		return err
	}
	if !verifier.Verified() || (b.size != unknownSize && n != b.size) {
		return fmt.Errorf("blob %s %w", b, errDamaged)
	}
	return nil
}

// opener returns the unverified content of a blob.
type opener func(ctx context.Context, b blob) (io.ReadCloser, error)

// readJSON verifies and decodes an index, a manifest or a configuration.
func (open opener) readJSON(ctx context.Context, b blob, into any) error {
	if b.size > maxDocument {
		return fmt.Errorf("the image's metadata in blob %s exceeds the limit of %d MiB", b, maxDocument>>20)
	}
	content, err := open(ctx, b)
	if err != nil {
		return err
	}
	defer content.Close()

	var text strings.Builder
	if err := copyVerified(&text, content, b); err != nil {
		return err
	}
	if err := json.Unmarshal([]byte(text.String()), into); err != nil {
		return fmt.Errorf("the image's metadata in blob %s is invalid: %w", b, err)
	}
	return nil
}

// document is an index or a manifest.
type document struct {
	SchemaVersion int              `json:"schemaVersion"`
	Manifests     []oci.Descriptor `json:"manifests"`
	Config        oci.Descriptor   `json:"config"`
	Layers        []oci.Descriptor `json:"layers"`
}

// variant is an image for one architecture.
type variant struct {
	config oci.Image
	layers []blob
}

func (v variant) size() (bytes int64) {
	for _, layer := range v.layers {
		bytes += min(layer.size, 1<<50) // the sum must not overflow
	}
	return bytes
}

// unusableError means that a manifest is intact, but describes nothing that supd can run.
type unusableError struct{ error }

// readVariant reads the manifest and the configuration of a variant.
func (open opener) readVariant(ctx context.Context, manifest blob) (v variant, err error) {
	var m document
	if err := open.readJSON(ctx, manifest, &m); err != nil {
		return v, err
	}
	switch {
	case m.SchemaVersion != 2:
		return v, unusableError{errors.New("the image has a manifest in an obsolete format. Push it again with a current version of Docker or skopeo")}
	case m.Config.MediaType != oci.MediaTypeImageConfig && m.Config.MediaType != dockerConfig:
		return v, unusableError{fmt.Errorf("the name refers to an artifact of type %.80q, which is not a container image", m.Config.MediaType)}
	case len(m.Layers) > maxLayers:
		return v, unusableError{fmt.Errorf("the image has %d layers, and the limit is %d", len(m.Layers), maxLayers)}
	}

	for _, layer := range m.Layers {
		if !strings.Contains(layer.MediaType, ".tar") || strings.HasSuffix(layer.MediaType, "+encrypted") {
			return v, unusableError{fmt.Errorf("the image has a layer of type %.80q, which supd cannot unpack", layer.MediaType)}
		}
		v.layers = append(v.layers, blob{digest: layer.Digest, size: max(layer.Size, 0)})
	}
	err = open.readJSON(ctx, blob{digest: m.Config.Digest, size: max(m.Config.Size, 0)}, &v.config)
	return v, err
}

// baseVariants are the levels of processors that every node of an architecture supports.
var baseVariants = map[string]string{"amd64": "v1", "arm64": "v8", "arm": "v7"}

// manifests returns the manifest of each architecture for which an image has a Linux variant.
func (open opener) manifests(ctx context.Context, imageDigest string) (map[string]blob, error) {
	root := rootBlob(imageDigest)
	var index document
	if err := open.readJSON(ctx, root, &index); err != nil {
		return nil, err
	}
	entries := index.Manifests[:min(len(index.Manifests), maxVariants)]
	if index.Manifests == nil {
		entries = []oci.Descriptor{{MediaType: oci.MediaTypeImageManifest, Digest: root.digest}}
	}

	found, exact := map[string]blob{}, map[string]bool{}
	var skipped error
	for _, entry := range entries {
		if !isManifest(entry) {
			continue
		}
		manifest, platform := blobOf(entry), entry.Platform
		if entry.Digest == root.digest {
			manifest = root
		}
		mayBeArtifact := !slices.Contains([]string{"", oci.MediaTypeImageConfig, dockerConfig}, entry.ArtifactType)
		if platform == nil || mayBeArtifact {
			v, err := open.readVariant(ctx, manifest)
			_, unusable := errors.AsType[unusableError](err) // such as an SBOM or a signature
			if unusable || (mayBeArtifact && errors.Is(err, fs.ErrNotExist)) {
				skipped = cmp.Or(skipped, err)
				continue
			} else if err != nil {
				return nil, err
			}
			platform = cmp.Or(platform, &v.config.Platform)
		}

		arch := platform.Architecture
		if platform.OS == "linux" && spec.CheckLabel(arch) == nil && !exact[arch] {
			found[arch] = manifest
			exact[arch] = platform.Variant == "" || platform.Variant == baseVariants[arch]
		}
	}
	if len(found) == 0 {
		return nil, cmp.Or(skipped, errors.New("the image has no variant for Linux"))
	}
	return found, nil
}

// variantFor reads the variant for an architecture.
func (open opener) variantFor(ctx context.Context, imageDigest, arch string) (variant, error) {
	manifests, err := open.manifests(ctx, imageDigest)
	if err != nil {
		return variant{}, err
	}
	manifest, ok := manifests[arch]
	if !ok {
		return variant{}, fmt.Errorf("the image has no variant for the architecture %s", arch)
	}
	return open.readVariant(ctx, manifest)
}

// describe completes an image that has its digest and architectures. It uses the variant for arch, if there is one.
func (open opener) describe(ctx context.Context, im spec.Image, arch string) (spec.Image, error) {
	if !slices.Contains(im.Architectures, arch) {
		arch = im.Architectures[0]
	}
	v, err := open.variantFor(ctx, im.Digest, arch)
	if err != nil {
		return im, err
	}

	im.Size, im.Config = v.size(), storedConfig(v.config.Config)
	if text, err := json.Marshal(im.Config); err != nil || len(text) > maxStoredConfig {
		return im, cmp.Or(err, fmt.Errorf("the image's command and volumes exceed the limit of %d KiB", maxStoredConfig>>10))
	}
	return im, nil
}

func storedConfig(c oci.ImageConfig) spec.ImageConfig {
	out := spec.ImageConfig{Entrypoint: c.Entrypoint, Cmd: c.Cmd, User: c.User, WorkingDir: c.WorkingDir, StopSignal: signalName(c.StopSignal)}
	if slices.Equal(c.Entrypoint, []string{""}) { // a Dockerfile resets the entry point this way
		out.Entrypoint = nil
	}

	for _, pair := range c.Env {
		if name, value, _ := strings.Cut(pair, "="); slices.Contains(spec.ProgramVariables(), name) {
			if out.Env == nil {
				out.Env = map[string]string{}
			}
			out.Env[name] = value
		}
	}

	for dir := range c.Volumes {
		if dir = path.Join("/", dir); dir != "/" {
			out.Volumes = append(out.Volumes, dir)
		}
	}
	slices.Sort(out.Volumes)
	out.Volumes = slices.Compact(out.Volumes)
	return out
}

// signalName converts the other spellings that STOPSIGNAL allows, such as "int" and "2", to "SIGINT".
func signalName(signal string) string {
	if number, err := strconv.Atoi(signal); err == nil {
		return cmp.Or(unix.SignalName(unix.Signal(number)), signal)
	}
	if signal == "" {
		return ""
	}

	name := strings.TrimPrefix(strings.ToUpper(signal), "SIG")
	if offset, ok := strings.CutPrefix(name, "RTMAX"); ok {
		const rtmax = 64
		if n, err := strconv.Atoi(cmp.Or(offset, "0")); err == nil {
			return strconv.Itoa(rtmax + n)
		}
	}
	return "SIG" + name
}
