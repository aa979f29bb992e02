package server_test

import (
	"slices"
	"strings"
	"testing"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// putS3Secret stores the secret s3 with the required keys and others, and returns the warnings.
func (s archivedWeb) putS3Secret(others map[string]string) string {
	s.t.Helper()
	secret := &spec.Secret{Metadata: spec.Meta{Namespace: "shop", Name: "s3"}, Data: map[string][]byte{
		"endpoint": []byte("https://s3.example.com\n"), "access-key": []byte("a"), "secret-key": []byte("b"),
	}}
	for key, value := range others {
		secret.Data[key] = []byte(value)
	}
	out, err := s.api.Apply(s.t.Context(), client.ApplyRequest{Items: []client.ApplyItem{{Secret: secret}}}, client.WriteOptions{Confirm: []string{"s3"}}) // a misspelled passphrase is also a risk
	if err != nil {
		s.t.Fatal(err)
	}
	return strings.Join(out[0].Warnings, "\n")
}

func toS3(set *spec.StatefulSetSpec) { set.Archive.To, set.Archive.Secret = "s3://backups/prod", "s3" }

func TestMistakesInTheSecretOfAnArchiveAreReported(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		key, value, warning string
		encrypted           bool
	}{
		"a passphrase":              {key: "passphrase", value: "x", encrypted: true},
		"an empty passphrase":       {key: "passphrase"},
		"the name of a file":        {key: "passphrase.txt", value: "x", warning: `Did you mean "passphrase"?`},
		"another name":              {key: "password", value: "x", warning: "ignores the key password of secret s3"},
		"a certificate's file name": {key: "ca.pem", value: "x", warning: `Did you mean "ca"?`},
		"a trailing space":          {key: "endpoint", value: "https://s3.example.com ", warning: "contains whitespace"},
		"the bucket":                {key: "endpoint", value: "https://s3.example.com/backups/", warning: "includes the name of the bucket"},
	} {
		s := newArchivedWeb(t)
		s.putS3Secret(nil)
		s.apply(toS3)
		if got := s.putS3Secret(map[string]string{c.key: c.value}); !strings.Contains(got, c.warning) {
			t.Errorf("%s: changing the secret warns %q, want %q", name, got, c.warning)
		}

		plan, err := s.api.Preview(t.Context(), client.PreviewRequest{StatefulSet: archivedDefinition(toS3)}, client.WriteOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(plan.Warnings, "\n"); !strings.Contains(got, c.warning) || strings.Contains(got, "secret s3") != (c.warning != "") {
			t.Errorf("%s: the plan warns %q, want %q", name, got, c.warning)
		}
		note := map[bool]string{true: "backups are encrypted", false: "backups are not encrypted"}[c.encrypted]
		if !slices.ContainsFunc(plan.Notes, func(got string) bool { return strings.Contains(got, note) }) {
			t.Errorf("%s: the plan has the notes %q, want %q", name, plan.Notes, note)
		}

		set, _, err := client.Get[spec.StatefulSet](t.Context(), s.api, client.StatefulSets, "shop", "web", client.ReadOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if got := set.Status.Archive.Encrypted; got == nil || *got != c.encrypted {
			t.Errorf("%s: got the status %s, want encrypted: %t", name, jsonText(t, set.Status.Archive), c.encrypted)
		}
	}
}

func TestAMisnamedKeyIsReportedBeforeASetUsesTheSecret(t *testing.T) {
	t.Parallel()
	got := newArchivedWeb(t).putS3Secret(map[string]string{"passphrase.txt": "x", "bucket": "uploads"})
	if !strings.Contains(got, "ignores the key passphrase.txt") || strings.Contains(got, "bucket") {
		t.Errorf("got the warnings %q, want one about passphrase.txt only", got)
	}
}

func TestSelectorKeysWithoutEffectAreReported(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	g.reports(g.admin, app(`labels = { tier = "db" }`, ""))

	for _, c := range []struct{ service, selector, want string }{
		{"w", `"supd/set" = "app", role = "primary"`, `the key role in the selector of service w has no effect`},
		{"w", `"supd/set" = "app", "supd/rol" = "primary"`, `Did you mean "supd/role"?`},
		{"w", `"supd/set" = "app", "supd/role" = ""`, "its value is empty"},
		{"w", `"supd/set" = "app", "supd/member" = "app-0"`, "supd/member takes its place"},
		{"w", `tier = "db"`, "the key tier in the selector"},
		{"app", `"supd/member" = "app-0"`, "lists all of its members"},
		{"app", `tier = "web"`, "the key tier in the selector"},
		{"app", `tier = "db"`, ""},
		{"w", `"supd/set" = "app"`, ""},
	} {
		got := g.reports(g.admin, `service "`+c.service+`" { selector = { `+c.selector+` } }`, c.want)
		if c.want == "" && strings.Contains(got, "no effect") {
			t.Errorf("%s: got %q, want no warning", c.selector, got)
		}
	}
}
