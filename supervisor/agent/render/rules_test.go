package render

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/core/policy"
	"supd/supervisor/spec"
)

func ruledRenderer(rules spec.NamespaceSpec, p spec.Process) Renderer {
	return Renderer{Host: Host{Privileged: true}, Part: reconcile.Part{
		Set: &state.Set{}, Template: &spec.Template{Processes: []spec.Process{p}}, Rules: &policy.Rules{Namespace: "shop", NamespaceSpec: rules},
	}}
}

func wantRefusal(t *testing.T, what string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
		t.Errorf("%s: got %v, want %q", what, err, want)
	}
}

func TestHostPathRuleAppliesAfterResolvingLinks(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	if err := errors.Join(
		os.Chmod(dir, 0o755), os.MkdirAll(at("disk/open"), 0o755), os.Chmod(at("disk/open"), 0o777), os.Symlink("disk", at("shop")),
		os.Mkdir(at("disk/sticky"), 0o755), os.Chmod(at("disk/sticky"), 0o777|os.ModeSticky),
		os.WriteFile(at("disk/key"), nil, 0o600), os.WriteFile(at("disk/open/key"), nil, 0o600), os.WriteFile(at("other"), nil, 0o600),
		os.Symlink("key", at("disk/in")), os.Symlink("../other", at("disk/out")), os.Symlink(dir, at("disk/up")),
		os.Symlink("../later", at("disk/dangling")), os.Symlink("loop", at("disk/loop")),
	); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"shop/key": "", "shop/in": "", "shop/missing": "", "other": "hostPaths rule", "shopping": "hostPaths rule",
		"shop/out": "resolves to", "shop/up/other": "resolves to", "shop/dangling": "resolves to", "shop/loop": "too many levels",
		"shop/open/key": "could place a symbolic link", "shop/sticky/missing": "could place a symbolic link",
	} {
		user := spec.NamespaceUser("shop")
		for _, p := range []spec.Process{
			{Exec: spec.Exec{User: user, Env: spec.Env{{Name: "KEY", FromFile: at(name)}}}},
			{Exec: spec.Exec{User: user, Mounts: []spec.Mount{{HostPath: at(name)}}}},
			{Exec: spec.Exec{User: user}, Files: []spec.File{{FromFile: at(name)}}},
		} {
			wantRefusal(t, name, ruledRenderer(spec.NamespaceSpec{HostPaths: []string{at("shop")}}, p).checkRules(), want)
		}
	}
	for name, want := range map[string]string{"shop/missing": "", "shop": "resolves to", "shop/sticky": "could place a symbolic link"} {
		p := spec.Process{Exec: spec.Exec{User: spec.NamespaceUser("shop"), Env: spec.Env{{FromDir: at(name)}}}}
		wantRefusal(t, name, ruledRenderer(spec.NamespaceSpec{HostPaths: []string{at("shop")}}, p).checkRules(), want)
	}
}

func TestQuotaLimitsInitSteps(t *testing.T) {
	t.Parallel()
	rd := ruledRenderer(spec.NamespaceSpec{Quota: spec.Quota{Memory: "8Gi"}}, spec.Process{Limits: &spec.Limits{CPU: "1", Memory: "1Gi"}})
	if got := rd.Part.InitLimits(spec.InitStep{}); got.Memory != "1Gi" || got.CPU != "" {
		t.Errorf("got %+v, want only the main process's memory limit", got)
	}
}

func TestRulesRecognizeRootByAnyName(t *testing.T) {
	t.Parallel()
	rules := spec.NamespaceSpec{Users: []string{"00", "4711"}, Groups: []string{"00"}}
	for want, e := range map[string]spec.Exec{
		"": {User: "4711"}, "runs as user root": {}, "is either root": {User: "00"}, "in group root": {User: "4711", SupplementaryGroups: []string{"00"}},
	} {
		wantRefusal(t, e.User, ruledRenderer(rules, spec.Process{Exec: e}).checkRules(), want)
	}
}

func TestRulesRestrictMountPoints(t *testing.T) {
	t.Parallel()
	rd := ruledRenderer(spec.NamespaceSpec{MountPaths: []string{"/etc/of-shop"}}, spec.Process{})
	rd.DataDir = t.TempDir()
	closed := t.TempDir()
	if err := errors.Join(os.Chmod(closed, 0o700), os.Symlink(rd.DataDir+"/new", closed+"/link")); err != nil {
		t.Fatal(err)
	}
	for target, want := range map[string]string{
		"/data-of-shop": "", "/var/lib/of-shop/data": "", "/etc/passwd": "", "/etc/of-shop/conf": "",
		"/etc/of-nobody": "to be created", closed + "/new": "to be created", closed + "/link": "reserved for the kernel or supd", rd.DataDir + "/new": "reserved for the kernel or supd", "/proc/version": "reserved for the kernel or supd",
	} {
		wantRefusal(t, target, rd.checkMountPoint(target), want)
	}
}
