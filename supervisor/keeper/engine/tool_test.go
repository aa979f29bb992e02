package engine_test

import (
	"bufio"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
)

const toolMember = "default/web-0"

// shellTool is a tool that runs a shell script.
func shellTool(script string, args ...string) keeper.Tool {
	return keeper.Tool{
		Member: toolMember, Name: "copy",
		Exec: keeper.Exec{Argv: append([]string{"/bin/sh", "-c", script, "sh"}, args...), Env: []string{"PATH=/usr/bin:/bin"}, Umask: -1},
	}
}

// runningTool is a tool together with the test's ends of its input and output.
type runningTool struct {
	*keeper.OpenSession
	t   testing.TB
	in  *os.File
	out *bufio.Reader
}

func (r *fixture) tryTool(tool keeper.Tool) (*runningTool, error) {
	r.t.Helper()
	stdin, in, inErr := os.Pipe()
	out, stdout, outErr := os.Pipe()
	if err := errors.Join(inErr, outErr); err != nil {
		r.t.Fatal(err)
	}
	defer stdin.Close()
	defer stdout.Close()
	r.t.Cleanup(func() { _, _ = in.Close(), out.Close() })
	_, _ = stdin.Fd(), stdout.Fd() // programs expect them to block
	open, err := r.RunTool(r.t.Context(), tool, stdin, stdout, stdout)
	if err != nil {
		return nil, err
	}
	r.t.Cleanup(func() { hangup(r.t, open) })
	return &runningTool{open, r.t, in, bufio.NewReader(out)}, nil
}

func (r *fixture) mustTool(tool keeper.Tool) *runningTool {
	r.t.Helper()
	rt, err := r.tryTool(tool)
	if err != nil {
		r.t.Fatalf("tool %q: %v", tool.Argv, err)
	}
	return rt
}

// mustEcho checks that a tool that runs cat is alive.
func (rt *runningTool) mustEcho() {
	rt.t.Helper()
	if _, err := io.WriteString(rt.in, "ping\n"); err != nil {
		rt.t.Fatal(err)
	}
	if line, err := rt.out.ReadString('\n'); err != nil || line != "ping\n" {
		rt.t.Fatalf("the tool answered %q, %v", line, err)
	}
}

// finish closes the tool's input, and returns its result and remaining output.
func (rt *runningTool) finish() (keeper.SessionResult, string) {
	rt.t.Helper()
	rt.in.Close()
	res, err := rt.Wait()
	out, readErr := io.ReadAll(rt.out)
	if err := errors.Join(err, readErr); err != nil {
		rt.t.Fatal(err)
	}
	return res, string(out)
}

func lockIsHeld(t *testing.T, path string) bool {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return true
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_UN); err != nil { // a parallel test's fork may have a copy of f
		t.Fatal(err)
	}
	return false
}

// daemonizing is a script that leaves a process with the word $1 in another session, and then runs cat.
const daemonizing = `setsid sh -c 'trap "" HUP; sleep 1000; :' "$1" </dev/null >/dev/null 2>&1 & exec cat`

func TestToolNeedsNoMember(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		rt := r.mustTool(shellTool(`cat; printf %s "$1" >&2; exit 7`, "\xff"))
		rt.mustEcho()
		if res, out := rt.finish(); res != (keeper.SessionResult{Code: 7}) || out != "\xff" {
			t.Errorf("got %+v, %q, want status 7 and the argument unchanged", res, out)
		}
		self := shellTool("")
		self.Argv, self.Self = []string{"version"}, true
		if _, out := r.mustTool(self).finish(); !strings.HasPrefix(out, "supd-keeper") {
			t.Errorf("the keeper's own binary printed %q", out)
		}
		lock := filepath.Join(t.TempDir(), "lock")
		for _, c := range []struct {
			what   string
			change func(*keeper.Tool)
			want   error
		}{
			{"no command", func(q *keeper.Tool) { q.Argv = nil }, keeper.ErrInvalid},
			{"no name", func(q *keeper.Tool) { q.Name = "" }, keeper.ErrInvalid},
			{"a relative lock", func(q *keeper.Tool) { q.Locks = []string{"lock"} }, keeper.ErrInvalid},
			{"a missing program", func(q *keeper.Tool) { q.Argv, q.Locks = []string{"/no/such"}, []string{lock} }, unix.ENOENT},
		} {
			q := shellTool("true")
			c.change(&q)
			if _, err := r.tryTool(q); !errors.Is(err, c.want) {
				t.Errorf("%s: got %v, want %v", c.what, err, c.want)
			}
		}
		if lockIsHeld(t, lock) {
			t.Error("a tool that failed to start has kept its lock")
		}
	})
}

func TestToolAndMemberExcludeEachOtherByLock(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		s := r.shell(toolMember, "exec sleep 1000")
		s.Lock = filepath.Join(t.TempDir(), "lock.main")
		word := uniqueWord()
		q := shellTool(daemonizing, word)
		q.Locks = []string{s.Lock + "2", s.Lock, s.Lock}
		rt := r.mustTool(q)
		rt.mustEcho()
		if err := r.Start(t.Context(), s); !errors.Is(err, keeper.ErrLocked) || !strings.Contains(err.Error(), "an exec session or a copy (PID") {
			t.Errorf("Start while the tool runs: got %v, want ErrLocked that names the tool", err)
		}
		if _, err := r.tryTool(q); !errors.Is(err, keeper.ErrLocked) {
			t.Errorf("a second tool: got %v, want ErrLocked", err)
		}
		rt.finish()
		if pids := copies(t, word); len(pids) > 0 {
			t.Errorf("%v outlived the tool", pids)
		}

		s.Argv = []string{"/bin/bash", "-c", "exec sleep 1000 731<&-"}
		r.mustStart(s)
		eventually(t, "the member has closed its lock", func() bool { return !lockIsHeld(t, s.Lock) })
		if _, err := r.tryTool(q); !errors.Is(err, keeper.ErrLocked) {
			t.Errorf("a tool while the member runs: got %v, want ErrLocked", err)
		}
	})
}

func TestToolEndsWithItsClient(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		word := uniqueWord()
		q := shellTool(daemonizing, word)
		q.Locks = []string{filepath.Join(t.TempDir(), "lock")}
		rt := r.mustTool(q)
		rt.mustEcho()
		hangup(t, rt.OpenSession)
		eventually(t, "the tool is gone", func() bool { return len(copies(t, word)) == 0 && !lockIsHeld(t, q.Locks[0]) })
	})
}

func TestNextKeeperKillsTools(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		dir, word := t.TempDir(), uniqueWord()
		var locks []string
		for name, rlimits := range map[string]map[string]uint64{"direct": nil, "staged": {"nofile": 77}} {
			q := shellTool(daemonizing, word)
			q.Locks, q.Rlimits = []string{filepath.Join(dir, name+".a"), filepath.Join(dir, name+".b")}, rlimits
			r.mustTool(q).mustEcho()
			locks = append(locks, q.Locks...)
		}
		r.crash()
		for _, lock := range locks {
			if !lockIsHeld(t, lock) {
				t.Errorf("%s was released when the keeper died", lock)
			}
		}
		r.up()
		eventually(t, "the tools are gone", func() bool { return len(copies(t, word)) == 0 })
		for _, lock := range locks {
			eventually(t, lock+" is free", func() bool { return !lockIsHeld(t, lock) })
		}
	})
}

func TestToolIsIndependentOfItsMember(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		s, q := r.shell(toolMember, "exec sleep 1000"), shellTool("exec cat")
		q.Name = s.Process
		s.Isolated, q.Isolated = os.Geteuid() == 0, os.Geteuid() == 0
		r.mustStart(s)
		rt := r.mustTool(q)
		r.mustStop(toolMember)
		if err := errors.Join(r.GiveUp(t.Context(), toolMember, 1), r.Forget(t.Context(), toolMember, s.Process)); err != nil {
			t.Fatal(err)
		}
		s.Epoch++
		pid := r.mustStart(s).PID
		rt.mustEcho()
		if res, _ := rt.finish(); res != (keeper.SessionResult{}) || !alive(pid) {
			t.Errorf("the tool ended with %+v, and the member is alive: %v", res, alive(pid))
		}
	})
}

func TestToolHasItsOwnNamespaces(t *testing.T) {
	t.Parallel()
	needRoot(t)
	both(t, func(t *testing.T, r *fixture) {
		r.mustStart(r.isolated(toolMember, "exec sleep 1000"))
		q := shellTool(sleepers + `; sed -n 's/^ *\(.*\):.*/\1/p' /proc/net/dev | grep -c '^eth'; grep -qF 127.0.0.1 /proc/net/fib_trie && echo up; tr '\0' '\n' </proc/1/cmdline | head -1`)
		q.Isolated, q.PrivateNetwork = true, true
		_, out := r.mustTool(q).finish()
		pid1, ok := strings.CutPrefix(out, "\n0\nup\n")
		if !ok {
			t.Fatalf("got %q, want no other processes and only a loopback interface", out)
		}
		if pids := copies(t, strings.TrimSpace(pid1)); len(pids) > 0 {
			t.Errorf("the tool's pid 1 is still running: %v", pids)
		}
	})
}

func TestUpgradeInterruptsOnlyBackgroundTools(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		q := shellTool("exec cat")
		session := r.mustTool(q)
		q.Background = true
		background := r.mustTool(q)
		if _, err := r.Upgrade(t.Context(), ""); !errors.Is(err, keeper.ErrBusy) {
			t.Errorf("an upgrade during a session: got %v, want ErrBusy", err)
		}
		background.mustEcho()
		session.finish()
		r.mustUpgrade()
		if res, err := background.Wait(); err != nil || res.Signal != "SIGKILL" || !strings.Contains(res.Message, "upgraded") {
			t.Errorf("got %+v, %v, want SIGKILL and a message about the upgrade", res, err)
		}
		r.mustTool(q).mustEcho()
	})
}
