package spec

import (
	"slices"
	"strings"
	"testing"
)

func soundArtifact() Artifact {
	return Artifact{Name: "app", URL: "https://files.invalid/app-1.0.tar.gz?job=build", SHA256: strings.Repeat("aB", 32)}
}

func TestValidateArtifacts(t *testing.T) {
	t.Parallel()
	at := func(url string) func(*StatefulSetSpec) { return func(s *StatefulSetSpec) { s.Artifacts[0].URL = url } }
	for _, c := range []struct {
		path, message string
		spoil         func(*StatefulSetSpec)
	}{
		{"", "", func(*StatefulSetSpec) {}},
		{"spec.artifacts[0].url", "a URL is required", at("")},
		{"spec.artifacts[0].url", "invalid URL", at("file:///hunter2")},
		{"spec.artifacts[0].url", "invalid URL", at("https://me:hunter2%zz@files.invalid/app")},
		{"spec.artifacts[0].url", "must not contain a user name", at("https://me:hunter2@files.invalid/app")},
		{"spec.artifacts[0].url", "must not contain a user name", at("https://files.invalid/app?a=b&X-Amz-Signature=hunter2")},
		{"spec.artifacts[0].url", "must not contain a user name", at("https://files.invalid/app?private_token=hunter2")},
		{"spec.artifacts[0].url", "must end in a file name", at("https://files.invalid/app/")},
		{"spec.artifacts[0].url", "must end in a file name", at("https://files.invalid/app%2F..")},
		{"spec.artifacts[0].sha256", "64 hexadecimal digits", func(s *StatefulSetSpec) { s.Artifacts[0].SHA256 = "" }},
		{"spec.artifacts[0].format", "valid values", func(s *StatefulSetSpec) { s.Artifacts[0].Format = "rar" }},
		{"spec.artifacts[0].name", "DNS label", func(s *StatefulSetSpec) { s.Artifacts[0].Name = "../app" }},
		{"spec.artifacts[1].name", "duplicate artifact name", func(s *StatefulSetSpec) { s.Artifacts = slices.Repeat(s.Artifacts, 2) }},
		{"spec.artifacts", "too many items", func(s *StatefulSetSpec) { s.Artifacts = slices.Repeat(s.Artifacts, maxArtifacts+1) }},
		{"spec.processes[0].files[0].path", "read-only", func(s *StatefulSetSpec) {
			s.Processes[0].Files = []File{{Path: "${artifact.app}/app.conf", Content: "a"}}
		}},
	} {
		s := sound()
		s.Spec.Artifacts = []Artifact{soundArtifact()}
		c.spoil(&s.Spec)
		Default(s)
		switch got := Validate(s); {
		case c.path == "" && len(got) == 0:
		case len(got) != 1 || got[0].Path != c.path || !strings.Contains(got[0].Message, c.message) || strings.Contains(got[0].Message, "hunter2"):
			t.Errorf("got %v, want %q at %s without the password", got, c.message, c.path)
		}
	}
}

func TestValidateArtifactSources(t *testing.T) {
	t.Parallel()
	for prefix, valid := range map[string]bool{
		"https://files.invalid": true, "http://files.invalid:8080/shop/": true,
		"files.invalid/shop": false, "https://*.invalid/": false, "https://files.invalid/?a": false, "https://me@files.invalid/": false,
	} {
		if got := ValidateNamespace(&Namespace{Metadata: Meta{Name: "shop"}, Spec: NamespaceSpec{ArtifactSources: []string{prefix}}}); (len(got) == 0) != valid {
			t.Errorf("%s: got the problems %v, want valid = %t", prefix, got, valid)
		}
	}
}

func TestArtifactFormatFollowsTheURL(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]string{"a.tar.gz?b=c.zip": FormatTarGz, "a.TGZ": FormatTarGz, "a.zip": FormatZip, "a.jar": FormatFile, "a.zip/b": FormatFile} {
		if got := (Artifact{URL: "https://files.invalid/" + path}).StoredAs(); got != want {
			t.Errorf("%s is stored as %s, want %s", path, got, want)
		}
	}
}

// Running members use the key in their paths, so this test fixes its exact value.
func TestArtifactKeyNeverChanges(t *testing.T) {
	t.Parallel()
	if got, want := soundArtifact().Key("shop"), "shop/app-d8c2o3f2fdkj0dn8c08h76b9s8"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAnArtifactIsPartOfTheRevision(t *testing.T) {
	t.Parallel()
	was, is := Template{Artifacts: []Artifact{soundArtifact()}}, Template{Artifacts: []Artifact{soundArtifact()}}
	is.Artifacts[0].SHA256 = strings.Repeat("0", 64)
	if got := was.Changes(is); was.Hash() == is.Hash() || !slices.Equal(got, []string{"artifact app: sha256"}) {
		t.Errorf("got the hashes %s and %s and the changes %q, want different hashes and a changed sha256", was.Hash(), is.Hash(), got)
	}
}
