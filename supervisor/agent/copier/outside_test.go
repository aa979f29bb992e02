package copier

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/agent/render"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
	"supd/volumes"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// findLinkTo puts a link into the volume of an unprivileged member, and returns the paths that the check finds. In the
// target and the result, @ stands for the test's directory.
func findLinkTo(ctx context.Context, t *testing.T, target string) ([]string, error) {
	t.Helper()
	found, err := findingsOfLink(ctx, t, "link", target)
	return slices.Compact(xslices.Map(found, func(f finding) string { return f.path })), err
}

// findingsOfLink is findLinkTo for a link of any name.
func findingsOfLink(ctx context.Context, t *testing.T, link, target string) ([]finding, error) {
	t.Helper()
	root := canonical(t.TempDir())
	rd := render.Renderer{Host: render.Host{DataDir: root, Privileged: true}}
	data := &state.Volume{Namespace: "ns", Set: "db", Template: "data", Path: root + "/ns/data-db-0.1/data"}
	wal := &state.Volume{Namespace: "ns", Set: "db", Template: "wal", Path: root + "/ns/wal-db-0.2/data"}
	rd.Part.Volumes = []*state.Volume{data, wal}
	rd.Part.Template = &spec.Template{
		VolumeMounts: map[string]string{"data": "/in-member/data", "wal": root + "/covered"},
		Scratch:      []spec.ScratchDir{{Name: "cache", MountPath: "/in-member/cache"}},
		Processes: []spec.Process{{Exec: spec.Exec{User: "54321", Mounts: []spec.Mount{
			{HostPath: root + "/fast", MountPath: "/in-member/fast"},
			{HostPath: root + "/fast", MountPath: "/in-member/read-only", ReadOnly: true},
			{HostPath: root + "/ns", MountPath: "/in-member/named", SubPathExpr: "${member.name}"},
			{HostPath: root, MountPath: "/in-member/nested", SubPathExpr: "${env.DIR}"},
		}}}},
	}
	rd.Part.Template.Processes[0].Env = spec.Env{{Name: "DIR", Value: "ns/${member.name}"}}

	writable := []string{data.Path, wal.Path, rd.Scratch("cache")}
	for _, dir := range []string{"fast", "covered", "parent/child", "ns/db-0/tables", "ns/data-db-0.old/data", "ns/data-db-1.3/data"} {
		writable = append(writable, filepath.Join(root, dir))
	}
	for _, dir := range writable {
		must(t, errors.Join(os.MkdirAll(dir, 0o755), os.Chmod(dir, 0o777)))
	}
	must(t, os.Mkdir(root+"/shared", 0o755))
	must(t, os.WriteFile(root+"/shared/file", nil, 0o644))
	must(t, os.Symlink(".", root+"/shared/self"))
	must(t, os.Symlink("fast", root+"/alias"))
	must(t, os.MkdirAll(filepath.Dir(filepath.Join(data.Path, link)), 0o755))
	must(t, os.Symlink(strings.ReplaceAll(target, "@", root), filepath.Join(data.Path, link)))

	source := volumes.Source{Dir: volumes.Dir{Data: data.Path}, Links: []string{link}}
	found, err := linkFindings(ctx, programViews(rd, data, source), data, source)
	for i, f := range found {
		found[i].path = strings.NewReplacer(rd.Scratch("cache"), "scratch", root, "@").Replace(f.path)
	}
	return found, err
}

func TestOnlyLinksToADatabaseOrToLastingDataRefuseASnapshot(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		link, target string
		incidental   bool
	}{
		"the temporary directory":      {link: "tmp", target: "/tmp", incidental: true},
		"another temporary directory":  {link: "spool", target: "/var/tmp", incidental: true},
		"a scratch directory":          {link: "app.pid", target: "/in-member/cache", incidental: true},
		"a hostPath":                   {link: "dumps", target: "/in-member/fast", incidental: true},
		"a tablespace in /tmp":         {link: "pgdata/pg_tblspc/16384", target: "/tmp"},
		"a tablespace in a hostPath":   {link: "pg_tblspc/16384", target: "/in-member/fast"},
		"a log in a scratch directory": {link: "pg_wal", target: "/in-member/cache"},
		"a directory of the node":      {link: "node", target: "/var"},
	} {
		found, err := findingsOfLink(t.Context(), t, c.link, c.target)
		if err != nil || len(found) == 0 || found[0].incidental != c.incidental {
			t.Errorf("%s: got %+v and error %v, want a finding with incidental: %t", name, found, err, c.incidental)
		}
	}
}

func TestOnlyAHostPathWithAServersDataRefusesASnapshot(t *testing.T) {
	t.Parallel()
	mounts := []spec.Mount{{HostPath: "/srv/backups", MountPath: "/backups"}, {HostPath: "/srv/fast", MountPath: "/fast"}}
	template := &spec.Template{Processes: []spec.Process{{Exec: spec.Exec{Mounts: mounts}}}}

	essential, incidental := splitIncidental(slices.Concat(hostPathFindings(template), serverFindings(template, []string{"/fast/shop/t.ibd"})))
	if len(essential) != 1 || essential[0].path != "/srv/fast" || len(incidental) != 2 {
		t.Errorf("got the refusals %+v and the warnings %+v, want only a refusal for /srv/fast", essential, incidental)
	}
}

func TestLinksAreFollowedAsTheMemberSeesThem(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ target, want string }{
		"a writable directory":              {"@/fast", "@/fast"},
		"a relative target":                 {"../../../fast", "@/fast"},
		"a second link":                     {"@/alias", "@/fast"},
		"a writable subdirectory":           {"@/parent", "@/parent"},
		"the volume of another member":      {"@/ns/data-db-1.3/data", "@/ns/data-db-1.3/data"},
		"a scratch directory":               {"/in-member/cache", "scratch"},
		"a target relative to a mount path": {"../cache", "scratch"},
		"a hostPath":                        {"/in-member/fast", "@/fast"},
		"a mount with a subPathExpr":        {"/in-member/named/tables", "@/ns/db-0/tables"},
		"a subPathExpr with a variable":     {"/in-member/nested/tables", "@/ns/db-0/tables"},
		"a read-only mount":                 {"/in-member/read-only", ""},
		"a read-only directory":             {"@/shared", ""},
		"a dangling link":                   {"@/fast/missing", ""},
		"a loop":                            {"../data/link", ""},
		"a character device":                {"/dev/null", ""},
		"standard output":                   {"/dev/stdout", ""},
		"its other volume":                  {"@/ns/wal-db-0.2/data", ""},
		"the mount path of its volume":      {"@/covered", ""},
		"a former path of its volume":       {"@/ns/data-db-0.old/data", ""},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := findLinkTo(t.Context(), t, c.target)
			if err != nil || strings.Join(got, " ") != c.want {
				t.Errorf("a link to %s: got %q, %v, want %q", c.target, got, err, c.want)
			}
		})
	}
}

func TestRelativeLinkBelowASubPathExpr(t *testing.T) {
	t.Parallel()
	root := canonical(t.TempDir())
	rd := render.Renderer{Host: render.Host{DataDir: root, Privileged: true}}
	data := &state.Volume{Namespace: "ns", Set: "db", Template: "data", Path: root + "/ns/data-db-0.1/data"}
	rd.Part.Volumes = []*state.Volume{data}
	mounts := []spec.Mount{{Volume: "data", MountPath: "/in-member/data", SubPathExpr: "${member.name}"}, {HostPath: root + "/fast", MountPath: "/in-member/fast"}}
	rd.Part.Template = &spec.Template{Processes: []spec.Process{{Exec: spec.Exec{User: "54321", Mounts: mounts}}}}
	must(t, errors.Join(os.MkdirAll(data.Path+"/db-0", 0o755), os.Mkdir(root+"/fast", 0o755), os.Chmod(root+"/fast", 0o777)))
	must(t, os.Symlink("../fast", data.Path+"/db-0/link"))

	source := volumes.Source{Dir: volumes.Dir{Data: data.Path}, Links: []string{"db-0/link"}}
	found, err := linkFindings(t.Context(), programViews(rd, data, source), data, source)
	if err != nil || len(found) != 1 || found[0].path != root+"/fast" {
		t.Errorf("got %+v and error %v, want %s/fast", found, err, root)
	}
}

func TestUnfinishedSearchIsNotACleanResult(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if got, err := findLinkTo(ctx, t, "@/parent"); err == nil {
		t.Errorf("got %q without an error", got)
	}
}

func TestOnlyAcceptedPathsAreLeftOut(t *testing.T) {
	t.Parallel()
	found := []finding{{path: "/srv/a/b"}, {path: "/srv/a b"}}
	err := refuseOutside("n1", found, state.OutsidePaths{"/srv/a"})
	if want := "adding --accept-outside '/srv/a b' ("; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
	must(t, refuseOutside("n1", found, state.OutsidePaths{"/"}))
}

func TestWritableHostPathsThatStoreDataAreFound(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	mounts := []spec.Mount{{HostPath: dir}, {HostPath: "/etc", ReadOnly: true}, {HostPath: "/dev/null"}}
	found := hostPathFindings(&spec.Template{Init: []spec.InitStep{{Exec: spec.Exec{Mounts: mounts}}}})
	if len(found) != 1 || found[0].path != dir {
		t.Errorf("got %+v, want only %s", found, dir)
	}
}

func TestGroupThatCannotBePreservedIsRefused(t *testing.T) {
	t.Parallel()
	for group, want := range map[string]string{"no-such-group": "does not exist on node", "54399": "neither root nor in that group"} {
		if _, err := New(Options{}).localGroups([]string{group}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("group %s: got %v, want %q", group, err, want)
		}
	}
}
