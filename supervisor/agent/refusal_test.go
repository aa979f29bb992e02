package agent

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
)

// withRedis gives the set a volume, and resolves its processes with a Program.
func withRedis(t *testing.T, prog *spec.ProgramSpec) func(*spec.StatefulSetSpec, *spec.Template) {
	return func(s *spec.StatefulSetSpec, tpl *spec.Template) {
		withVolume(s, tpl)
		prog.User, prog.Startup, s.Network.Resolve = "", nil, spec.ResolveHost
		var problems []spec.Problem
		if *tpl, problems = spec.Resolve(*s, func(string) *spec.ProgramSpec { return prog }); len(problems) > 0 {
			t.Fatal(problems)
		}
	}
}

func TestRefusedServerIsExplained(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		main := spec.Process{Name: "main", Exec: spec.Exec{Image: "redis", Mounts: []spec.Mount{{Volume: "data", MountPath: "/data"}}}}
		env := spec.Env{{Name: "PGDATA", Value: "/tmp/somewhere/pgdata"}, {Name: "TOKEN", Value: "correct-horse"}}
		defer w.oneRunning(withRedis(t, builtin.For("redis").Spec()), main, spec.Process{Name: "cache", Exec: spec.Exec{Image: "redis", Env: env}})()
		for process, want := range map[string]string{"main": "PROGRAM_SIDECAR=false", "cache": "PROGRAM_SIDECAR=true"} {
			if env := w.keeper.startOf("default/web-0", process).Env; !slices.Contains(env, want) {
				t.Errorf("process %s lacks %s in %v", process, want, env)
			}
		}
		tpl := w.View().Revision("default", "web", w.member(0).Revision).Template
		file := filepath.Join(w.dir, "run/default/web-0/scratch", spec.ProgramScratch, builtin.RefusalFile(tpl.Processes[1].Exec))
		crash := func() {
			t.Helper()
			if err := w.keeper.crash("default/web-0", "cache", 5*time.Second); err != nil {
				t.Fatal(err)
			}
			settle(time.Second)
		}
		if err := os.WriteFile(file, []byte("its data would be in /tmp/somewhere/pgdata, correct-horse\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		crash()
		w.wantReason(0, spec.ReasonDataNotInVolume, "process cache: its data would be in /tmp/somewhere/pgdata, ${env.TOKEN}")

		// A member cannot make supd show a file of the host.
		secret := filepath.Join(w.dir, "secret")
		for _, err := range []error{os.WriteFile(secret, []byte("hunter2"), 0o600), os.Remove(file), os.Symlink(secret, file)} {
			if err != nil {
				t.Fatal(err)
			}
		}
		w.keeper.again("default/web-0", "cache")
		settle(time.Second)
		crash()
		w.wantReason(0, spec.ReasonCrashLoop, "process cache")
	})
}

func TestReleasedScriptsAreReplacedAtTheNextStart(t *testing.T) {
	t.Parallel()
	released := builtin.For("redis").Spec()
	var oldText []byte
	for i, name := range []string{"common.sh", "redis.sh"} {
		var err error
		if oldText, err = os.ReadFile("../programs/builtin/testdata/released/9afc05b/" + name); err != nil {
			t.Fatal(err)
		}
		released.Scripts[i].Content = spec.EscapeTemplate(string(oldText))
	}
	inBubble(t, func(t *testing.T, w *fixture) {
		end := w.oneRunning(withRedis(t, released), spec.Process{Name: "main", Exec: spec.Exec{Image: "redis"}})
		dir := filepath.Join(w.dir, "run/default/web-0")
		script := filepath.Join(dir, "scratch", spec.ProgramScratch, "main/bin/program.sh")
		guarded := func() bool {
			text, err := os.ReadFile(script)
			if err != nil {
				t.Fatal(err)
			}
			return strings.Contains(string(text), "guard check_data")
		}
		if !guarded() {
			t.Error("a new start runs the released script")
		}

		// The member now looks as if the release had started it.
		end()
		if err := os.WriteFile(script, oldText, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Remove(filepath.Join(dir, "agent.json")); err != nil {
			t.Fatal(err)
		}
		pid := w.keeper.pidOf("default/web-0", "main")
		defer w.running(nil)()
		settle(5 * time.Second)
		if w.want(0, spec.MemberRunning, true); guarded() || w.keeper.pidOf("default/web-0", "main") != pid {
			t.Error("the upgrade changed a running member")
		}
		if !w.member(0).Seen.Program.OldScripts {
			t.Error("the member does not report that it runs the released script")
		}
		w.stop(0)
		settle(time.Second)
		w.start(0)
		settle(2 * time.Second)
		if !guarded() || w.member(0).Seen.Program.OldScripts {
			t.Error("the start after the upgrade runs or reports the released script")
		}
	})
}
