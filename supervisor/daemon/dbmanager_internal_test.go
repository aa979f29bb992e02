package daemon

import (
	"io"
	"path/filepath"
	"testing"

	"supd/supervisor/sys/build"
	"supd/supervisor/test/buildtest"
)

// The test is not parallel, because a file cannot be executed while a child that another test forks has it open.
func TestOnlyTheDBManagerOfTheSameBuildIsUsed(t *testing.T) {
	for name, c := range map[string]struct {
		command string
		used    bool
	}{
		"same build":      {"echo 'supd-db " + build.Words() + "'", true},
		"another commit":  {"echo 'supd-db " + build.Version() + " (commit 0123456789ab)'", false},
		"another program": {"echo 'supd " + build.Words() + "'", false},
		"failure":         {"echo 'supd-db " + build.Words() + "'; exit 1", false},
	} {
		script := "#!/bin/sh\n" + c.command + "\n"
		path := filepath.Join(t.TempDir(), "supd-db")
		if err := buildtest.WriteProgram(path, []byte(script)); err != nil {
			t.Fatal(err)
		}

		binary, err := openSameBuild(t.Context(), path)
		if used := err == nil; used != c.used {
			t.Errorf("%s: used = %v, want %v (%v)", name, used, c.used, err)
		}
		if err != nil {
			continue
		}
		if got, err := io.ReadAll(binary); err != nil || string(got) != script {
			t.Errorf("%s: read %q (%v), want %q", name, got, err, script)
		}
		if err := binary.Close(); err != nil {
			t.Error(err)
		}
	}
}
