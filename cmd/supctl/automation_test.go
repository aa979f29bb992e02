package main

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"supd/supervisor/test/servertest"
)

func TestVariablesAndDrift(t *testing.T) {
	t.Parallel()
	s := script(t, nil)
	file := write(t, "kv.hcl", "variable \"n\" { type = number }\nstatefulset \"kv\" {\nreplicas = var.n\nprocess \"p\" { command = [file(\"program\")] }\n}\n")
	program := filepath.Join(filepath.Dir(file), "program")
	if err := os.WriteFile(program, []byte("first"), 0o600); err != nil {
		t.Fatal(err)
	}
	args := " -f " + file + " --var-file " + write(t, "prod.vars", "n = 2\n")
	s.do("diff --exit-code -f "+file, "", exitUsage, "a value is required")
	s.do("diff --exit-code"+args, "", exitFailed, "+  replicas: 2")
	s.do("apply"+args, "", exitOK, "created")
	if out := s.do("diff --exit-code"+args, "", exitOK, ""); out != "" {
		t.Errorf("diff printed %q, want no output", out)
	}
	s.do("diff --exit-code --var n=3"+args, "", exitFailed, "+  replicas: 3")
	s.do("diff --var n=3"+args, "", exitOK, "+  replicas: 3")
	s.do("convert -o hcl"+args, "", exitOK, `["first"]`)
	s.do("get -o name"+args, "", exitOK, "statefulset/kv")
	s.do("apply --var n"+args, "", exitUsage, "expected NAME=VALUE")
	s.do("apply --var-file "+program+".no"+args, "", exitUsage, "cannot read the variable file")
	s.do("get sts --var n=1", "", exitUsage, "require -f")
	s.do("apply -f -", strings.Replace(kvDefinition, "infinity", `"${var.n}"`, 1), exitUsage, `unknown template variable "var"`)
	s.do("apply -f -", strings.Replace(kvDefinition, "infinity", `'${file("`+program+`")}'`, 1), exitUsage, `no function named "file"`)
}

func TestOperatorAppliesUnchangedNamespace(t *testing.T) {
	t.Parallel()
	l, x := newLaptop(t), secure(t, servertest.Story(), "a", 0)
	const set = "statefulset \"kv\" {\nnamespace = \"shop\"\nprocess \"p\" { command = [\"sleep\"] }\n}\n"
	const rules = "namespace \"shop\" {\nquota { members = 5 }\n}\n"
	same, changed := write(t, "same.hcl", set+rules), write(t, "changed.hcl", set+strings.Replace(rules, "5", "6", 1))
	as := func(name, flags string) string {
		token := filepath.Join(t.TempDir(), name)
		l.do("--addr "+x.root+" auth create "+name+" --out "+token+" "+flags, exitOK, "")
		return "--addr " + x.addr + " --token-file " + token
	}
	team, operator := as("team", "--role admin -n shop"), as("operator", "--role operator")
	l.do(team+" apply -f "+write(t, "empty.hcl", `namespace "shop" {}`), exitRefused, "empty.hcl:1: cannot create or change namespace shop")
	l.do("--addr "+x.root+" apply -f "+write(t, "rules.hcl", rules), exitOK, "namespace/shop created")
	l.do(team+" apply -f "+changed, exitRefused, "changed.hcl:5: cannot create or change namespace shop")
	l.do(team+" apply -f "+same, exitOK, "namespace/shop unchanged\nstatefulset/kv created\n")
	l.do(team+" diff --exit-code -f "+same, exitOK, "")
	l.do(operator+" plan -f "+same, exitOK, "namespace/shop would be unchanged")
	l.do(operator+" apply -o jsonpath={.result} -f "+write(t, "rules.hcl", rules), exitOK, "unchanged")
	l.do(team+" apply -f "+write(t, "other.hcl", `namespace "default" {}`), exitRefused, "other.hcl:1: ")
}

func TestAuthCreateIfNotExists(t *testing.T) {
	t.Parallel()
	l, x := newLaptop(t), secure(t, servertest.Story(), "a", 0)
	file := filepath.Join(t.TempDir(), "ci.token")
	create := "--addr " + x.root + " auth create ci --if-not-exists --role "
	l.do(create+"viewer -o jsonpath={.result} --out "+file, exitOK, "created")
	token, err := os.ReadFile(file)
	l.do(create+"viewer --out "+file, exitOK, "account/ci unchanged")
	l.do(create+"viewer -o jsonpath={.result}", exitOK, "unchanged")
	l.do(create+"viewer --out "+file+".2", exitOK, "is missing or empty")
	if out := l.do(create+"viewer", exitOK, "unchanged"); out != "" {
		t.Errorf("got %q on standard output, want nothing, because a script would take it for the token", out)
	}
	l.do(create+"admin --out "+file, exitRefused, "its role is viewer")
	l.do(create+"viewer -n shop", exitRefused, "different namespaces (all)")
	l.do(create+"viewer --certificate --out "+file, exitRefused, "its kind is token")
	l.do("--addr "+x.root+" auth create other --if-not-exists --role viewer --out "+file, exitUsage, "file exists")
	l.do("--addr "+x.addr+" auth whoami --token-file "+string(token), exitUsage, "but got a token")
	if now, nowErr := os.ReadFile(file); errors.Join(err, nowErr) != nil || len(token) == 0 || !bytes.Equal(now, token) {
		t.Errorf("the token file changed: %v, %v", err, nowErr)
	}

	redirected, err := os.Create(file + ".out")
	if err != nil {
		t.Fatal(err)
	}
	defer redirected.Close()
	var errs bytes.Buffer
	if got := (&app{stdout: redirected, stderr: &errs}).run(t.Context(), strings.Fields(create+"viewer")); got != exitUsage || !strings.Contains(errs.String(), "Use --out") {
		t.Errorf("with redirected output: got status %d and %q, want a usage error that suggests --out", got, &errs)
	}
}

func TestReleaseSeveralVolumes(t *testing.T) {
	t.Parallel()
	n := threeOfWeb()
	s := scriptOf(t, n, n.Options(), nil)
	s.do("scale web 1", "", exitOK, "")
	s.n.Settle()
	before := s.n.View().Index
	s.do("volume release data-web-1 nope", "", exitNotFound, "nope")
	s.do("volume release data-web-1 data-web-2 --if-version 1", "", exitUsage, "single volume")
	s.do("volume release data-web-1 data-web-2 --now --confirm data-web-1", "", exitRefused, "--confirm data-web-1,data-web-2")
	s.do("volume release data-web-1 data-web-2 --now --confirm data-web-1,data-web-2,x", "", exitRefused, "no volume was released")
	if got := s.n.View().Index; got != before {
		t.Errorf("%d entries were written, want none", got-before)
	}
	s.do("volume release data-web-1 data-web-0 data-web-2", "", exitRefused, "stopped before releasing data-web-0 and data-web-2: ")
	s.do("volume undo-release data-web-1", "", exitOK, "is being restored")
	s.n.Settle()
	s.do("volume release data-web-1 data-web-2 data-web-1 --now --confirm data-web-2,data-web-1", "", exitOK, "volume/data-web-1 is being deleted\nvolume/data-web-2 is being deleted\n")
}
