package agent

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// everythingSaid returns all reports so far and the probes of web-0, as JSON in lower case.
func (w *fixture) everythingSaid(a *Agent) string {
	w.t.Helper()
	probes, err := a.Probes("default", "web-0")
	if err != nil {
		w.t.Fatal(err)
	}
	b, err := json.Marshal([]any{w.said(), probes})
	if err != nil {
		w.t.Fatal(err)
	}
	return strings.ToLower(string(b))
}

// closedPort returns a port of the loopback address on which nothing listens.
func closedPort(t *testing.T) spec.IntOrString {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	_, number, err := net.SplitHostPort(l.Addr().String())
	var port spec.IntOrString
	if err == nil {
		err = json.Unmarshal([]byte(number), &port)
	}
	if err != nil || l.Close() != nil {
		t.Fatalf("cannot find a closed port: %v", err)
	}
	return port
}

func TestMessagesHideTheValuesOfEnv(t *testing.T) {
	t.Parallel()
	port := closedPort(t)
	get := func(path string) *spec.HTTPGet { return &spec.HTTPGet{Path: path, Port: port} }
	prints := []string{"print", "denied for ${env.TOKEN}"}
	hook := func(name string, h spec.Hook) func(*spec.Process, *spec.Template) {
		return func(p *spec.Process, _ *spec.Template) { p.Hooks = map[string]spec.Hook{name: h} }
	}
	readiness := func(x spec.Probe) func(*spec.Process, *spec.Template) {
		return func(p *spec.Process, _ *spec.Template) { p.Readiness = &x }
	}
	for _, c := range []struct {
		name, value, leak string
		change            func(*spec.Process, *spec.Template)
		want              string
	}{
		{"URL", "s3cret", "s3cret", readiness(spec.Probe{HTTP: get("/health?token=${env.TOKEN}")}), "/health?token=${env.TOKEN}: connect: connection refused"},
		{"encoded URL", "s3 cret/ü", "cret", readiness(spec.Probe{HTTP: get("/a/${env.TOKEN}/b")}), "/a/${env.TOKEN}/b: connect"},
		{"short value in a URL", "zq7", "zq7", readiness(spec.Probe{HTTP: get("/?pin=${env.TOKEN}")}), "/?pin=${env.TOKEN}: connect"},
		{"function in a URL", "s3cretvalue", "s3cr", readiness(spec.Probe{HTTP: get("/${substr(env.TOKEN, 0, 6)}")}), "/${substr(env.TOKEN, 0, 6)}: connect"},
		{"invalid URL", "s3%zqcret", "%zq", readiness(spec.Probe{HTTP: get("/${env.TOKEN}")}), "invalid URL path"},
		{"probe output", "s3cret", "s3cret", readiness(spec.Probe{Exec: prints}), "exited with status 1. Output: denied for ${env.TOKEN}"},
		{"cut probe output", strings.Repeat("s3cret", 90), "s3cret", readiness(spec.Probe{Exec: prints}), "denied for ${env.TOKEN}"},
		{"probe command", "s3cret", "s3cret", readiness(spec.Probe{Exec: []string{"/opt/${env.TOKEN}/ready"}}), "/opt/${env.TOKEN}/ready: no such file"},
		{"liveness", "s3cret", "s3cret", func(p *spec.Process, _ *spec.Template) {
			p.Liveness = &spec.Probe{Exec: prints, FailureThreshold: 1, InitialDelay: spec.Duration(5 * time.Second)}
		}, "liveness probe failed: probe exited with status 1. Output: denied for ${env.TOKEN}"},
		{"mayStop", "s3cret", "s3cret", func(p *spec.Process, _ *spec.Template) { p.MayStop = &spec.Probe{Exec: prints} }, "denied for ${env.TOKEN}"},
		{"hook output", strings.Repeat("s3cret", 90), "s3cret", hook(spec.HookPostStart, spec.Hook{Command: prints}), "denied for ${env.TOKEN}"},
		{"hook URL", "s3cret", "s3cret", hook(spec.HookPostStart, spec.Hook{HTTP: get("/up/${env.TOKEN}")}), "/up/${env.TOKEN}: connect"},
		{"init step", "s3cret", "s3cret", func(p *spec.Process, t *spec.Template) {
			t.Init = []spec.InitStep{{Name: "load", Exec: spec.Exec{Command: prints, Env: p.Env}}}
			p.Env = nil
		}, "init step load exited with status 1. Output: denied for ${env.TOKEN}"},
		{"command", "s3cret", "s3cret", func(p *spec.Process, _ *spec.Template) { p.Command = []string{"/opt/${env.TOKEN}/run"} }, "/opt/${env.TOKEN}/run: no such file"},
		{"working directory", "zq7", "zq7", func(p *spec.Process, _ *spec.Template) { p.WorkingDir = "/opt/${env.TOKEN}" }, "/opt/${env.TOKEN}: no such file"},
		{"file path", `s3"cret`, "cret", func(p *spec.Process, _ *spec.Template) {
			p.Files = []spec.File{{Path: "conf/${env.TOKEN}", Content: "x"}}
		}, "conf/${env.TOKEN}"},
		{"template error", "zq", "zq", func(p *spec.Process, _ *spec.Template) { p.Args = []string{"${tonumber(env.TOKEN)}"} }, "cannot convert (hidden) to number"},
		{"error in env", "zq", "zq", func(p *spec.Process, _ *spec.Template) {
			p.Env = append(p.Env, spec.EnvVar{Name: "N", Value: "${tonumber(env.TOKEN)}"})
		}, "cannot convert (hidden) to number"},
		{"harmless values", "1", "${env", func(p *spec.Process, _ *spec.Template) {
			p.Env = append(p.Env, spec.EnvVar{Name: "IP", Value: "${member.ip}"}, spec.EnvVar{Name: "ROLE", Value: "main"})
			p.Readiness = &spec.Probe{HTTP: get("/")}
		}, "the readiness probe of process main is not passing: GET http://127.0.0.1:"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			inBubble(t, func(t *testing.T, w *fixture) {
				var a *Agent
				w.made = func(made *Agent) { a = made }
				w.keeper.onStart = func(s keeper.Start) error { return missingBelowOpt(s.Exec) }
				w.keeper.runs(func(_ context.Context, r keeper.Run) (keeper.RunResult, error) {
					return keeper.RunResult{Code: 1, Output: []byte(r.Argv[len(r.Argv)-1])}, missingBelowOpt(r.Exec)
				})
				p := sleeper("main")
				p.Env = spec.Env{{Name: "TOKEN", Value: c.value}}
				var own spec.Template
				c.change(&p, &own)
				defer w.oneRunning(func(_ *spec.StatefulSetSpec, t *spec.Template) { t.Init = own.Init }, p)()
				settle(15 * time.Second)
				if said := w.everythingSaid(a); strings.Contains(said, c.leak) || !strings.Contains(said, strings.ToLower(c.want)) {
					t.Errorf("want %q and not %q in: %s", c.want, c.leak, said)
				}
			})
		})
	}
}

// missingBelowOpt fails as the keeper does on a host whose /opt is empty.
func missingBelowOpt(x keeper.Exec) error {
	for _, path := range []string{x.Dir, x.Argv[0]} {
		if strings.HasPrefix(path, "/opt/") {
			return &keeper.ErrExec{Step: "exec", Err: fmt.Errorf("%s: %w", path, syscall.ENOENT)}
		}
	}
	return nil
}

// The keeper's texts exist before the agent has rendered anything. By then, a secret's file may have another value.
func TestTextsOfTheKeeperHideValuesAndSecrets(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		var a *Agent
		w.made = func(made *Agent) { a = made }
		p := sleeper("main")
		p.Env = spec.Env{{Name: "TOKEN", Value: "s3cret-env"}, {Name: "PASSWORD", FromFile: w.secret("password", "s3cret-var")}}
		p.Files = []spec.File{{Path: "/etc/app/key", FromFile: w.secret("key", "s3cret-file\n")}}
		p.Readiness = &spec.Probe{Notify: true}
		w.oneRunning(nil, p)()
		w.secret("password", "new")
		table, err := w.keeper.Changes(t.Context(), 0)
		if err != nil {
			t.Fatal(err)
		}
		row := table.Processes[0]
		row.Notify.Text = "tried s3cret-env, s3cret-var and s3cret-file"
		w.keeper.set(row)
		defer w.running(nil)()
		settle(time.Minute)
		const want = "tried ${env.token}, ${env.password} and (hidden)"
		if said := w.everythingSaid(a); strings.Contains(said, "s3cret") || !strings.Contains(said, want) {
			t.Errorf("want %q and no value in: %s", want, said)
		}
	})
}
