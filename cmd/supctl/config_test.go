package main

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"supd/configs/contexts"
	"supd/supervisor/test/servertest"
)

// laptop is a computer with its own environment and configuration file.
type laptop struct {
	*testing.T
	env map[string]string
}

func newLaptop(t *testing.T) laptop { return laptop{t, map[string]string{"HOME": t.TempDir()}} }

func (l laptop) with(name, value string) laptop {
	l.env = maps.Clone(l.env)
	l.env[name] = value
	return l
}

// do runs supctl, expects an exit status and a text on either output, and returns standard output.
func (l laptop) do(args string, status int, text string) string {
	l.Helper()
	var out, errs bytes.Buffer
	a := &app{stdin: strings.NewReader(""), stdout: &out, stderr: &errs, now: servertest.Epoch.UTC, getenv: func(name string) string { return l.env[name] }}
	if got := a.run(l.Context(), append([]string{"--request-timeout=5m"}, strings.Fields(args)...)); got != status || !strings.Contains(out.String()+errs.String(), text) {
		l.Fatalf("supctl %s = %d, want %d and %q:\n%s%s", args, got, status, text, &out, &errs)
	}
	return out.String()
}

func TestConfigCommands(t *testing.T) {
	t.Parallel()
	l, file := newLaptop(t), writeFile(t, "secret text")
	l.do("config get-contexts", exitOK, "no contexts are defined")
	l.do("config current-context", exitNotFound, "no context is in use")
	l.do("config set-context --current -n a", exitNotFound, "no context is in use")
	for args, text := range map[string]string{
		"": "either the name", "a --current": "either the name", "a/b": "invalid context name", "a -n A_": "invalid namespace",
		"a --addr http://h": "requires TLS", "a --addr h": "invalid address", "a --token-file " + file: "requires an address",
		"a --addr https://h --token-file " + file + ".no": "existing regular file", "a --addr https://h --cert " + file: "together",
		"a --addr https://h --token-file " + file + " --cert " + file + " --key " + file: "only one of them",
	} {
		l.do("config set-context "+args, exitUsage, text)
	}
	l.do("config view -o json", exitOK, `"contexts": {}`)
	l.do("config set-context prod --addr https://h --token-file "+file, exitOK, "context/prod created")
	l.do("config set-context prod --addr https://h", exitOK, "context/prod unchanged")
	l.do("config set-context local", exitOK, "context/local created")
	l.do("config use-context prd", exitNotFound, `did you mean "prod"`)
	l.with("SUPCTL_ADDR", "https://other").do("config use prod", exitOK, "SUPCTL_ADDR is set and takes precedence")
	l.with("SUPCTL_ADDR", "https://other").do("config current-context", exitNotFound, "SUPCTL_ADDR is set")
	l.with("SUPCTL_CONTEXT", "local").do("config current-context", exitOK, "local")
	l.do("config set-context --current -n shop", exitOK, "context/prod configured")
	if got := strings.Join(strings.Fields(l.do("config get-contexts", exitOK, "")), " "); !strings.HasSuffix(got, "local "+defaultAddr+" - - * prod https://h shop "+file) {
		t.Errorf("get-contexts printed %q, want the contexts local and prod, with prod in use", got)
	}
	l.do("config set-context prod --namespace= --cert "+file+" --key "+file, exitOK, "configured")
	if got := l.do("config view", exitOK, "current_context: prod"); strings.Contains(got, "token_file") || strings.Contains(got, "shop") || strings.Contains(got, "secret text") {
		t.Errorf("config view printed %q, want no token file, namespace or token", got)
	}
	l.do("config rename-context prod local", exitRefused, "already exists")
	l.do("config rename-context prod eu", exitOK, "renamed")
	l.do("config current-context", exitOK, "eu")
	l.do("config get-contexts -o name", exitOK, "eu\nlocal\n")
	l.do("__complete config use-context l", exitOK, "local\n:4")
	l.do("__complete get sts --context e", exitOK, "eu\n:4")
	l.do("config delete-context eu", exitOK, "the current context was deleted")
	l.do("config use local", exitOK, "switched")
	l.do("config unset contexts.local", exitUsage, "only current-context")
	l.do("config unset current-context", exitOK, "unset")
	l.do("config current-context", exitNotFound, "")
}

func TestContextsSelectClusterAndNamespace(t *testing.T) {
	t.Parallel()
	l := newLaptop(t)
	clusters, tokens := map[string]secured{}, map[string]string{}
	for _, name := range []string{"a", "b"} {
		x := secure(t, servertest.Story(), name, 0)
		set := servertest.Web(1)
		set.Metadata.Namespace, set.Metadata.Name = "shop", "cart-"+name
		x.n.Put(set)
		clusters[name], tokens[name] = x, filepath.Join(t.TempDir(), "token")
		l.do("--addr "+x.root+" auth create user-"+name+" --role operator --out "+tokens[name], exitOK, "created")
		l.do("config set-context "+name+" -n shop --addr "+x.addr+" --token-file "+tokens[name], exitOK, "created")
	}
	l.do("config use-context a", exitOK, "")
	l.do("get sts", exitOK, "cart-a")
	l.do("get sts -n default", exitOK, "web")
	l.do("__complete get sts c", exitOK, "cart-a")
	l.do("--context b get sts", exitOK, "cart-b")
	l.do("--context b status", exitOK, "add --context b to the suggested commands")
	l.with("SUPCTL_CONTEXT", "b").do("get sts", exitOK, "cart-b")
	l.do("--context c get sts", exitUsage, "context c not found")
	l.do("--context= get sts", exitUsage, "must not be empty")
	l.do("apply -f "+write(t, "kv.yaml", kvDefinition), exitOK, "created")
	if clusters["a"].n.View().Set("shop", "kv") == nil {
		t.Error("the set is not in the context's namespace")
	}
	l.do("apply -f "+write(t, "kv.yaml", setsNamed("kv\n  namespace: own")), exitOK, "created")

	ci := l.with("SUPCTL_ADDR", clusters["b"].addr)
	ci.do("get sts", exitUsage, "no token or CA certificate")
	ci = ci.with("SUPCTL_TOKEN_FILE", tokens["b"])
	ci.do("get sts", exitOK, "web")
	ci.do("--context a auth whoami", exitOK, "user-a")
	ci.with("SUPCTL_CONTEXT", "a").do("get sts", exitUsage, "both SUPCTL_CONTEXT and SUPCTL_ADDR")

	if err := os.WriteFile(filepath.Join(l.env["HOME"], ".config/supctl/config.yaml"), []byte("["), 0o600); err != nil {
		t.Fatal(err)
	}
	l.do("get sts", exitUsage, "cannot read the contexts")
	l.do("version --client", exitOK, "supctl")
	ci.do("get sts", exitOK, "web")
}

func TestPrecedenceOfCredentials(t *testing.T) {
	t.Parallel()
	type values = contexts.Context
	named := values{Addr: "named", TokenFile: "t"}
	for what, c := range map[string]struct {
		flags, named values
		env          map[string]string
		explicit     bool
		want         connection
	}{
		"flags mix with variables":                 {flags: values{Cert: "c"}, env: map[string]string{"SUPCTL_KEY": "k", "SUPCTL_ADDR": "e"}, want: connection{Context: values{Addr: "e", Cert: "c", Key: "k"}}},
		"the token overrides its file":             {env: map[string]string{"SUPCTL_TOKEN": "x\n", "SUPCTL_TOKEN_FILE": "f"}, want: connection{token: "x"}},
		"a variable overrides the current context": {named: named, env: map[string]string{"SUPCTL_TOKEN": "x"}, want: connection{Context: values{Addr: "named"}, token: "x"}},
		"--context overrides variables":            {named: named, explicit: true, env: map[string]string{"SUPCTL_TOKEN": "x", "SUPCTL_CA": "ca"}, want: connection{Context: named}},
		"--context without credentials":            {named: values{}, explicit: true, env: map[string]string{"SUPCTL_TOKEN": "x", "SUPCTL_ADDR": "e"}, want: connection{token: "x"}},
		"a flag replaces the token":                {flags: values{Cert: "c", Key: "k"}, named: named, explicit: true, want: connection{Context: values{Addr: "named", Cert: "c", Key: "k"}}},
	} {
		if got := combine(c.flags, func(name string) string { return c.env[name] }, connection{Context: c.named}, c.explicit); got != c.want {
			t.Errorf("%s: got %+v, want %+v", what, got, c.want)
		}
	}
}

func TestDefaultPort(t *testing.T) {
	t.Parallel()
	for addr, want := range map[string]string{
		"https://h": "https://h:7950 https://h", "https://h/": "https://h:7950/ https://h/", "https://[::1]": "https://[::1]:7950 https://[::1]",
		"https://a,https://b:1": "https://a:7950 https://b:1 https://a",
		"https://h:443":         "https://h:443", "h:1": "h:1", "unix:///s": "unix:///s", "https://": "https://",
	} {
		if got := strings.Join(withPorts(splitAddresses(addr)), " "); got != want {
			t.Errorf("the addresses to try for %s are %s, want %s", addr, got, want)
		}
	}
}
