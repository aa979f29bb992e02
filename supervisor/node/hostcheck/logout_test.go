package hostcheck

import (
	"strings"
	"syscall"
	"testing"
	"testing/fstest"
	"time"
)

func TestLogoutWatch(t *testing.T) {
	t.Parallel()
	type look struct {
		files     string // the member's in /dev/shm
		logins    int64  // how often a user has logged in or out
		changed   files
		restarted bool
		harmed    bool
	}
	attached := files{"proc/sysvipc/shm": "key shmid perms size cpid lpid nattch uid gid\n1 2 600 56 7 7 1 1000 1000\n"}
	fixed := files{"etc/systemd/logind.conf": "RemoveIPC=no"}
	for name, looks := range map[string][]look{
		"the harm lasts until the restart": {
			{files: "a b"},
			{logins: 2, harmed: true},
			{logins: 2, harmed: true},
			{files: "c", logins: 2, changed: fixed, harmed: true},
			{files: "a b", logins: 2, restarted: true},
		},
		"attached memory is spared":                    {{files: "a", changed: attached}, {logins: 2, changed: attached, harmed: true}},
		"the member creates new files immediately":     {{files: "a"}, {files: "b", logins: 2, harmed: true}},
		"a sample falls within the logout":             {{files: "a", logins: 1}, {logins: 1}, {logins: 2, harmed: true}},
		"the member deletes its files":                 {{files: "a"}, {}, {}, {logins: 2}},
		"the member deletes some files during a login": {{files: "a b"}, {files: "a", logins: 1}},
		"the member has only attached memory":          {{changed: attached}, {logins: 2, changed: attached}},
		"an operator turns RemoveIPC off":              {{files: "a"}, {files: "a", logins: 1, changed: fixed}},
	} {
		var w LogoutWatch
		for i, l := range looks {
			s := hostWith(l.changed)
			root := s.Root.(fstest.MapFS)
			root["usr/lib/systemd/systemd-logind"] = &fstest.MapFile{}
			root["run/systemd/users"] = &fstest.MapFile{ModTime: time.Unix(l.logins, 0)}
			for file := range strings.FieldsSeq(l.files) {
				root["dev/shm/"+file] = &fstest.MapFile{Sys: &syscall.Stat_t{Uid: 1000}}
			}
			if l.restarted {
				s.Members[0].Processes[0].PID++
			}
			got := w.Judge(ReadHost(s))
			if harmed := summary(t, got) == "error remove-ipc harms"; harmed != l.harmed || (harmed && !strings.HasSuffix(got[0].Fix, "supctl restart db-0 -n default")) {
				t.Errorf("%s, sample %d: got %v, want harmed = %t", name, i, got, l.harmed)
			}
		}
	}
}
