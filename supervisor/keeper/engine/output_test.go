package engine_test

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/memberlog"
	"supd/supervisor/test/waittest"
)

// writerChild writes $LINES numbered lines each time it reads a byte from the file $TOKENS, or once if TOKENS is not
// set. After each batch it writes the total to the file $DONE.
func writerChild() int {
	n, err := strconv.Atoi(os.Getenv("LINES"))
	if err != nil {
		return 3
	}
	var tokens *os.File
	if path := os.Getenv("TOKENS"); path != "" {
		if tokens, err = os.OpenFile(path, os.O_RDWR, 0); err != nil {
			return 4
		}
	}
	next := 0
	for {
		if tokens != nil {
			if _, err := tokens.Read(make([]byte, 1)); err != nil {
				return 5
			}
		}
		var b []byte
		for range n {
			b = append(numbered(b[:0], next), '\n')
			next++
			for len(b) > 0 { // on a full disk, drop the rest of the line instead of waiting
				w, err := os.Stdout.Write(b)
				if err != nil && !errors.Is(err, unix.ENOSPC) {
					return 6
				}
				if b = b[w:]; err != nil {
					break
				}
			}
		}
		if err := os.WriteFile(os.Getenv("DONE"), []byte(strconv.Itoa(next)), 0o600); err != nil {
			return 7
		}
		if tokens == nil {
			return untilKilled()
		}
	}
}

func numbered(b []byte, n int) []byte {
	return fmt.Appendf(b, "%012d the quick brown fox jumps over the lazy dog", n)
}

// writer returns a Start that runs writerChild.
func (r *fixture) writer(output string, lines int, tokens string) (s keeper.Start, done string) {
	self, err := os.Executable()
	if err != nil {
		r.t.Fatal(err)
	}
	done = filepath.Join(r.dir, "done")
	s = r.shell("a", "")
	s.Argv = []string{self}
	s.Env = []string{"KEEPER_TEST_CHILD=writer", "LINES=" + strconv.Itoa(lines), "TOKENS=" + tokens, "DONE=" + done}
	s.Output = output
	return s, done
}

// wrote waits until the writer has written the given number of lines.
func (r *fixture) wrote(done string, lines int) {
	r.t.Helper()
	eventually(r.t, fmt.Sprintf("%d lines written", lines), func() bool {
		b, err := os.ReadFile(done)
		return err == nil && string(b) == strconv.Itoa(lines)
	})
}

func outputs(t *testing.T, f func(t *testing.T, output string)) {
	for _, o := range []string{keeper.OutputFile, keeper.OutputPipe} {
		t.Run(o, func(t *testing.T) { t.Parallel(); f(t, o) })
	}
}

func tokenFile(t *testing.T) (path string, give func()) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "tokens")
	if err := unix.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return path, func() {
		if _, err := f.Write([]byte{1}); err != nil {
			t.Error(err)
		}
	}
}

func blocks(t testing.TB, path string) int64 {
	t.Helper()
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		t.Fatal(err)
	}
	return st.Blocks * 512
}

// isNumbered returns the number of a line, and fails the test if the line is torn.
func isNumbered(t *testing.T, line string) int {
	t.Helper()
	n, err := strconv.Atoi(line[:min(12, len(line))])
	if err != nil || line != string(numbered(nil, n)) {
		t.Fatalf("a torn line: %q", line)
	}
	return n
}

const smallLog = 256 << 10

// A follower that keeps up sees every line, although sixteen times the log's limit is written.
func TestFollowerOfABoundedLogLosesNoLine(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	outputs(t, func(t *testing.T, output string) {
		const batch, batches = 1000, 70 // 57 kB each
		r := newFixture(t, "")
		tokens, give := tokenFile(t)
		s, _ := r.writer(output, batch, tokens)
		s.LogMax = smallLog
		r.mustStart(s)
		l, err := keeper.OpenLog(r.logs, "main", keeper.LogOptions{Follow: true})
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		lines := bufio.NewScanner(l)
		for i := range batch * batches {
			if i%batch == 0 {
				give()
			}
			if !lines.Scan() {
				t.Fatalf("the log ends before line %d: %v", i, lines.Err())
			}
			if n := isNumbered(t, lines.Text()); n != i {
				t.Fatalf("line %d came after %d", n, i-1)
			}
		}
		r.bounded(batch*batches - 1)
	})
}

// The keeper shortens a very long sparse log, because offsets grow for as long as a process writes, and ext4 limits a
// file to 16 TiB.
func TestLogNeverGetsTooLongForItsFileSystem(t *testing.T) {
	t.Parallel()
	outputs(t, func(t *testing.T, output string) {
		const batch, batches, long = 1000, 20, 1 << 40
		r := newFixture(t, "")
		tokens, give := tokenFile(t)
		s, done := r.writer(output, batch, tokens)
		s.LogMax = smallLog
		r.mustStart(s)
		path := keeper.LogPath(r.logs, "main")
		if err := os.Truncate(path, long); err != nil {
			t.Skip("no file can be so long here: ", err)
		}
		give()
		r.wrote(done, batch)
		l, err := keeper.OpenLog(r.logs, "main", keeper.LogOptions{Follow: true})
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		lines := bufio.NewScanner(l)
		for i := 1; i < batch*batches; i++ { // a reader that starts after a hole skips the first line, which may be torn
			if i%batch == 0 {
				give()
			}
			if !lines.Scan() {
				t.Fatalf("the log ends before line %d: %v", i, lines.Err())
			}
			if n := isNumbered(t, lines.Text()); n != i {
				t.Fatalf("line %d came after %d", n, i-1)
			}
		}
		eventually(t, "the log is short again", func() bool {
			st, err := os.Stat(path)
			return err == nil && st.Size() < long
		})
		r.bounded(batch*batches - 1)
	})
}

// bounded checks that the log is within its limit, and holds only whole, consecutive lines up to line last.
func (r *fixture) bounded(last int) {
	t := r.t.(*testing.T)
	t.Helper()
	path := keeper.LogPath(r.logs, "main")
	eventually(t, "the oldest blocks are freed", func() bool { return blocks(t, path) <= smallLog+4096 })
	if st, err := os.Stat(path); err != nil || st.Size() <= smallLog {
		t.Errorf("got %v, %v, want a size above the limit, because offsets must not change", st, err)
	}
	lines := strings.Split(strings.TrimSuffix(r.log(keeper.LogOptions{}), "\n"), "\n")
	first := isNumbered(t, lines[0])
	for i, line := range lines {
		if n := isNumbered(t, line); n != first+i {
			t.Fatalf("line %d follows %d", n, first+i-1)
		}
	}
	if got := first + len(lines) - 1; got != last {
		t.Errorf("the last line is %d, want %d", got, last)
	}
	if least := smallLog / 2 / 57; len(lines) < least {
		t.Errorf("%d lines are left, want %d or more", len(lines), least)
	}
	if got := r.log(keeper.LogOptions{Tail: 3}); strings.Count(got, "\n") != 3 || !strings.HasSuffix(got, lines[len(lines)-1]+"\n") {
		t.Errorf("the tail is %q, want the last three lines", got)
	}
}

// TestBoundedLogAtFullSpeed: a reader that may fall behind sees whole lines in order, and a notice where some are
// missing.
func TestBoundedLogAtFullSpeed(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	outputs(t, func(t *testing.T, output string) {
		const count = 200000
		r := newFixture(t, "")
		s, done := r.writer(output, count, "")
		s.LogMax = smallLog
		r.mustStart(s)
		l, err := keeper.OpenLog(r.logs, "main", keeper.LogOptions{Follow: true})
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		lines := bufio.NewScanner(l)
		for last, noticed := -1, true; last < count-1; { // the reader may start after the first line
			if !lines.Scan() {
				t.Fatalf("the log ends after line %d: %v", last, lines.Err())
			}
			if strings.HasPrefix(lines.Text(), "[supd: ") {
				noticed = true
				continue
			}
			if line := lines.Text(); len(line) < 57-1 { // the hole overtook the reader in the middle of a line
				if !lines.Scan() || !strings.HasPrefix(lines.Text(), "[supd: ") {
					t.Fatalf("a torn line: %q, then %q", line, lines.Text())
				}
				noticed = true
				continue
			}
			n := isNumbered(t, lines.Text())
			if n != last+1 && (!noticed || n <= last) {
				t.Fatalf("line %d came after %d (with a notice between them: %v)", n, last, noticed)
			}
			last, noticed = n, false
		}
		r.wrote(done, count)
		r.bounded(count - 1)
	})
}

// The keeper does not poll a quiet log. It learns of the next write through inotify, and then enforces the limit.
func TestQuietLogIsBoundedWhenItWakes(t *testing.T) {
	t.Parallel()
	r := newFixture(t, "")
	tokens, give := tokenFile(t)
	s, done := r.writer(keeper.OutputFile, 20000, tokens)
	s.LogMax = smallLog
	r.mustStart(s)
	for round := 1; round <= 2; round++ {
		eventually(t, "the log is watched", func() bool { return watches(t, r.cmd.Process.Pid) == 1 })
		give()
		r.wrote(done, round*20000)
		r.bounded(round*20000 - 1)
		if round == 1 {
			r.crash()
			r.up()
		}
	}
}

// Every fork copies the keeper's descriptors, so a quiet member must cost none.
func TestQuietMemberCostsNoDescriptor(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		r.mustStart(r.shell("a", "exec sleep 1000"))
		held := func(quiet int) (n int) {
			eventually(t, "the logs are watched", func() bool { return watches(t, r.cmd.Process.Pid) == quiet })
			for _, kind := range r.descriptors() {
				if strings.Contains(kind, "pidfd") || strings.HasSuffix(kind, ".log") {
					n++
				}
			}
			return n
		}
		before := held(1)
		more := r.shell("b", "exec sleep 1000")
		more.LogDir = t.TempDir()
		r.mustStart(more)
		if now := held(2); now != before {
			t.Errorf("the keeper has %d pidfds and logs open, and had %d with one member less", now, before)
		}
	})
}

// A quiet log that is moved away can only be found through the process, and must stay bounded.
func TestQuietLogIsBoundedWhenItIsMoved(t *testing.T) {
	t.Parallel()
	r := newFixture(t, "")
	tokens, give := tokenFile(t)
	s, done := r.writer(keeper.OutputFile, 20000, tokens)
	s.LogMax = smallLog
	r.mustStart(s)
	eventually(t, "the log is watched", func() bool { return watches(t, r.cmd.Process.Pid) == 1 })
	moved := filepath.Join(r.logs, "moved")
	if err := os.Rename(keeper.LogPath(r.logs, "main"), moved); err != nil {
		t.Fatal(err)
	}
	r.see("a", "a message about the moved log", func(s keeper.Status) bool { return strings.Contains(s.Message, "moved") })
	give()
	r.wrote(done, 20000)
	eventually(t, "the moved log is bounded", func() bool {
		var st unix.Stat_t
		return unix.Stat(moved, &st) == nil && st.Size > 2*smallLog && st.Blocks*512 < 2*smallLog
	})
}

// watches counts the inotify watches that a process has on its logs.
func watches(t testing.TB, pid int) (n int) {
	t.Helper()
	infos, err := filepath.Glob(fmt.Sprintf("/proc/%d/fdinfo/*", pid))
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range infos {
		b, err := os.ReadFile(f)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			t.Fatal(err)
		}
		for line := range bytes.Lines(b) {
			_, mask, ok := strings.Cut(string(line), " mask:")
			if !ok {
				continue
			}
			if m, err := strconv.ParseUint(strings.Fields(mask)[0], 16, 64); err == nil && m&unix.IN_MODIFY != 0 { // watches of directories lack IN_MODIFY
				n++
			}
		}
	}
	return n
}

// Keepers are killed or upgraded while a member writes to its pipe as fast as it can. The member gets no SIGPIPE, and
// no line is lost, torn or duplicated.
func TestPipeOutlivesKeepers(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		const count = 300000
		s, done := r.writer(keeper.OutputPipe, count, "")
		st := r.mustStart(s)
		for i := range 6 {
			r.logHasMoreThan()
			if i%3 == 2 {
				r.mustUpgrade()
				continue
			}
			r.crash()
			r.up()
		}
		r.wrote(done, count)
		eventually(t, "all is in the log", func() bool {
			return strings.HasSuffix(r.log(keeper.LogOptions{Tail: 1}), string(numbered(nil, count-1))+"\n")
		})
		lines := strings.Split(r.log(keeper.LogOptions{}), "\n")
		for i := range count {
			if n := isNumbered(t, lines[i]); n != i {
				t.Fatalf("line %d follows %d", n, i-1)
			}
		}
		now := r.seeState("a", keeper.Running)
		if now.PID != st.PID || now.Restarts != 0 || len(lines) != count+1 {
			t.Errorf("got %+v and %d lines, want process %d and %d lines", now, len(lines), st.PID, count+1)
		}
	})
}

// logHasMoreThan waits until the log has grown.
func (r *fixture) logHasMoreThan() {
	r.t.Helper()
	size := func() int64 {
		st, err := os.Stat(keeper.LogPath(r.logs, "main"))
		if err != nil {
			return 0
		}
		return st.Size()
	}
	was := size()
	eventually(r.t, "the log grows", func() bool { return size() > was || was > 17000000 })
}

// A program that runs as another user can reopen /dev/stdout. With file output, > truncates the log. With a pipe,
// nothing is lost.
func TestOutputCanBeOpenedAgain(t *testing.T) {
	t.Parallel()
	needRoot(t)
	const script = `echo one; echo two >>/dev/stdout; echo three >/dev/stdout; echo four >>/proc/self/fd/2; exec sleep 1000`
	for output, want := range map[string]string{keeper.OutputPipe: "one\ntwo\nthree\nfour\n", keeper.OutputFile: "three\nfour\n"} {
		r := newFixture(t, "")
		s := r.shell("a", script)
		s.Output, s.SetUser, s.UID, s.GID, s.NoNewPrivs = output, true, 65534, 65534, true
		r.mustStart(s)
		r.logHas("four")
		if got := r.log(keeper.LogOptions{}); got != want {
			t.Errorf("%s: got %q, want %q", output, got, want)
		}
	}
}

// An init step or hook that runs as another user can reopen /dev/stdout.
func TestRunMayOpenItsOutputAgain(t *testing.T) {
	t.Parallel()
	needRoot(t)
	r := newFixture(t, "")
	x := keeper.Exec{Argv: []string{"/bin/sh", "-c", "echo one; echo two >/dev/stdout; echo three >/dev/stderr"}, SetUser: true, UID: 65534, GID: 65534, Umask: -1}
	res, err := r.Run(t.Context(), keeper.Run{Member: "a", Process: "main", Exec: x})
	if err != nil || res.Code != 0 || string(res.Output) != "one\ntwo\nthree\n" {
		t.Errorf("got %+v, %v with the output %s, want status 0 and three lines", res, err, res.Output)
	}
}

// Output that a process wrote just before it exited goes to its own log, not to the log of the next execution.
func TestLastWordsInThePipe(t *testing.T) {
	t.Parallel()
	r := newFixture(t, "")
	s := r.shell("a", `i=0; while [ $i -lt 200 ]; do echo "$$ line $i"; i=$((i+1)); done; [ -e "$1" ] && exec sleep 1000; : >"$1"`, filepath.Join(r.dir, "flag"))
	s.Output = keeper.OutputPipe
	r.mustStart(s)
	st := r.see("a", "its second execution", func(s keeper.Status) bool { return s.State == keeper.Running && s.Restarts == 1 })
	r.logHas(fmt.Sprintf("%d line 199", st.PID))
	if got := r.log(keeper.LogOptions{Previous: true}); strings.Count(got, "line") != 200 || strings.Contains(got, strconv.Itoa(st.PID)+" line") {
		t.Errorf("the previous log is %q, want the 200 lines of the first execution", got)
	}
	if got := r.log(keeper.LogOptions{Since: time.Now().Add(-time.Hour)}); strings.Count(got, "line") != 400 {
		t.Errorf("since an hour ago: got %q, want 400 lines", got)
	}
}

// Since returns everything that was written after a time, and nothing from an execution that had ended by then.
func TestSinceReadsOverRestarts(t *testing.T) {
	t.Parallel()
	r := newFixture(t, "")
	st := r.mustStart(r.shell("a", `echo "life $$"; exec sleep 1000`))
	var times []time.Time
	want := ""
	for i := range 4 {
		r.logHas(fmt.Sprintf("life %d\n", st.PID))
		at, err := os.Stat(keeper.LogPath(r.logs, "main"))
		if err != nil {
			t.Fatal(err)
		}
		want += fmt.Sprintf("life %d\n", st.PID)
		times = append(times, at.ModTime())
		if err := unix.Kill(st.PID, unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		st = r.see("a", "a restart", func(s keeper.Status) bool { return s.State == keeper.Running && s.Restarts == i+1 })
	}
	r.logHas(fmt.Sprintf("life %d\n", st.PID))
	want += fmt.Sprintf("life %d\n", st.PID)
	rest := want
	for i, at := range times {
		if got := r.log(keeper.LogOptions{Since: at}); got != rest {
			t.Errorf("since execution %d: got %q, want %q", i, got, rest)
		}
		_, rest, _ = strings.Cut(rest, "\n")
		if got := r.log(keeper.LogOptions{Since: at.Add(1)}); got != rest {
			t.Errorf("since just after execution %d: got %q, want %q", i, got, rest)
		}
	}
	all := strings.SplitAfter(strings.TrimSuffix(want, "\n"), "\n")
	for n := 1; n <= 6; n++ {
		got := r.log(keeper.LogOptions{Since: times[0], Tail: n})
		if tail := strings.Join(all[max(0, len(all)-n):], "") + "\n"; got != tail {
			t.Errorf("the last %d: got %q, want %q", n, got, tail)
		}
	}
	if got := r.log(keeper.LogOptions{Since: time.Now().Add(time.Hour)}); got != "" {
		t.Errorf("since a future time: got %q, want nothing", got)
	}
}

// The earlier logs together have the same size limit as the current one.
func TestKeptLogsAreBoundedTogether(t *testing.T) {
	t.Parallel()
	r := newFixture(t, "")
	if err := os.MkdirAll(r.logs, 0o750); err != nil {
		t.Fatal(err)
	}
	path := keeper.LogPath(r.logs, "main")
	if err := os.WriteFile(path, make([]byte, 4*smallLog), 0o640); err != nil { // as if it had grown faster than the keeper checked it
		t.Fatal(err)
	}
	for n := 1; n < memberlog.Kept; n++ {
		if err := os.WriteFile(fmt.Sprintf("%s.%d", path, n), make([]byte, smallLog/4), 0o640); err != nil {
			t.Fatal(err)
		}
	}
	s := r.shell("a", "exec sleep 1000")
	s.LogMax = smallLog
	r.mustStart(s)
	// The latest earlier log uses the whole limit. The keeper removes the others at any moment, so only their names are
	// read.
	eventually(t, "only the latest of the earlier logs is left", func() bool {
		files, err := filepath.Glob(path + ".?")
		if err != nil {
			t.Fatal(err)
		}
		return len(files) <= 1
	})
	if size := blocks(t, path+".1"); size == 0 || size > smallLog {
		t.Errorf("the earlier log takes %d bytes, want 1 to %d", size, smallLog)
	}
}

// Without Follow, a reader stops where the log ended when it was opened, even if the log keeps growing.
func TestReaderEndsWhereTheLogEnded(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := keeper.LogPath(dir, "main")
	if err := os.WriteFile(path, []byte("one\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	l, err := keeper.OpenLog(dir, "main", keeper.LogOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if err := os.WriteFile(path, []byte("one\ntwo\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if b, err := io.ReadAll(l); err != nil || string(b) != "one\n" {
		t.Errorf("got %q, %v, want only the first line", b, err)
	}
}
