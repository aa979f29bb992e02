package software_test

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/fstest"

	"supd/supervisor/node/software"
	"supd/supervisor/test/buildtest"
	"supd/supervisor/test/waittest"
)

func TestVersions(t *testing.T) {
	host := software.Host{Root: t.TempDir()}
	for path, script := range map[string]string{
		"usr/lib/postgresql/15/bin/postgres":   "",
		"usr/lib/postgresql/16/bin/psql":       "",
		"usr/pgsql-17/bin/postgres":            "",
		"usr/share/java/zookeeper-3.8.0.jar":   "",
		"usr/share/java/zookeeper-jute.jar":    "",
		"usr/sbin/mariadbd":                    `echo "$0  Ver 11.8.3-MariaDB-0+deb13u1 for debian-linux-gnu"`,
		"usr/bin/redis-server":                 "echo 'cannot load libssl.so.3.0'; exit 127",
		"usr/bin/a-program-that-is-not-listed": "echo 1.0",
	} {
		path = filepath.Join(host.Root, path)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := buildtest.WriteProgram(path, []byte("#!/bin/sh\n"+script+"\n")); err != nil {
			t.Fatal(err)
		}
	}

	for server, want := range map[string][]string{
		"postgres": {"15", "17"}, "zookeeper": {"3.8.0"}, "mariadbd": {"11.8.3"}, "redis-server": nil, "etcd": nil, "a-program-that-is-not-listed": nil,
	} {
		// On a busy machine, the program can miss its time limit.
		waittest.Until(t, "the versions of "+server, func() error {
			if got := host.Versions(t.Context(), server); !slices.Equal(got, want) {
				return fmt.Errorf("got %v, want %v", got, want)
			}
			return nil
		})
	}
}

func TestValkeyStandsInForRedis(t *testing.T) {
	host := software.Host{Root: t.TempDir()}
	dir := filepath.Join(host.Root, "usr/bin")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := buildtest.WriteProgram(dir+"/valkey-server", []byte("#!/bin/sh\necho Valkey server v=8.1.1\n")); err != nil {
		t.Fatal(err)
	}

	waittest.Until(t, "the version of Valkey", func() error {
		if got := host.Versions(t.Context(), "redis-server"); !slices.Equal(got, []string{"valkey-server 8.1.1"}) {
			return fmt.Errorf("got %v, want valkey-server 8.1.1", got)
		}
		return nil
	})
}

func TestDataVersionsComeFromTheRunningServers(t *testing.T) {
	host := software.Host{Root: t.TempDir()}
	err := os.CopyFS(host.Root, fstest.MapFS{
		"proc/1/cmdline": {Data: []byte("/usr/lib/postgresql/14/bin/postgres\x00-c\x00port=5432\x00")},
		"proc/2/cmdline": {Data: []byte("/usr/pgsql-13/bin/postgres\x00")},
		"proc/3/cmdline": {Data: []byte("/usr/bin/postgres\x00")},
	})
	if err != nil {
		t.Fatal(err)
	}
	if got, want := host.DataVersions([]int{1, 2, 3, 4}), map[int]string{1: "14", 2: "13"}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
