package render

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/core/template"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

func containerRenderer(t *testing.T) Renderer {
	t.Helper()
	tpl := &spec.Template{Processes: []spec.Process{{Exec: spec.Exec{Image: "app", Args: []string{accountDir}}}}}
	return Renderer{Host: Host{Privileged: true, DataDir: t.TempDir()}, Part: reconcile.Part{Key: reconcile.Key{Namespace: "shop", Set: "a"}, Template: tpl}}
}

func TestContainerShellIsBashWithDashsEcho(t *testing.T) {
	t.Parallel()
	rd := containerRenderer(t)
	if err := rd.writeContainerFiles(); err != nil {
		t.Fatal(err)
	}
	for script, want := range map[string]string{
		`[ a == a ] && [[ b == b* ]] && echo yes`: "yes\n",
		`list=a,b; echo ${list//,/ } ${list:2}`:   "a b b\n",
		`echo 'a\nb'`:                             "a\nb\n",
		`echo -n a; echo -e 'b\tc'`:               "ab\tc\n",
		`set -e; echo "$(false; echo ran)"`:       "\n",
	} {
		got, err := exec.CommandContext(t.Context(), hostBash, rd.shellScript(), "-c", script).CombinedOutput()
		if err != nil || string(got) != want {
			t.Errorf("%s: got %q, %v, want %q", script, got, err, want)
		}
	}
	if got, err := os.ReadFile(filepath.Join(rd.accountFiles(), "namespace")); err != nil || string(got) != "shop" {
		t.Errorf("got %q and error %v from the namespace file, want shop", got, err)
	}
}

func TestOnlyDashIsReplaced(t *testing.T) {
	t.Parallel()
	for shell, replaced := range map[string]bool{"dash": true, "bash": false, "busybox": false} {
		dir := t.TempDir()
		sh, bash := filepath.Join(dir, "sh"), filepath.Join(dir, "bash")
		for _, err := range []error{os.WriteFile(filepath.Join(dir, shell), nil, 0o600), os.WriteFile(bash, nil, 0o600), os.Symlink(shell, sh)} {
			if err != nil {
				t.Fatal(err)
			}
		}
		if got := replaceableShell(RootFS{}, sh, bash); (got != "") != replaced {
			t.Errorf("with sh linked to %s: got %q, want a replacement: %t", shell, got, replaced)
		}
		if got := replaceableShell(RootFS{}, sh, bash+".missing"); got != "" {
			t.Errorf("with sh linked to %s and no bash: got %q, want no replacement", shell, got)
		}
	}
}

func TestContainerMountsGiveWayToTheDefinition(t *testing.T) {
	t.Parallel()
	rd := containerRenderer(t)
	for target, want := range map[string]bool{"/data": true, "/run/secrets/login": true, "/run/secrets": false, "/var/run": false, accountDir + "/token": false} {
		got := rd.containerMounts(spec.Exec{Image: "app"}, []keeper.Mount{{Target: target}})
		if slices.ContainsFunc(got, func(m keeper.Mount) bool { return m.Target == accountDir }) != want {
			t.Errorf("with a mount at %s: got %+v, want the service account's mount: %t", target, got, want)
		}
	}
	if got := rd.containerMounts(spec.Exec{}, nil); got != nil {
		t.Errorf("got the mounts %+v for a process without an image, want none", got)
	}
}

func TestAdoptedMemberKeepsTheShellOfItsStart(t *testing.T) {
	t.Parallel()
	rd := containerRenderer(t)
	rd.prepared, rd.Part.Cluster, rd.Part.Member = true, &state.Cluster{}, &state.Member{}
	for _, start := range []bool{false, true} {
		if err := rd.WriteEtc(&Rendering{}, start); err != nil {
			t.Fatal(err)
		}
		if got := rd.containerMounts(spec.Exec{Image: "app"}, nil); (len(got) > 0) != start {
			t.Errorf("after WriteEtc with start = %t: got the mounts %+v, want mounts only after a start", start, got)
		}
	}
}

func TestSubPathExprIsRendered(t *testing.T) {
	t.Parallel()
	f := &template.Facts{Member: template.Member{UID: "u1"}, Env: map[string]string{"EMPTY": "", "UP": ".."}}
	rd := Renderer{Part: reconcile.Part{Template: &spec.Template{Scratch: []spec.ScratchDir{{Name: "dir"}}}}}
	for expr, want := range map[string]string{"logs/${member.uid}": "logs/u1", "${env.EMPTY}": "", "${env.UP}/other": "", "${env.NONE}": ""} {
		var got []keeper.Mount
		mounts, err := withSubPaths("process main", []spec.Mount{{Volume: "dir", MountPath: "/x", SubPathExpr: expr}}, f)
		if err == nil {
			got, err = rd.ownMounts("process main", mounts, nil)
		}
		if (err == nil) != (want != "") || (err == nil && got[0].Source != filepath.Join(rd.Scratch("dir"), want)) {
			t.Errorf("%s: got %+v and error %v, want the subPath %q (or an error if that is empty)", expr, got, err, want)
		}
	}
}
