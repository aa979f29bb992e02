package agent

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// store puts a secret into the log. The fixture's "ciphertext" is the value.
func (w *fixture) store(name string, values map[string]string) {
	w.t.Helper()
	w.apply(&state.PutSecret{Namespace: "default", Name: name, UID: name, Sealed: values})
}

// runningWithSecrets starts web-0 on an agent that can fetch secrets.
func (w *fixture) runningWithSecrets(p spec.Process) (end func()) {
	w.t.Helper()
	w.put(withTLS(1), p)
	w.reserve(1)
	end = w.running(func(o *Options) {
		o.SecretsPrefix = filepath.Join(w.dir, "secrets")
		o.FetchSecret = func(_ context.Context, ns, name string) (api.SecretValues, error) {
			out := api.SecretValues{}
			for key, v := range w.View().NodeSecretValues("n1", ns, name) {
				out[key] = api.SecretValue{Value: []byte(v.Sealed), Stamp: v.Stamp()}
			}
			return out, nil
		}
	})
	w.start(0)
	settle(2 * time.Second)
	return end
}

func TestClusterSecretsChangeOnlyWithAStart(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		p := sleeper("main")
		p.Args = []string{"$(PW)", "$(OTHER)"}
		p.Env = spec.Env{{Name: "PW", FromSecret: "test-db/password", InArgs: true}, {Name: "OTHER", FromSecret: "test-db/later", Optional: true}}
		p.Files = []spec.File{{Path: "${volume.tls}", FromDir: spec.SecretDir("default", "test-tls")}}
		defer w.runningWithSecrets(p)()
		w.wantReason(0, spec.ReasonSecretMissing, "test-db/password, test-tls")

		w.store("test-db", map[string]string{"password": "old", "unused": "x"})
		w.store("test-tls", map[string]string{"cert": "old cert", "key": "old key"})
		settle(time.Minute)
		w.wantStale()
		dir := filepath.Join(w.dir, "run/default/web-0/secrets")
		wantPassword := func(when, want string) {
			t.Helper()
			got, err := w.keeper.Secrets(t.Context(), "default/web-0", "main")
			if err != nil || len(got) == 0 || string(got[0].Value) != want || got[0].File != dir+"/test-db/password" {
				t.Errorf("%s, the process has the wrong secrets: %+v (error %v)", when, got, err)
			}
		}
		wantPassword("at the start", "old")
		if st, err := os.Stat(dir); err != nil || st.Mode().Perm() != 0o700 {
			t.Errorf("the directory of the copies: got %v (error %v), want mode 0700", st, err)
		}
		if _, err := os.Stat(dir + "/test-db/unused"); err == nil {
			t.Error("the node has a value that no member uses")
		}
		w.keeper.mu.Lock()
		argv := w.keeper.starts[row("default/web-0", "main")].Argv
		w.keeper.mu.Unlock()
		if !slices.Equal(argv[len(argv)-2:], []string{keeper.SecretArg("PW"), "$(OTHER)"}) {
			t.Errorf("got arguments %q, want only $(PW) replaced", argv)
		}

		w.store("test-db", map[string]string{"password": "new", "later": "y"})
		w.store("test-tls", map[string]string{"cert": "old cert"})
		if err := w.keeper.crash("default/web-0", "main", 0); err != nil {
			t.Fatal(err)
		}
		w.wantStale("secret/test-db/later Added", "secret/test-db/password Changed", "secret/test-tls/key Changed")
		wantPassword("after a restart in place", "old")
		w.wantCopies("after the change", "cert=old cert", "key=old key")

		w.stop(0)
		settle(time.Second)
		w.start(0)
		w.wantStale()
		wantPassword("after a restart of the member", "new")
		w.wantCopies("after a restart of the member", "cert=old cert")
	})
}

func TestAFileOnTheNodeOverridesTheCluster(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		name := spec.SecretRef{Name: "db", Key: "password"}.NodePath("default")
		file := w.secret(name, "from the node")
		p := sleeper("main")
		p.Env = spec.Env{{Name: "PW", FromSecret: "db/password"}}
		defer w.runningWithSecrets(p)()
		want := func(when, value string, overrides ...string) {
			t.Helper()
			w.wantStale()
			if got, err := w.keeper.Secrets(t.Context(), "default/web-0", "main"); err != nil || len(got) != 1 || string(got[0].Value) != value {
				t.Errorf("%s, the process has %+v, %v, want %q", when, got, err, value)
			}
			if got := w.member(0).Seen.SecretOverrides; !slices.Equal(got, overrides) {
				t.Errorf("%s, the member reports the overrides %q, want %q", when, got, overrides)
			}
		}
		restart := func() {
			w.stop(0)
			settle(time.Second)
			w.start(0)
		}
		want("without a secret in the cluster", "from the node")

		w.store("db", map[string]string{"password": "from the cluster"})
		want("with a secret in the cluster", "from the node", file)
		restart()
		want("after a restart", "from the node", file)
		if _, err := os.Stat(filepath.Join(w.dir, "run/default/web-0/secrets")); err == nil {
			t.Error("the node has a copy of a value that it does not use")
		}

		w.removeSecret(name)
		restart()
		want("without the file", "from the cluster")
	})
}
