package spec

import (
	"errors"
	"fmt"
	"net/url"
	"path"
	"regexp"
	"strings"
)

// Artifact is a file or an archive that nodes download for the members of a set.
type Artifact struct {
	// The name of the artifact. Templates refer to its read-only directory as ${artifact.NAME}.
	Name string `json:"name"`
	// The HTTP or HTTPS URL to download. It must not contain credentials, because anyone who can read the definition can
	// see the URL.
	URL string `json:"url"`
	// The SHA-256 checksum of the downloaded file, as printed by sha256sum.
	SHA256 string `json:"sha256"`
	// How the download is stored. With tar, tar.gz, tar.bz2, tar.xz, tar.zst or zip, it is unpacked into the directory. With
	// file, it is stored as an executable file, named after the last part of the URL's path. Default: tar.gz if the path ends
	// in .tar.gz or .tgz, and zip if it ends in .zip. Other tar archives are unpacked if the definition refers to a path inside
	// them. Everything else is a file.
	Format string `json:"format,omitempty"`
}

// The formats of an artifact.
const (
	FormatFile  = "file"
	FormatTarGz = "tar.gz"
	FormatZip   = "zip"

	FormatTar    = "tar"
	FormatTarBz2 = "tar.bz2"
	FormatTarXz  = "tar.xz"
	FormatTarZst = "tar.zst"
)

// Bounds on the artifacts of a definition.
const (
	maxArtifacts   = 16
	maxArtifactURL = 2048
	maxFileName    = 255
)

// FileName returns the last element of the URL's path, or "" if that is not a valid file name.
func (a Artifact) FileName() string {
	u, err := url.Parse(a.URL)
	if err != nil {
		return ""
	}
	_, name := path.Split(u.Path)
	if name == "." || name == ".." || len(name) > maxFileName || strings.ContainsRune(name, 0) {
		return ""
	}
	return name
}

// StoredAs returns the artifact's format, or the default for its URL. Key depends on the defaults, so they must never
// change. The server writes any other format that it infers into the definition.
func (a Artifact) StoredAs() string {
	switch name := strings.ToLower(a.FileName()); {
	case a.Format != "":
		return a.Format
	case strings.HasSuffix(name, ".tar.gz"), strings.HasSuffix(name, ".tgz"):
		return FormatTarGz
	case strings.HasSuffix(name, ".zip"):
		return FormatZip
	}
	return FormatFile
}

// Key identifies the artifact on a node, as "NAMESPACE/NAME-HASH". It is also the relative path of the directory, which
// running members use, so it must never change. It includes the namespace, so that knowing a checksum does not give one
// team the download of another.
func (a Artifact) Key(namespace string) string {
	if a.IsImage() { // one image can have several names
		return namespace + "/image-" + shortHash([]byte(a.SHA256), 26)
	}
	return namespace + "/" + a.Name + "-" + shortHash([]byte(a.SHA256+" "+a.StoredAs()+" "+a.URL), 26)
}

// IsImage reports whether the artifact is the result of Image.Download.
func (a Artifact) IsImage() bool { return a.Format == FormatImage }

// Title names the artifact in messages, as in "artifact app" or "image mysql:5.7".
func (a Artifact) Title() string {
	if a.IsImage() {
		return "image " + a.Name
	}
	return "artifact " + a.Name
}

// CheckKey identifies a node's check that the artifact has the Template.ArtifactPaths of a revision.
func (a Artifact) CheckKey(namespace, revision string) string {
	return a.Key(namespace) + "/" + revision
}

var (
	sha256Sum = regexp.MustCompile(`^[0-9a-fA-F]{64}$`)
	// credentialParameter matches the query parameters of signed URLs and access tokens.
	credentialParameter = regexp.MustCompile(
		`(?i)(?:^|[&;])[\w.-]*(?:token|signature|sig|secret|password|passwd|credential|auth|authorization|(?:api|access)[_-]?key)=`)
)

// checkDownloadURL validates the URL of an artifact, or a prefix of such URLs. Its errors do not quote the URL, which may
// contain credentials.
func checkDownloadURL(text string) error {
	u, err := url.Parse(text)
	isHTTP := err == nil && (u.Scheme == "http" || u.Scheme == "https")
	switch {
	case text == "":
		return errors.New("a URL is required")
	case len(text) > maxArtifactURL:
		return fmt.Errorf("the URL is too long (%d characters, maximum %d)", len(text), maxArtifactURL)
	case !isHTTP || u.Hostname() == "" || strings.ContainsAny(text, " #"):
		return errors.New("invalid URL (expected https://HOST/PATH or http://HOST/PATH, without spaces or a fragment)")
	case u.User != nil || credentialParameter.MatchString(u.RawQuery):
		return errors.New("the URL must not contain a user name, password, token or signature, because anyone who can read the definition can see the URL. " +
			"Use a server or mirror that the nodes can access without credentials")
	}
	return nil
}

func (v *validator) artifacts(s *StatefulSetSpec) {
	if !v.atMost("spec.artifacts", len(s.Artifacts), maxArtifacts) {
		return
	}

	seen := map[string]bool{}
	for i, a := range s.Artifacts {
		at := indexed("spec.artifacts", i)
		v.name(at+".name", "artifact", a.Name, seen)
		if err := checkDownloadURL(a.URL); err != nil {
			v.err(at+".url", err)
		} else if a.StoredAs() == FormatFile && a.FileName() == "" {
			v.bad(at+".url", "the URL's path must end in a file name. If the download is an archive, set its format, such as %s or %s", FormatTarGz, FormatZip)
		}
		if !sha256Sum.MatchString(a.SHA256) {
			v.bad(at+".sha256", "a SHA-256 checksum of 64 hexadecimal digits is required. To compute it, run: sha256sum FILE")
		}
		if a.Format != "" {
			v.oneOf(at+".format", a.Format, artifactFormats...)
		}
	}

	for i, p := range s.Processes {
		for j, f := range p.Files {
			if strings.HasPrefix(f.Path, "${artifact") {
				v.bad(fmt.Sprintf("spec.processes[%d].files[%d].path", i, j),
					"cannot put a file into an artifact's directory, because that directory is read-only. Use a volume or a scratch directory")
			}
		}
	}
}

func (v *validator) artifactSources(prefixes []string) {
	for i, prefix := range prefixes {
		at := indexed("spec.artifactSources", i)
		if err := checkDownloadURL(prefix); err != nil {
			v.err(at, err)
		} else if strings.ContainsAny(prefix, "?*") {
			v.bad(at, "a URL prefix cannot contain a query or a wildcard")
		}
	}
}
