package artifact

import (
	"fmt"
	"strings"
	"testing"

	"supd/supervisor/spec"
)

func TestCommandsAreCheckedAgainstTheArtifact(t *testing.T) {
	t.Parallel()
	f := newFetcher(t)
	a := published(t, "app.tgz", tarGzOf(t,
		item{name: "v2/run", mode: 0o755}, item{name: "v2/main.py"},
		symlink("env/shell", "sh"), symlink("env/sh", "/bin/sh"), symlink("env/old", "/usr/bin/not-installed")))
	_, err := fetched(t, f, a, nil)
	must(t, err)

	const app, passes = "${artifact.app}", "<nil>"
	for _, c := range []struct {
		command   []string
		dir, want string
	}{
		{command: []string{app + "/v2/run", app + "/optional.conf"}, want: passes},
		{command: []string{app + "/v${env.VERSION}/run"}, want: passes},
		{command: []string{app + "/env/shell"}, want: passes},
		{command: []string{"python3", app + "/v2/main.py"}, want: passes},
		{command: []string{"sh", "-c", app + "/hook || true"}, want: passes},
		{command: []string{"sh", "-c", "test -d a && exec other\nexec " + app + "/fallback"}, want: passes},
		{command: []string{"sh", "-c", "cd v2; exec ./run"}, dir: app, want: passes},
		{command: []string{"./run"}, dir: app + "/v2", want: passes},
		{command: []string{"env", "-C", "v2", "./run"}, dir: app, want: passes},
		{command: []string{"env", "CONF=./a", "nice", "-n", "5", "./run"}, dir: app + "/v2", want: passes},
		{command: []string{"env", "A=b", "nice", "-n", "5", app + "/v1/run"}, want: "v1/run is not in"},
		{command: []string{"tini", "--", "gosu", "app", "python3", app + "/v1/main.py"}, want: "v1/main.py is not in"},
		{command: []string{app + "/v1/run"}, want: "the program v1/run is not in the artifact (its top level contains env"},
		{command: []string{app + "/v2/main.py"}, want: "is not executable"},
		{command: []string{app + "/v2"}, want: "is a directory"},
		{command: []string{app + "/env/old"}, want: "links to /usr/bin/not-installed"},
		{command: []string{"./run"}, dir: app, want: "the program run is not in"},
		{command: []string{"sleep"}, dir: app + "/v1", want: "the working directory v1 is not in"},
		{command: []string{"/usr/bin/python3", app + "/v2/app.py"}, want: "the script v2/app.py is not in the artifact (v2 contains main.py"},
		{command: []string{"java", "-Xmx1g", "-jar", app + "/app.jar"}, want: "app.jar is not in"},
		{command: []string{"sh", "-ec", "umask 077\nexec \"$SUP_ARTIFACT_APP/v1/run\" --fast\n"}, want: "v1/run is not in"},
	} {
		exec := spec.Exec{Command: c.command, WorkingDir: c.dir}
		for _, template := range []spec.Template{{Processes: []spec.Process{{Exec: exec}}}, {Init: []spec.InitStep{{Exec: exec}}}} {
			got := fmt.Sprint(checkPaths(f.store.path(a.Key("shop")), template.ArtifactPaths(a)))
			if !strings.Contains(got, c.want) {
				t.Errorf("%q in %q: got %s, want %s", c.command, c.dir, got, c.want)
			}
		}
	}
}

func TestCommandsAreSearchedInPath(t *testing.T) {
	t.Parallel()
	f := newFetcher(t)
	a := published(t, "app.tgz", tarGzOf(t, item{name: "v2/serve-shop", mode: 0o755}))
	_, err := fetched(t, f, a, nil)
	must(t, err)

	const app, passes, fails = "${artifact.app}", "<nil>", "the command v1/serve-shop is not in the artifact"
	for _, c := range []struct{ path, program, want string }{
		{app + "/v2:${env.PATH}", "serve-shop", passes},
		{app + "/v1:" + app + "/v2", "serve-shop", passes},
		{app + "/v1:${env.PATH}", "sh", passes},
		{app + "/v1:${volume.data}/bin", "serve-shop", passes},
		{"/usr/bin", "serve-shop", passes},
		{app + "/v1", "serve-shop", fails},
		{"/usr/bin:" + app + "/v1:${env.PATH}", "serve-shop", fails},
	} {
		exec := spec.Exec{Command: []string{c.program}, Env: spec.Env{{Name: "PATH", Value: c.path}}}
		template := spec.Template{Processes: []spec.Process{{Exec: exec}}}
		if got := fmt.Sprint(checkPaths(f.store.path(a.Key("shop")), template.ArtifactPaths(a))); !strings.Contains(got, c.want) {
			t.Errorf("%s in %s: got %s, want %s", c.program, c.path, got, c.want)
		}
	}
}
