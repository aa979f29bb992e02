package images

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"

	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
)

// serveBareImage runs a registry that has one image under every name, and never sends the optional header
// Docker-Content-Digest. admit may answer a request itself, and then returns false.
func serveBareImage(t *testing.T, admit func(http.ResponseWriter, *http.Request) bool) (host string, want digest.Digest) {
	t.Helper()
	const config = `{"architecture":"amd64","os":"linux"}`
	manifest := fmt.Sprintf(`{"schemaVersion":2,"config":{"mediaType":%q,"digest":%q,"size":%d}}`,
		oci.MediaTypeImageConfig, digest.FromString(config), len(config))

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case !admit(w, r):
		case path.Base(path.Dir(r.URL.Path)) == "blobs":
			fmt.Fprint(w, config)
		default:
			w.Header().Set("Content-Type", oci.MediaTypeImageManifest)
			fmt.Fprint(w, manifest)
		}
	}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String(), digest.FromString(manifest)
}

func TestPinNeedsNoDigestHeader(t *testing.T) {
	for name, admit := range map[string]func(http.ResponseWriter, *http.Request) bool{
		"HEAD works": func(http.ResponseWriter, *http.Request) bool { return true },
		"HEAD is refused": func(w http.ResponseWriter, r *http.Request) bool {
			if r.Method == http.MethodHead {
				w.WriteHeader(http.StatusMethodNotAllowed)
			}
			return r.Method != http.MethodHead
		},
	} {
		host, want := serveBareImage(t, admit)
		im, err := Registries{host: {PlainHTTP: true}}.Pin(t.Context(), host+"/app:1", "amd64", nil)
		if err != nil || im.Digest != want.String() {
			t.Errorf("%s: got digest %q and error %v, want %s", name, im.Digest, err, want)
		}
	}
}

func TestPinUsesTheLoginForTheRepository(t *testing.T) {
	host, _ := serveBareImage(t, func(w http.ResponseWriter, r *http.Request) bool {
		user, _, _ := r.BasicAuth()
		if strings.HasPrefix(r.URL.Path, "/v2/"+user+"/") {
			return true
		}
		w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
		w.WriteHeader(http.StatusUnauthorized)
		return false
	})

	var entries []string
	for key, user := range map[string]string{
		"https://" + host + "/v1/": "other", host + "/team": "team", host + "/team-b/": "team-b", "http://" + host + "/v2/c/app": "c",
	} {
		entries = append(entries, fmt.Sprintf(`%q: {"auth": %q}`, key, base64.StdEncoding.EncodeToString([]byte(user+":password"))))
	}
	logins := Logins{"pull": []byte(`{"auths": {` + strings.Join(entries, ",") + `}}`)}

	for _, team := range []string{"team", "team-b", "c", "other"} {
		if _, err := (Registries{host: {PlainHTTP: true}}).Pin(t.Context(), host+"/"+team+"/app:1", "amd64", logins); err != nil {
			t.Errorf("%s: %v", team, err)
		}
	}
}
