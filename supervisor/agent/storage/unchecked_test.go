package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/supervisor/agent/reconcile"
	"supd/supervisor/agent/render"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
)

func TestUncheckedDataIsFound(t *testing.T) {
	t.Parallel()
	const (
		own        = "scratch/supd-program/main/"
		tablespace = own + "0/ts/PG_15_202209061"
	)
	before, after := time.Now().Add(-time.Hour).UnixMicro(), time.Now().Add(time.Hour).UnixMicro()
	checkedBefore := map[string]string{builtin.CheckedUntilFile: fmt.Sprintln(before)}

	for name, c := range map[string]struct {
		program string
		records map[string]string
		files   []string
		want    string
	}{
		"a tablespace":             {"postgres", checkedBefore, []string{tablespace + "/5/16385", tablespace + "/5/16386.1"}, tablespace},
		"a temporary tablespace":   {"postgres", checkedBefore, []string{tablespace + "/5/t3_1", tablespace + "/5/7", tablespace + "/5/7_init"}, ""},
		"an InnoDB table":          {"mariadb", checkedBefore, []string{"private/tmp/d/t.ibd"}, "private/tmp/d/t.ibd"},
		"a MyISAM table":           {"mariadb", checkedBefore, []string{"scratch/shared/t.MYD"}, "scratch/shared/t.MYD"},
		"a temporary table":        {"mariadb", checkedBefore, []string{"private/tmp/#sql-temptable-1.MAD"}, ""},
		"a snapshot of any name":   {"redis", checkedBefore, []string{"private/tmp/\xff"}, "private/tmp/\xff"},
		"a name with a line break": {"redis", checkedBefore, []string{"private/tmp/a\nb/keys"}, "private/tmp"},
		"another server's file":    {"postgres", checkedBefore, []string{"private/tmp/dump.rdb"}, ""},
		"a sidecar's files":        {"redis", checkedBefore, []string{"scratch/cache/dump.rdb", "scratch/supd-program/side/0/dump.rdb"}, ""},
		"disposable data":          {"redis", nil, []string{"private/tmp/keys"}, ""},
		"a backup that a check has seen": {
			"redis", map[string]string{builtin.CheckedUntilFile: fmt.Sprintln(after)}, []string{"private/tmp/keys"}, "",
		},
		"a record that a power failure has emptied": {
			"redis", map[string]string{builtin.CheckedUntilFile: ""}, []string{"private/tmp/keys"}, "private/tmp/keys",
		},
		"the file of a server that was restarted in place": {
			"redis",
			map[string]string{builtin.UncheckedFile: fmt.Sprintln(before, after), builtin.CheckedUntilFile: fmt.Sprintln(after)},
			[]string{"private/tmp/keys"},
			"private/tmp/keys",
		},
		"a location that a check has reported": {
			"postgres",
			map[string]string{builtin.CheckedUntilFile: fmt.Sprintln(before), builtin.ProtectedFile: own + "0/ts\t/ts\n"},
			[]string{tablespace + "/5/16385"},
			"",
		},
	} {
		t.Run(name, func(t *testing.T) {
			rd := render.Renderer{Host: render.Host{DataDir: t.TempDir()}, Part: reconcile.Part{Key: reconcile.Key{Namespace: "default", Set: "db"}}}
			rd.Part.Template = &spec.Template{
				Scratch:   []spec.ScratchDir{{Name: "shared"}, {Name: "cache"}},
				Processes: []spec.Process{{Name: "main"}, {Name: "side", Exec: spec.Exec{Mounts: []spec.Mount{{Volume: "cache"}}}}},
			}
			write := func(path, content string) {
				path = filepath.Join(rd.Dir(), path)
				if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600)); err != nil {
					t.Fatal(err)
				}
			}
			for _, script := range builtin.For(c.program).Spec().Scripts {
				write(own+"bin/"+script.Name, "")
			}
			for record, content := range c.records {
				write(own+"4/"+record, content)
			}
			for _, file := range c.files {
				write(file, "REDIS0011")
			}

			got, err := DataOutsideVolumes(rd)
			var want []string
			if c.want != "" {
				want = []string{filepath.Join(rd.Dir(), c.want)}
			}
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("with the files %s: got %q and error %v, want %q", strings.Join(c.files, ", "), got, err, want)
			}
		})
	}
}
