package main

import (
	"regexp"
	"strings"
	"testing"

	"supd/supervisor/test/servertest"
)

func TestNamespaceCommands(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(1)
	addr := serve(t, n)
	set := func(user string) string {
		return write(t, "app.hcl", "statefulset \"app\" {\nprocess \"main\" {\nuser = \""+user+"\"\ncommand = [\"app\"]\n}\n}\n")
	}
	files := strings.NewReplacer(
		"RULES", write(t, "shop.yaml", "apiVersion: supd/v1\nkind: Namespace\nmetadata: {name: shop}\nspec: {users: [games], quota: {members: 2}}\n"),
		"TIGHT", write(t, "shop.hcl", `namespace "shop" {}`), "WRONG", write(t, "shop.hcl", `namespace "shop" { users = ["0-99"] }`),
		"GOOD", set("games"), "BAD", set("mail"))
	const refusal = `(?s)app.hcl:3:.*runs as user mail, but the namespace's users rule allows only games.*a cluster admin`
	for _, step := range []struct {
		command string
		status  int
		prints  string
	}{
		{"validate -f WRONG", 2, "is not a valid ID range"},
		{"convert -f RULES -o hcl", 0, `(?s)namespace "shop" \{.*members = 2`},
		{"plan -n shop -f BAD -f RULES", 4, refusal},
		{"apply -n shop -f GOOD -f RULES", 0, "namespace/shop created\nstatefulset/app created"},
		{"apply -f RULES", 0, "unchanged"},
		{"validate -f BAD", 0, "is valid"},
		{"validate -n shop -f BAD", 4, refusal},
		{"apply -n shop -f BAD", 4, refusal},
		{"get ns", 0, `shop +Own +1/2`},
		{"describe ns shop", 0, `(?s)Users: +games.*Created`},
		{"explain namespace.spec", 0, "hostPaths"},
		{"diff -f TIGHT", 0, `(?s)- games.*stopped members cannot start again`},
		{"delete ns shop", 4, "Delete them first"},
	} {
		r := call(t, t.Context(), n, "", append(strings.Fields(files.Replace(step.command)), "--addr", addr)...)
		if r.status != step.status || !regexp.MustCompile(step.prints).MatchString(r.stdout+r.stderr) {
			t.Errorf("supctl %s = %+v, want %d and %s", step.command, r, step.status, step.prints)
		}
	}
	r := call(t, t.Context(), n, "", "validate", "-n", "shop", "-f", set("mail"), "--addr", "unix://"+t.TempDir()+"/none", "--request-timeout", "10ms")
	if r.status != 0 || !strings.Contains(r.stderr, "not checked") {
		t.Errorf("without a cluster, got %+v, want success and a warning that the rules were not checked", r)
	}
}
