package engine_test

import (
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
)

func TestMemberLogsWhileTheKeeperIsStopped(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		const batch = 8000 // lines: more than a pipe holds
		tokens, give := tokenFile(t)
		s, done := r.writer(keeper.OutputPipe, batch, tokens)
		pid := r.mustStart(s).PID
		written := 0
		write := func() {
			t.Helper()
			give()
			written += batch
			r.wrote(done, written)
			eventually(t, "the last line is in the log", func() bool {
				return strings.HasSuffix(r.log(keeper.LogOptions{Tail: 1}), string(numbered(nil, written-1))+"\n")
			})
		}
		r.mustUpgradeSoon()
		for _, sig := range []unix.Signal{unix.SIGTERM, unix.SIGKILL} {
			if err := r.cmd.Process.Signal(sig); err != nil {
				t.Fatal(err)
			}
			_ = r.cmd.Wait()
			write()
			r.up()
			write()
		}
		lines := strings.Split(strings.TrimSuffix(r.log(keeper.LogOptions{}), "\n"), "\n")
		for i, line := range lines {
			if n := isNumbered(t, line); n != i {
				t.Fatalf("line %d follows %d", n, i-1)
			}
		}
		if now := r.seeState("a", keeper.Running); now.PID != pid {
			t.Errorf("got %+v, want process %d", now, pid)
		}
		if all := copies(t, r.dir); len(all) != 2 {
			t.Errorf("got processes %v, want a keeper and one log guard", all)
		}
	})
}

func TestLogGuardBoundsTheLogAndEndsWithTheMember(t *testing.T) {
	t.Parallel()
	r := newFixture(t, "")
	const lines = 20000
	tokens, give := tokenFile(t)
	s, done := r.writer(keeper.OutputPipe, lines, tokens)
	s.LogMax = smallLog
	pid := r.mustStart(s).PID
	r.crash()
	give()
	r.wrote(done, lines)
	eventually(t, "the log is bounded", func() bool { return blocks(t, keeper.LogPath(r.logs, "main")) <= smallLog+4096 })
	if err := unix.Kill(pid, unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the log guard has exited", func() bool { return len(copies(t, r.dir)) == 0 })
	r.up()
}
