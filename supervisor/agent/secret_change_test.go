package agent

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// readSecretsLocked reads the secrets for a new exec of a process.
func (k *fakeKeeper) readSecretsLocked(id string) {
	if k.secrets == nil {
		return
	}
	delete(k.secrets, id)
	for _, s := range k.starts[id].Secrets {
		value, err := os.ReadFile(s.File)
		k.secrets[id] = append(k.secrets[id], keeper.Secret{SecretEnv: s, Value: value, Unknown: err != nil})
	}
}

func (k *fakeKeeper) Secrets(_ context.Context, member, process string) (out []keeper.SecretStatus, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	switch r := k.rows[row(member, process)]; {
	case k.down:
		return nil, keeper.ErrDown
	case k.secrets == nil:
		return nil, keeper.ErrInvalid
	case r == nil || r.PID == 0:
		return nil, keeper.ErrNotFound
	}
	for _, s := range k.secrets[row(member, process)] {
		now, err := os.ReadFile(s.File)
		out = append(out, keeper.SecretStatus{Secret: s, Missing: err != nil, Changed: err == nil && !bytes.Equal(now, s.Value)})
	}
	return out, nil
}

// secret writes a secret file of the node, and returns its path.
func (w *fixture) secret(name, content string) string {
	w.t.Helper()
	path := filepath.Join(w.dir, "secrets", name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		w.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		w.t.Fatal(err)
	}
	return path
}

func (w *fixture) removeSecret(name string) {
	w.t.Helper()
	if err := os.RemoveAll(filepath.Join(w.dir, "secrets", name)); err != nil {
		w.t.Fatal(err)
	}
}

// wantStale waits for the next check, and compares what web-0 reports with "NAME State" of each file.
func (w *fixture) wantStale(want ...string) {
	w.t.Helper()
	settle(secretsPeriod + time.Second)
	var got []string
	for _, s := range w.want(0, spec.MemberRunning, true).Seen.StaleSecrets {
		got = append(got, strings.TrimPrefix(s.Path, w.dir+"/secrets/")+" "+s.State)
	}
	if !slices.Equal(got, want) {
		w.t.Errorf("web-0 reports the stale secrets %q, want %q", got, want)
	}
}

// wantCopies compares the files in web-0's scratch directory tls with "NAME=content" of each.
func (w *fixture) wantCopies(when string, want ...string) {
	w.t.Helper()
	paths, err := filepath.Glob(filepath.Join(w.dir, "run/default/web-0/scratch/tls/*"))
	if err != nil {
		w.t.Fatal(err)
	}
	var got []string
	for _, path := range paths {
		b, err := os.ReadFile(path)
		if err != nil {
			w.t.Fatal(err)
		}
		got = append(got, filepath.Base(path)+"="+string(b))
	}
	if !slices.Equal(got, want) {
		w.t.Errorf("%s, the member has %q, want %q", when, got, want)
	}
}

func withTLS(replicas int) func(*spec.StatefulSetSpec, *spec.Template) {
	return func(s *spec.StatefulSetSpec, t *spec.Template) {
		s.Replicas, t.Scratch = &replicas, []spec.ScratchDir{{Name: "tls"}}
	}
}

func TestSecretFilesChangeOnlyWithAStart(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		w.secret("tls/key", "old key")
		p := sleeper("main")
		p.Files = []spec.File{
			{Path: "${volume.tls}", FromDir: filepath.Dir(w.secret("tls/cert", "old cert"))},
			{Path: "${volume.tls}/ca", FromFile: w.secret("ca", "old ca")},
			{Path: "${volume.tls}/size", Content: "${set.replicas}"},
		}
		end := w.oneRunning(withTLS(3), p)
		defer func() { end() }()
		w.wantStale()

		w.secret("tls/cert", "new cert")
		w.secret("tls/chain", "new chain")
		w.secret("ca", "old ca")
		w.removeSecret("tls/key")
		w.put(withTLS(4), p)
		w.wantStale("tls/cert Changed", "tls/chain Added", "tls/key Missing")
		w.wantCopies("after scaling", "ca=old ca", "cert=old cert", "key=old key", "size=4")

		end()
		w.removeSecret("ca")
		w.put(withTLS(5), p)
		end = w.running(nil)
		w.wantStale("ca Missing", "tls/cert Changed", "tls/chain Added", "tls/key Missing")
		w.wantCopies("after a restart of supd", "ca=old ca", "cert=old cert", "key=old key", "size=5")

		w.secret("ca", "new ca")
		w.stop(0)
		settle(time.Second)
		w.start(0)
		w.wantStale()
		w.wantCopies("after a restart of the member", "ca=new ca", "cert=new cert", "chain=new chain", "size=5")
	})
}

func TestProbesAndHooksRunWithoutTheSecretFiles(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		p := sleeper("main")
		p.Env = spec.Env{{FromDir: filepath.Dir(w.secret("db/PASSWORD", "old"))}}
		p.Files = []spec.File{{Path: "/etc/app/key", FromFile: w.secret("key", "old")}}
		p.Readiness = &spec.Probe{Exec: []string{"ready"}}
		p.Hooks = map[string]spec.Hook{spec.HookPreStop: {Command: []string{"drain"}}}
		w.oneRunning(nil, p)()
		w.removeSecret("")
		w.keeper.did()
		defer w.running(nil)()
		w.wantStale("db/PASSWORD Missing", "key Missing")
		settle(spec.DefaultHookTimeout.D())
		w.stop(0)
		settle(time.Second)
		did := w.keeper.did()
		for _, want := range []string{"run default/web-0 [ready]", "run default/web-0 [drain]"} {
			if !slices.Contains(did, want) {
				t.Errorf("the keeper was not asked to %s: %q", want, did)
			}
		}
	})
}

func TestChangedVariablesAreReported(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		p := sleeper("main")
		p.Env = spec.Env{
			{Name: "PASSWORD", FromFile: w.secret("password", "old")},
			{Name: "EXTRA", FromFile: filepath.Join(w.dir, "secrets", "extra"), Optional: true},
		}
		defer w.oneRunning(nil, p)()
		w.wantStale()
		w.secret("password", "new")
		w.secret("extra", "new")
		w.wantStale("extra Added", "password Changed")
		if err := w.keeper.crash("default/web-0", "main", 0); err != nil {
			t.Fatal(err)
		}
		w.wantStale("extra Added")
	})
}

func TestOlderKeeperUsesFileTimes(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		w.keeper.secrets = nil
		file := w.secret("password", "old")
		touch := func() {
			if err := os.Chtimes(file, time.Now(), time.Now()); err != nil {
				t.Fatal(err)
			}
		}
		touch()
		p := sleeper("main")
		p.Env = spec.Env{{Name: "PASSWORD", FromFile: file}}
		defer w.oneRunning(nil, p)()
		w.wantStale()
		touch()
		w.wantStale("password Changed")
	})
}

// An older supd recorded the hashes of a member's files, but not their sources.
func TestFilesOfAnOlderSupdAreKept(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		p := sleeper("main")
		p.Files = []spec.File{{Path: "${volume.tls}/cert", FromFile: w.secret("cert", "old")}}
		w.oneRunning(withTLS(3), p)()
		memory := filepath.Join(w.dir, "run/default/web-0/agent.json")
		b, err := os.ReadFile(memory)
		if err == nil {
			err = os.WriteFile(memory, bytes.Replace(b, []byte(`"secrets":`), []byte(`"unknown":`), 1), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		w.secret("cert", "new")
		defer w.running(nil)()
		w.wantStale("cert Changed")
		w.wantCopies("after the upgrade", "cert=old")
	})
}

func TestEnvironmentFileOverridesEarlierVariables(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		p := sleeper("main")
		p.Env = spec.Env{
			{Name: "A", Value: "overridden"},
			{FromEnvFile: w.secret("env", "A='one line\n'\nB=\n")},
			{FromEnvFile: w.secret("empty", "# no variables")},
			{FromEnvFile: filepath.Join(w.dir, "missing"), Optional: true},
		}
		defer w.oneRunning(withTLS(1), p)()

		w.keeper.mu.Lock()
		start := w.keeper.starts[row("default/web-0", "main")]
		w.keeper.mu.Unlock()
		var got []string
		for _, secret := range start.Secrets {
			value, err := secret.Read()
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, secret.Name+"="+string(value))
		}
		if want := []string{"A=one line\n", "B="}; !slices.Equal(got, want) || slices.Contains(start.Env, "A=overridden") {
			t.Errorf("got the variables %q beside %q, want %q", got, start.Env, want)
		}
	})
}

func TestChangedEnvironmentFileIsReported(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		p := sleeper("main")
		p.Env = spec.Env{{FromEnvFile: w.secret("env", "A=1\n")}, {FromEnvFile: filepath.Join(w.dir, "secrets", "optional"), Optional: true}}
		defer w.oneRunning(withTLS(1), p)()
		w.wantStale()

		for text, want := range map[string][]string{
			"# a comment\nA='1'": nil,
			"A=2":                {"env Changed"},
			"A=1\nB=1":           {"env Changed"},
			"":                   {"env Changed"},
			"A=1\nexport B=1":    {"env:2 Ignored"},
		} {
			w.secret("env", text)
			w.wantStale(want...)
		}

		w.removeSecret("env")
		w.secret("optional", "C=1")
		w.wantStale("env Missing", "optional Added")
	})
}
