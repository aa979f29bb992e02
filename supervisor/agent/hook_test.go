package agent

import (
	"context"
	"strings"

	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// hooked returns a process with the named hooks, each of which runs /hook/NAME.
func hooked(name string, hooks ...string) spec.Process {
	p := sleeper(name)
	p.Hooks = spec.Hooks{}
	for _, h := range hooks {
		p.Hooks[h] = spec.Hook{Command: []string{"/hook/" + h, "${member.name}"}}
	}
	return p
}

// hookRuns makes f handle the commands of hooks. All other commands succeed.
func (w *fixture) hookRuns(f func(ctx context.Context, r keeper.Run) (keeper.RunResult, error)) {
	w.keeper.runs(func(ctx context.Context, r keeper.Run) (keeper.RunResult, error) {
		if strings.HasPrefix(r.Argv[0], "/hook/") {
			return f(ctx, r)
		}
		return keeper.RunResult{}, nil
	})
}

func runsOf(calls []string, command string) (n int) {
	for _, c := range calls {
		if strings.Contains(c, command) {
			n++
		}
	}
	return n
}

// hookStatus returns a hook's status in the log.
func (w *fixture) hookStatus(i int, hook string) spec.HookStatus {
	w.t.Helper()
	for _, h := range w.member(i).Seen.Hooks {
		if h.Name == hook {
			return h
		}
	}
	w.t.Fatalf("the log has no status for hook %s of web-%d: %+v", hook, i, w.member(i).Seen.Hooks)
	return spec.HookStatus{}
}

func (w *fixture) events(reason string) (out []string) {
	for e := range w.View().Events() {
		if e.Reason == reason {
			out = append(out, e.Message)
		}
	}
	return out
}
