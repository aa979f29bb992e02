package builtin_test

import (
	"os/exec"
	"strings"
	"testing"
)

// callReplication runs bash code after the replication scripts of a database, without a server.
func callReplication(t *testing.T, database, code string) (string, error) {
	t.Helper()
	const load = `. scripts/common.sh; run=$PGDATA; . "scripts/$0.sh"; . scripts/replication.sh; . "scripts/$0-replication.sh"; `
	cmd := exec.CommandContext(t.Context(), "bash", "-c", load+code, database)
	cmd.Env = []string{"PATH=/usr/bin:/bin", "PGDATA=" + t.TempDir()}
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func TestPostgresRejoinAction(t *testing.T) {
	t.Parallel()
	// Timeline 2 ended at 0x500. The primary does not descend from timeline 3.
	const primary = `primary_timeline=4 primary_start=0x200 primary_end=0x900 primary_history=$'1\t0/100\treason\n\n2\t0/500\treason' former_role=replica `
	for _, c := range []struct{ name, member, want string }{
		{"replica behind the primary", "timeline=4 end=0x800", "keep"},
		{"replica level with the primary", "timeline=4 end=0x900", "keep"},
		{"replica ahead of the primary", "timeline=4 end=0x901", "rebuild it has changes"},
		{"former primary on the current timeline", "timeline=4 end=0x800 former_role=primary", "rebuild it has changes"},
		{"former primary that ends at the fork", "timeline=2 end=0x500 former_role=primary", "keep"},
		{"former primary past the fork", "timeline=2 end=0x501 former_role=primary", "rewind"},
		{"replica past the fork", "timeline=2 end=0x1000", "rewind"},
		{"fork above 4 GiB", "timeline=2 end=0x1000 primary_history='2 1/0'", "keep"},
		{"abandoned timeline", "timeline=3 end=0x600", "rebuild the primary does not descend"},
		{"later timeline", "timeline=5 end=0x600", "rebuild the primary does not descend"},
		{"same number with another history", "timeline=2 end=0x400 own_history=a shared_history=b", "rebuild its timeline 2 differs"},
		{"history that the primary lacks", "timeline=2 end=0x400 own_history=a", "keep"},
		{"end at the oldest WAL", "timeline=2 end=0x200", "keep"},
		{"primary that had an outside replica", "timeline=2 end=0x501 former_role=primary had_outsider=true", "rebuild it has changes that the primary lacks, and"},
		{"primary that had one, but ends at the fork", "timeline=2 end=0x500 former_role=primary had_outsider=true", "keep"},
		{"end before the oldest WAL", "timeline=2 end=0x1ff", "rebuild the primary no longer has"},
		{"fork before the oldest WAL", "timeline=1 end=0x300", "rebuild the primary no longer has"},
	} {
		got, err := callReplication(t, "postgres", primary+c.member+"; rejoin_action")
		if err != nil || !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: got %q and error %v, want %q", c.name, got, err, c.want)
		}
	}
}

func TestMariaDBClientsSkipVerificationOnlyForTheirOwnServer(t *testing.T) {
	t.Parallel()
	const skip = "--skip-ssl-verify-server-cert"
	const load = `. scripts/mariadb-tls.sh; print_defaults() { echo "$defaults"; }; program=print_defaults; `
	for _, c := range []struct{ name, setup, args, want string }{
		{name: "no arguments", want: skip},
		{name: "a user's options come later, and so win", args: "-uhans --ssl-verify-server-cert", want: skip + " -uhans --ssl-verify-server-cert"},
		{name: "option files stay first", args: "--no-defaults ping", want: "--no-defaults " + skip + " ping"},
		{name: "localhost", args: "-h localhost", want: skip + " -h localhost"},
		{name: "the default port", args: "-h127.0.0.1 --port 3306", want: skip + " -h127.0.0.1 --port 3306"},
		{name: "the member's port", setup: "SUP_PORT_MYSQL=3307", args: "-h127.0.0.1 -P3307", want: skip + " -h127.0.0.1 -P3307"},
		{name: "loopback after another host in a file", setup: "defaults=--host=other", args: "-h127.0.0.1", want: "-h127.0.0.1"},
		{name: "a socket in a file", setup: "defaults=--socket=/run/mysqld/mysqld.sock", want: skip},
		{name: "the port of a copy", setup: "SUP_PORT_RESTORED=20000 MYSQL_TCP_PORT=20000", want: skip},
		{name: "a tunnel", args: "-h127.0.0.1 -P3307", want: "-h127.0.0.1 -P3307"},
		{name: "a tunnel in the environment", setup: "MYSQL_TCP_PORT=3307", args: "-h127.0.0.1", want: "-h127.0.0.1"},
		{name: "an option with a prefix", args: "--loose-host=other", want: "--loose-host=other"},
		{name: "an abbreviated option", args: "--HOS other", want: "--HOS other"},
		{name: "another host", args: "--host other", want: "--host other"},
		{name: "another host after a combined option", args: "-NBhother", want: "-NBhother"},
		{name: "another host in a file", setup: "defaults='--user=root --host=other'"},
		{name: "another host in the environment", setup: "MYSQL_HOST=other"},
	} {
		got, err := callReplication(t, "mariadb", load+c.setup+"\nargs=("+c.args+`); trust_own_server; printf '%s ' "${args[@]}"`)
		if err != nil || got != c.want {
			t.Errorf("%s: got the arguments %q and error %v, want %q", c.name, got, err, c.want)
		}
	}
}

func TestPostgresNamesAnInvalidSettingInItsLastLine(t *testing.T) {
	t.Parallel()
	const server = `tool() {
		echo '2026-01-02 03:04:05.678 GMT [40] FATAL:  invalid value for parameter "shared_buffers": "2G"' >&2
		echo '2026-01-02 03:04:05.678 GMT [40] HINT:  Valid units are "MB" and "GB".' >&2
		exit 1
	}; PROGRAM_IMAGE=postgres; `
	const want = `postgres: cannot read the configuration: invalid value for parameter "shared_buffers": "2G". Valid units are "MB" and "GB".`

	if got, err := callReplication(t, "postgres", server+"configured data_directory"); err == nil || got != want {
		t.Errorf("got %q and error %v, want an exit with %q", got, err, want)
	}
}

func TestReplicationPredicatesExitWhenTheyCannotAnswer(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, database, setup, predicate string }{
		{"pg_controldata fails", "postgres", `dir=$run`, "was_primary"},
		{"pg_controldata prints nothing", "postgres", `dir=$run; ln -s /bin/true "$dir/pg_controldata"`, "was_primary"},
		{"the role is unreadable", "postgres", `mkdir "$run/role"`, "has_role primary"},
		{"a file cannot be written", "postgres", `run=$run/missing`, "save_password"},
	} {
		got, err := callReplication(t, c.database, c.setup+"; if "+c.predicate+"; then echo yes; else echo no; fi")
		if err == nil || !strings.Contains(got, ": cannot ") {
			t.Errorf("%s: got %q and error %v, want an exit with the reason", c.name, got, err)
		}
	}
}

func TestRedisWithFailoverNamesAServerThatIsTooOld(t *testing.T) {
	t.Parallel()
	const server = `version='Redis server v=6.2.6 sha=21d37acc:1 bits=64' PROGRAM_IMAGE=redis SUP_NODE=h1; `
	const want = "redis: failover requires Redis 7.0 or later, but node h1 has version 6.2.6"

	if got, err := callReplication(t, "redis", server+"before_server"); err == nil || got != want {
		t.Errorf("got %q and error %v, want an exit with %q", got, err, want)
	}
}

func TestRedisGuardsTheReplayOfARestrictedDefaultUser(t *testing.T) {
	t.Parallel()
	const guarded, warned = "--propagation-error-behavior panic", "warning --propagation-error-behavior panic"
	for users, want := range map[string]string{
		"user defaults on":                             "",
		"user default off ~* +@all":                    guarded,
		"user default on -@all allkeys +@ALL\nuser a":  guarded,
		"user default on ~* +@all -@dangerous":         guarded,
		"user default on ~* +@all -@dangerous\nuser a": warned,
		"user default on ~a:* +@all":                   warned,
		`user "default" off`:                           warned,
	} {
		for _, directive := range []string{"include", "aclfile"} {
			got, err := callReplication(t, "redis", `warn() { printf 'warning '; }; conf[appendonly]=yes; echo '`+users+`' >"$run/users"
				directives <<<"`+directive+` $run/users"; guard_replay; echo "${more[*]}"`)
			if err != nil || got != want {
				t.Errorf("%s with %q: got %q and error %v, want %q", directive, users, got, err, want)
			}
		}
	}
}
