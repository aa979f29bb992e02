package agent

import (
	"context"
	"slices"
	"testing"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// A member's processes are signalled one after the other. Together, those that do not stop take no longer than the longest of
// their stop timeouts.
func TestMemberStopsWithinOneStopTimeout(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		defer w.oneRunning(nil, sleeper("main"), sleeper("agent"), sleeper("proxy"))()
		for i, name := range []string{"main", "agent", "proxy"} {
			if got := w.keeper.startOf("default/web-0", name).Place; got != i+1 {
				t.Errorf("the keeper has %s at place %d of the member, want %d", name, got, i+1)
			}
		}
		w.keeper.hangs()
		w.keeper.did()
		w.stop(0)
		for _, step := range []struct {
			after time.Duration
			want  []string
		}{
			{7 * time.Second, []string{"stop default/web-0 proxy"}},
			{time.Second, []string{"update default/web-0 agent 22.5s", "stop default/web-0 agent"}},
			{6 * time.Second, nil},
			{2 * time.Second, []string{"update default/web-0 main 15s", "stop default/web-0 main"}},
			{10 * time.Second, nil},
		} {
			settle(step.after)
			if got := w.keeper.did(); !slices.Equal(got, step.want) {
				t.Errorf("%s later: got keeper calls %q, want %q", step.after, got, step.want)
			}
		}
		w.keeper.drop()
		settle(time.Second)
		w.want(0, spec.MemberStopped, false)

		w.keeper.stops()
		w.start(0)
		settle(2 * time.Second)
		w.keeper.did()
		w.stop(0)
		settle(time.Second)
		want := []string{"stop default/web-0 proxy", "stop default/web-0 agent", "stop default/web-0 main"}
		if got := w.keeper.did(); len(got) < 3 || !slices.Equal(got[:3], want) {
			t.Errorf("with processes that stop: got keeper calls %q, want %q first", got, want)
		}
	})
}

// A hook that hangs leaves half of the stop timeout to the next process.
func TestPreStopHooksShareTheStopTimeout(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		w.hookRuns(func(ctx context.Context, _ keeper.Run) (keeper.RunResult, error) {
			<-ctx.Done()
			return keeper.RunResult{}, ctx.Err()
		})
		defer w.oneRunning(nil, hooked("main", "preStop"), hooked("side", "preStop"))()
		w.stop(0)
		began := time.Now()
		for w.member(0).Seen.Phase != spec.MemberStopped {
			settle(time.Second)
			if time.Since(began) > time.Minute {
				t.Fatal("the member has not stopped after a minute")
			}
		}
		if took := time.Since(began); took > 35*time.Second {
			t.Errorf("the stop took %s, want at most the stop timeout of 30s and the minimum grace period", took)
		}
	})
}
