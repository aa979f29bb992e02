package builtin_test

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"supd/supervisor/test/waittest"
)

// Bash ignores errexit in conditions and command substitutions, so each of these failures could pass for an answer.
func TestFailedCommandIsNotAnAnswer(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ script, commands string }{
		"private without a mount table": {"redis", `rm $mountinfo; if private /data; then :; fi`},
		"mounted without a mount table": {"redis", `rm $mountinfo; if mounted /data; then :; fi`},
		"guard without realpath":        {"redis", `realpath() { false; }; server --dir $D/tmp`},
		"RabbitMQ default without grep": {"rabbitmq", `touch a.conf; own=(a.conf); grep() { return 2; }; default loopback_users none`},
		"PostgreSQL discard without a readable control file": {
			"postgres", `PGDATA=$PWD; mkdir global; touch global/pg_control; echo >$unfinished; dir=$PWD; discard`,
		},
	} {
		if out, _, code := start(t, c.script, c.commands); code != 1 || !strings.Contains(out, "cannot") {
			t.Errorf("%s: got exit status %d and %q, want an error", name, code, out)
		}
	}
}

// Without an option, the sync of the Rust coreutils waits for every file system of the host, and reports no error for its arguments.
func TestScriptsSyncOnlyTheirOwnFiles(t *testing.T) {
	t.Parallel()
	grep := exec.CommandContext(t.Context(), "grep", "-rnE", `(^|[ (;])sync ["$/.]`, "scripts")
	if out, err := grep.CombinedOutput(); grep.ProcessState.ExitCode() != 1 {
		t.Errorf("got these lines and the error %v, want sync -d or sync -f everywhere:\n%s", err, out)
	}
}

func TestPostgresIsFoundInEachLayout(t *testing.T) {
	t.Parallel()
	// The functions are reloaded with their paths below the test's directory. PATH has only version 13.
	const layout = `eval "$(declare -f installed tools | sed "s#/usr/#$PWD/usr/#g")"
		system() { [ -x "$PWD/usr/bin/$1" ] && echo "$PWD/usr/bin/$1"; }
		for path in {lib/postgresql/{9.6,15},pgsql-{16,17},.}/bin/postgres pgsql-{16,17}/bin/pg_isready; do
			install -D <(echo 'echo "postgres (PostgreSQL) 13.4"') "usr/$path"
		done
		PGDATA=$PWD PROGRAM_IMAGE=postgres
		`
	for commands, want := range map[string]string{
		"tools":                                       "/usr/pgsql-17/bin",
		"PROGRAM_IMAGE=postgres:16; tools":            "/usr/pgsql-16/bin",
		"echo 15 >PG_VERSION; tools":                  "/usr/lib/postgresql/15/bin",
		"echo 13 >PG_VERSION; tools":                  "/usr/bin",
		"echo 16 >PG_VERSION; client_path pg_isready": "/usr/pgsql-16/bin/pg_isready",
	} {
		if out, _, _ := start(t, "postgres", layout+commands); !strings.HasSuffix(strings.TrimSpace(out), want) {
			t.Errorf("%s: got %q, want a path that ends in %s", commands, out, want)
		}
	}
}

func TestAMissingLocaleNamesItsPackages(t *testing.T) {
	t.Parallel()
	out, _, _ := start(t, "postgres", `locale() { echo C; }; localedef() { false; }; supply_locale en_US`)
	if !strings.Contains(out, "locales-all") || !strings.Contains(out, "glibc-langpack-en") {
		t.Errorf("got %q, want the packages of Debian and RHEL", out)
	}
}

func TestPostgresWithoutFailoverDropsTheMembersSlots(t *testing.T) {
	t.Parallel()
	out, _, _ := start(t, "postgres", `PGDATA=$PWD; mkdir -p pg_replslot/{supd_member_1,supd_member_2,mine}; before_server; ls pg_replslot`)
	if strings.TrimSpace(out) != "mine" {
		t.Errorf("got the slots %q, want only the user's", out)
	}
}

func TestLongPostgresClientsDoNotStartPerl(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	if found, err := filepath.Glob("/usr/lib/postgresql/*/bin/psql"); err != nil || found == nil {
		t.Skip("postgres is not installed")
	}
	for _, commands := range []string{"client pg_isready", "client pg_dump", "PGDATA=$PWD; echo 7 >PG_VERSION; client psql"} {
		if out, _, _ := start(t, "postgres", `system() { type -P "$1"; }; exec() { echo "$1"; }; `+commands); !strings.HasPrefix(out, "/usr/lib/postgresql/") {
			t.Errorf("%s runs %q, want a program in /usr/lib/postgresql", commands, out)
		}
	}
}

func TestLongRedisRequiresAnyPassword(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	if _, err := exec.LookPath("redis-server"); err != nil {
		t.Skip("redis is not installed")
	}
	const prelude = `system() { type -P "$1"; }
		export PROGRAM_PASSWORD=$'correct "horse\' \\ #\n\xc3\xa9' REPLICATION_PASSWORD=other SUP_INITIALIZE=true SUP_IP=127.0.0.1 SUP_PORT_REDIS=0
		printf '%s\n' 'port 0' 'unixsocket s' >r.conf
		cli() { (client -e -s s "$@"); }
		up() {
			"$@" >log 2>&1 & pid=$!
			trap 'kill -KILL $pid; cat log' EXIT
			until [ "$(cli PING 2>&1)" = PONG ]; do kill -0 $pid; ((SECONDS < 60)); sleep 0.05; done
			[[ $(redis-cli -s s PING) = NOAUTH* && $(<log) != *horse* ]]
		}
		down() { kill $pid; wait $pid; trap - EXIT; }
		`
	for name, commands := range map[string]string{
		"server":   `up server r.conf; [[ $(cli CONFIG GET masterauth) = *"$PROGRAM_PASSWORD" ]]`,
		"file":     `echo 'a b' >p; unset PROGRAM_PASSWORD; PROGRAM_PASSWORD_FILE=$PWD/p; up server r.conf; redis-cli -e -s s -a 'a b' PING`,
		"rotation": `up server r.conf; cli CONFIG REWRITE; down; PROGRAM_PASSWORD=new; up server r.conf`,
		"sentinel": `up sentinel r.conf; down; PROGRAM_PASSWORD=new; up sentinel r.conf`,
		"sentinel with a primary": `echo 'sentinel monitor a b 1 1' | { directives; write_password p; }
			grep -q '^sentinel auth-pass a "' p; exit`,
		"failover": `. ${source%/*}/replication.sh; . ${source%.sh}-replication.sh; touch $run/role.conf; supd_db=true; keep_manager() { :; }
			up server r.conf; [[ $(cli CONFIG GET masterauth) = *other ]]`,
	} {
		if out, _, code := start(t, "redis", prelude+commands+"; down"); code != 0 {
			t.Errorf("%s: got exit status %d, want 0: %s", name, code, out)
		}
	}
}
