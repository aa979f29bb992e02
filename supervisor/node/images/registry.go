package images

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2/errdef"
	"oras.land/oras-go/v2/registry"
	"oras.land/oras-go/v2/registry/remote"
	"oras.land/oras-go/v2/registry/remote/auth"
	"oras.land/oras-go/v2/registry/remote/credentials"
	"oras.land/oras-go/v2/registry/remote/errcode"

	"supd/supervisor/spec"
	"supd/supervisor/sys/neterr"
)

// Registry holds a node's settings for one host.
type Registry struct {
	// Mirrors are tried in order before the host itself. Each is [SCHEME://]HOST[/PREFIX].
	Mirrors []string
	// CAFile has certificates that are trusted in addition to the system's.
	CAFile    string
	PlainHTTP bool
}

// Registries holds the settings by host, as in "docker.io" or "registry.example.com:5000".
type Registries map[string]Registry

// Logins holds the content of a set's pull secrets, by the names of the secrets.
type Logins map[string][]byte

const (
	dockerHub    = "docker.io"
	maxRedirects = 10
	// mirrorTimeout bounds how long a mirror can delay Pin, and connectTimeout each connection.
	mirrorTimeout  = 5 * time.Second
	connectTimeout = 10 * time.Second
)

// repository is one place that may have an image, with one set of credentials.
type repository struct {
	host, path string
	mirror     bool
	settings   Registry
	// secret names the source of credential. It is "" for anonymous access.
	secret     string
	credential auth.Credential
	// client is nil until the first request.
	client *remote.Repository
}

// repositories returns the places to try for an image: the mirrors of its registry, and then the registry.
func (rs Registries) repositories(named reference.Named, logins Logins) (out []*repository, err error) {
	domain := reference.Domain(named)
	for i, address := range append(slices.Clone(rs[domain].Mirrors), domain) {
		rest, plain := strings.CutPrefix(strings.TrimPrefix(address, "https://"), "http://")
		host, prefix, _ := strings.Cut(rest, "/")
		repo := repository{host: host, path: path.Join(prefix, reference.Path(named)), mirror: i < len(rs[domain].Mirrors), settings: rs[host]}
		repo.settings.PlainHTTP = repo.settings.PlainHTTP || plain

		known, err := logins.forRepository(host, repo.path)
		if err != nil {
			return nil, err
		}
		if len(known) == 0 {
			out = append(out, &repo)
		}
		for _, secret := range slices.Sorted(maps.Keys(known)) {
			repo.secret, repo.credential = secret, known[secret]
			out = append(out, new(repo))
		}
	}
	return out, nil
}

// forRepository returns the credentials for a repository, by the names of their secrets. It never runs a credential helper.
func (logins Logins) forRepository(host, repoPath string) (map[string]auth.Credential, error) {
	found := map[string]auth.Credential{}
	for secret, text := range logins {
		credential, err := bestLogin(text, host, repoPath)
		if err != nil { // the error can quote a credential
			return nil, fmt.Errorf("key %s of secret %s is not in the format of Docker's config.json. "+
				"To create such a secret, run: supctl create secret docker-registry", spec.RegistryKey, secret)
		}
		if credential != auth.EmptyCredential {
			found[secret] = credential
		}
	}
	return found, nil
}

// bestLogin returns the entry of a config.json that fits a repository best. oras-go ignores the paths in the keys, and
// would choose among the entries of a host at random, so it decodes each entry separately.
func bestLogin(text []byte, host, repoPath string) (best auth.Credential, _ error) {
	var config struct {
		Auths map[string]json.RawMessage `json:"auths"`
	}
	if err := json.Unmarshal(text, &config); err != nil {
		return best, err
	}

	bestRank := 0
	for _, key := range slices.Sorted(maps.Keys(config.Auths)) {
		store, err := credentials.NewMemoryStoreFromDockerConfig(fmt.Appendf(nil, `{"auths": {"only": %s}}`, config.Auths[key]))
		if err != nil {
			return best, err
		}
		credential, err := store.Get(context.Background(), "only")
		if rank := rankLogin(key, host, repoPath); err == nil && credential != auth.EmptyCredential && rank > bestRank {
			best, bestRank = credential, rank
		}
	}
	return best, nil
}

// rankLogin rates how well a key of config.json fits a repository. It returns 0 for another host. As in Kubernetes, the
// longest matching path wins. As in Docker, a key with any other path is better than none.
func rankLogin(key, host, repoPath string) int {
	keyHost, keyPath, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(key, "https://"), "http://"), "/")
	if keyHost != host && (host != dockerHub || (keyHost != "index.docker.io" && keyHost != "registry-1.docker.io")) {
		return 0
	}

	prefix := strings.TrimPrefix(path.Clean("/"+keyPath)+"/", "//")
	for _, api := range []string{"/v1/", "/v2/"} {
		prefix = strings.TrimPrefix(prefix, api)
	}
	if prefix = strings.TrimPrefix(prefix, "/"); !strings.HasPrefix(repoPath+"/", prefix) {
		return 1
	}
	return 2 + len(prefix)
}

// connect creates the client, unless the repository has one.
func (r *repository) connect(ctx context.Context) error {
	if r.client != nil {
		return nil
	}
	trusted, err := trustedCAs(r.settings.CAFile)
	if err != nil {
		return err
	}

	ref := registry.Reference{Registry: r.host, Repository: r.path}
	transport := &http.Transport{
		Proxy: http.ProxyFromEnvironment, DisableCompression: true, DisableKeepAlives: true, MaxResponseHeaderBytes: 256 << 10,
		DialContext: (&net.Dialer{Timeout: connectTimeout}).DialContext, TLSHandshakeTimeout: connectTimeout,
		TLSClientConfig: &tls.Config{RootCAs: trusted, MinVersion: tls.VersionTLS12},
	}
	r.client = &remote.Repository{
		Reference: ref, PlainHTTP: r.settings.PlainHTTP || isPlainLoopback(ctx, r.host), MaxMetadataBytes: maxDocument,
		Client: &auth.Client{
			Client: &http.Client{Transport: transport, CheckRedirect: checkRedirect}, Header: http.Header{"User-Agent": {"supd"}},
			Credential: auth.StaticCredential(ref.Host(), r.credential), Cache: auth.NewCache(),
		},
	}
	return nil
}

// trustedCAs returns the system's certificates and those in a file, or nil for only the system's.
func trustedCAs(file string) (*x509.CertPool, error) {
	if file == "" {
		return nil, nil
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("cannot read its ca_file: %w", err)
	}
	pool, err := x509.SystemCertPool()
	if err != nil {
		return nil, err
	}
	if !pool.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("its ca_file %s contains no PEM certificate", file)
	}
	return pool, nil
}

// isPlainLoopback reports whether a registry on this host responds without TLS.
func isPlainLoopback(ctx context.Context, host string) bool {
	u := url.URL{Host: host}
	if ip, err := netip.ParseAddr(u.Hostname()); u.Hostname() != "localhost" && (err != nil || !ip.IsLoopback()) {
		return false
	}

	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: connectTimeout}}
	conn, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "443")))
	if err == nil {
		conn.Close()
		return false
	}
	_, notTLS := errors.AsType[tls.RecordHeaderError](err)
	return notTLS || (u.Port() == "" && errors.Is(err, syscall.ECONNREFUSED))
}

// checkRedirect keeps credentials from reaching another server. Package http would send them to other ports and subdomains.
func checkRedirect(next *http.Request, earlier []*http.Request) error {
	first := earlier[0].URL
	switch {
	case len(earlier) > maxRedirects:
		return fmt.Errorf("the server redirected the request more than %d times", maxRedirects)
	case first.Scheme == "https" && next.URL.Scheme != "https" && !strings.Contains(first.Path, "/blobs/"): // a blob is verified by its digest
		return errors.New("the server redirected the request from HTTPS to HTTP")
	case neterr.Origin(next.URL) != neterr.Origin(first):
		if next.Method != http.MethodGet && next.Method != http.MethodHead { // the body of a request for a token has credentials
			return errors.New("the token server redirected the request to another server")
		}
		next.Header.Del("Authorization")
	}
	next.Header.Del("Referer")
	return nil
}

func (r *repository) open(ctx context.Context, b blob) (io.ReadCloser, error) {
	if err := r.connect(ctx); err != nil {
		return nil, err
	}
	if b.manifest {
		_, content, err := r.client.FetchReference(ctx, b.digest.String())
		return content, err
	}
	return r.client.Blobs().Fetch(ctx, oci.Descriptor{Digest: b.digest, Size: b.size})
}

var (
	// urlPath matches a URL, and captures its origin.
	urlPath = regexp.MustCompile(`(https?://[^/\s"]+)[^\s"]*`)
	// errorCode matches the codes that a registry returns. Its other texts could repeat a credential.
	errorCode = regexp.MustCompile(`^[A-Z_]{1,40}$`)
)

// explain returns a clause that says why a request failed, and what to do.
func (r *repository) explain(ctx context.Context, err error) error {
	who := "registry " + r.host
	if r.mirror {
		who = "mirror " + r.host
	}
	response, responded := errors.AsType[*errcode.ErrorResponse](err)
	refused := errors.Is(err, auth.ErrBasicCredentialNotFound) ||
		(responded && (response.StatusCode == http.StatusUnauthorized || response.StatusCode == http.StatusForbidden))
	_, unknownCA := errors.AsType[x509.UnknownAuthorityError](err)

	switch {
	case refused && r.secret != "":
		return fmt.Errorf("%s rejected the credentials in secret %s, or has no such repository. Check the user name, the password and the image's name", who, r.secret)
	case refused:
		return fmt.Errorf("%s requires credentials, or has no such repository. Check the image's name. "+
			"To add credentials, run supctl create secret docker-registry, and list the secret in imagePullSecrets", who)
	case errors.Is(err, errdef.ErrNotFound), responded && response.StatusCode == http.StatusNotFound:
		return fmt.Errorf("%s does not have the image. Check its name and tag", who)
	case responded:
		return fmt.Errorf("%s responded with %s", who, statusOf(response))
	case unknownCA:
		return fmt.Errorf("%s has a certificate from an unknown CA. Set ca_file for this host under registries in supd.yaml", who)
	case errors.Is(err, http.ErrSchemeMismatch):
		return fmt.Errorf("%s does not use TLS. To allow that, set plain_http for this host under registries in supd.yaml", who)
	}

	if request, ok := errors.AsType[*url.Error](err); ok {
		err = request.Err
	}
	return fmt.Errorf("%s: %.300s", who, urlPath.ReplaceAllString(neterr.Cause(ctx, err).Error(), "$1"))
}

func statusOf(response *errcode.ErrorResponse) string {
	text := strings.TrimSpace(fmt.Sprintf("status %d %s", response.StatusCode, http.StatusText(response.StatusCode)))
	if len(response.Errors) > 0 && errorCode.MatchString(response.Errors[0].Code) {
		text += " (" + response.Errors[0].Code + ")"
	}
	return text
}

// Pin finds the digest that a name has now, and describes the image. arch is the architecture to describe, if possible.
func (rs Registries) Pin(ctx context.Context, name, arch string, logins Logins) (spec.Image, error) {
	named, err := parseName(name)
	if err != nil {
		return spec.Image{}, err
	}
	repositories, err := rs.repositories(named, logins)
	if err != nil {
		return spec.Image{}, err
	}

	var failures []error
	for _, repo := range repositories {
		im, err := repo.pin(ctx, versionOf(named), arch)
		if err == nil {
			im.Name = name
			return im, nil
		}
		failures = append(failures, err)
	}
	return spec.Image{}, joinFailures(failures)
}

func (r *repository) pin(ctx context.Context, version, arch string) (im spec.Image, err error) {
	if r.mirror {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, mirrorTimeout, fmt.Errorf("no response within %s", mirrorTimeout))
		defer cancel()
	}
	defer func() {
		if err != nil {
			err = r.explain(ctx, err)
		}
	}()

	if err := r.connect(ctx); err != nil {
		return im, err
	}
	root, err := r.resolve(ctx, version)
	if err != nil {
		return im, err
	}
	if root.Digest.Algorithm() != digest.SHA256 {
		return im, fmt.Errorf("the image's digest uses %s, but supd supports only sha256", root.Digest.Algorithm())
	}

	open := cached(r.open)
	manifests, err := open.manifests(ctx, root.Digest.String())
	if err != nil {
		return im, err
	}
	return open.describe(ctx, spec.Image{Digest: root.Digest.String(), Architectures: slices.Sorted(maps.Keys(manifests))}, arch)
}

// resolve finds the digest of a tag. It prefers HEAD, which public registries do not count as a pull, but the digest in
// that response is optional, and some servers and proxies do not support the method.
func (r *repository) resolve(ctx context.Context, version string) (oci.Descriptor, error) {
	root, err := r.client.Resolve(ctx, version)
	response, responded := errors.AsType[*errcode.ErrorResponse](err)
	unsupported := responded && (response.StatusCode == http.StatusMethodNotAllowed || response.StatusCode == http.StatusNotImplemented)
	if err == nil || (!unsupported && !strings.Contains(err.Error(), "Docker-Content-Digest")) { // that error has no type
		return root, err
	}

	root, content, err := r.client.FetchReference(ctx, version)
	if err != nil {
		return root, err
	}
	return root, content.Close()
}

// cached requests each document only once, because public registries limit the number of requests for manifests.
func cached(open opener) opener {
	texts := map[digest.Digest]string{}
	return func(ctx context.Context, b blob) (io.ReadCloser, error) {
		if _, known := texts[b.digest]; !known {
			content, err := open(ctx, b)
			if err != nil {
				return nil, err
			}
			defer content.Close()
			text, err := io.ReadAll(io.LimitReader(content, maxDocument))
			if err != nil {
				return nil, err
			}
			texts[b.digest] = string(text)
		}
		return io.NopCloser(strings.NewReader(texts[b.digest])), nil
	}
}

// joinFailures puts the failures of several places on one line.
func joinFailures(failures []error) error {
	var texts []string
	for _, err := range failures {
		texts = append(texts, err.Error())
	}
	return errors.New(strings.Join(slices.Compact(texts), ". Also, "))
}
