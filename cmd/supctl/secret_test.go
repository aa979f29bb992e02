package main

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/test/servertest"
)

const knownValue = "correct-horse-battery"

const secretManifest = `apiVersion: v1
kind: Secret
metadata: {name: login}
stringData: {password: ` + knownValue + `}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: cache}
spec:
  selector: {matchLabels: {app: cache}}
  template:
    metadata: {labels: {app: cache}}
    spec:
      containers:
      - name: main
        image: cache
        command: [cache]
        env: [{name: P, valueFrom: {secretKeyRef: {name: login, key: password}}}]
`

// storedValue decrypts a value of the default namespace.
func (s scripted) storedValue(name, key string) string {
	s.Helper()
	value, err := s.n.Options().Sealer.Unseal(state.SecretLabel("default", name, key), s.n.View().Secret("default", name).Values[key].Sealed)
	if err != nil {
		s.Fatalf("%s/%s: %v", name, key, err)
	}
	return string(value)
}

func TestSecretCommands(t *testing.T) {
	t.Parallel()
	s := script(t, nil)
	s.do("secret create s --from-literal user=a=b --generate password --from-file note=- --from-file "+write(t, "cert.pem", "CERT\n"), "piped", exitOK, "secret/s created")
	password := s.storedValue("s", "password")
	if got := s.storedValue("s", "user") + s.storedValue("s", "note") + s.storedValue("s", "cert.pem"); got != "a=bpipedCERT\n" || len(password) != 26 {
		t.Errorf("got %q and the password %q, want the given values and 26 generated characters", got, password)
	}
	s.do("create secret generic s --from-literal a=b", "", exitRefused, "already exists")
	s.do("secret create s --from-literal a=b", "", exitRefused, "use supctl secret update")
	s.do("secret update s --from-literal user=a=b", "", exitOK, "secret/s unchanged")
	s.do("secret update s --from-literal user=c --remove note", "", exitOK, "secret/s configured")
	if s.storedValue("s", "password") != password || s.storedValue("s", "user") != "c" {
		t.Error("the update must change the key user and keep the password")
	}
	s.do("secret list", "", exitOK, "cert.pem,password,user")
	s.do("secret update none --generate a", "", exitNotFound, "secret none not found")
	s.do("secret create x", "", exitUsage, "at least one key")
	s.do("secret create x --generate a --generate a", "", exitUsage, "more than once")
	s.do("secret create x --generate a/b", "", exitUsage, "invalid key")
	s.do("secret create x --from-file a=-", "", exitUsage, "standard input is empty")
	s.do("create -f x.yaml", "", exitUsage, "supctl apply -f FILE")
	s.do("secret delete s", "", exitOK, "secret/s deleted")
}

func TestSecretsOfAManifestAreStoredAndNeverShown(t *testing.T) {
	t.Parallel()
	s := script(t, nil)
	for _, c := range [][2]string{
		{"validate -f -", "secret/login is valid"},
		{"convert -o yaml -f -", "Secret login is skipped"},
		{"plan -f -", "secret/login would be created"},
		{"diff -f -", "name: password"},
		{"apply -f - -o yaml", "result: created"},
		{"apply -f -", "secret/login unchanged"},
		{"get secret login -o json", `"cache"`},
		{"describe secret login", "password"},
		{"events", "secret saved"},
	} {
		r := call(t, t.Context(), s.n, secretManifest, append(strings.Fields(c[0]), "--addr", s.addr, "--request-timeout", "5m")...)
		out := r.stdout + r.stderr
		if r.status != exitOK || !strings.Contains(out, c[1]) {
			t.Errorf("supctl %s = %d, want %q:\n%s", c[0], r.status, c[1], out)
		}
		if strings.Contains(out, knownValue) || strings.Contains(out, base64.StdEncoding.EncodeToString([]byte(knownValue))) {
			t.Errorf("supctl %s shows the value:\n%s", c[0], out)
		}
	}
	if got := s.storedValue("login", "password"); got != knownValue {
		t.Errorf("the stored password is %q, want the manifest's value", got)
	}
	s.do("secret update login --generate password", "", exitOK, "supctl restart cache")
	s.do("secret delete login", "", exitRefused, "in use by statefulset cache")
	s.do("apply -f -", strings.Replace(secretManifest, "[cache]", `[cache, --requirepass, "$(P)"]`, 1), exitOK, "process listings")
	if p := s.n.View().Set("default", "cache").Spec.Processes[0]; !p.Env[0].InArgs || p.Command[2] != "$(P)" {
		t.Errorf("got %+v, want inArgs and an unexpanded $(P)", p.Exec)
	}
}

func TestSecretsWithAnOlderDaemon(t *testing.T) {
	t.Parallel()
	s := script(t, func(h http.Handler, w http.ResponseWriter, r *http.Request) {
		r.URL.Path = strings.Replace(r.URL.Path, "/secrets/", "/unknown/", 1)
		h.ServeHTTP(w, r)
	})
	s.do("apply -f -", secretManifest, exitOK, "Secret login is skipped because a node is too old")
	s.do("secret create s --generate a", "", exitRefused, "Upgrade all nodes first")
	s.do("apply -f -", strings.Replace(secretManifest, "[cache]", `[cache, "$(P)"]`, 1), exitRefused, "Upgrade all nodes first")
	s.do("apply -f -", withEnvFrom(`[cache, "$(P)"]`), exitOK, "is not expanded from the Secrets in envFrom")
	if env := s.n.View().Set("default", "cache").Spec.Processes[0].Env; env[0].InArgs {
		t.Errorf("got %+v, want no inArgs with an older daemon", env)
	}
}

// withEnvFrom returns the set of secretManifest alone, with this command and with all keys of the Secret as variables.
func withEnvFrom(command string) string {
	_, set, _ := strings.Cut(secretManifest, "---\n")
	set, _, _ = strings.Cut(set, "command: ")
	return set + "command: " + command + "\n        envFrom: [{secretRef: {name: login}}]\n"
}

func TestArgumentsUseAStoredSecretOfEnvFrom(t *testing.T) {
	t.Parallel()
	s := script(t, nil)
	s.do("secret create login --generate P --generate password", "", exitOK, "created")
	for _, c := range []struct {
		command string
		want    bool
	}{
		{`[cache, --requirepass, "$(P)"]`, true},
		{`[cache, "--requirepass=$(password)"]`, true},
		{`[sh, -c, "cache $(P)"]`, true},
		{`[sh, -c, "cache $(hostname)"]`, false},
		{`[cache, "$$(P)"]`, false},
	} {
		s.do("apply -f -", withEnvFrom(c.command), exitOK, "cache")
		if env := s.n.View().Set("default", "cache").Spec.Processes[0].Env; env[0].InArgs != c.want {
			t.Errorf("%s: got %+v, want inArgs %v", c.command, env, c.want)
		}
	}
}

func TestApplyNamesMissingAndOverriddenSecrets(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(1)
	o := n.Options()
	o.FileIsMissing = func(string) bool { return true }
	s := scriptOf(t, n, o, nil)
	_, set, _ := strings.Cut(secretManifest, "---\n")
	s.do("apply -f -", set, exitOK, "members cannot start on node-1 until you provide secret login/password and program cache. To store a secret in the cluster, run: supctl secret create login --from-file password=FILE")

	o.HasSecretFile = func(path string) bool { return path == "/etc/supd/secrets/default/login/password" }
	scriptOf(t, n, o, nil).do("secret create login --generate password", "", exitOK, "members on node-1 will read /etc/supd/secrets/default/login/password instead")
}

func TestSecretsDoNotChangeTheShapeOfApplyOutput(t *testing.T) {
	t.Parallel()
	s := script(t, nil)
	secret, _, _ := strings.Cut(secretManifest, "---\n")
	for _, c := range [][2]string{
		{secret, "Secret"},
		{secretManifest, "StatefulSet"},
		{secretManifest + setsNamed("kv"), "List StatefulSet StatefulSet Secret"},
	} {
		var out struct {
			Kind  string
			Items []struct{ Kind string }
		}
		if err := json.Unmarshal([]byte(s.do("apply -f - -o json", c[0], exitOK, "")), &out); err != nil {
			t.Fatal(err)
		}
		got := out.Kind
		for _, item := range out.Items {
			got += " " + item.Kind
		}
		if got != c[1] {
			t.Errorf("got %s, want %s", got, c[1])
		}
	}
}

func TestApplySkipsASecretOfAnotherNamespace(t *testing.T) {
	t.Parallel()
	s := script(t, nil)
	s.do("apply -n a -f -", strings.Replace(secretManifest, "{name: login}", "{name: login, namespace: b}", 1), exitOK, "Secret login is skipped because it is in namespace b")
	if v := s.n.View(); v.Set("a", "cache") == nil || v.Secret("a", "login") != nil || v.Secret("b", "login") != nil {
		t.Error("want the set to be stored, and no secret")
	}
}

func TestApplyRenamesAKeyThatIsInUse(t *testing.T) {
	t.Parallel()
	s := script(t, nil)
	s.do("apply -f -", secretManifest, exitOK, "secret/login created")
	s.n.Settle()
	renamed := strings.ReplaceAll(secretManifest, "password", "pass")
	s.do("apply -f -", renamed, exitOK, "key password of secret login is kept because statefulset cache still uses it")
	if s.storedValue("login", "password") != knownValue || s.storedValue("login", "pass") != knownValue {
		t.Error("want both keys during the rollout")
	}
	s.do("secret update login --remove pass", "", exitRefused, "cannot remove key pass")
	s.finishRollouts()
	s.do("apply -f -", renamed, exitOK, "secret/login configured")
	if keys := s.n.View().Secret("default", "login").Keys(); len(keys) != 1 {
		t.Errorf("got the keys %v after the rollout, want one key", keys)
	}
}

// finishRollouts gives a set with one member enough time to become available on its newest revision.
func (s scripted) finishRollouts() {
	for n := range s.n.View().Nodes() {
		s.n.Sleep(n.Name, false)
	}
	for range 3 {
		s.n.Settle()
		s.n.Advance(time.Minute)
	}
	s.n.Settle()
}

// overtakenStore runs a function once, between the handler's read and its write.
type overtakenStore struct {
	*servertest.Node
	first chan func()
}

func (o overtakenStore) ProposeAll(ctx context.Context, entries []state.Entry) ([]state.Result, error) {
	select {
	case f := <-o.first:
		f()
	default:
	}
	return o.Node.ProposeAll(ctx, entries)
}

func TestConcurrentSecretUpdatesKeepBothKeys(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(1)
	o, store := n.Options(), overtakenStore{n, make(chan func(), 1)}
	o.Store = store
	s := scriptOf(t, n, o, nil)
	overtake := func(value string) {
		sealed, err := o.Sealer.Seal(state.SecretLabel("default", "s", "a"), []byte(value))
		if err != nil {
			t.Fatal(err)
		}
		store.first <- func() {
			n.Do(&state.PutSecret{Namespace: "default", Name: "s", Sealed: map[string]string{"a": sealed}})
		}
	}
	s.do("secret create s --from-literal a=1", "", exitOK, "created")
	overtake("2")
	s.do("secret update s --from-literal b=3", "", exitOK, "configured")
	if got := s.storedValue("s", "a") + s.storedValue("s", "b"); got != "23" {
		t.Errorf("got %q, want both updates", got)
	}
	overtake("4")
	s.do(fmt.Sprint("secret update s --from-literal b=5 --if-version ", n.View().Secret("default", "s").Meta.ResourceVersion), "", exitRefused, "was modified")
}

func TestUndoIsRefusedWithoutTheOldSecret(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(1)
	o := n.Options()
	o.FileIsMissing = func(string) bool { return true }
	s := scriptOf(t, n, o, nil)
	for _, name := range []string{"old", "new"} {
		s.do("apply -f -", strings.ReplaceAll(secretManifest, "login", name), exitOK, "secret/"+name+" created")
		s.finishRollouts()
	}
	s.do("secret delete old", "", exitOK, "deleted")
	s.do("rollout undo cache", "", exitRefused, "members cannot start on node-1 until you provide secret old/password")

	o.FileIsMissing = func(string) bool { return false }
	scriptOf(t, n, o, nil).do("rollout undo cache", "", exitOK, "is rolling back")
}
