package engine_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/test/buildtest"
)

// contained starts a keeper with only the capabilities that root has in a Docker container.
func contained(t *testing.T) *fixture {
	t.Helper()
	needRoot(t)
	if _, err := exec.LookPath("setpriv"); err != nil {
		t.Skip("needs setpriv: ", err)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	binary := filepath.Join(t.TempDir(), "keeper")
	script := "#!/bin/sh\nexec setpriv --inh-caps -all --bounding-set -all,+chown,+dac_override,+fowner,+fsetid,+kill,+setgid,+setuid,+setpcap," +
		"+net_bind_service,+net_raw,+sys_chroot,+mknod,+audit_write,+setfcap '" + self + "' \"$@\"\n"
	if err := buildtest.WriteProgram(binary, []byte(script)); err != nil {
		t.Fatal(err)
	}
	return startedAs(t, binary)
}

func TestKeeperRunsInAContainer(t *testing.T) {
	t.Parallel()
	r := contained(t)
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	hosts := filepath.Join(t.TempDir(), "hosts")
	if err := os.WriteFile(hosts, []byte("the member's own"), 0o644); err != nil {
		t.Fatal(err)
	}
	s := r.shell("default/web-0", `hostname; grep own /etc/hosts; echo up; exec sleep 1000`)
	s.Hostname, s.NoNewPrivs = "web-0", true
	s.SetUser, s.UID, s.GID = true, 65534, 65534
	s.Mounts = []keeper.Mount{{Source: hosts, Target: "/etc/hosts", IfPossible: true}}
	r.mustStart(s)
	r.logHas("up")
	if got := r.log(keeper.LogOptions{}); got != host+"\nup\n" {
		t.Errorf("the member printed %q, want the host's name and no line of its own hosts file", got)
	}
	if got := r.mustExec(session("/bin/sh", "-c", "id -u"), ""); got.out != "65534\n" {
		t.Errorf("a session printed %+v, want user 65534", got)
	}

	s.Member = "default/web-1"
	s.Mounts[0].IfPossible = false
	if err := r.Start(t.Context(), s); !errors.Is(err, unix.EPERM) || !strings.Contains(err.Error(), "CAP_SYS_ADMIN") {
		t.Errorf("Start with a required mount: got %v, want EPERM that names CAP_SYS_ADMIN", err)
	}
	s.Mounts, s.Isolated = nil, true
	if err := r.Start(t.Context(), s); !errors.Is(err, unix.EPERM) || !strings.Contains(err.Error(), "CAP_SYS_ADMIN") {
		t.Errorf("Start of an isolated member: got %v, want EPERM that names CAP_SYS_ADMIN", err)
	}
}
