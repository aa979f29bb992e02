package engine_test

import (
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"supd/supervisor/keeper"
)

// halt runs the preStop hook before the stop signal and within the stop timeout. A plain Stop does not run the hook.
func TestHaltRunsPreStop(t *testing.T) {
	t.Parallel()
	halt := func(r *fixture) { r.halt() }
	for _, c := range []struct {
		name   string
		hook   string // $1 is the file, which holds the main process's pid in its first line
		end    func(*fixture)
		want   string // in the file, after the pid
		says   string // in the keeper's log; empty if the message may be written too late
		signal string
	}{
		{"hook succeeds", `echo "hook $SUP_ATTEMPT $OWN" >>$1`, halt, "hook 1 mine\nterm\n", "preStop hook succeeded", ""},
		{"hook fails", `echo hook >>$1; exit 3`, halt, "hook\nterm\n", "exited with status 3", ""},
		{"hook hangs", `echo hook >>$1; exec sleep 1000`, halt, "hook\nterm\n", "timed out after 500ms", ""},
		{"hook is missing", "", halt, "term\n", "preStop hook failed", ""},
		{"hook kills the process", `kill -KILL $(head -n 1 $1)`, halt, "", "", "SIGKILL"},
		{"Stop skips hook", `echo hook >>$1`, func(r *fixture) {
			if err := r.Stop(r.t.Context(), "d/a-0", "main"); err != nil {
				r.t.Error(err)
			}
		}, "term\n", "", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			both(t, func(t *testing.T, r *fixture) {
				file := filepath.Join(t.TempDir(), "file")
				s := r.shell("d/a-0", `echo $$ >$1; trap 'echo term >>$1; exit 0' TERM; : >$1.up; while :; do sleep 1 & wait $!; done`, file)
				s.Env = append(s.Env, "OWN=mine")
				s.StopTimeout = 5 * time.Second
				s.PreStop = &keeper.PreStop{Argv: []string{"/bin/sh", "-c", c.hook, "sh", file}, Env: []string{"SUP_ATTEMPT=1"}, Timeout: 500 * time.Millisecond}
				if c.hook == "" {
					s.PreStop.Argv = []string{"/nowhere/hook"}
				}
				if st := r.mustStart(s); !st.PreStop {
					t.Errorf("got %+v, want PreStop to be set", st)
				}
				up := func() bool { _, err := os.Stat(file + ".up"); return err == nil }
				eventually(t, "the process has set its trap", up)
				c.end(r)
				st := r.seeState("d/a-0", keeper.Stopped)
				b, err := os.ReadFile(file)
				if _, after, _ := strings.Cut(string(b), "\n"); err != nil || after != c.want {
					t.Errorf("the file records %q, %v, want %q", after, err, c.want)
				}
				if st.Restarts != 0 || st.LastExit.Signal != c.signal {
					t.Errorf("got %+v, want no restart and the signal %q", st, c.signal)
				}
				r.crash() // so that the keeper's log is complete
				defer r.up()
				if said := r.out.String(); !strings.Contains(said, c.says) {
					t.Errorf("the keeper's log has no %q:\n%s", c.says, said)
				}
			})
		})
	}
}

// The keeper sends the request of an HTTP hook itself. An invalid response does not delay the stop.
func TestHaltAsksPreStop(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ answer, says string }{
		{"HTTP/1.1 204 No Content\r\n\r\n", "preStop hook succeeded"},
		{"HTTP/1.0 302 Found\r\nLocation: /\r\n\r\n", "preStop hook succeeded"},
		{"HTTP/1.1 500 Oh\r\n\r\n", "returned HTTP status 500"},
		{"220 mail.example.org ESMTP\r\n", "is not valid HTTP"},
		{strings.Repeat("x", 1<<16), "no response from"},
		{"", "no response from"},
	} {
		t.Run(c.says, func(t *testing.T) {
			t.Parallel()
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			r := newFixture(t, "")
			file := filepath.Join(t.TempDir(), "file")
			s := r.shell("d/a-0", `trap 'echo term >$1; exit 0' TERM; : >$1.up; while :; do sleep 1 & wait $!; done`, file)
			const request = "GET /bye HTTP/1.1\r\nHost: a\r\n\r\n"
			s.PreStop = &keeper.PreStop{Get: &keeper.Get{To: l.Addr().String(), Request: []byte(request)}, Timeout: time.Second}
			r.mustStart(s)
			eventually(t, "the process has set its trap", func() bool { _, err := os.Stat(file + ".up"); return err == nil })
			if err := r.Halt(t.Context(), "d/a-0", "main", 0); err != nil {
				t.Fatal(err)
			}
			conn, err := l.Accept()
			if err != nil {
				t.Fatal(err)
			}
			got := make([]byte, len(request))
			if _, err := io.ReadFull(conn, got); err != nil || string(got) != request {
				t.Errorf("the server received %q, %v, want the hook's request", got, err)
			}
			if _, err := os.Stat(file); err == nil {
				t.Error("the stop signal came before the response")
			}
			_, _ = io.WriteString(conn, c.answer) // the keeper may already have closed the connection
			conn.Close()
			r.seeState("d/a-0", keeper.Stopped)
			if b, err := os.ReadFile(file); err != nil || string(b) != "term\n" {
				t.Errorf("the file records %q, %v, want one SIGTERM", b, err)
			}
			r.crash() // so that the keeper's log is complete
			defer r.up()
			if said := r.out.String(); !strings.Contains(said, c.says) {
				t.Errorf("the keeper's log has no %q:\n%s", c.says, said)
			}
		})
	}
}

// The hook's time counts against the stop timeout. The process then gets only the minimum grace period before it is
// killed.
func TestPreStopCostsNoMoreThanTheStopTimeout(t *testing.T) {
	t.Parallel()
	r := newFixture(t, "")
	s := r.shell("d/a-0", `trap '' TERM; while :; do sleep 1; done`)
	s.StopTimeout = 400 * time.Millisecond
	s.PreStop = &keeper.PreStop{Argv: []string{"/bin/sleep", "1000"}}
	r.mustStart(s)
	began := time.Now()
	if err := r.Halt(t.Context(), "d/a-0", "main", 0); err != nil {
		t.Fatal(err)
	}
	if st := r.seeState("d/a-0", keeper.Stopping); st.KillAt.Before(began.Add(s.StopTimeout)) || st.KillAt.After(time.Now().Add(2*s.StopTimeout)) {
		t.Errorf("the kill is due %s after the stop began, want one to two times the stop timeout of %s", st.KillAt.Sub(began), s.StopTimeout)
	}
	if st := r.seeState("d/a-0", keeper.Stopped); st.LastExit.Signal != "SIGKILL" {
		t.Errorf("got %+v, want SIGKILL", st)
	}
}

// If the keeper dies while a hook runs, the next keeper continues the stop without running the hook again.
func TestKeeperDiesInPreStop(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		file := filepath.Join(t.TempDir(), "file")
		s := r.shell("d/a-0", `trap 'echo term >>$1; exit 0' TERM; while :; do sleep 0.1 & wait $!; done`, file)
		s.PreStop = &keeper.PreStop{Argv: []string{"/bin/sh", "-c", "echo hook >>$1; exec sleep 2", "sh", file}}
		r.mustStart(s)
		if err := r.Halt(t.Context(), "d/a-0", "main", 0); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the hook runs", func() bool { b, err := os.ReadFile(file); return err == nil && len(b) > 0 })
		r.crash()
		r.up()
		r.seeState("d/a-0", keeper.Stopped)
		if b, err := os.ReadFile(file); err != nil || string(b) != "hook\nterm\n" {
			t.Errorf("the file records %q, %v, want one hook and then SIGTERM", b, err)
		}
	})
}

// An upgrade is refused with ErrBusy while a hook runs.
func TestNoUpgradeInPreStop(t *testing.T) {
	t.Parallel()
	r := newFixture(t, "")
	s := r.shell("d/a-0", `while :; do sleep 1; done`)
	s.PreStop = &keeper.PreStop{Argv: []string{"/bin/sleep", "1000"}}
	r.mustStart(s)
	if err := r.Halt(t.Context(), "d/a-0", "main", 0); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Upgrade(t.Context(), ""); !errors.Is(err, keeper.ErrBusy) {
		t.Errorf("an upgrade while the hook runs = %v, want ErrBusy", err)
	}
	r.seeState("d/a-0", keeper.Stopped)
}
