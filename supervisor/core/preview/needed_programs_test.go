package preview

import (
	"slices"
	"strings"
	"testing"

	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
)

func TestOtherPrograms(t *testing.T) {
	t.Parallel()
	app := []string{"app"}
	withPath := func(value string) spec.Exec {
		return spec.Exec{Command: app, Env: spec.Env{{Name: "PATH", Value: value}}}
	}
	install := spec.InitStep{Name: "install", Exec: spec.Exec{Command: []string{"fetch"}}}
	once := install
	once.Once = true
	for name, c := range map[string]struct {
		exec     spec.Exec
		init     []spec.InitStep
		modified bool   // the Program's scripts differ from the built-in ones
		want, at string // the program's name, and one of its paths
	}{
		"default PATH":        {exec: spec.Exec{Command: app}, want: "app", at: "/usr/local/bin/app"},
		"own PATH":            {exec: withPath("/opt/a:/opt/b"), want: "app", at: "/opt/b/app"},
		"artifact on PATH":    {exec: withPath("/opt/a:${artifact.app}")},
		"relative PATH":       {exec: withPath("/opt/a:bin")},
		"PATH from a secret":  {exec: spec.Exec{Command: app, Env: spec.Env{{FromDir: "/etc/app"}}}},
		"mount on PATH":       {exec: spec.Exec{Command: app, Mounts: []spec.Mount{{Volume: "data", MountPath: "/usr/local"}}}},
		"artifact":            {exec: spec.Exec{Command: []string{"${artifact.app}/app"}}},
		"relative command":    {exec: spec.Exec{Command: []string{"./app"}}},
		"init step":           {exec: spec.Exec{Command: app}, init: []spec.InitStep{install}, want: "fetch", at: "/usr/bin/fetch"},
		"init step with once": {exec: spec.Exec{Command: app}, init: []spec.InitStep{once}},
		"image":               {exec: spec.Exec{Image: "postgres:16"}, want: "postgres", at: "/usr/lib/postgresql"},
		"image from an rpm":   {exec: spec.Exec{Image: "postgres:16"}, want: "postgres", at: "/usr/pgsql-16"},
		"image with options":  {exec: spec.Exec{Image: "mysql", Args: []string{"--port=1"}}, want: "mariadbd", at: "/usr/sbin/mariadbd"},
		"image with command":  {exec: spec.Exec{Image: "redis", Command: []string{"redis-server"}}, want: "redis-server", at: "/usr/bin/redis-server"},
		"Valkey for Redis":    {exec: spec.Exec{Image: "redis"}, want: "redis-server", at: "/usr/bin/valkey-server"},
		"Valkey":              {exec: spec.Exec{Image: "valkey/valkey"}, want: "valkey-server", at: "/usr/bin/valkey-server"},
		"image as a client":   {exec: spec.Exec{Image: "redis", Args: []string{"redis-cli"}}},
		"modified Program":    {exec: spec.Exec{Image: "redis"}, modified: true},
	} {
		set := spec.StatefulSet{Spec: spec.StatefulSetSpec{
			Init: c.init, Volumes: []spec.VolumeSpec{{Name: "data"}}, Processes: []spec.Process{{Name: "main", Exec: c.exec}},
		}}
		spec.Default(&set)
		template, _ := spec.Resolve(set.Spec, func(image string) *spec.ProgramSpec {
			p := builtin.For(image).Spec()
			if c.modified {
				p.Scripts[1].Content += "\n"
			}
			return p
		})
		got := otherPrograms(template)
		if (c.want == "" && len(got) > 0) || (c.want != "" && (len(got) != 1 || got[0].Name != c.want || !slices.Contains(got[0].Paths, c.at))) {
			t.Errorf("%s: got %v, want %q at %q", name, got, c.want, c.at)
		}
	}
}

func TestBuiltInServersAreChecked(t *testing.T) {
	t.Parallel()
	for _, b := range builtin.All() {
		set := spec.StatefulSet{Spec: spec.StatefulSetSpec{Processes: []spec.Process{{Name: "main", Exec: spec.Exec{Image: b.Name()}}}}}
		spec.Default(&set)
		template, _ := spec.Resolve(set.Spec, func(string) *spec.ProgramSpec { return b.Spec() })
		got := otherPrograms(template)
		if len(got) != 1 || got[0].Name == "" || slices.ContainsFunc(got[0].Paths, func(p string) bool { return !strings.HasPrefix(p, "/") }) {
			t.Errorf("%s: got %v, want its server", b.Name(), got)
		}
	}
}

func TestArchivesNeedTheirTools(t *testing.T) {
	t.Parallel()
	archive, restore := &spec.ArchiveSpec{To: "/srv/backups"}, &spec.RestoreSpec{From: "/srv/backups", Set: "old"}
	for name, c := range map[string]struct {
		image           string
		set             spec.StatefulSetSpec
		tools, packages string
	}{
		"no archive":         {"redis", spec.StatefulSetSpec{}, "", "redis-server"},
		"PostgreSQL archive": {"postgres", spec.StatefulSetSpec{Archive: archive}, "pgbackrest", "postgresql pgbackrest"},
		"Valkey restore":     {"valkey", spec.StatefulSetSpec{Restore: restore}, "", "valkey-server"},
		"MariaDB archive with failover": {
			"mariadb",
			spec.StatefulSetSpec{Archive: archive, Failover: &spec.FailoverSpec{}},
			"mariadb-backup zstd", "mariadb-server mariadb-backup zstd",
		},
	} {
		set := spec.StatefulSet{Spec: c.set}
		set.Spec.Processes = []spec.Process{{Name: "main", Exec: spec.Exec{Image: c.image}}}
		spec.Default(&set)
		template, _ := spec.Resolve(set.Spec, func(image string) *spec.ProgramSpec { return builtin.For(image).Spec() })

		var tools []string
		for _, tool := range archiveTools(template) {
			if slices.Contains(tool.Paths, "/usr/bin/"+tool.Name) {
				tools = append(tools, tool.Packages)
			}
		}
		if got := strings.Join(tools, " "); got != c.tools {
			t.Errorf("%s: got the tools %q, want %q", name, got, c.tools)
		}
		if got := builtin.For(c.image).PackagesFor(&template); got != c.packages {
			t.Errorf("%s: got the packages %q, want %q", name, got, c.packages)
		}
		if got := otherPrograms(template); c.set.Restore != nil && len(got) != 1 {
			t.Errorf("%s: got %v, want the server, which the restore does not install", name, got)
		}
	}
}
