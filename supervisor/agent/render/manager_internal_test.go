package render

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/programs/dbmanager/wire"
	"supd/supervisor/spec"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/unixsock"
	"supd/supervisor/test/waittest"
)

// listenAsManager answers each request with a long output and the exit status 3.
func listenAsManager(t *testing.T, path string) {
	t.Helper()
	short, done, err := unixsock.ShortPath(path)
	if err != nil {
		t.Fatal(err)
	}
	defer done()
	listener, err := net.Listen("unix", short)
	if err != nil {
		t.Fatal(err)
	}

	var serving sync.WaitGroup
	t.Cleanup(func() {
		listener.Close()
		serving.Wait()
	})
	serving.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			_ = wire.Answer(t.Context(), conn, func(_ context.Context, request wire.Request, caller *wire.Caller) int {
				fmt.Fprint(caller.Stdout(), strings.Repeat("x", 1<<20)+request.Command+request.Env[0])
				return 3
			}) // the caller's result shows a failure
		}
	})
}

func TestTheAgentAsksOnlyTheMembersOwnSocket(t *testing.T) {
	t.Parallel()
	base, outside := t.TempDir(), t.TempDir()
	listenAsManager(t, filepath.Join(base, "own"))
	listenAsManager(t, filepath.Join(outside, "host"))
	listenAsManager(t, filepath.Join(outside, "shared"))
	err := errors.Join(os.Symlink(filepath.Join(outside, "host"), filepath.Join(base, "link")), os.Symlink(outside, filepath.Join(base, "dir")),
		os.Link(filepath.Join(outside, "shared"), filepath.Join(base, "hard")), os.WriteFile(filepath.Join(base, "file"), nil, 0o600))
	if err != nil {
		t.Fatal(err)
	}

	run := keeper.Run{Timeout: waittest.Patience, MaxOutput: 10}
	run.Argv, run.Env = []string{spec.ScriptDir + "/program-replication", "ready"}, []string{"A=\xff"}
	if result, answered := (Manager{base: base, socket: "own"}).Run(t.Context(), run, nil); !answered || result.Code != 3 || string(result.Output) != "xxreadyA=\xff" {
		t.Errorf("got status %d and output %.20q (answered: %t), want the manager's status and its last ten bytes", result.Code, result.Output, answered)
	}
	for _, socket := range []string{"link", "dir/host", "hard", "file", "missing"} {
		if _, answered := (Manager{base: base, socket: socket}).Run(t.Context(), run, nil); answered {
			t.Errorf("%s: got an answer, want the keeper to run the command", socket)
		}
	}
}

func TestProgressRestartsTheTimeLimitOfAnOrder(t *testing.T) {
	t.Parallel()
	for advances, wantTimeout := range map[bool]bool{true: false, false: true} {
		synctest.Test(t, func(t *testing.T) {
			agent, manager := net.Pipe()
			go wire.Answer(t.Context(), manager, func(ctx context.Context, _ wire.Request, caller *wire.Caller) int { //nolint:errcheck // the result shows a failure
				for range 5 {
					retry.Pause(ctx, time.Second)
					fmt.Fprintln(caller.Stdout(), "working")
				}
				return 0
			})

			limited := keeper.Run{Timeout: 2500 * time.Millisecond}
			result, answered := askOn(t.Context(), agent, "promote", limited, func([]byte) bool { return advances })
			if !answered || result.TimedOut != wantTimeout {
				t.Errorf("with progress %t: got %+v (answered: %t), want a timeout: %t", advances, result, answered, wantTimeout)
			}
		})
	}
}
