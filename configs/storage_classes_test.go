package configs

import (
	"maps"
	"path/filepath"
	"strings"
	"testing"
)

func TestStorageClasses(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "supd.yaml")
	load := func(text string) (Daemon, error) {
		return LoadDaemon(DaemonSources{File: file, Pending: map[string][]byte{file: []byte("name: n1\n" + text)}})
	}

	for value, want := range map[string]string{
		"{fast: mnt}":          "must be an absolute path",
		"{fast: /}":            "other than /",
		"{Fast: /mnt}":         "invalid class name",
		"{a: /mnt, b: /mnt/}":  "the same directory",
		"{a: /mnt/a, b: /mnt}": "must not be nested",
		"{a: /var/lib/supd/a}": "must not be nested",
		"[/mnt]":               "expected names with one directory each",
		"a=/mnt/a,a=/mnt/b":    "specified twice",
	} {
		if _, err := load("storage_classes: " + value); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got the error %v, want %q in it", value, err, want)
		}
	}

	want := StorageClasses{"fast": "/mnt/NVMe #1", "null": "/mnt/a=b,c"}
	if d, err := load(Edit("", []Setting{want.Setting(), want.Setting()})); err != nil || !maps.Equal(d.StorageClasses, want) {
		t.Errorf("got the classes %v (%v), want %v", d.StorageClasses, err, want)
	}
}

func TestDropInOverridesOnlyTheClassesThatItNames(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	sources := DaemonSources{File: dir + "/supd.yaml", Pending: map[string][]byte{
		dir + "/supd.d/10-own.yaml":  []byte("storage_classes: {bulk: /srv/hdd, fast: /mnt/old}"),
		dir + "/supd.d/50-init.yaml": []byte("storage_classes: {fast: /mnt/nvme}"),
		dir + "/supd.yaml":           []byte("name: n1"),
	}}

	want := StorageClasses{"bulk": "/srv/hdd", "fast": "/mnt/nvme"}
	if d, err := LoadDaemon(sources); err != nil || !maps.Equal(d.StorageClasses, want) {
		t.Errorf("got the classes %v (%v), want %v", d.StorageClasses, err, want)
	}
}
