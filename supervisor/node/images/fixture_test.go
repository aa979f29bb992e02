package images

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"supd/supervisor/spec"
)

// TestMain lets the test binary act as the command that unpacks images.
func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == UnpackCommand {
		os.Exit(UnpackMain(os.Stdin, os.Stderr))
	}
	os.Exit(m.Run())
}

func unpackInChild(ctx context.Context, input io.Reader) error {
	cmd := exec.CommandContext(ctx, os.Args[0], UnpackCommand)
	cmd.Stdin = input
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got error %v, want one that contains %q", err, text)
	}
}

// entry is a member of a tar archive.
type entry struct {
	tar.Header
	content string
}

func file(name, content string) entry {
	return entry{tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: 0o644}, content}
}

func tarOf(entries ...entry) []byte {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, e := range entries {
		e.Size = int64(len(e.content))
		must(0, w.WriteHeader(&e.Header))
		must(w.Write([]byte(e.content)))
	}
	must(0, w.Close())
	return out.Bytes()
}

// blobs holds the content of test images.
type blobs map[digest.Digest][]byte

func (b blobs) add(mediaType string, content []byte) oci.Descriptor {
	d := oci.Descriptor{MediaType: mediaType, Digest: digest.FromBytes(content), Size: int64(len(content))}
	b[d.Digest] = content
	return d
}

// image adds an image whose layers are the given tar archives, and returns its manifest.
func (b blobs) image(arch string, layers ...[]byte) oci.Descriptor {
	config := oci.Image{
		Platform: oci.Platform{OS: "linux", Architecture: arch}, RootFS: oci.RootFS{Type: "layers"},
		Config: oci.ImageConfig{Cmd: []string{"serve-" + arch}, Env: []string{"PATH=/opt/bin", "OTHER=1"}, StopSignal: "2"},
	}
	manifest := oci.Manifest{MediaType: oci.MediaTypeImageManifest}
	manifest.SchemaVersion = 2
	for _, layer := range layers {
		var packed bytes.Buffer
		w := gzip.NewWriter(&packed)
		must(w.Write(layer))
		must(0, w.Close())
		config.RootFS.DiffIDs = append(config.RootFS.DiffIDs, digest.FromBytes(layer))
		manifest.Layers = append(manifest.Layers, b.add(oci.MediaTypeImageLayerGzip, packed.Bytes()))
	}
	manifest.Config = b.add(oci.MediaTypeImageConfig, must(json.Marshal(config)))

	d := b.add(oci.MediaTypeImageManifest, must(json.Marshal(manifest)))
	d.Platform = &config.Platform
	return d
}

func indexOf(manifests ...oci.Descriptor) []byte {
	index := oci.Index{MediaType: oci.MediaTypeImageIndex, Manifests: manifests}
	index.SchemaVersion = 2
	return must(json.Marshal(index))
}

// firstLayer returns the digest of an image's first layer.
func (b blobs) firstLayer(manifest oci.Descriptor) digest.Digest {
	var m oci.Manifest
	must(0, json.Unmarshal(b[manifest.Digest], &m))
	return m.Layers[0].Digest
}

// archive returns an OCI archive with all blobs, in which root has a name.
func (b blobs) archive(root oci.Descriptor, name string) []byte {
	root.Annotations = map[string]string{oci.AnnotationRefName: name}
	entries := []entry{file("oci-layout", `{"imageLayoutVersion":"1.0.0"}`), file("index.json", string(indexOf(root)))}
	for d, content := range b {
		entries = append(entries, file("blobs/sha256/"+d.Encoded(), string(content)))
	}
	return tarOf(entries...)
}

// serve responds like a registry in which the tag 1 names root.
func (b blobs) serve(root oci.Descriptor) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		d := digest.Digest(path.Base(r.URL.Path))
		if d == "1" {
			d = root.Digest
		}
		content, ok := b[d]
		if !ok {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", root.MediaType)
		w.Header().Set("Docker-Content-Digest", d.String())
		w.Header().Set("Content-Length", strconv.Itoa(len(content)))
		_, _ = w.Write(content) // the client reports a failure
	}
}

// listen serves a handler on loopback, and returns its host and port.
func listen(t *testing.T, handler http.HandlerFunc) string {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

func pullOf(name string, root oci.Descriptor) Pull {
	return Pull{
		Namespace: "default", Image: spec.Image{Name: name, Digest: root.Digest.String()}, Architectures: []string{"amd64"},
		Progress: func(spec.ByteProgress) {},
	}
}

func storedBlobs(s *Store) []string {
	return must(filepath.Glob(filepath.Join(s.blobDir("default"), "*")))
}
