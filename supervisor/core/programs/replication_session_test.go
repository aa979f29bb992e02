package programs_test

import (
	"strings"
	"testing"
)

// fakeSession starts a session whose client runs shell commands. The file full refuses new connections.
const fakeSession = `
	every_second() { :; }
	session_marker() { echo "echo $1"; }
	session_client() {
		[ ! -e "$run/full" ] || { echo "too many connections"; exit 1; }
		exec bash
	}
	connected() { ask_session 60 true; }
	ended() { local sent=false status=0; ask_session 60 true || status=$?; [ $status = 1 ]; }
	status_of() { "$@" && echo 0 || echo $?; }
	mkfifo "$run/never"

	session_patience=60
	(start_session; exec cat "$run/never") >/dev/null 2>&1 &
	server=$!
	trap 'kill $server 2>/dev/null || true' EXIT
	await 60 "the session" connected
	ask 60 'echo $$'
	client=${reply%?}
	`

func TestMonitoringSession(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, code, want string }{
		{"survives a full connection table", `touch "$run/full"; ask 60 'echo a; echo b'; echo $reply`, "a b"},
		{"skips the reply to a caller that gave up", `
			status_of ask 0.1 "cat $run/never; echo stale"; : >"$run/never"; ask 60 'echo fresh'; echo $reply`, "124\nfresh"},
		{"serves one caller at a time", `
			for n in 1 2 3 4; do (ask 60 "echo $n"; [ "$reply" = $n$'\n' ]) & callers+=($!); done
			for caller in "${callers[@]}"; do wait $caller; done; echo ok`, "ok"},
		{"falls back and reconnects", `kill -KILL $client; ask 60 'echo a'; echo $reply; await 60 "a new session" connected`, "a"},
		{"passes a refusal on", `touch "$run/full"; kill -KILL $client; status_of ask 60 true; echo $reply`, "1\ntoo many connections"},
		{"does not take a hung server's refusal for an answer", `
			touch "$run/full"; kill -STOP $client; session_patience=0.1; status_of ask 60 true`, "124"},
		{"replaces a stuck client without running its requests", `
			kill -STOP $client; session_patience=0.1; ask 60 "echo once >>$run/log"; await 60 "a new session" connected; cat "$run/log"`, "once"},
		{"ends with the server", `kill -KILL $server; wait $server 2>/dev/null || await 60 "the end" ended; echo ok`, "ok"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			if got, err := callReplication(t, "redis", fakeSession+c.code); err != nil || got != c.want {
				t.Errorf("got %q and error %v, want %q", got, err, c.want)
			}
		})
	}
}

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
func TestSessionStartsAfterItsChildWasReaped(t *testing.T) {
	t.Parallel()
	const code = `keep_session() { :; }; wait() { builtin wait "$@" || true; return 255; }; start_session; echo started`
	if got, err := callReplication(t, "redis", code); err != nil || got != "started" {
		t.Errorf("got %q and error %v, want the server to start", got, err)
	}
}
