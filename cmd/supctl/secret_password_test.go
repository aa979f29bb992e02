package main

import (
	"fmt"
	"strings"
	"testing"
)

const passwordDefinition = `statefulset "store" {
  volume "data" { mount_path = "/data" }
  process "main" {
    image = %q
    env   = [{ name = %q, %s }]
  }
}`

func TestSecretUpdateDoesNotAskToRestartAStoppedSet(t *testing.T) {
	t.Parallel()
	s := script(t, nil)
	s.do("apply -f -", secretManifest, exitOK, "created")
	s.do("secret update login --generate password", "", exitOK, "supctl restart cache")

	s.do("stop cache --wait=false --accept-unhealthy cache-0", "", exitOK, "")
	r := call(t, t.Context(), s.n, "", "--addr", s.addr, "--request-timeout", "5m", "secret", "update", "login", "--generate", "password")
	if r.status != exitOK || r.stderr != "" {
		t.Errorf("secret update = %+v, want success without a warning", r)
	}
}

func TestNewPasswordWarnsThatTheDatabaseKeepsItsOwn(t *testing.T) {
	t.Parallel()
	const fromSecret, warning = `from_secret = "login/password"`, "does not change the password in the database of store"

	for _, c := range []struct{ image, variable, advice string }{
		{"postgres", "POSTGRES_PASSWORD", "ALTER ROLE"},
		{"mariadb", "MARIADB_ROOT_PASSWORD", "ALTER USER"},
		{"mysql", "MYSQL_PASSWORD", "ALTER USER"},
		{"rabbitmq", "RABBITMQ_DEFAULT_PASS", "rabbitmqctl change_password"},
		{"redis", "PROGRAM_PASSWORD", ""}, // Redis reads its password at each start
		{"postgres", "PGPASSWORD", ""},
	} {
		t.Run(c.image+" "+c.variable, func(t *testing.T) {
			t.Parallel()
			s := script(t, nil)
			expect := func(args, stdin string, warns bool) {
				t.Helper()
				r := call(t, t.Context(), s.n, stdin, append([]string{"--addr", s.addr, "--request-timeout", "5m"}, strings.Fields(args)...)...)
				warned := strings.Contains(r.stderr, warning) && strings.Contains(r.stderr, c.advice)
				if want := warns && c.advice != ""; r.status != exitOK || warned != want {
					t.Fatalf("supctl %s = %+v, want success, and a warning about the password: %t", args, r, want)
				}
				s.n.Settle()
			}
			apply := func(value string, warns bool) {
				t.Helper()
				expect("apply -f -", fmt.Sprintf(passwordDefinition, c.image, c.variable, value), warns)
			}

			expect("secret create login --generate password", "", false)
			apply(fromSecret, false)
			expect("secret update login --generate other", "", false)
			expect("secret update login --generate password", "", true)

			apply(`value = "first"`, false) // the value may be the same as the secret's
			apply(`value = "first"`, false)
			apply(`value = "second"`, true)
		})
	}
}
