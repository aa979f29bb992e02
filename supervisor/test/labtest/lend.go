package labtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

var libraryPath = regexp.MustCompile(`/\S+`)

// Lend gives the hosts programs of this machine, with its loader and libraries. That takes a moment, where an image
// with their packages takes minutes. Call it before the hosts boot. The test is skipped if a program is missing.
func (l *Lab) Lend(programs ...string) {
	l.t.Helper()
	const dir = "/opt/lent"
	for _, name := range programs {
		path, err := exec.LookPath(name)
		if err != nil {
			l.t.Skipf("NOT TESTED: %v", err)
		}

		out, err := exec.Command("ldd", path).Output()
		if err != nil {
			l.t.Fatalf("ldd %s: %v", path, err)
		}
		files, loader := append(libraryPath.FindAllString(string(out), -1), path), ""
		for _, file := range files {
			if base := filepath.Base(file); strings.HasPrefix(base, "ld-") {
				loader = base
			}
		}

		if out, err := exec.Command("install", append([]string{"-D", "-t", l.Layer() + dir}, files...)...).CombinedOutput(); err != nil {
			l.t.Fatalf("cannot copy %s: %v: %s", name, err, out)
		}
		script := fmt.Sprintf("#!/bin/sh\nexec %[1]s/%[2]s --library-path %[1]s %[1]s/%[3]s \"$@\"\n", dir, loader, name)
		if err := os.WriteFile(filepath.Join(l.Layer(), "usr/local/bin", name), []byte(script), 0o755); err != nil {
			l.t.Fatal(err)
		}
	}
}
