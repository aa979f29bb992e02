package configs

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

func TestRegistriesKeepTheirHosts(t *testing.T) {
	t.Parallel()
	load := func(text string) (Daemon, error) {
		file := filepath.Join(t.TempDir(), "supd.yaml")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return LoadDaemon(DaemonSources{File: file, Flags: map[string]string{"name": "n1"}})
	}

	d, err := load("registries:\n  docker.io: {mirrors: [mirror.example.com/hub]}\n  Registry.example.com:5000: {ca_file: /ca.pem, plain_http: true}\n")
	want := Registries{"docker.io": {Mirrors: []string{"mirror.example.com/hub"}}, "Registry.example.com:5000": {CAFile: "/ca.pem", PlainHTTP: true}}
	if err != nil || !reflect.DeepEqual(d.Registries, want) {
		t.Fatalf("got %+v, %v", d.Registries, err)
	}
	text, err := d.YAML()
	if again, loadErr := load(text); err != nil || loadErr != nil || !reflect.DeepEqual(again.Registries, want) {
		t.Errorf("after encoding, got %+v, %v, %v", again.Registries, err, loadErr)
	}

	for text, want := range map[string]string{
		"registries: {docker.io: {mirror: a}}":                           "the optional keys mirrors",
		"registries: {'https://docker.io': {}}":                          "each key must be a host",
		"registries: {docker.io: {ca_file: ca.pem}}":                     "must be an absolute path",
		"registries: {docker.io: {mirrors: ['https://me:hunter2@a.b']}}": "without credentials",
	} {
		if _, err := load(text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}
