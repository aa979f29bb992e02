package builtin_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
)

// configured returns a set with one setting, which may be NAME or NAME=VALUE. features lists its blocks.
func configured(image, features, setting string, args ...string) *spec.StatefulSetSpec {
	name, value, _ := strings.Cut(setting, "=")
	set := &spec.StatefulSet{Metadata: spec.Meta{Name: "db"}, Spec: spec.StatefulSetSpec{
		Settings:  map[string]string{name: value},
		Volumes:   []spec.VolumeSpec{{Name: "data", MountPath: "/data"}},
		Processes: []spec.Process{{Name: "db", Exec: spec.Exec{Image: image, Args: args}}},
	}}
	if strings.Contains(features, "failover") {
		set.Spec.Failover = &spec.FailoverSpec{}
	}
	if strings.Contains(features, "tls") {
		set.Spec.TLS = &spec.TLSSpec{}
	}
	if strings.Contains(features, "archive") {
		set.Spec.Archive = &spec.ArchiveSpec{To: "/srv/archive"}
	}
	spec.Default(set)
	return &set.Spec
}

func templateOf(t *testing.T, set *spec.StatefulSetSpec, program *spec.ProgramSpec) spec.Template {
	t.Helper()
	template, problems := spec.Resolve(*set, func(string) *spec.ProgramSpec { return program })
	if len(problems) > 0 {
		t.Fatalf("cannot resolve the set: %v", problems)
	}
	return template
}

func expectProblem(t *testing.T, name string, problems []spec.Problem, want string) {
	t.Helper()
	var got string
	for _, problem := range problems {
		got += problem.Path + ": " + problem.Message + "\n"
	}
	if (got == "") != (want == "") || !strings.Contains(got, want) {
		t.Errorf("%s: got %q, want %q", name, got, want)
	}
}

func checkConfiguration(t *testing.T, set *spec.StatefulSetSpec) []spec.Problem {
	t.Helper()
	return builtin.CheckConfiguration(set, templateOf(t, set, builtin.For(set.Processes[0].Image).Spec()))
}

func TestManagedSettingsAreRefused(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ image, features, setting, args, want string }{
		{"postgres", "failover tls archive", "work_mem=32MB", "-c max_connections=50", ""},
		{"postgres", "", "synchronous_commit=off", "", ""},
		{"postgres", "failover", "synchronous_commit=remote_apply", "", ""},
		{"postgres", "failover", "Synchronous_Commit=Local", "", "failover cannot protect"},
		{"postgres", "failover", "fsync=f", "", "failover cannot protect"},
		{"postgres", "archive", "wal_level=logical", "", ""},
		{"postgres", "archive", "wal_level=minimal", "", "the archive cannot work"},
		{"postgres", "", "archive_command=true", "", ""},
		{"postgres", "", "hba_file=/x", "", "spec.settings.hba_file: hba_file decides how the Program"},
		{"postgres", "", "work_mem=1MB", "-c work_mem=2MB", "the arguments of process db also set work_mem"},
		{"postgres", "", "work_mem=1MB", "postgres --Work-Mem=2MB", "also set"},
		{"postgres", "", "shared_buffers=1GB", "-B 1000", "also set"},
		{"mariadb", "", "read_only=ON", "", "unless you mean that"},
		{"mariadb", "failover", "loose-read-only=ON", "", "failover manages"},
		{"mariadb", "failover", "replicate_wild_ignore_table=a.%", "", "failover cannot protect"},
		{"mariadb", "", "innodb_page_size=8k", "", "which data the server can load"},
		{"mariadb", "", "slow_query_log=ON", "--skip-slow-query-log", "also set"},
		{"redis", "failover tls archive", "maxmemory=1gb", "--hz 20", ""},
		{"redis", "failover", "slave-read-only=no", "", "failover manages"},
		{"redis", "", "appendonly=yes", "", "which data the server can load"},
		{"redis", "", "requirepass=x", "", "PROGRAM_PASSWORD"},
		{"redis", "", "hz=20", "/etc/sentinel.conf --sentinel", "Sentinel"},
		{"valkey", "failover", "primaryuser=x", "", "failover manages"},
		{"valkey", "", "hash-max-listpack-entries=1", "--hash-max-ziplist-entries 2", "also set"},
		{"nginx", "", "worker_processes=2", "", "spec.settings: the field settings works only with"},
	} {
		set := configured(c.image, c.features, c.setting, strings.Fields(c.args)...)
		expectProblem(t, c.image+" with "+c.setting, checkConfiguration(t, set), c.want)
	}
}

func TestDoubtfulSettingsGetAWarning(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ image, setting, want string }{
		{"postgres", "search_path='shop, public'", "outer quotes"},
		{"postgres", `search_path="shop, public"`, "outer quotes"},
		{"postgres", `search_path="$user"`, ""},
		{"postgres", `search_path="$user", "a b"`, ""},
		{"redis", `save=""`, "outer quotes"},
		{"postgres", "shared_buffers=4GB", "memory limit of 1Gi"},
		{"postgres", "shared_buffers=200000", "memory limit"},
		{"postgres", "shared_buffers=256MB", ""},
		{"mariadb", "innodb-buffer-pool-size=1G", "memory limit"},
		{"redis", "maxmemory=100", "Add a unit"},
		{"redis", "maxmemory=0", ""},
		{"redis", "maxmemory=2gb", "memory limit"},
		{"postgres", "default_transaction_read_only=On", "refuse the applications' writes"},
		{"postgres", "default_transaction_read_only=false", ""},
		{"postgres", "max_wal_senders=2", "at least 3"},
		{"postgres", "max_replication_slots=3", ""},
		{"mariadb", "max_join_size=100", "new replicas can fail"},
		{"mariadb", "max_join_size=1000000", ""},
		{"redis", "slave-ignore-maxmemory=no", "keeps this setting on"},
		{"valkey", "dual-channel-replication-enabled=yes", "keeps this setting off"},
	} {
		set := configured(c.image, "failover", c.setting)
		set.Replicas, set.Processes[0].Limits = new(3), &spec.Limits{Memory: "1Gi"}
		problems := checkConfiguration(t, set)
		expectProblem(t, c.setting, problems, c.want)
		expectProblem(t, "the errors for "+c.setting, spec.Errors(problems), "")
	}
}

// The patterns find the settings in the parts of the scripts that override the user's.
func TestSettingsThatTheScriptsOverrideAreRefused(t *testing.T) {
	t.Parallel()
	const longOption = `--([a-z][a-z-]+)`
	for _, c := range []struct{ image, features, script, part, setting string }{
		{"postgres", "failover", "postgres-replication.sh", `(?s)\nrequired=\(.*?\)`, `-c "?(\w+)=`},
		{"postgres", "tls", "postgres-tls.sh", `overrides\+=.*`, `-c "?(\w+)=`},
		{"postgres", "archive", "postgres.sh", `overrides\+=\(-c archive.*`, `-c "?(\w+)=`},
		{"mariadb", "failover", "mariadb-replication.sh", `(?s:\nrequired=\(.*?\n\))|(more|overrides)\+=.*`, longOption},
		{"mariadb", "tls", "mariadb-tls.sh", `mariadbd\+=.*`, longOption},
		{"redis", "failover", "redis-replication.sh", `(?s)"port \$SUP_PORT_REDIS".*?"include`, `(?:^| )['"]([a-z-]+) `},
		{"redis", "tls", "redis-tls.sh", `more\+=.*`, longOption},
	} {
		script, err := os.ReadFile("scripts/" + c.script)
		if err != nil {
			t.Fatal(err)
		}

		set := configured(c.image, c.features, "")
		clear(set.Settings)
		parts := strings.Join(regexp.MustCompile(c.part).FindAllString(string(script), -1), "\n")
		for _, match := range regexp.MustCompile(c.setting).FindAllStringSubmatch(parts, -1) {
			set.Settings[match[1]] = "1"
		}

		problems := checkConfiguration(t, set)
		if len(set.Settings) < 3 || len(problems) != len(set.Settings) {
			t.Errorf("%s: got the problems %v, want one for each of %v", c.script, problems, set.Settings)
		}
	}
}

func TestConfigurationNeedsItsProgram(t *testing.T) {
	t.Parallel()
	redis := configured("redis", "", "hz=20")
	redis.Databases = []spec.Database{{Name: "shop"}}
	expectProblem(t, "a database in Redis", checkConfiguration(t, redis), "spec.databases: the field databases works only with the built-in Program of PostgreSQL")

	postgres := configured("postgres", "", "work_mem=1MB")
	edited := builtin.For("postgres").Spec()
	expectProblem(t, "an unedited copy", builtin.CheckConfiguration(postgres, templateOf(t, postgres, edited)), "")
	edited.Scripts[1].Content += "# edited\n"
	expectProblem(t, "an edited copy", builtin.CheckConfiguration(postgres, templateOf(t, postgres, edited)), "needs the unedited built-in Program")

	postgres.Logins = []spec.Login{{Name: "app"}}
	postgres.Databases = []spec.Database{{Name: "a", Owner: "app"}, {Name: "b", Owner: "postgres"}}
	expectProblem(t, "known owners", checkConfiguration(t, postgres), "")
	postgres.Databases[1].Owner = "ap"
	expectProblem(t, "an unknown owner", checkConfiguration(t, postgres), `spec.databases[1].owner: the set declares no login "ap"`)
}

func TestOnlyNewSetsDeriveTheirBuffersFromTheMemoryLimit(t *testing.T) {
	t.Parallel()
	limited := func(image string, memory spec.Quantity) *spec.StatefulSetSpec {
		set := configured(image, "", "")
		set.Processes[0].Limits = &spec.Limits{Memory: memory}
		return set
	}
	b := builtin.For("postgres")
	set := limited("postgres", "1Gi")
	recent, old := templateOf(t, set, b.SpecFor("postgres", set, nil)), templateOf(t, set, b.Spec())

	for name, c := range map[string]struct {
		set     *spec.StatefulSetSpec
		earlier *spec.Template
		want    string
	}{
		"new PostgreSQL":                  {set, nil, "256"},
		"new MariaDB":                     {limited("mariadb", "6Gi"), nil, "1536"},
		"new Redis":                       {limited("redis", "1Gi"), nil, ""},
		"no memory limit":                 {limited("postgres", ""), nil, ""},
		"a changed limit":                 {limited("postgres", "2Gi"), &recent, "512"},
		"a set of an earlier version":     {set, &old, ""},
		"volumes of a forgotten template": {set, &spec.Template{}, ""},
	} {
		image := c.set.Processes[0].Image
		for _, program := range []*spec.ProgramSpec{
			builtin.For(image).SpecFor(image, c.set, c.earlier), builtin.For(image).SpecInImage(spec.Image{Name: image}, c.set, c.earlier),
		} {
			var got string
			if i := slices.IndexFunc(program.Env, func(v spec.EnvVar) bool { return v.Name == "PROGRAM_BUFFERS" }); i >= 0 {
				got = program.Env[i].Value
			}
			if got != c.want {
				t.Errorf("%s: got %q MiB, want %q", name, got, c.want)
			}
		}
	}
}
