package spec_test

import (
	"strings"
	"testing"

	"supd/supervisor/spec"
)

func TestWhichFilesNeedARestartDespiteTheHook(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		command string
		file    spec.File
		want    bool
	}{
		{"python3 /opt/app/app.py", spec.File{Path: "/opt/app/app.py"}, true},
		{"/usr/bin/env python3.11 -u app", spec.File{Path: "/opt/app"}, true},
		{"bash -o pipefail ${volume.run}/run.sh", spec.File{Path: "${volume.run}/run.sh"}, true},
		{"sh -c cd /opt; exec ./run", spec.File{Path: "/opt/run"}, true},
		{"tini -- /opt/run", spec.File{Path: "/opt/run", Content: "#!/bin/sh"}, true},
		{"/opt/run", spec.File{Path: "/opt/run"}, true},
		{"python3 app.py", spec.File{Path: "/opt/module.py", NeedsRestart: true}, true},
		{"python3 app.py /etc/app.conf", spec.File{Path: "/etc/app.conf"}, false},
		{"sh -c exec nginx -c /etc/nginx.conf", spec.File{Path: "/etc/nginx.conf"}, false},
		{"gunicorn -c settings.py app", spec.File{Path: "/opt/settings.py"}, false},
		{"/usr/bin/app", spec.File{Path: "/etc/default/app"}, false},
		{"app", spec.File{Path: "/etc/default/app"}, false},
		{"app", spec.File{Path: "/usr/local/bin/app", Content: "#!/bin/sh"}, true},
	} {
		template := func(ending string) spec.Template {
			file := c.file
			file.Content += ending
			return spec.Template{Processes: []spec.Process{{
				Exec: spec.Exec{Command: strings.Fields(c.command)}, Files: []spec.File{file}, Hooks: spec.Hooks{spec.HookOnReload: {Signal: "SIGHUP"}},
			}}}
		}

		_, reloads := template("new").ReloadFrom(template("old"))
		if got := !reloads || template("new").ChangesScriptOf(template("old")); got != c.want {
			t.Errorf("a change of %s restarts %q: %v, want %v", c.file.Path, c.command, got, c.want)
		}
	}
}
