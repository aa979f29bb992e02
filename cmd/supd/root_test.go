package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestUsage(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]int{
		"":                              exitUsage,
		"bogus":                         exitUsage,
		"run --bogus":                   exitUsage,
		"run --api 0.0.0.0:1":           exitUsage,
		"dev --nodes 0":                 exitUsage,
		"dev --address-plan lake":       exitUsage,
		"config --config /nonexistent":  exitUsage,
		"version":                       exitOK,
		"config --name n --lease 20s":   exitOK,
		"config --name n --lease short": exitUsage,
	} {
		var stdout, stderr bytes.Buffer
		if got := run(strings.Fields(args), &stdout, &stderr); got != want {
			t.Errorf("supd %s: exit %d, want %d: %s", args, got, want, &stderr)
		} else if got != exitOK && !strings.HasPrefix(stderr.String(), "supd: ") {
			t.Errorf("supd %s printed %q, want an error that starts with the program's name", args, &stderr)
		}
	}
}

func TestConfigPrintsWhatItReads(t *testing.T) {
	t.Parallel()
	var first, stderr bytes.Buffer
	if run([]string{"config", "--name", "n", "--labels", "Disk=SSD,rack=r1", "--join", "127.0.0.1:1,127.0.0.1:2"}, &first, &stderr) != exitOK {
		t.Fatal(&stderr)
	}
	file := filepath.Join(t.TempDir(), "supd.yaml")
	if err := os.WriteFile(file, first.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	var second bytes.Buffer
	if run([]string{"config", "--config", file}, &second, &stderr) != exitOK {
		t.Fatal(&stderr)
	}
	if first.String() != second.String() {
		t.Errorf("after reading its own output, config printed\n%s\nwant\n%s", &second, &first)
	}
}
