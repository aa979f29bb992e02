package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"supd/raftstore/state"
)

func TestOnlyConvertReadsUnits(t *testing.T) {
	t.Parallel()
	const unit = "# /etc/systemd/system/app.service\n[Service]\nExecStart=/bin/app\nKeyringMode=shared\n"
	s := script(t, nil)
	s.do("apply -f -", unit, exitUsage, "run: supctl convert -f - -o hcl")
	s.do("convert -f - -o hcl", unit, exitUsage, "--volume none")
	s.do("convert -f - -o hcl --volume none", unit, exitOK, "# KeyringMode=shared: not translated\nstatefulset \"app\"")
	s.do("convert -f - -o json --volume none", unit, exitOK, "app.service:3:1: warning: KeyringMode=shared")
	s.do("convert -f - -o json --volume none", unit, exitOK, `"replicas": 1`)
}

func TestEnvFileFormats(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "env")
	if err := os.WriteFile(path, []byte("# comment\r\n A=\"a b\"\r\nB=c\\d=e \n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for format, want := range map[string]secretValues{
		"kubectl": {"A": []byte(`"a b"`), "B": []byte(`c\d=e `)},
		"systemd": {"A": []byte("a b"), "B": []byte("cd=e")},
	} {
		got := secretValues{}
		if err := (&app{stderr: io.Discard}).addEnvFile(got, path, format); err != nil || !cmp.Equal(got, want) {
			t.Errorf("%s: got %q (%v), want %q", format, got, err, want)
		}
	}
}

func TestSeccompProfileAppliesOnlyToNewSets(t *testing.T) {
	t.Parallel()
	const plain = `{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: old}, spec: {selector: {matchLabels: {a: b}},
  template: {metadata: {labels: {a: b}}, spec: {containers: [{name: main, image: app, command: [sleep, "9"]}]}}}}`
	filtered := strings.Replace(plain, "containers:", "securityContext: {seccompProfile: {type: RuntimeDefault}}, containers:", 1)

	s := script(t, nil)
	s.do("apply -f -", plain, exitOK, "created")
	s.do("apply -f -", filtered, exitOK, "unchanged")
	s.do("plan -f -", filtered, exitOK, "seccompProfile is ignored")

	filtered = strings.Replace(filtered, "old", "new", 1)
	s.do("apply -f -", filtered, exitOK, "created")
	s.do("apply -f -", filtered, exitOK, "unchanged")
	s.do("get sts new -o yaml", "", exitOK, "seccomp: Default")

	s.n.Do(&state.RegisterNode{Node: state.Node{
		Name: "old", ID: "old.00000009", Run: "r", Machine: "m", HostIP: "127.0.0.1", Level: state.LevelWithout(state.ProgressChecks),
	}})
	s.do("apply -f -", strings.Replace(filtered, "new", "mixed", 1), exitOK, "a node is too old for the filter")
}
