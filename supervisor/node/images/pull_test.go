package images

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"supd/supervisor/spec"
)

func TestPinDescribesAnIndex(t *testing.T) {
	t.Parallel()
	b := blobs{}
	layer := tarOf(file("a", "content"))
	attestation := b.image("unknown", layer)
	attestation.Platform.OS = "unknown"
	root := b.add(oci.MediaTypeImageIndex, indexOf(b.image("arm64", layer), b.image("amd64", layer), attestation))
	name := listen(t, b.serve(root)) + "/team/app:1"

	got, err := Registries{}.Pin(t.Context(), name, "amd64", nil)
	want := spec.Image{
		Name: name, Digest: root.Digest.String(), Architectures: []string{"amd64", "arm64"}, Size: got.Size,
		Config: spec.ImageConfig{Cmd: []string{"serve-amd64"}, Env: map[string]string{"PATH": "/opt/bin"}, StopSignal: "SIGINT"},
	}
	if err != nil || got.Size == 0 || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v\nwant %+v", got, err, want)
	}

	_, err = Registries{}.Pin(t.Context(), strings.TrimSuffix(name, "1")+"2", "amd64", nil)
	wantError(t, err, "does not have the image")
}

func loginFor(host, password string) Logins {
	return Logins{"pull": fmt.Appendf(nil, `{"auths": {"https://%s/v1/": {"username": "deploy", "password": %q}}}`, host, password)}
}

// The registry hands out bearer tokens and redirects blobs to a signed URL on another server, as the public ones do.
func TestCredentialsReachOnlyTheRegistry(t *testing.T) {
	t.Parallel()
	b := blobs{}
	root := b.image("amd64", tarOf(file("a", "content")))
	var storageFails atomic.Bool
	storage := listen(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "" || r.Header.Get("Referer") != "" {
			t.Errorf("the target of a redirect got the headers %v", r.Header)
		}
		if storageFails.Load() {
			panic(http.ErrAbortHandler)
		}
		b.serve(root)(w, r)
	})
	host := listen(t, func(w http.ResponseWriter, r *http.Request) {
		_, password, _ := r.BasicAuth()
		switch {
		case r.URL.Path == "/token" && password == "right-word":
			fmt.Fprint(w, `{"token": "granted"}`)
		case r.Header.Get("Authorization") != "Bearer granted":
			w.Header().Set("Www-Authenticate", `Bearer realm="http://`+r.Host+`/token",service="test"`)
			http.Error(w, `{"errors": [{"code": "UNAUTHORIZED", "message": "`+password+`"}]}`, http.StatusUnauthorized)
		case strings.Contains(r.URL.Path, "/blobs/"):
			http.Redirect(w, r, "http://"+storage+r.URL.Path+"?signature=signed-word", http.StatusTemporaryRedirect)
		default:
			b.serve(root)(w, r)
		}
	})

	pull := func(logins Logins) error {
		p := pullOf(host+"/app:1", root)
		p.Logins = logins
		err := NewStore(t.TempDir(), DefaultLimits).Pull(t.Context(), p)
		if err != nil && strings.Contains(err.Error(), "-word") {
			t.Errorf("the error contains a credential: %v", err)
		}
		return err
	}
	if err := pull(loginFor(host, "right-word")); err != nil {
		t.Error(err)
	}
	wantError(t, pull(loginFor(host, "wrong-word")), "rejected the credentials in secret pull")
	wantError(t, pull(loginFor("other.example.com", "right-word")), "requires credentials")
	wantError(t, pull(Logins{"pull": []byte(`{"auths": {"a": {"auth": "broken-word"}}}`)}), "not in the format of Docker's config.json")
	storageFails.Store(true)
	wantError(t, pull(loginFor(host, "right-word")), "registry "+host)
}

func TestPullTriesPeersThenMirrorsThenTheRegistry(t *testing.T) {
	t.Parallel()
	b := blobs{}
	root := b.image("amd64", tarOf(file("a", "content")))
	asked := make(chan string, 100)
	failing := func(name string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			asked <- name + " " + path.Dir(r.URL.Path)
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}
	peer := func(name string, content func(string) string) Peer {
		return Peer{Node: name, Open: func(_ context.Context, d string) (io.ReadCloser, error) {
			asked <- name
			return io.NopCloser(strings.NewReader(content(d))), nil
		}}
	}

	host := listen(t, failing("registry"))
	p := pullOf(host+"/app:1", root)
	p.Registries = Registries{host: {Mirrors: []string{"http://" + listen(t, failing("mirror")) + "/cache"}}}
	p.Holders = []Peer{peer("liar", func(string) string { return "other content" })}
	p.Others = []Peer{peer("former", func(d string) string { return string(b[digest.Digest(d)]) })}
	s := NewStore(t.TempDir(), DefaultLimits)
	for range 2 { // the second pull finds everything in the store
		if err := s.Pull(t.Context(), p); err != nil {
			t.Fatal(err)
		}
	}

	close(asked)
	var got []string
	for who := range asked {
		got = append(got, who)
	}
	if want := []string{"liar", "mirror /v2/cache/app/manifests", "registry /v2/app/manifests", "former", "former", "former"}; !slices.Equal(got, want) {
		t.Errorf("got requests %q, want %q", got, want)
	}
}

func TestALoadedImageIsNeverRequestedFromARegistry(t *testing.T) {
	t.Parallel()
	root := blobs{}.image("amd64")
	p := pullOf(listen(t, func(http.ResponseWriter, *http.Request) { t.Error("the registry got a request") })+"/app:1", root)
	p.Image.Loaded = true
	wantError(t, NewStore(t.TempDir(), DefaultLimits).Pull(t.Context(), p), "no reachable node has this loaded image")
}

func TestAFailedPullStoresNoPartOfTheLayer(t *testing.T) {
	t.Parallel()
	b := blobs{}
	root := b.image("amd64", tarOf(file("a", strings.Repeat("content", 100))))
	layer := b.firstLayer(root)
	patient, impatient, small := DefaultLimits, DefaultLimits, DefaultLimits
	impatient.Silence, small.Download = 2*time.Second, 10

	for want, tc := range map[string]struct {
		limits Limits
		send   http.HandlerFunc
	}{
		"does not match its digest": {patient, func(w http.ResponseWriter, _ *http.Request) { must(w.Write(make([]byte, len(b[layer])))) }},
		"unexpected EOF": {patient, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", strconv.Itoa(len(b[layer])))
			must(w.Write(b[layer][:10]))
		}},
		"the server sent no data for 2s": {impatient, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }},
		"exceeds the size limit":         {small, func(http.ResponseWriter, *http.Request) { t.Error("an oversized layer was requested") }},
	} {
		host := listen(t, func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, layer.String()) {
				tc.send(w, r)
			} else {
				b.serve(root)(w, r)
			}
		})
		s := NewStore(t.TempDir(), tc.limits)
		wantError(t, s.Pull(t.Context(), pullOf(host+"/app:1", root)), want)
		if got := storedBlobs(s); len(got) > 2 {
			t.Errorf("%s: the store has more than the manifest and the configuration: %q", want, got)
		}
	}
}

func TestSweepKeepsTheBlobsOfKeptImages(t *testing.T) {
	t.Parallel()
	s, shared := NewStore(t.TempDir(), DefaultLimits), tarOf(file("base", "shared"))
	load := func(own string) spec.Image {
		b := blobs{}
		archive := b.archive(b.image("amd64", shared, tarOf(file("own", own))), "app:"+own)
		return must(s.Load(t.Context(), "default", bytes.NewReader(archive), "", "amd64"))[0]
	}
	kept := load("kept")
	want := storedBlobs(s)
	load("unused")
	all := storedBlobs(s)
	must(0, os.WriteFile(filepath.Join(s.blobDir("default"), ".partial-1"), nil, 0o600))

	for _, step := range []struct {
		now  time.Time
		want []string
	}{{time.Now(), all}, {time.Now().Add(2 * sweepGrace), want}} {
		must(0, s.Sweep(map[string][]string{"default": {kept.Digest}}, step.now))
		if got := storedBlobs(s); !slices.Equal(got, step.want) {
			t.Errorf("got blobs %q, want %q", got, step.want)
		}
	}
	if _, err := s.Open("other", kept.Digest); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("another namespace got the blob: %v", err)
	}
}

func TestLoad(t *testing.T) {
	t.Parallel()
	b := blobs{}
	absent := blobs{}.image("arm64", tarOf(file("a", "arm")))
	manifest := b.image("amd64", tarOf(file("a", "content")))
	root := b.add(oci.MediaTypeImageIndex, indexOf(absent, manifest))
	s := NewStore(t.TempDir(), DefaultLimits)
	load := func(archive []byte, name string) ([]spec.Image, error) {
		return s.Load(t.Context(), "default", bytes.NewReader(archive), name, "arm64")
	}

	damaged, incomplete, whole := maps.Clone(b), maps.Clone(b), b.archive(root, "app:1")
	damaged[b.firstLayer(manifest)] = []byte("other")
	delete(incomplete, b.firstLayer(manifest))
	for want, archive := range map[string][]byte{
		"skopeo copy docker-archive:": tarOf(file("manifest.json", "[]")),
		"not an OCI archive":          tarOf(file("readme", "text")),
		"Specify one with --name":     b.archive(root, "latest"),
		"does not match its digest":   damaged.archive(root, "app:1"),
		"lacks some of the image's":   incomplete.archive(root, "app:1"),
		"invalid digest":              tarOf(file("blobs/sha256/short", "text")),
		"unexpected EOF":              whole[:520],
	} {
		_, err := load(archive, "")
		wantError(t, err, want)
		if left := storedBlobs(s); len(left) > 0 {
			t.Errorf("%s: the store has %q", want, left)
		}
	}

	// As with docker save, the archive has only one of the index's variants.
	got, err := load(whole, "")
	if err != nil || got[0].Name != "docker.io/library/app:1" || !got[0].Loaded || !slices.Equal(got[0].Architectures, []string{"amd64"}) {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestArtifactsInAnIndexAreSkipped(t *testing.T) {
	t.Parallel()
	b := blobs{}
	image := b.image("amd64", tarOf(file("a", "content")))
	artifact := func(configType, layerType string) oci.Descriptor {
		manifest := oci.Manifest{Config: b.add(configType, []byte("{}")), Layers: []oci.Descriptor{b.add(layerType, []byte("text"))}}
		manifest.SchemaVersion = 2
		return b.add(oci.MediaTypeImageManifest, must(json.Marshal(manifest)))
	}
	sbom := artifact(oci.MediaTypeEmptyJSON, "application/spdx+json")
	withPlatform := sbom
	withPlatform.Platform, withPlatform.ArtifactType = image.Platform, "application/spdx+json"
	load := func(entries ...oci.Descriptor) ([]spec.Image, error) {
		archive := b.archive(b.add(oci.MediaTypeImageIndex, indexOf(entries...)), "app:1")
		return NewStore(t.TempDir(), DefaultLimits).Load(t.Context(), "default", bytes.NewReader(archive), "", "amd64")
	}

	for name, other := range map[string]oci.Descriptor{
		"an SBOM":                 sbom,
		"an SBOM with a platform": withPlatform,
		"a signature":             artifact(oci.MediaTypeImageConfig, "application/vnd.dev.cosign.simplesigning.v1+json"),
	} {
		if got, err := load(other, image); err != nil || !slices.Equal(got[0].Config.Cmd, []string{"serve-amd64"}) {
			t.Errorf("%s: got %+v and error %v, want the image", name, got, err)
		}
	}
	_, err := load(sbom)
	wantError(t, err, "which is not a container image")
}
