package builtin_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"supd/supervisor/test/waittest"
)

// mountinfo is a member's mount table, with its directories below $D. The volume lies inside a directory of the Program, as
// PostgreSQL's does, and a disk of the host is hidden below that directory.
const mountinfo = `8 1 0:20 / $D/shm rw - tmpfs tmpfs rw
1 0 8:1 / / rw shared:1 - ext4 /dev/a rw
9 1 8:2 / $D/own/hidden rw - ext4 /dev/b rw
2 1 8:1 /s/run/default/db-0/scratch/supd-program/db/bin /opt/supd-program/bin ro - ext4 /dev/a rw
3 1 8:1 /s/run/default/db-0/scratch/supd-program/db/0 $D/own rw - ext4 /dev/a rw
4 3 8:1 /s/volumes/data-db-0/data/part $D/own/vol rw - ext4 /dev/a rw
5 1 8:1 /s/run/default/db-0/scratch/cache $D/empty rw - ext4 /dev/a rw
6 1 8:1 /s/run/default/db-0/private/tmp $D/tmp rw - ext4 /dev/a rw
`

// start runs commands with a Program's functions and that mount table. The server itself is replaced by echo.
func start(t *testing.T, script, commands string) (out, refusal string, code int) {
	t.Helper()
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(dir+"/mountinfo", []byte(strings.ReplaceAll(mountinfo, "$D", dir)), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err = shell(t, dir, `mountinfo=$D/mountinfo run=$D/run; mkdir -p $D/{run,own/vol,empty,tmp,shm}
		export PROGRAM_LISTEN=0.0.0.0 SUP_VOLUME_DATA=/s/volumes/data-db-0/data SUP_VOLUME_CACHE=/s/run/default/db-0/scratch/cache \
			SUP_VOLUME_SUPD_PROGRAM=/s/run/default/db-0/scratch/supd-program
		source=$PWD/scripts/`+script+`.sh; . $source; system() { type -P echo; }; cd $D/own/vol; `+commands)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		code = exit.ExitCode()
	} else if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(dir + "/run/refusal")
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	return strings.ReplaceAll(out, dir, "$D"), strings.ReplaceAll(string(text), dir, "$D"), code
}

// The Redis cases test the code that all Programs share.
func TestServerDoesNotStartOutsideItsVolume(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	checkDataGuard(t, func(script string) bool { return script == "redis" })
}

func TestLongServerDoesNotStartOutsideItsVolume(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	checkDataGuard(t, func(script string) bool { return script != "redis" })
}

func checkDataGuard(t *testing.T, selected func(script string) bool) {
	const (
		postgres = `dir=$(dirname /usr/lib/postgresql/*/bin/postgres | tail -1); export PGDATA=$PWD; `
		mariadb  = `mariadbd=(/usr/sbin/mariadbd --defaults-file=$PWD/my.cnf); printf '%s\n' '[mysqld]' datadir=$PWD >my.cnf; `
		rabbitmq = `export RABBITMQ_MNESIA_BASE=$PWD RABBITMQ_CONFIG_FILE=$PWD/r RABBITMQ_ADVANCED_CONFIG_FILE=$PWD/a.config; `
	)
	needs := map[string]string{"postgres": "/usr/lib/postgresql/*/bin/postgres", "mariadb": "/usr/sbin/mariadbd"}
	for name, c := range map[string]struct{ script, commands, refused string }{
		"default directory":                         {"redis", `server`, ""},
		"argument outside the volume":               {"redis", `server --dir $D/own/x`, "$D/own/x,"},
		"relative path out of the volume":           {"redis", `server --dir ..`, "$D/own,"},
		"sibling of the volume":                     {"redis", `server --dir $D/own/volume`, "$D/own/volume,"},
		"hidden disk of the host":                   {"redis", `server --dir $D/own/hidden`, "$D/own/hidden,"},
		"link out of the volume":                    {"redis", `ln -s $D/tmp l; server --dir l`, "$D/tmp,"},
		"link into the volume":                      {"redis", `ln -s $PWD $D/tmp/l; server --dir $D/tmp/l`, ""},
		"directory in memory":                       {"redis", `server --dir $D/shm`, "$D/shm, which is in memory"},
		"volume by its path on the node":            {"redis", `server --dir $SUP_VOLUME_DATA`, ""},
		"scratch directory":                         {"redis", `server --dir $D/empty`, "$D/empty,"},
		"scratch directory by its path on the node": {"redis", `server --dir $SUP_VOLUME_CACHE`, "scratch/cache,"},
		"sidecar in a scratch directory":            {"redis", `PROGRAM_SIDECAR=true; server --dir $D/empty`, ""},
		"sidecar used as a cache":                   {"redis", `PROGRAM_SIDECAR=true; cd $D/own; server`, ""},
		"sidecar used as a database":                {"redis", `PROGRAM_SIDECAR=true; cd $D/own; server --appendonly yes`, "$D/own,"},
		"set without a volume":                      {"redis", `unset SUP_VOLUME_DATA; server --dir $D/own`, ""},
		"disposable data":                           {"redis", `PROGRAM_EPHEMERAL_DATA=true; server --dir $D/own`, ""},
		"server in an init step":                    {"redis", `SUP_ATTEMPT=1; server --dir $D/own`, ""},
		"server without persistence":                {"redis", `server --dir $D/own --save ""`, ""},
		"sentinel":                                  {"redis", `echo "dir $D/tmp" >s.conf; sentinel s.conf`, ""},
		"directory in an included file":             {"redis", `printf 'DIR "%s"\r\n' $D/tmp >b.conf; echo 'include b*.conf' >a.conf; server a.conf`, "$D/tmp,"},
		"argument overrides the file":               {"redis", `echo "dir $D/tmp" >a.conf; server a.conf --dir $PWD`, ""},
		"configuration on standard input":           {"redis", `server - <<<"dir $D/tmp"`, "$D/tmp,"},
		"earlier refusal is cleared":                {"redis", `echo old >$run/refusal; server`, ""},

		"new cluster node":      {"redis", `server --cluster-enabled yes --cluster-config-file $D/tmp/n`, "$D/tmp/n,"},
		"existing cluster node": {"redis", `touch dump.rdb; server --cluster-enabled yes --cluster-config-file $D/tmp/n`, ""},

		"etcd default":  {"etcd", `server --name a`, ""},
		"etcd variable": {"etcd", `export ETCD_DATA_DIR=$D/tmp/e; server`, "$D/tmp/e/"},
		"etcd log":      {"etcd", `server --wal-dir=$D/own/wal`, "$D/own/wal,"},
		"etcd yaml":     {"etcd", `echo "data-dir: '$D/tmp' # here" >e.yml; server --config-file e.yml --data-dir $PWD`, "$D/tmp/"},
		"etcd json":     {"etcd", `echo "{\"data-dir\": \"$PWD\", \"name\": \"a\"}" >$D/e.json; cd $D/own; server --config-file $D/e.json`, ""},
		"etcd proxy":    {"etcd", `cd $D/own; server grpc-proxy start`, ""},

		"zookeeper":     {"zookeeper", `zookeeper() { :; }; echo "dataDir = $PWD " >z.cfg; serve z.cfg`, ""},
		"zookeeper log": {"zookeeper", `zookeeper() { :; }; printf '%s\n' dataDir=$PWD dataLogDir=$D/own/log >z.cfg; serve z.cfg`, "$D/own/log/"},

		"nats core":     {"nats", `export TMPDIR=$D/tmp; echo 'accounts { a { jetstream: enabled } }' >n.conf; server -c n.conf`, ""},
		"nats flag":     {"nats", `export TMPDIR=$D/tmp; server -js`, "$D/tmp/nats/"},
		"nats store":    {"nats", `export TMPDIR=$D/tmp; server -js -sd $PWD`, ""},
		"nats variable": {"nats", `export TMPDIR=$D/tmp S=$PWD; printf '%s\n' 'cluster { routes = [nats://a:1, "b"] } # {' 'jetstream {' ' store_dir: $S }' >n.conf; server -c n.conf`, ""},
		"nats include":  {"nats", `mkdir c; echo "jetstream { store_dir: $D/own/js }" >c/j.conf; echo 'include ./j.conf' >c/n.conf; server --config=c/n.conf`, "$D/own/js/"},
		"nats json":     {"nats", `echo "{\"jetstream\": {\"store_dir\": \"$D/own/js\"}}" >n.conf; server -c n.conf`, "$D/own/js/"},

		"rabbitmq":          {"rabbitmq", rabbitmq + `guard check_data`, ""},
		"rabbitmq variable": {"rabbitmq", rabbitmq + `RABBITMQ_QUORUM_DIR=$D/tmp; guard check_data`, "$D/tmp,"},
		"rabbitmq env file": {"rabbitmq", rabbitmq + `echo MNESIA_DIR=$D/own/m >e; RABBITMQ_CONF_ENV_FILE=e; . $source; guard check_data`, "$D/own/m,"},
		"rabbitmq conf":     {"rabbitmq", rabbitmq + `echo "raft.data_dir = $D/tmp" >r.conf; guard check_data`, "$D/tmp,"},
		"rabbitmq advanced": {"rabbitmq", rabbitmq + `echo "[{ra, [{wal_data_dir, \"$D/tmp\"}]}]." >a.config; guard check_data`, "$D/tmp,"},

		"postgres":            {"postgres", postgres + `guard check_data`, ""},
		"postgres PGDATA":     {"postgres", postgres + `PGDATA=$D/own/pgdata; guard check_data`, "$D/own/pgdata,"},
		"postgres argument":   {"postgres", postgres + `PGDATA=$D/own/pgdata; guard check_data -D $PWD`, ""},
		"postgres include":    {"postgres", postgres + `echo "include 'b'" >a; echo "data_directory='$D/tmp'" >b; guard check_data -c config_file=$PWD/a`, "$D/tmp,"},
		"postgres new log":    {"postgres", postgres + `POSTGRES_INITDB_ARGS="-k -X $D/own/wal"; guard check_data`, "$D/own/wal,"},
		"postgres old log":    {"postgres", postgres + `touch PG_VERSION; ln -s $D/own/wal pg_wal; guard check_data`, "$D/own/wal,"},
		"postgres unused log": {"postgres", postgres + `touch PG_VERSION; POSTGRES_INITDB_WALDIR=$D/own/wal; guard check_data`, ""},
		"postgres tablespace": {"postgres", postgres + `mkdir pg_tblspc; ln -s $D/tmp pg_tblspc/1; guard check_data`, "$D/tmp,"},
		"postgres old set":    {"postgres", postgres + `touch PG_VERSION; mkdir pg_tblspc; ln -s $D/tmp pg_tblspc/1; guard check_data`, ""},
		"pg_ctl":              {"postgres", postgres + `guard check_pg_ctl start --pgdata=$D/tmp`, "$D/tmp,"},

		"mariadb":                          {"mariadb", mariadb + `echo log-bin >>my.cnf; guard check_data`, ""},
		"mariadb new binary log":           {"mariadb", mariadb + `PROGRAM_INIT=as-image; echo log-bin=$D/tmp/b >>my.cnf; guard check_data`, "$D/tmp/b,"},
		"mariadb binary log of an old set": {"mariadb", mariadb + `echo log-bin=$D/tmp/b >>my.cnf; guard check_data; test -s $run/supd-warning`, ""},
		"mariadb existing Aria log":        {"mariadb", mariadb + `mkdir mysql; echo aria-log-dir-path=$D/tmp >>my.cnf; guard check_data`, ""},
		"mariadb lost table":               {"mariadb", mariadb + `mkdir d; echo $D/tmp/t.ibd >d/t.isl; guard check_data; test -s $run/supd-warning`, ""},
		"mariadb log":                      {"mariadb", mariadb + `echo innodb_log_group_home_dir=../redo >>my.cnf; guard check_data`, "$D/own/redo,"},
	} {
		if !selected(c.script) {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if found, err := filepath.Glob(needs[c.script]); needs[c.script] != "" && (err != nil || found == nil) {
				t.Skipf("%s is not installed", c.script)
			}
			out, refusal, code := start(t, c.script, c.commands)
			switch {
			case c.refused == "" && (code != 0 || refusal != ""):
				t.Errorf("exit status %d, want a start: %s%s", code, out, refusal)
			case c.refused != "" && (code != 78 || !strings.Contains(refusal, c.refused) || !strings.Contains(refusal, "mounted at $D/own/vol.") || !strings.Contains(out, refusal)):
				t.Errorf("exit status %d and refusal %q, want one that names %s and the volume: %s", code, refusal, c.refused, out)
			}
		})
	}
}

func TestScriptsReadTheImagesImplicitFiles(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ script, commands, want string }{
		{"redis", `echo 'protected-mode yes' >b.conf; echo 'include b.conf' >a.conf; server a.conf`, "a.conf\n"},
		{"redis", `echo 'port 1' >a.conf; server a.conf`, "a.conf --protected-mode no\n"},
		{"nats", `mounted() { false; }; entrypoint --http_port 8222`, "--http_port 8222\n"},
		{"zookeeper", `zookeeper() { echo "$2 $5"; }; ZOO_CONF_DIR=$PWD; touch z.cfg
			printf '%s\n' ZK_SERVER_HEAP=64 'export JVMFLAGS="-Da=b"' false >java.env; serve z.cfg`, "-Xmx64m -Da=b\n"},
	} {
		if out, _, code := start(t, c.script, c.commands); code != 0 || out != c.want {
			t.Errorf("%s: got %q and exit status %d, want %q", c.commands, out, code, c.want)
		}
	}
}

// A check that took the starting script for the server would mark the previous server's last writes as checked.
func TestStartingScriptIsNotTheServer(t *testing.T) {
	t.Parallel()
	const commands = `. ${source%/*}/data.sh; server_name=redis-server
		mkfifo started; printf '%s\n' '#!/bin/bash' 'echo >started' 'read -r' >redis-server; chmod +x redis-server
		exec 3> >(exec ./redis-server); script=$!; read -r <started
		if is_server $script; then echo server; else echo script; fi
		exec 3>&-; wait $script || true`

	if out, _, code := start(t, "redis", commands); strings.TrimSpace(out) != "script" || code != 0 {
		t.Errorf("got the output %q and status %d, want script and 0", out, code)
	}
}
