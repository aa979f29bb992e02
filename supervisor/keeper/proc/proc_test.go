package proc

import (
	"os"
	"os/exec"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

// withoutMainThread makes the test binary end its main thread, which runs init. The runtime's other threads remain.
const withoutMainThread = "PROC_TEST_WITHOUT_MAIN_THREAD"

func init() {
	if os.Getenv(withoutMainThread) != "" {
		unix.SyscallNoError(unix.SYS_EXIT, 0, 0, 0)
	}
}

func TestAProcessOutlivesItsMainThread(t *testing.T) {
	t.Parallel()
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = []string{withoutMainThread + "=1"}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // it reports the kill
	await := func(condition func(Stat) bool) Stat {
		for ; ; runtime.Gosched() {
			s, err := Read(cmd.Process.Pid)
			if err != nil {
				t.Fatal(err)
			}
			if condition(s) {
				return s
			}
		}
	}

	if s := await(Stat.LostMainThread); s.Dead() {
		t.Errorf("a process with %d threads counts as dead", s.threads)
	}
	if err := cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	await(Stat.Dead)
}
