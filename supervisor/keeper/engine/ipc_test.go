package engine_test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"supd/supervisor/keeper"
)

// showIPC prints the IPC namespace, and the devices of the file systems for POSIX IPC that the host has.
const showIPC = `readlink /proc/self/ns/ipc; stat -c %d /dev/shm; [ ! -d /dev/mqueue ] || stat -c %d /dev/mqueue`

func TestPrivateIPC(t *testing.T) {
	t.Parallel()
	needRoot(t)
	both(t, func(t *testing.T, r *fixture) {
		const member = "default/web-0"
		name := filepath.Join("/dev/shm", uniqueWord())
		s := r.shell(member, `cat "$1"; exec sleep 1000`, name)
		host := strings.Fields(r.probe(s, showIPC))
		s.PrivateIPC = true
		step := s.Exec
		step.Argv = []string{"/bin/sh", "-c", "echo from-init >" + name}
		if res, err := r.Run(t.Context(), keeper.Run{Member: member, Process: "main", Epoch: 1, Exec: step}); err != nil || res.Code != 0 {
			t.Fatalf("init step: %+v, %v", res, err)
		}
		pid := r.mustStart(s).PID
		r.logHas("from-init")
		if os.Remove(name) == nil {
			t.Error("the host sees the member's shared memory")
		}
		own := r.probe(s, showIPC)
		for i, got := range strings.Fields(own) {
			if got == host[i] {
				t.Errorf("the member shares part of the host's IPC: %q and %q", own, host)
			}
		}
		r.crash()
		r.up()
		look, want := showIPC+"; cat "+name, own+"from-init\n"
		if got := r.probe(s, look); got != want {
			t.Errorf("after a new keeper a probe sees %q, want %q", got, want)
		}
		if got := r.mustExec(session("sh", "-c", look), ""); got.out != want {
			t.Errorf("a session sees %+v, want %q", got, want)
		}
		if got := r.probe(s, "cat /proc/"+strconv.Itoa(pid)+"/comm"); got != "sleep\n" {
			t.Errorf("a probe does not see the process by the host's pid: %q", got)
		}
		holder := filepath.Join(r.dir, "ipc", keeper.FileName(member), "sleep")
		if len(copies(t, holder)) != 1 {
			t.Error("no process holds the namespaces")
		}
		r.mustStop(member)
		eventually(t, "the namespaces are released", func() bool { return len(copies(t, holder)) == 0 })
	})
}

// A member that was started by release 9afc05b or earlier uses the host's shared memory, and so must its probes.
func TestProbeFollowsTheIPCOfItsProcess(t *testing.T) {
	t.Parallel()
	needRoot(t)
	r := newFixture(t, "")
	s := r.shell("a", "exec sleep 1000")
	host := r.probe(s, showIPC)
	r.mustStart(s)
	s.PrivateIPC = true
	if got := r.probe(s, showIPC); got != host {
		t.Errorf("the probe sees %q, and its process %q", got, host)
	}
}
