package agent

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/render"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

func TestStartFailures(t *testing.T) {
	t.Parallel()
	main := func(f func(*spec.Process)) []spec.Process {
		p := sleeper("main")
		f(&p)
		return []spec.Process{p}
	}
	for _, c := range []struct {
		name    string
		procs   []spec.Process
		onStart error
		reason  string
		message string
	}{
		{"exec", main(func(*spec.Process) {}), &keeper.ErrExec{Step: "exec", Err: syscall.ENOENT}, spec.ReasonExecFailed, "no such file"},
		{"secret", main(func(*spec.Process) {}), &keeper.ErrExec{Step: "secret", Err: syscall.ENOENT}, spec.ReasonSecretMissing, "secret"},
		{"mount", main(func(*spec.Process) {}), &keeper.ErrExec{Step: "mount", Err: syscall.EPERM}, spec.ReasonNeedsRoot, "mount"},
		{"locked", main(func(*spec.Process) {}), fmt.Errorf("%w: by 7", keeper.ErrLocked), spec.ReasonStillLocked, "lock in use"},
		{"down", main(func(*spec.Process) {}), keeper.ErrDown, spec.ReasonKeeperDown, "keeper"},
		{"old keeper", main(func(*spec.Process) {}), fmt.Errorf("%w: the keeper speaks version 1, this call needs 2", keeper.ErrProtocol), spec.ReasonKeeperRefused, "speaks version 1"},
		{"user", main(func(p *spec.Process) { p.User = "no-such-user" }), nil, spec.ReasonUserUnknown, "no-such-user"},
		{"group", main(func(p *spec.Process) { p.Group = "no-such-group" }), nil, spec.ReasonUserUnknown, "no-such-group"},
		{"template", main(func(p *spec.Process) { p.Command = []string{"x", "${members[9].ip}"} }), nil, spec.ReasonTemplateFailed, "process main"},
		{"env", main(func(p *spec.Process) { p.Env = spec.Env{{Name: "A", Value: "${env.B}"}} }), nil, spec.ReasonTemplateFailed, "env A"},
		{"relative", main(func(p *spec.Process) { p.Files = []spec.File{{Path: "x"}} }), nil, spec.ReasonFileFailed, "absolute"},
		{"fromFile", main(func(p *spec.Process) { p.Files = []spec.File{{Path: "/etc/x", FromFile: "/nonexistent/x"}} }), nil, spec.ReasonSecretMissing, "/nonexistent/x"},
		{"empty", main(func(p *spec.Process) { p.Command = nil }), nil, spec.ReasonCannotStart, "no command"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			inBubble(t, func(t *testing.T, w *fixture) {
				w.put(nil, c.procs...)
				w.reserve(1)
				w.keeper.startsWith(c.onStart)
				defer w.running(nil)()
				w.start(0)
				settle(2 * time.Second)
				w.want(0, spec.MemberFailed, false)
				w.wantReason(0, c.reason, c.message)
				if seen, p := w.member(0).Seen, c.procs[0]; seen.MissingUser != p.User || seen.MissingGroup != p.Group {
					t.Errorf("user %q and group %q are reported as missing, want %q and %q", seen.MissingUser, seen.MissingGroup, p.User, p.Group)
				}
				w.keeper.did()
				settle(10 * time.Minute)
				if m := w.member(0); m.Epoch != 1 {
					t.Errorf("got epoch %d, want a failed start to be retried in epoch 1", m.Epoch)
				}
				tries := len(startsOf(w.keeper.did()))
				if c.onStart != nil && (tries < 5 || tries > 200) {
					t.Errorf("got %d attempts in ten minutes, want 5 to 200 with backoff", tries)
				}
				if c.onStart != nil {
					w.keeper.startsWith(nil)
					settle(time.Minute)
					w.want(0, spec.MemberRunning, true)
				}
			})
		})
	}
}

// A start fails because the member has a process that the keeper does not know, and the keeper then adopts that process. The
// member counts as running although no step of the agent has succeeded.
func TestAdoptedAfterAFailedStart(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		w.put(nil, sleeper("main"))
		w.reserve(1)
		w.keeper.startsWith(fmt.Errorf("%w: process 7 is in its cgroup", keeper.ErrBusy))
		defer w.running(nil)()
		w.start(0)
		settle(2 * time.Second)
		w.want(0, spec.MemberFailed, false)
		w.wantReason(0, spec.ReasonStillRunning, "process 7")
		w.keeper.set(keeper.Status{Member: "default/web-0", Process: "main", Epoch: 1, PID: 7, State: keeper.Running, StartedAt: time.Now(), Adopted: true})
		settle(2 * time.Second)
		if m := w.want(0, spec.MemberRunning, true); m.Epoch != 1 || m.Seen.Processes[0].PID != 7 {
			t.Errorf("got %+v, want process 7 with epoch 1", m.Seen)
		}
	})
}

func TestPortInUse(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	inBubble(t, func(t *testing.T, w *fixture) {
		p := sleeper("main")
		p.Ports = []spec.Port{{Name: "client", Port: l.Addr().(*net.TCPAddr).Port, Protocol: "TCP"}}
		defer w.oneStarting(nil, p)()
		settle(time.Second)
		w.want(0, spec.MemberFailed, false)
		w.wantReason(0, spec.ReasonPortInUse, "port client")
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		settle(time.Minute)
		w.want(0, spec.MemberRunning, true)
	})
}

func TestSettingsAreFollowedWithoutRestart(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		defer w.oneRunning(nil, sleeper("main"))()
		w.keeper.did()
		p := sleeper("main")
		long := spec.Duration(77 * time.Second)
		p.Stop.Timeout = &long
		w.put(nil, p)
		settle(2 * time.Second)
		if got := w.keeper.did(); !slices.Equal(got, []string{"update default/web-0 main 1m17s"}) {
			t.Errorf("got keeper calls %v, want one update", got)
		}
	})
}

func TestStartHasTheRenderedDefinition(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		secret := filepath.Join(w.dir, "secret")
		if err := os.WriteFile(secret, []byte("hidden\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		p := sleeper("main")
		p.Command = []string{"prog", "--name=${member.name}", "--peers=${join(\",\", peers[*].fqdn)}"}
		p.Args = []string{"${env.WHERE}"}
		p.Umask, p.WorkingDir = "0077", "${volume.data}"
		if os.Geteuid() == 0 { // only root can give the files to another user
			p.User = "daemon"
		}
		account, err := render.Host{Privileged: true}.FindAccount(p.User, "", nil)
		if err != nil {
			t.Fatal(err)
		}
		p.Env = spec.Env{{Name: "WHERE", Value: "${volume.data}/sub"}, {Name: "PW", FromFile: secret}}
		p.Files = []spec.File{
			{Path: "${volume.data}/conf/app.conf", Content: "port=${port.client}\n", Mode: "0640"},
			{Path: "/etc/app/main.conf", Content: "ip=${member.ip}\n"},
			{Path: "/srv/data/seen.conf", Content: "mounted\n"},
			{Path: "${volume.tmp}/part/one.conf", Content: "one\n"},
		}
		p.Ports = []spec.Port{{Name: "client", Port: 29017, Protocol: "TCP"}} // the agent tries it, so it is not an ephemeral port
		core := spec.Bytes(0)
		p.Limits = &spec.Limits{Nofile: 4096, Core: &core}
		w.put(func(s *spec.StatefulSetSpec, tpl *spec.Template) {
			withVolume(s, tpl)
			tpl.VolumeMounts = map[string]string{"data": "/srv/data"}
			tpl.Scratch = []spec.ScratchDir{{Name: "tmp", MountPath: "/scratch"}}
			tpl.Resolve = spec.ResolvePrivate
			tpl.Processes[0].Mounts = []spec.Mount{
				{Volume: "data", MountPath: "/sub", SubPath: "deep/er", ReadOnly: true},
				{Volume: "tmp", MountPath: "/etc/one.conf", SubPath: "part/one.conf", ReadOnly: true},
				{Volume: "tmp", MountPath: "/part", SubPath: "part"},
			}
		}, p)
		w.reserve(2)
		nss := filepath.Join(w.dir, "nss")
		if err := os.WriteFile(nss, []byte("passwd: files\nhosts: resolve [!UNAVAIL=return] files dns\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		defer w.running(func(o *Options) { o.MemberDNS, o.HostNSS = "127.0.0.9", nss })()
		w.start(0)
		settle(2 * time.Second)
		w.want(0, spec.MemberRunning, true)
		data := w.View().Volume("default", "data-web-0").Path
		run := filepath.Join(w.dir, "run", "default", "web-0")
		s := w.keeper.startOf("default/web-0", "main")

		if want := []string{"prog", "--name=web-0", "--peers=web-1.web.default.svc.cluster.local", data + "/sub"}; !slices.Equal(s.Argv, want) {
			t.Errorf("argv %q, want %q", s.Argv, want)
		}
		if s.SetUser != (p.User != "") || s.UID == 0 || s.Umask != 0o077 || s.Dir != data || s.Hostname != "web-0" || !s.NoNewPrivs {
			t.Errorf("the start has wrong settings: user %v %d, umask %o, dir %q, host name %q, noNewPrivs %v", s.SetUser, s.UID, s.Umask, s.Dir, s.Hostname, s.NoNewPrivs)
		}
		if s.Rlimits["nofile"] != 4096 {
			t.Errorf("got rlimits %v, want nofile 4096", s.Rlimits)
		}
		for _, want := range []string{
			"SUP_MEMBER=web-0", "SUP_EPOCH=1", "SUP_VOLUME_DATA=" + data, "SUP_PORT_CLIENT=29017",
			"SUP_VOLUME_TMP=" + run + "/scratch/tmp", "HOSTNAME=web-0", "WHERE=" + data + "/sub", "USER=" + cmp.Or(p.User, account.Name),
		} {
			if !slices.Contains(s.Env, want) {
				t.Errorf("the environment lacks %s: %v", want, s.Env)
			}
		}
		if strings.Contains(fmt.Sprint(s), "hidden") || len(s.Secrets) != 1 || s.Secrets[0] != (keeper.SecretEnv{Name: "PW", File: secret, Text: true}) {
			t.Errorf("got secrets %v, want only the path of PW and never its value", s.Secrets)
		}
		for _, want := range []keeper.Mount{
			{Source: data, Target: "/srv/data"},
			{Source: run + "/scratch/tmp", Target: "/scratch"},
			{Source: data + "/deep/er", Target: "/sub", ReadOnly: true, Beneath: data},
			{Source: run + "/scratch/tmp/part/one.conf", Target: "/etc/one.conf", ReadOnly: true, Beneath: run + "/scratch/tmp"},
			{Source: run + "/files/main.1", Target: "/etc/app/main.conf"},
			{Source: run + "/hosts", Target: "/etc/hosts", IfPossible: true},
			{Source: run + "/resolv.conf", Target: "/etc/resolv.conf", IfPossible: true},
			{Source: run + "/nsswitch.conf", Target: "/etc/nsswitch.conf", IfPossible: true},
			{Source: w.dir + "/run/.nscd", Target: "/var/run/nscd", ReadOnly: true, IfPossible: true},
		} {
			if !slices.Contains(s.Mounts, want) {
				t.Errorf("mount %v is missing in %v", want, s.Mounts)
			}
		}
		if s.Lock != filepath.Dir(data)+"/lock.main" || s.LogDir != filepath.Join(w.dir, "logs", "default", "web-0") {
			t.Errorf("got lock %q and log directory %q, want the member's own", s.Lock, s.LogDir)
		}
		for path, want := range map[string]string{data + "/conf/app.conf": "port=29017\n", run + "/files/main.1": "ip=127.0.0.1\n", data + "/seen.conf": "mounted\n", run + "/scratch/tmp/part/one.conf": "one\n"} {
			b, err := os.ReadFile(path)
			st, statErr := os.Stat(path)
			if err != nil || statErr != nil || string(b) != want {
				t.Errorf("%s holds %q (%v), want %q", path, b, err, want)
			} else if st.Sys().(*syscall.Stat_t).Uid != s.UID {
				t.Errorf("%s belongs to %d, want %d", path, st.Sys().(*syscall.Stat_t).Uid, s.UID)
			}
		}
		if b, err := os.ReadFile(run + "/nsswitch.conf"); err != nil || string(b) != "passwd: files\nhosts: files dns\n" {
			t.Errorf("got nsswitch.conf %q (error %v), want hosts resolved by files and dns", b, err)
		}
		if left, err := os.ReadDir(w.dir + "/run/.nscd"); err != nil || len(left) > 0 {
			t.Errorf("the directory that covers the host's nscd: got entries %v (error %v), want none", left, err)
		}
		hosts, err := os.ReadFile(run + "/hosts")
		if err != nil || !strings.Contains(string(hosts), "127.0.0.2\tweb-1.web.default.svc.cluster.local web-1.web web-1") {
			t.Errorf("got hosts file %s (error %v), want an entry for web-1", hosts, err)
		}
		// When another member appears, the hosts file is rewritten in place.
		before, err := os.Stat(run + "/hosts")
		if err != nil {
			t.Fatal(err)
		}
		w.keeper.did()
		set := w.View().Set("default", "web")
		w.apply(&state.Reserve{Namespace: "default", Set: "web", IfGeneration: set.Meta.Generation, Slots: []state.Slot{
			{Ordinal: 2, UID: "m2", Node: "n1", IP: "127.0.0.3", Ports: map[string]int{"client": 29017}, VolumeUIDs: map[string]string{"data": "bbbbbbbb-2"}},
		}})
		settle(time.Second)
		hosts, err = os.ReadFile(run + "/hosts")
		after, statErr := os.Stat(run + "/hosts")
		if err != nil || statErr != nil || !strings.Contains(string(hosts), "web-2.web") || !os.SameFile(before, after) {
			t.Errorf("got hosts file %s (error %v, same inode: %v), want web-2 in the same file", hosts, err, os.SameFile(before, after))
		}
		if got := w.keeper.did(); len(got) != 0 {
			t.Errorf("got keeper calls %v, want none", got)
		}
	})
}

func TestScratchIsFreshAtEachStart(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		end := w.oneStarting(func(_ *spec.StatefulSetSpec, tpl *spec.Template) { tpl.Scratch = []spec.ScratchDir{{Name: "tmp"}} }, sleeper("main"))
		settle(time.Second)
		file := filepath.Join(w.dir, "run", "default", "web-0", "scratch", "tmp", "x")
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		end()
		defer w.running(nil)()
		settle(time.Second)
		if _, err := os.Stat(file); err != nil {
			t.Errorf("a restart of the daemon emptied the scratch directory: %v", err)
		}
		w.stop(0)
		settle(time.Second)
		w.start(0)
		settle(time.Second)
		if _, err := os.Stat(file); !os.IsNotExist(err) {
			t.Errorf("the scratch directory still has its file after a new start: %v", err)
		}
	})
}
