package agent

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// The keeper writes a step's output to the log as it arrives, and sends the step SIGTERM before SIGKILL. An older keeper does
// not write the log, so the agent writes the output that the keeper returns.
func TestAnInitStepIsLoggedOnce(t *testing.T) {
	t.Parallel()
	for _, older := range []bool{false, true} {
		inBubble(t, func(t *testing.T, w *fixture) {
			w.keeper.runs(func(_ context.Context, r keeper.Run) (keeper.RunResult, error) {
				if r.Grace != 7*time.Second || r.Timeout != spec.NoInitTimeout.D() {
					t.Errorf("got grace period %v and timeout %v, want 7s and no timeout", r.Grace, r.Timeout)
				}
				out := []byte("200000\nFATAL: disk full\n")
				if !older {
					if err := os.WriteFile(r.Log, append([]byte("1\n"), out...), 0o600); err != nil {
						t.Error(err)
					}
				}
				return keeper.RunResult{Code: 1, Output: out, Logged: !older}, nil
			})
			p := sleeper("main")
			seven, none := spec.Duration(7*time.Second), spec.NoInitTimeout
			p.Stop.Timeout = &seven
			w.put(func(_ *spec.StatefulSetSpec, t *spec.Template) {
				t.Init = []spec.InitStep{{Name: "restore", Exec: spec.Exec{Command: []string{"/restore"}}, Timeout: &none}}
			}, p)
			w.reserve(1)
			defer w.running(nil)()
			w.start(0)
			settle(500 * time.Millisecond)
			w.wantReason(0, spec.ReasonInitFailed, "exited with status 1. Output: FATAL: disk full")
			b, err := os.ReadFile(keeper.LogPath(w.dir+"/logs/default/web-0", "init-restore"))
			if err != nil || strings.Count(string(b), "FATAL") != 1 || strings.HasPrefix(string(b), "1\n") == older {
				t.Errorf("with older=%v: got log %q (error %v), want the output exactly once", older, b, err)
			}
		})
	}
}

func withInit(steps ...spec.InitStep) func(*spec.StatefulSetSpec, *spec.Template) {
	return func(s *spec.StatefulSetSpec, tpl *spec.Template) {
		withVolume(s, tpl)
		tpl.Init = steps
	}
}

func env(r keeper.Run, name string) string {
	for _, kv := range r.Env {
		if v, ok := strings.CutPrefix(kv, name+"="); ok {
			return v
		}
	}
	return ""
}

func TestInitSteps(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		w.put(withInit(
			spec.InitStep{Name: "create", Once: true, Retries: 1, Exec: spec.Exec{Command: []string{"create", "${volume.data}", "${env.SUP_MEMBER}"}}},
			spec.InitStep{Name: "check", Exec: spec.Exec{Command: []string{"check"}}},
		), sleeper("main"))
		w.reserve(1)
		var mu sync.Mutex // guards ran
		var ran []string
		w.keeper.runs(func(_ context.Context, r keeper.Run) (keeper.RunResult, error) {
			mu.Lock()
			defer mu.Unlock()
			ran = append(ran, r.Argv[0]+" "+env(r, "SUP_ATTEMPT"))
			if r.Argv[0] == "create" && env(r, "SUP_ATTEMPT") != "3" {
				return keeper.RunResult{Code: 4, Output: []byte("working\nno luck\n")}, nil
			}
			return keeper.RunResult{}, nil
		})
		end := w.running(nil)
		w.start(0)
		settle(500 * time.Millisecond)
		w.want(0, spec.MemberFailed, false)
		w.wantReason(0, spec.ReasonInitFailed, "init step create exited with status 4. Output: no luck")
		if got := startsOf(w.keeper.did()); len(got) != 0 {
			t.Fatalf("got starts %v, want none before the init steps have succeeded", got)
		}
		settle(3 * time.Second)
		w.want(0, spec.MemberRunning, true)
		if want := []string{"create 1", "create 2", "create 3", "check 1"}; !slices.Equal(ran, want) {
			t.Fatalf("ran %v, want %v", ran, want)
		}
		log, err := os.ReadFile(filepath.Join(w.dir, "logs", "default", "web-0", "init-create.log"))
		if err != nil || string(log) != "working\nno luck\nworking\nno luck\n" {
			t.Errorf("got log %q (error %v), want the output of both failed attempts", log, err)
		}
		mu.Lock()
		ran = nil
		mu.Unlock()
		w.stop(0)
		settle(time.Second)
		end()
		end = w.running(nil)
		w.start(0)
		settle(time.Second)
		w.want(0, spec.MemberRunning, true)
		if !slices.Equal(ran, []string{"check 1"}) {
			t.Errorf("the second start ran %v, want only check", ran)
		}
		end()
	})
}

func TestStopCancelsInitStep(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		w.put(withInit(spec.InitStep{Name: "long", Exec: spec.Exec{Command: []string{"long"}}}), sleeper("main"))
		w.reserve(1)
		w.keeper.runs(func(ctx context.Context, _ keeper.Run) (keeper.RunResult, error) {
			<-ctx.Done()
			return keeper.RunResult{}, ctx.Err()
		})
		defer w.running(nil)()
		w.start(0)
		settle(2 * time.Second)
		w.want(0, spec.MemberStarting, false)
		w.wantReason(0, "Init", "running init step long (1 of 1)")
		w.stop(0)
		settle(time.Second)
		w.want(0, spec.MemberStopped, false)
		if got := startsOf(w.keeper.did()); len(got) != 0 {
			t.Errorf("got starts %v, want none", got)
		}
	})
}

// A step's failure is reported until that step has succeeded. After that, the running step is reported.
func TestInitStepAfterAFailedOne(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		w.put(withInit(
			spec.InitStep{Name: "create", Exec: spec.Exec{Command: []string{"create"}}},
			spec.InitStep{Name: "warm", Exec: spec.Exec{Command: []string{"warm"}}},
		), sleeper("main"))
		w.reserve(1)
		ran := map[string]int{} // no lock is needed, because one step runs at a time
		w.keeper.runs(func(_ context.Context, r keeper.Run) (keeper.RunResult, error) {
			ran[r.Argv[0]]++
			switch first := ran[r.Argv[0]] == 1; {
			case r.Argv[0] == "create" && first:
				return keeper.RunResult{Code: 4, Output: []byte("no luck\n")}, nil
			case r.Argv[0] == "create":
				takes(time.Minute)
			case first:
				takes(time.Minute)
				return keeper.RunResult{Code: 5, Output: []byte("cold\n")}, nil
			}
			return keeper.RunResult{}, nil
		})
		defer w.running(nil)()
		w.start(0)
		settle(30 * time.Second)
		w.want(0, spec.MemberFailed, false)
		w.wantReason(0, spec.ReasonInitFailed, "init step create exited with status 4. Output: no luck") // while the step runs again
		settle(time.Minute)
		w.want(0, spec.MemberStarting, false)
		w.wantReason(0, "Init", "running init step warm (2 of 2)")
		settle(time.Minute)
		w.want(0, spec.MemberFailed, false)
		w.said()
		settle(30 * time.Second)
		w.wantReason(0, spec.ReasonInitFailed, "init step warm exited with status 5. Output: cold") // while create runs again
		if got := w.said(); len(got) > 0 {
			t.Errorf("the same failure was reported again: %+v", got)
		}
		settle(2 * time.Minute)
		w.want(0, spec.MemberRunning, true)
	})
}
