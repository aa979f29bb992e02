package builtin_test

import (
	"testing"
	"testing/fstest"

	"supd/supervisor/programs/builtin"
)

func TestTaggedVersion(t *testing.T) {
	t.Parallel()
	for image, want := range map[string]string{
		"postgres": "", "postgres:latest": "", "postgres:bookworm": "", "postgres:16": "16", "postgres:16.4-alpine": "16",
		"mariadb:10.11.6@sha256:00": "10.11", "mysql:8.0": "", "redis:7-alpine": "7", "mirror.example.org:5000/redis": "",
		"redis@sha256:12": "", "coreos/etcd:v3.5.16": "3.5", "kubernetes-zookeeper:1.0-3.4.10": "",
	} {
		if got := builtin.For(image).TaggedVersion(image); got != want {
			t.Errorf("%s: got %q, want %q", image, got, want)
		}
	}
}

func TestInstallCommandFitsTheHost(t *testing.T) {
	t.Parallel()
	for want, root := range map[string]fstest.MapFS{
		"apt-get install etcd-server etcd-client jq": {"usr/bin/apt-get": {}, "usr/bin/dnf": {}},
		"dnf install etcd jq":                        {"usr/bin/dnf": {}},
	} {
		if got := builtin.InstallerOf(root).Command("etcd-server etcd-client jq"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
