package builtin_test

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"supd/configs/definition"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
)

// warnings returns the messages of Check for a manifest with a claim named data, a ConfigMap named files and an emptyDir
// named empty.
func warnings(t *testing.T, containers, files string) string {
	t.Helper()
	manifest := fmt.Sprintf(`{apiVersion: v1, kind: ConfigMap, metadata: {name: files}, data: {%s}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  volumeClaimTemplates: [{metadata: {name: data}, spec: {resources: {requests: {storage: 1Gi}}}}]
  template:
    metadata: {labels: {app: db}}
    spec:
      volumes: [{name: files, configMap: {name: files}}, {name: empty, emptyDir: {}}]
      containers: [%s]
`, files, containers)
	set := decodeSet(t, manifest)
	var all []string
	for _, use := range set.Spec.Images() {
		if b := builtin.For(use.Image); b != nil {
			for _, p := range b.Check(&set.Spec, use) {
				all = append(all, p.Message)
			}
		}
	}
	return strings.Join(all, "\n")
}

func decodeSet(t *testing.T, manifest string) *spec.StatefulSet {
	t.Helper()
	objs, diags := definition.Decode([]definition.Source{{Name: "db.yaml", Data: []byte(manifest)}})
	for _, obj := range objs {
		if set, ok := obj.(*spec.StatefulSet); ok {
			return set
		}
	}
	t.Fatalf("%s: %v", manifest, diags)
	return nil
}

// container returns a container with more fields, and with mounts written as NAME:PATH or NAME:PATH:SUBPATH.
func container(image, more string, mounts ...string) string {
	for i, m := range mounts {
		parts := append(strings.Split(m, ":"), `""`)
		mounts[i] = fmt.Sprintf("{name: %s, mountPath: %s, subPath: %s}", parts[0], parts[1], parts[2])
	}
	name, _, _ := strings.Cut(image, ":")
	return fmt.Sprintf("{name: %s, image: %q, volumeMounts: [%s], %s}", name, image, strings.Join(mounts, ", "), more)
}

type warningCase struct{ containers, files, want string }

func checkWarnings(t *testing.T, cases []warningCase) {
	t.Helper()
	for _, c := range cases {
		if got := warnings(t, c.containers, c.files); !strings.Contains(got, c.want) || (c.want == "" && got != "") {
			t.Errorf("%s with files {%s}:\ngot  %q\nwant %q", c.containers, c.files, got, c.want)
		}
	}
}

func TestApplyWarnsOfDataOutsideVolumes(t *testing.T) {
	t.Parallel()
	const pg, my = "data:/var/lib/postgresql/data", "data:/var/lib/mysql"
	app := container("app", "command: [app]", "data:/srv") + ", "
	checkWarnings(t, []warningCase{
		{container("postgres", "", pg), "", ""},
		{container("postgres", "env: [{name: PGDATA, value: /var/lib/postgresql/data/pgdata}]", pg), "", ""},
		{container("postgres", "env: [{name: PGDATA, value: /var/lib/postgresql/pgdata}]", pg), "", "in /var/lib/postgresql/pgdata, but no volume is mounted there. " +
			"A restart would lose that data, so the server will not start. The volume is mounted at /var/lib/postgresql/data. Set PGDATA"},
		{container("postgres", "env: [{name: POSTGRES_INITDB_WALDIR, value: /var/lib/postgresql/wal}]", pg), "", "write-ahead log in /var/lib/postgresql/wal,"},
		{container("postgres", `env: [{name: A, value: /tmp}, {name: PGDATA, value: "$(A)/pg"}]`, pg), "", "in /tmp/pg,"},
		{container("postgres", "args: [-c, config_file=/c/a.conf]", pg, "files:/c"), `a.conf: "include 'b.conf'", b.conf: "data_directory = '/tmp/x'"`, "in /tmp/x,"},
		{container("postgres", `command: [sh, -c, "export PGDATA=/pg/x; exec docker-entrypoint.sh postgres"]`, "data:/pg"), "", ""},
		{container("postgres", ""), "", "Volume data is not mounted in this process"},
		{container("postgres", "env: [{name: PROGRAM_EPHEMERAL_DATA, value: 'true'}]"), "", ""},
		{app + container("postgres", "env: [{name: PGDATA, value: /tmp/pg}]", pg), "", "in /tmp/pg,"},
		{app + container("postgres", "command: [sh, -c, pg_dump]"), "", ""},
		{container("mariadb", "args: [--log-bin, --max-connections=3]", my), "", ""},
		{container("mysql", "args: [--datadir, /tmp/my]", my), "", "in /tmp/my,"},
		{container("mariadb", "", my, "files:/etc/mysql/conf.d"), `a.cnf: "[mysqld]\nlog_bin = /var/log/mysql/bin"`, "log-bin files in /var/log/mysql/bin,"},
		{container("mariadb", "", my, "files:/etc/mysql/conf.d"), `a.cnf: "[mariabackup]\ndatadir = /tmp"`, ""},
		{container("redis", "args: [/c/r.conf]", "data:/data", "files:/c"), `r.conf: "dir /var/lib/redis"`, "in /var/lib/redis,"},
		{container("redis", "args: [/c/r.conf]", "data:/data", "files:/c"), `r.conf: "include /c/s.conf", s.conf: "dir ../tmp"`, "in /tmp,"},
		{container("redis", "args: [/c/r.conf, --dir, /data]", "data:/data", "files:/c"), `r.conf: "dir /var/lib/redis"`, ""},
		{container("redis", "args: [/c/r.conf]", "data:/data", "files:/c"), `r.conf: "include /c/r.conf\ninclude /c/r.conf"`, ""},
		{container("redis", `command: [sh, /c/run.sh]`, "data:/data", "files:/c"), `run.sh: "exec redis-server \\\n --dir /tmp"`, "in /tmp,"},
		{container("redis", `args: [--save, ""]`), "", ""},
		{container("redis", "", "data:/backup", "empty:/data"), "", "will not start"},
		{app + container("redis", ""), "", "That data is lost when the member restarts"},
		{container("etcd", "", "data:/var/lib/etcd"), "", ""},
		{container("etcd", "command: [etcd, --data-dir=/var/run/etcd/a]", "data:/var/run/etcd"), "", ""},
		{container("etcd", "env: [{name: ETCD_WAL_DIR, value: /tmp/wal}]", "data:/var/lib/etcd"), "", "in /tmp/wal,"},
		{container("etcd", "args: [--config-file=/c/e.yml]", "data:/e", "files:/c"), `e.yml: "name: a\n# data-dir: /e"`, "in /var/lib/etcd/a.etcd,"},
		{container("zookeeper", "", "data:/data"), "", ""},
		{container("zookeeper", "", "data:/data", "files:/conf/zoo.cfg:zoo.cfg"), `zoo.cfg: "dataDir=/data\ndataLogDir=/datalog"`, "transaction log in /datalog,"},
		{container("kubernetes-zookeeper", `command: [sh, -c, "start-zookeeper --data_log_dir=/tmp/log"]`, "data:/var/lib/zookeeper"), "", "in /tmp/log,"},
		{container("rabbitmq", "", "data:/var/lib/rabbitmq"), "", ""},
		{container("rabbitmq", "", "data:/var/lib/rabbitmq/mnesia", "files:/etc/rabbitmq"), `rabbitmq-env.conf: MNESIA_BASE=/var/lib/rabbitmq/db`, "in /var/lib/rabbitmq/db,"},
		{container("nats", "", "data:/data"), "", ""},
		{container("nats", "args: [-js]", "data:/data"), "", "JetStream data in /tmp/nats,"},
		{container("nats", "", "data:/data", "files:/etc/nats"), `nats-server.conf: "D=/data\nroutes [nats://a:1]\ninclude js", js: "jetstream { store_dir: $D }"`, ""},
		{container("nats", "", "data:/data", "files:/etc/nats"), `nats-server.conf: '{"jetstream": {"store_dir": "/var/lib/nats"}}'`, "in /var/lib/nats,"},
	})
}

func TestApplyWarnsOfFilesThatNothingReads(t *testing.T) {
	t.Parallel()
	const pg = "data:/var/lib/postgresql/data"
	checkWarnings(t, []warningCase{
		{container("nats:2-alpine", "", "files:/etc/nats"), `nats-server.conf: "port: 1"`, ""},
		{container("nats", "", "files:/nats-server.conf:n"), `n: "port: 1"`, ""},
		{container("nats", "args: [-D]", "files:/etc/nats"), `nats-server.conf: "port: 1"`, "/etc/nats/nats-server.conf is mounted, but nothing reads it"},
		{container("redis", "", "data:/data", "files:/etc/redis"), `redis.conf: "# /etc/redis/redis.conf"`, "/etc/redis/redis.conf is mounted"},
		{container("redis", "args: [/c/a.conf]", "data:/data", "files:/c"), `a.conf: "include /c/b.conf", b.conf: "", c.conf: ""`, "/c/c.conf is mounted"},
		{container("redis", `command: [sh, -c, "redis-server /c/$ROLE.conf"]`, "data:/data", "files:/c"), `a.conf: ""`, ""},
		{container("postgres", "", pg, "files:/etc/postgresql"), `postgresql.conf: ""`, "/etc/postgresql/postgresql.conf is mounted"},
		{container("postgres", "", pg, "files:/docker-entrypoint-initdb.d"), `a.sql: "", b.psql: ""`, "/docker-entrypoint-initdb.d/b.psql is mounted"},
		{container("mariadb", "", "data:/var/lib/mysql", "files:/etc/mysql/conf.d"), `a.cnf: "", b.conf: ""`, "/etc/mysql/conf.d/b.conf is mounted"},
		{container("zookeeper", "", "data:/data", "files:/conf/java.env:java.env"), `java.env: ""`, ""},
		{container("zookeeper", "", "data:/data", "files:/conf/logback.xml:l"), `l: ""`, "ignores logback.xml"},
		{container("nginx", "", "files:/etc/nginx"), `nginx.conf: "include /etc/nginx/*.conf;", site.conf: ""`, ""},
		{container("nginx", "", "files:/etc/nginx/conf.d", "files:/srv/copy"), `site.conf: ""`, ""},
		{container("nginx", "", "files:/etc/nginx/conf.d"), `site: ""`, "/etc/nginx/conf.d/site is mounted"},
	})
}

func TestCheckUsesBoundedMemory(t *testing.T) {
	env := spec.Env{{Name: "A", Value: strings.Repeat("a ", 100)}}
	for range 64 {
		env = append(env, spec.EnvVar{Name: "B", Value: "${env.B}${env.B}${env.A}"})
	}
	for name, p := range map[string]spec.Process{
		"script":   {Exec: spec.Exec{Command: []string{"sh", "-c", "redis-server " + strings.Repeat("$A ", 30_000)}}},
		"includes": {Exec: spec.Exec{Args: []string{"/a.conf"}}, Files: []spec.File{{Path: "/a.conf", Content: strings.Repeat("include /*.conf\n${env.A}\n", 4000)}}},
	} {
		p.Image, p.Env = "redis", env
		set := &spec.StatefulSetSpec{Processes: []spec.Process{p}}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		builtin.For("redis").Check(set, set.Images()[0])
		runtime.ReadMemStats(&after)
		if used := after.TotalAlloc - before.TotalAlloc; used > 20<<20 && !racing() {
			t.Errorf("%s: 100 KiB of input allocated %d MiB, want at most 20", name, used>>20)
		}
	}
}

// racing reports whether the race detector is on. With it, sync.Pool drops the buffers that regular expressions reuse.
func racing() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

func TestMirrorsOfBitnamiAreRefusedByTheirTag(t *testing.T) {
	t.Parallel()
	for image, want := range map[string]bool{
		"mirror.example.org:5000/redis:7.2.5-debian-12-r0": true, "redis:7.2.5-debian-12-r10@sha256:00": true, "redis:7.2-bookworm": false,
	} {
		set := spec.StatefulSetSpec{Processes: []spec.Process{{Exec: spec.Exec{Image: image}}}}
		if got := builtin.For(image).Check(&set, set.Images()[0]); got[0].Warning == want {
			t.Errorf("%s: got %v, want a refusal: %t", image, got, want)
		}
	}
}

func TestApplyWarnsOfABucketThatPgBackRestRefuses(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		image, repository string
		want              []string
	}{
		{"postgres", "s3://backups.example.com/prod", []string{"spec.archive.to", "spec.restore.from"}},
		{"postgres", "s3://backups/v1.0", nil},
		{"postgres", "/srv/backups.d", nil},
		{"redis", "s3://backups.example.com/prod", nil},
	} {
		set := &spec.StatefulSetSpec{
			Processes: []spec.Process{{Name: "db", Exec: spec.Exec{Image: c.image}}},
			Archive:   &spec.ArchiveSpec{To: c.repository},
			Restore:   &spec.RestoreSpec{From: c.repository},
		}
		var got []string
		for _, p := range builtin.For(c.image).Check(set, set.Images()[0]) {
			if p.Warning && strings.Contains(p.Message, "a dot in its name") {
				got = append(got, p.Path)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s in %s: got warnings at %v, want %v", c.image, c.repository, got, c.want)
		}
	}
}
