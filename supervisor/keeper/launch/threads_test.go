package launch

import (
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"supd/supervisor/test/waittest"
)

// A reused thread keeps nothing of the previous member's setup.
func TestReusedThreadIsClean(t *testing.T) {
	t.Parallel()
	pool, err := newThreadPool()
	if err != nil {
		t.Fatal(err)
	}
	defer pool.close()
	first := &Exec{NoNewPrivs: true, Umask: 0o077}
	if mayMount() {
		dir := t.TempDir()
		first.Hostname, first.Mounts = "web-0", []Mount{{Source: "/proc", Target: dir}}
	}
	// look sets up e on a thread of the pool, and returns that thread and its state before the setup.
	look := func(e *Exec) (thread int, before string) {
		done := make(chan *ErrExec)
		pool.run(e, nil, func() {
			thread, before = unix.Gettid(), threadState(t)
			done <- onThisThread(e, nil, func() *ErrExec { return nil })
		})
		if ex := <-done; ex != nil {
			t.Fatal(ex)
		}
		return thread, before
	}
	thread, fresh := look(first)
	waittest.Until(t, "the thread is idle", func() error {
		pool.mu.Lock()
		defer pool.mu.Unlock()
		if len(pool.idle) == 0 {
			return os.ErrNotExist
		}
		return nil
	})
	if other, _ := look(&Exec{Umask: -1}); other == thread {
		t.Error("a program that may gain privileges is forked by a thread with no_new_privs")
	}
	if again, used := look(&Exec{NoNewPrivs: true, Umask: -1}); again != thread || used != fresh {
		t.Errorf("thread %d has\n%s\nwant thread %d with\n%s", again, used, thread, fresh)
	}
}

func threadState(t *testing.T) string {
	var state []string
	for _, link := range []string{"ns/mnt", "ns/uts", "ns/net", "root"} {
		to, err := os.Readlink("/proc/thread-self/" + link)
		if err != nil {
			t.Error(err)
		}
		state = append(state, to)
	}
	status, err := os.ReadFile("/proc/thread-self/status")
	if err != nil {
		t.Error(err)
	}
	for line := range strings.Lines(string(status)) {
		if strings.HasPrefix(line, "Umask:") {
			state = append(state, line)
		}
	}
	return strings.Join(state, " ")
}
