package shell

import (
	"strings"
	"testing"
)

func choose(image string, command ...string) Shell {
	var needs Needs
	needs.Add(Container{
		Commands: [][]string{command},
		Env:      map[string]string{"SCRIPT": "[[ a ]]", "HOSTNAME": "app-0"},
		Files:    map[string]string{"/s/library": "a=(1)", "/s/tool": "#!/bin/bash\n[[ a ]]", "/s/app.toml": "[[ servers ]]", "/s/loop": ". /s/loop"},
	})
	return needs.Choose(image)
}

func TestScriptsChooseTheShellOfADebianImage(t *testing.T) {
	t.Parallel()
	for want, scripts := range map[Shell][]string{
		Dash: {
			`GROUPS=ops; echo $GROUPS {a,b}; UID=$(id -u); exec sleep 1000`, `echo {a,b}`, `export UID=1; mkdir /{a,b}`, `read -r UID; echo $UID`,
			`grep '[[:digit:]]' f # [[ a ]]`, `awk '$1 == 2'`, `echo $((a == 1)) ${HOSTNAME##*-} ${a:-b} >&2`, `f() { local a=1; }; set -eu; set -- -E`,
			`bash -c '[[ a ]]'`, `/s/tool`, `app /s/app.toml`, `. /s/loop`, "cat <<E\n[[ a ]]\nE", `echo ${BASH_VERSION:-dash}`, `trap 'exit 0' TERM`,
		},
		Bash: {
			`[[ a ]]`, `[ a == a ]`, `echo ${a//b/c}`, `echo ${a:1}`, `echo ${a^^}`, `echo ${!a}`, `a=(1 2)`, `a+=b`, `source f`, `echo -e a`, `echo $'a'`,
			`set -euo pipefail`, `x &>/dev/null`, `cat <<<a`, `cat <(a)`, `a |& b`, `function f { a; }`, `a-b() { c; }`, `((i++))`, `echo $((i++))`,
			`echo $((RANDOM % 3))`, `echo $((10#$a))`, `echo $UID`, `SECONDS=0; echo $SECONDS`, `for i in {1..3}; do a; done`, `mkdir "$d"/{a,b}`,
			`: >/dev/tcp/$h/1`, `trap a SIGTERM`, `read -t 1 a`, `wait -n`, `local -r a=1`, `declare a`, `exec 200>f`, `trap '[[ a ]]' 0`,
			`eval "$SCRIPT"`, `timeout 1 sh -ec "$SCRIPT"`, `. $dir/library`, `sh /s/tool`, `bash -c 'sh /s/library'`, `sh /downloaded`,
			"cat >f <<'E'\n#!/bin/sh\n[[ a ]]\nE", `sh -o pipefail -c a`, strings.Repeat("(", MaxText),
		},
		UnreservedBash: {`UID=1; [[ a ]]`},
	} {
		for _, script := range scripts {
			if got := choose("debian:12", "/bin/sh", "-c", script); got != want {
				t.Errorf("%.80s: got %s, want %s", script, got, want)
			}
		}
	}
}

func TestImagesChooseTheShellOfAPortableScript(t *testing.T) {
	t.Parallel()
	for image, want := range map[string]Shell{
		"ubuntu": Dash, "docker.io/library/postgres:16": Dash, "mysql:8.0-debian": Dash, "example.org/app:1-bookworm": Dash,
		"redis:7-alpine": Bash, "busybox": Bash, "mysql:8": Bash, "mariadb:11-ubi9": Bash, "example.org/app": Bash,
	} {
		if got := choose(image, "sh", "-c", "echo a"); got != want {
			t.Errorf("%s: got %s, want %s", image, got, want)
		}
		if got := choose(image, "sh", "-c", "UID=1"); got != Dash {
			t.Errorf("%s with a script that bash rejects: got %s, want dash", image, got)
		}
	}
}

func FuzzScan(f *testing.F) {
	for _, script := range []string{"", "echo $(()) ${} ${#}", "sh -o", "cat <<E\nE", "export $a; for i; do :; done", "a=([1]=)"} {
		f.Add(script)
	}
	f.Fuzz(func(_ *testing.T, script string) { choose("debian", "sh", "-c", script) })
}

func TestCommandsChooseTheShellOfTheirSession(t *testing.T) {
	t.Parallel()
	files := map[string]string{
		"/opt/bin/repair": "#!/bin/sh\n[[ a ]]", "/opt/bin/portable": "#!/bin/sh\necho {a,b}", "/usr/bin/packaged": "#!/bin/sh\nsh \"$1\"",
		"/tmp/tool": "#!/bin/sh\n[[ a ]]", "/tmp/app.toml": "[[ servers ]]",
	}
	read := func(path string) (string, bool) {
		text, found := files[path]
		return text, found
	}

	for _, c := range []struct {
		command      []string
		member, want Shell
	}{
		{[]string{"sh", "-c", "[[ a ]]"}, Dash, UnreservedBash},
		{[]string{"sh"}, Dash, UnreservedBash},
		{[]string{"bash", "-s"}, Dash, UnreservedBash},
		{[]string{"repair"}, Dash, UnreservedBash},
		{[]string{"sh", "-c", "cd /data && ./fix"}, Dash, UnreservedBash},
		{[]string{"timeout", "5", "/tmp/tool"}, Dash, UnreservedBash},
		{[]string{"sh", "-c", "exec gosu app repair"}, Dash, UnreservedBash},
		{[]string{"env", "PATH=/tmp", "tool"}, Dash, UnreservedBash},
		{[]string{"sh", "-c", "PATH=/tmp:$PATH tool"}, Dash, UnreservedBash},
		{[]string{"sh", "-c", "export PATH=/tmp; tool"}, Dash, UnreservedBash},
		{[]string{"sh", "-c", "PATH=$PWD; tool"}, Dash, UnreservedBash},
		{[]string{"sh", "-c", "nice app /tmp/app.toml"}, Dash, Dash},
		{[]string{"cat", "/tmp/tool"}, Dash, Dash},
		{[]string{"sh", "-c", "echo {a,b}"}, Dash, Dash},
		{[]string{"portable"}, Dash, Dash},
		{[]string{"packaged"}, Dash, Dash},
		{[]string{"sh", "-c", "UID=1"}, Dash, Dash},
		{[]string{"sh", "-c", "UID=1"}, Bash, UnreservedBash},
		{[]string{"sh", "-c", "[[ a ]]"}, Bash, Bash},
	} {
		var needs Needs
		needs.Add(Container{Commands: [][]string{c.command}, Env: map[string]string{"PATH": "/usr/bin:/opt/bin"}, Read: read})
		if got := needs.ChooseForSession(c.member); got != c.want {
			t.Errorf("%q in a container with %s: got %s, want %s", c.command, c.member, got, c.want)
		}
	}
}
