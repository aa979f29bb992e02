package labtest

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// limits matches the settings that only root with CAP_SYS_RESOURCE may raise.
var limits = regexp.MustCompile(`\b(nofile|oom_score)\s*=\s*-?\d+`)

// Examples copies configs/examples. In a container whose root may not raise limits, it removes them from the definitions,
// because supd would refuse to start their members. Everything else can still be tested.
func Examples(t testing.TB, from, to string) {
	t.Helper()
	err := os.CopyFS(to, os.DirFS(from))
	if err == nil && !mayRaiseLimits(t) {
		t.Log("NOT TESTED: limits of the examples: root lacks CAP_SYS_RESOURCE here")
		err = filepath.WalkDir(to, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || filepath.Ext(path) != ".hcl" {
				return err
			}
			text, err := os.ReadFile(path)
			return errors.Join(err, os.WriteFile(path, limits.ReplaceAll(text, nil), 0o644))
		})
	}
	if err != nil {
		t.Fatal(err)
	}
}

func mayRaiseLimits(t testing.TB) bool {
	t.Helper()
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		t.Fatal(err)
	}
	_, text, _ := strings.Cut(string(status), "\nCapEff:\t")
	text, _, _ = strings.Cut(text, "\n")
	capabilities, err := strconv.ParseUint(text, 16, 64)
	if err != nil {
		t.Fatal(err)
	}
	const sysResource = 24
	return capabilities&(1<<sysResource) != 0
}
