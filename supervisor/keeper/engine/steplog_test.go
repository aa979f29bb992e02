package engine_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"supd/supervisor/keeper"
)

// A step's whole output is written to its log while it runs. The result holds the last lines, where a program usually
// explains its failure.
func TestStepLogIsStreamed(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		dir := t.TempDir()
		run := keeper.Run{
			Member: "default/web-0", Process: "main", Timeout: time.Minute, MaxOutput: 1 << 10, Log: filepath.Join(dir, "init-a.log"),
			Exec: keeper.Exec{Argv: []string{"/bin/sh", "-c", "echo begun; while ! test -e " + dir + "/go; do sleep 0.01; done; seq 1 200000; printf 'FATAL: disk full'; exit 1"}, Umask: -1},
		}
		type end struct {
			res *keeper.RunResult
			err error
		}
		done := make(chan end, 1)
		go func() {
			res, err := r.Run(t.Context(), run)
			done <- end{&res, err}
		}()
		read := func() string {
			b, err := os.ReadFile(run.Log)
			if err != nil {
				return ""
			}
			return string(b)
		}
		eventually(t, "the log has what the step has written so far", func() bool { return read() == "begun\n" })
		if err := os.WriteFile(filepath.Join(dir, "go"), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		e := <-done
		if e.err != nil || e.res.Code != 1 || !e.res.Logged || len(e.res.Output) > run.MaxOutput || !strings.HasSuffix(string(e.res.Output), "200000\nFATAL: disk full") {
			t.Errorf("got %+v, %v, want status 1 and the last lines", e.res, e.err)
		}
		if all := read(); !strings.HasPrefix(all, "begun\n1\n2\n") || !strings.HasSuffix(all, "\nFATAL: disk full\n") {
			t.Errorf("the log has %d bytes, but lacks the beginning or the end of the output", len(all))
		}
	})
}

// A step receives SIGTERM before SIGKILL when it times out or its client disconnects.
func TestStepGetsSIGTERM(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		for _, word := range []string{"timeout", "disconnect", "ignores SIGTERM"} {
			dir := t.TempDir()
			trap := "trap 'echo flushed > " + dir + "/flushed; exit 3' TERM"
			if word == "ignores SIGTERM" {
				trap = "trap '' TERM"
			}
			run := keeper.Run{
				Member: "default/web-0", Process: "main", Timeout: 100 * time.Millisecond, Grace: time.Minute,
				Exec: keeper.Exec{Argv: []string{"/bin/sh", "-c", trap + "; touch " + dir + "/up; while :; do sleep 0.01; done"}, Umask: -1},
			}
			if word == "ignores SIGTERM" {
				run.Grace = 50 * time.Millisecond
			}
			ctx, cancel := context.WithCancel(t.Context())
			if word == "disconnect" {
				run.Timeout = time.Hour
				go func() {
					defer cancel()
					eventually(t, "the command runs", func() bool { _, err := os.Stat(dir + "/up"); return err == nil })
				}()
			}
			res, err := r.Run(ctx, run)
			cancel()
			switch word {
			case "timeout":
				if err != nil || !res.TimedOut || res.Code != 3 {
					t.Errorf("timeout: got %+v, %v, want TimedOut and the trap's status 3", res, err)
				}
			case "ignores SIGTERM":
				if err != nil || !res.TimedOut || res.Signal == "" {
					t.Errorf("ignores SIGTERM: got %+v, %v, want TimedOut and a signal", res, err)
				}
				continue
			}
			eventually(t, "the step has flushed after the "+word, func() bool { _, err := os.Stat(dir + "/flushed"); return err == nil })
		}
	})
}
