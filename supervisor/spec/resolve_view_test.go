package spec

import (
	"slices"
	"testing"
)

func resolveOne(t *testing.T, e Exec, prog ProgramSpec) Process {
	t.Helper()
	e.Image = "app"
	set := StatefulSetSpec{Volumes: []VolumeSpec{{Name: "data"}}, Processes: []Process{{Name: "main", Exec: e}}}
	tpl, problems := Resolve(set, func(string) *ProgramSpec { return &prog })
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	return tpl.Processes[0]
}

func TestProgramRedirectsOrOverridesTheCommand(t *testing.T) {
	t.Parallel()
	const script = ScriptDir + "/run.sh"
	for _, c := range []struct {
		own, want []string
		override  bool
	}{
		{own: []string{"/app/run.sh", "/app/run.sh"}, want: []string{script, "/app/run.sh"}},
		{own: []string{"sh", "-c", "/run.sh; exec /usr/local/bin/run.sh x"}, want: []string{"sh", "-c", script + "; exec " + script + " x"}},
		{own: []string{"/mounted/run.sh"}, want: []string{"/mounted/run.sh"}},
		{own: []string{"other", "x"}, want: []string{"instead"}, override: true},
	} {
		p := resolveOne(t, Exec{Command: c.own[:1], Args: c.own[1:], Mounts: []Mount{{Volume: "data", MountPath: "/mounted"}}},
			ProgramSpec{Command: []string{"instead"}, OverrideCommand: c.override, Scripts: []Script{{Name: "run.sh"}}})
		if got := slices.Concat(p.Command, p.Args); !slices.Equal(got, c.want) {
			t.Errorf("%q became %q, want %q", c.own, got, c.want)
		}
	}
}

func TestDirectoriesHideNoVolume(t *testing.T) {
	t.Parallel()
	p := resolveOne(t, Exec{Mounts: []Mount{{Volume: "data", MountPath: "/data/"}, {Volume: "data", MountPath: "/var/run"}}},
		ProgramSpec{Command: []string{"app"}, Directories: []string{"/data", "/data/below", "/run/app", "/datalog"}})
	if len(p.Mounts) != 3 || p.Mounts[2].MountPath != "/datalog" {
		t.Errorf("got %v, want only /datalog added", p.Mounts)
	}
}
