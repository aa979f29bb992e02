package configs

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFormsOfTheConfigurationFile(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{ // want is part of the error, or "" if socket_read must be true
		"name: a\nsocket_read: yes\n":                      "",
		"---\nname: a\nsocket_read: On\n---\n# nothing\n":  "",
		"\ufeff%YAML 1.2\n---\nname: a\nsocket_read: true": "",
		"name: a\n---\nlease: 20s\n":                       "more than one YAML document",
		"labels:\n  rack:\n":                               "rack has no value",
		"labels: {rack: [a, b]}\n":                         "must be a single string",
		"labels: {version: 1.10}\n":                        "Put the value in quotes",
		"labels:\n\track: a\n":                             "line 2: found a tab character",
		"name:\u00a0a\n":                                   "line 1: found a non-breaking space",
		"```yaml\nname: a\n```\n":                          "line 1: found a Markdown code fence",
	} {
		dir := t.TempDir()
		file := filepath.Join(dir, "supd.YAML") // the case of the extension does not matter
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		d, err := LoadDaemon(DaemonSources{File: file, Flags: map[string]string{"data_dir": dir}})
		if (want == "" && (err != nil || !d.SocketRead)) || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got socket_read %t and error %v, want %q", text, d.SocketRead, err, want)
		}
	}
}

func TestExistingNodeStartsWithASecondDocument(t *testing.T) {
	t.Parallel()
	for _, second := range []string{"lease: 20s\n", "unknown: 1\n", "lease: [\n"} {
		dir := t.TempDir()
		file, text := filepath.Join(dir, "supd.yaml"), []byte("name: a\n---\n"+second)
		if err := os.WriteFile(file, text, 0o600); err != nil {
			t.Fatal(err)
		}
		s := DaemonSources{File: file, Flags: map[string]string{"data_dir": dir}, StoredName: func(string) string { return "a" }}
		if d, err := LoadDaemon(s); err != nil || d.Lease != DefaultDaemon().Lease {
			t.Errorf("%q: got the lease %v and error %v, want the default", second, d.Lease, err)
		}
		if got, err := s.Warnings(); err != nil || len(got) != 1 {
			t.Errorf("%q: got the warnings %q and error %v, want one warning", second, got, err)
		}
		s.Pending = map[string][]byte{filepath.Join(dir, "supd.d", "a.yaml"): text}
		if _, err := LoadDaemon(s); !strings.Contains(fmt.Sprint(err), "a.yaml: it contains more than one YAML document") {
			t.Errorf("%q in a drop-in file: got %v, want an error about the second document", second, err)
		}
	}
}

func TestSyntaxErrorsRepeatNoSecret(t *testing.T) {
	for _, text := range []string{"token: *hush", "token: {{hush}}", "token: {[hush]}", "token:hush", "token: !!int hush"} {
		if _, err := decodeDaemonFile("supd.yaml", []byte(text)); err == nil || strings.Contains(err.Error(), "hush") {
			t.Errorf("%q: got the error %v, want one without the secret", text, err)
		}
	}
}
