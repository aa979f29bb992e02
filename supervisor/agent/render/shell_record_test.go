package render

import (
	"errors"
	"os"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/core/shell"
	"supd/supervisor/spec"
)

// startWith decides and records the shell of a Debian container whose scripts have these needs, as a start does.
func startWith(t *testing.T, rd Renderer, needs shell.Needs) shell.Shell {
	t.Helper()
	chosen, err := rd.decideShells(func() shell.Needs { return needs })
	if err = errors.Join(err, rd.WriteEtc(&Rendering{Shells: chosen}, !rd.prepared)); err != nil {
		t.Fatal(err)
	}
	return shell.Shell(chosen.ByContainer[rd.Part.Template.Processes[0].Name])
}

func debianRenderer(t *testing.T) Renderer {
	t.Helper()
	rd := containerRenderer(t)
	rd.Part.Template.Processes[0].Name, rd.Part.Template.Processes[0].Image = "main", "debian"
	rd.Part.Set, rd.Part.Cluster, rd.Part.Member = &state.Set{}, &state.Cluster{}, &state.Member{}
	if err := os.MkdirAll(rd.Dir(), 0o755); err != nil {
		t.Fatal(err)
	}
	return rd
}

func TestContainerKeepsTheShellOfAnEarlierVersion(t *testing.T) {
	t.Parallel()
	withBash := state.Shells{Definition: "other", ByContainer: map[string]string{"main": "bash"}}
	for name, c := range map[string]struct {
		prepare func(*Renderer) error
		needs   shell.Needs
		want    shell.Shell
	}{
		"a new set":                    {prepare: func(*Renderer) error { return nil }, want: shell.Dash},
		"started by c4f07b1":           {prepare: func(rd *Renderer) error { return writeShell(rd.shellScript(), dashLike) }, want: shell.Bash},
		"a script that assigns to UID": {prepare: func(rd *Renderer) error { return writeShell(rd.shellScript(), dashLike) }, needs: shell.Needs{Dash: true}, want: shell.UnreservedBash},
		"started by 51a01025":          {prepare: func(rd *Renderer) error { rd.Part.ShellIsUnknown = true; return rd.writeContainerFiles() }, want: shell.Dash},
		"running since 9afc05b":        {prepare: func(rd *Renderer) error { rd.prepared = true; return nil }, needs: shell.Needs{Bash: true}, want: shell.Dash},
		"moved from another node":      {prepare: func(rd *Renderer) error { rd.Part.Set.Shells = withBash; return nil }, want: shell.Bash},
		"no record anywhere":           {prepare: func(rd *Renderer) error { rd.Part.ShellIsUnknown = true; return nil }, want: shell.Bash},
	} {
		rd := debianRenderer(t)
		if err := c.prepare(&rd); err != nil {
			t.Fatal(err)
		}
		for _, start := range []string{"first", "second"} {
			if got := startWith(t, rd, c.needs); got != c.want {
				t.Errorf("%s, at the %s start: got %s, want %s", name, start, got, c.want)
			}
			rd.prepared = false
		}
	}
}

func TestShellChangesOnlyWithTheDefinition(t *testing.T) {
	t.Parallel()
	rd := debianRenderer(t)
	main := &rd.Part.Template.Processes[0]
	annotate := func(value string) { rd.Part.Set.Meta.Annotations = map[string]string{spec.AnnotationShell: value} }

	for _, step := range []struct {
		name   string
		change func()
		needs  shell.Needs
		want   shell.Shell
	}{
		{name: "the first start", change: func() {}, want: shell.Dash},
		{name: "a script in a volume changes", change: func() {}, needs: shell.Needs{Bash: true}, want: shell.Dash},
		{name: "the image changes", change: func() { main.Image = "app" }, want: shell.Dash},
		{name: "the command gains a bash feature", change: func() { main.Args = []string{"a"} }, needs: shell.Needs{Bash: true}, want: shell.Bash},
		{name: "the command loses it", change: func() { main.Image, main.Args = "debian", nil }, want: shell.Bash},
		{name: "the process is renamed", change: func() { main.Name = "server" }, want: shell.Bash},
		{name: "a running member is annotated", change: func() { annotate("dash"); rd.prepared = true }, want: shell.Bash},
		{name: "its next start", change: func() { rd.prepared = false }, needs: shell.Needs{Bash: true}, want: shell.Dash},
		{name: "the annotation is removed", change: func() { annotate("") }, want: shell.Dash},
		{name: "the annotation names bash", change: func() { annotate("bash") }, want: shell.Bash},
	} {
		step.change()
		if got := startWith(t, rd, step.needs); got != step.want {
			t.Fatalf("%s: got %s, want %s", step.name, got, step.want)
		}
	}
}
