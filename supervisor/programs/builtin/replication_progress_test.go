package builtin_test

import (
	"strings"
	"testing"
)

func TestReplicationProgress(t *testing.T) {
	t.Parallel()
	// Each attempt advances the shell's clock by a minute.
	const attempts = `n=0; attempt() { SECONDS=$((SECONDS + 60)); ((++n > 3)); }; growing() { echo $n 9; }; constant() { echo 7; }; `
	for _, c := range []struct{ name, code, want string }{
		{"a changing figure extends the wait", `await_progress 5 it growing attempt`, "progress=1/9\nprogress=2/9\nprogress=3/9"},
		{"a constant figure does not", `(await_progress 5 it constant attempt) || echo failed`, "without progress, waiting for it\nfailed"},
		{"an unknown figure does not", `(await_progress 5 it false attempt) || echo failed`, "without progress, waiting for it\nfailed"},
		{"a running command shows its figure", `with_progress constant await 60 it test -s "$run/out" >"$run/out"; cat "$run/out"`, "progress=7"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			if got, err := callReplication(t, "redis", attempts+c.code); err != nil || !strings.HasSuffix(got, c.want) {
				t.Errorf("got %q and error %v, want it to end with %q", got, err, c.want)
			}
		})
	}
}

// About one in 300 starts meets the race in bash's wait, so the test simulates its result.
func TestManagerStartsAfterItsChildWasReaped(t *testing.T) {
	t.Parallel()
	const code = `keep_manager() { :; }; wait() { builtin wait "$@" || true; return 255; }; start_manager data; echo started`
	if got, err := callReplication(t, "redis", code); err != nil || got != "started" {
		t.Errorf("got %q and error %v, want the server to start", got, err)
	}
}

func TestFailedStepEndsTheRejoin(t *testing.T) {
	t.Parallel()
	const code = `background tail -f /dev/null; with_progress true rebuild "a reason"`
	if got, err := callReplication(t, "redis", code); err == nil || err.Error() != "exit status 3" {
		t.Errorf("got %q and error %v, want the step's exit status 3", got, err)
	}
}
