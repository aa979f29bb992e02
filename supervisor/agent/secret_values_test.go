package agent

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

func TestAMemberStartsOnceItsInvalidSecretIsCorrected(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		p := sleeper("main")
		p.Env = spec.Env{{Name: "PW", FromSecret: "db/password"}}
		w.store("db", map[string]string{"password": "a\x00b"})
		defer w.runningWithSecrets(p)()
		w.wantReason(0, spec.ReasonSecretInvalid, "secret db/password as the variable PW: the value contains a NUL byte")

		file := spec.SecretRef{Name: "db", Key: "password"}.NodePath("default")
		w.secret(file, strings.Repeat("x", 32*os.Getpagesize()))
		w.store("db", map[string]string{"password": "valid"})
		settle(time.Minute)
		w.wantReason(0, spec.ReasonSecretInvalid, "too large")

		w.removeSecret(file)
		settle(time.Minute)
		if got, err := w.keeper.Secrets(t.Context(), "default/web-0", "main"); err != nil || len(got) != 1 || string(got[0].Value) != "valid" {
			t.Errorf("the process has %+v, %v, want the corrected value", got, err)
		}
	})
}

func TestANodeComparesItsFilesWithTheClustersSecrets(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		for ref, value := range map[string]string{"db/password": "real\n", "tls/cert": "cert\n", "tls/key": "key"} {
			w.secret(spec.SecretDir("default", ref), value)
		}
		p := sleeper("main")
		p.Env = spec.Env{{Name: "PW", FromSecret: "db/password"}, {Name: "TOKEN", FromSecret: "db/token", Optional: true}}
		p.Files = []spec.File{{Path: "${volume.tls}", FromDir: spec.SecretDir("default", "tls")}}
		defer w.runningWithSecrets(p)()
		reports := func(want ...string) {
			t.Helper()
			settle(2 * secretsPeriod)
			got := xslices.Map(w.member(0).Seen.SecretComparisons, func(c spec.SecretComparison) string { return c.Key + " " + string(c.Result) })
			if !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		}

		w.store("db", map[string]string{"password": "CHANGEME", "token": "CHANGEME"})
		w.store("tls", map[string]string{"cert": "cert", "ca": "CHANGEME"})
		reports("password Differs", "cert Differs", "key Differs", "token OnlyInCluster", "ca OnlyInCluster")

		w.store("db", map[string]string{"password": "real"})
		w.store("tls", map[string]string{"cert": "cert\n", "key": "key"})
		reports("password Same", "cert Same", "key Same")
	})
}

func TestEscapedSecretReferencesStayLiteral(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		secret := keeper.SecretArg("PW")
		p := sleeper("main")
		p.Env = spec.Env{{Name: "PW", FromSecret: "db/password", InArgs: true}}
		p.Args = []string{"$$(PW) $(PW)", `${"$"}(PW) $(PW)`, `${"$$"}(PW)`, "$$$(PW)", "$$(OTHER) $$"}
		want := []string{"$(PW) " + secret, "$(PW) " + secret, "$$(PW)", "$" + secret, "$$(OTHER) $$"}
		w.store("db", map[string]string{"password": "value"})
		defer w.runningWithSecrets(p)()

		w.keeper.mu.Lock()
		defer w.keeper.mu.Unlock()
		if got := w.keeper.starts[row("default/web-0", "main")].Argv; !slices.Equal(got, slices.Concat(p.Command, want)) {
			t.Errorf("got %q, want the arguments %q", got, want)
		}
	})
}
