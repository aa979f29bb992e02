// Package labtest gives tests the hosts of configs/lab.sh. They boot systemd in network namespaces of this machine, have
// their own addresses, and have the files that make install installs.
package labtest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"supd/supervisor/test/buildtest"
)

// Lab is a group of hosts, numbered from h1 (10.77.0.1). It is shut down when its test ends.
type Lab struct {
	t      testing.TB
	dir    string // LAB
	script string
}

// New builds this source tree and installs it on all hosts. If this machine cannot run hosts, New skips the test, and
// reports that what is not tested.
func New(t testing.TB, what string) *Lab {
	t.Helper()
	if why := missing(); why != "" {
		t.Skip("NOT TESTED: " + what + ": " + why)
	}

	bin := t.TempDir()
	source, err := buildtest.Source()
	if err := errors.Join(err, buildtest.Copy(bin)); err != nil {
		t.Fatal(err)
	}

	l := &Lab{t: t, dir: filepath.Join(t.TempDir(), "lab"), script: filepath.Join(source, "configs", "lab.sh")}
	install := exec.Command("sh", filepath.Join(source, "configs", "install.sh"))
	install.Env = append(os.Environ(), "DESTDIR="+l.Layer(), "PREFIX=/usr/local", "BIN="+bin)
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("install.sh: %v: %s", err, out)
	}

	t.Cleanup(func() {
		if err := l.Do("down"); err != nil {
			t.Error(err)
		}
	})
	return l
}

// missing returns why this machine cannot run hosts, or "".
func missing() string {
	if os.Geteuid() != 0 {
		return "not root"
	}
	for _, p := range []string{"debootstrap", "ip", "unshare", "nsenter", "mkfs.ext4", "make"} {
		if _, err := exec.LookPath(p); err != nil {
			return p + " is missing (apt-get install debootstrap iproute2 util-linux e2fsprogs make)"
		}
	}
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil || !strings.Contains(string(mounts), " - cgroup2 ") {
		return "no cgroup v2 is mounted here"
	}
	return ""
}

// Layer is a directory whose files all hosts have.
func (l *Lab) Layer() string { return filepath.Join(l.dir, "layer") }

// Host returns the directory that holds a host's disk and the state that lab.sh keeps for it.
func (l *Lab) Host(n int) string { return filepath.Join(l.dir, "h"+strconv.Itoa(n)) }

// Do runs a command of lab.sh.
func (l *Lab) Do(args ...string) error {
	if out, err := l.command(args...).CombinedOutput(); err != nil {
		return fmt.Errorf("lab.sh %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return nil
}

// Command returns a command that runs a program on a host.
func (l *Lab) Command(n int, args ...string) *exec.Cmd {
	return l.command(append([]string{"run", strconv.Itoa(n)}, args...)...)
}

// Script returns a shell script that runs on this machine. It reaches the hosts with: sh "$LAB_SH" run N COMMAND.
func (l *Lab) Script(text string) *exec.Cmd {
	c := exec.Command("sh", "-c", text)
	c.Env = append(os.Environ(), "LAB="+l.dir, "LAB_SH="+l.script)
	return c
}

func (l *Lab) command(args ...string) *exec.Cmd {
	c := exec.Command("sh", append([]string{l.script}, args...)...)
	c.Env = append(os.Environ(), "LAB="+l.dir)
	return c
}
