package engine_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/test/benchtest"
)

// BenchmarkCrashToRestart measures the time from kill -9 to the first instruction of the next process. Compare its
// median with that of "bare" in the same run, which is a loop of fork, exec and wait in Go.
func BenchmarkCrashToRestart(b *testing.B) {
	b.Run("bare", benchBare)
	b.Run("plain", func(b *testing.B) { benchKeeper(b, false, func(*keeper.Start) {}) })
	b.Run("no_new_privs", func(b *testing.B) { benchKeeper(b, false, func(s *keeper.Start) { s.NoNewPrivs = true }) })
	b.Run("cgroup", func(b *testing.B) { benchKeeper(b, true, func(s *keeper.Start) { s.NoNewPrivs = true }) })
	b.Run("seccomp", func(b *testing.B) {
		benchKeeper(b, true, func(s *keeper.Start) { s.NoNewPrivs, s.Seccomp = true, true })
	})
	b.Run("isolated", func(b *testing.B) { benchKeeper(b, true, isolate) })
	b.Run("stage", func(b *testing.B) {
		benchKeeper(b, true, func(s *keeper.Start) {
			s.Hostname, s.NoNewPrivs = "web-0", true
			s.Mounts = []keeper.Mount{{Source: "/etc/hosts", Target: "/etc/hosts"}, {Source: "/tmp", Target: "/mnt"}}
		})
	})
}

// kills measures consecutive restarts. next returns the PID of the new process, and a byte on out shows that it runs.
func kills(b *testing.B, out *os.File, next func(last int) int) {
	b.Helper()
	var one [1]byte
	if _, err := out.Read(one[:]); err != nil {
		b.Fatal(err)
	}
	pid := next(0)
	var took []time.Duration
	for b.Loop() {
		began := time.Now()
		if err := unix.Kill(pid, unix.SIGKILL); err != nil {
			b.Fatal(err)
		}
		if _, err := out.Read(one[:]); err != nil {
			b.Fatal(err)
		}
		took = append(took, time.Since(began))
		pid = next(pid)
	}
	slices.Sort(took)
	b.ReportMetric(float64(took[len(took)/2].Microseconds()), "median-µs")
	b.ReportMetric(float64(took[len(took)*99/100].Microseconds()), "p99-µs")
}

func fifo(b *testing.B, path string) *os.File {
	b.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), unix.Mkfifo(path, 0o600)); err != nil {
		b.Fatal(err)
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { f.Close() })
	return f
}

func benchBare(b *testing.B) {
	tiny := benchtest.Writer(b)
	out := fifo(b, filepath.Join(b.TempDir(), "out"))
	pids := make(chan int, 1)
	ended := make(chan error)
	stop := make(chan struct{})
	go func() {
		for {
			pid, err := syscall.ForkExec(tiny, []string{tiny}, &syscall.ProcAttr{
				Files: []uintptr{out.Fd(), out.Fd(), out.Fd()}, Sys: &syscall.SysProcAttr{Setsid: true},
			})
			if err != nil {
				ended <- err
				return
			}
			pids <- pid
			var ws syscall.WaitStatus
			if _, err := syscall.Wait4(pid, &ws, 0, nil); err != nil {
				ended <- err
				return
			}
			select {
			case <-stop:
				ended <- nil
				return
			default:
			}
		}
	}()
	var last int
	kills(b, out, func(int) int { last = <-pids; return last })
	close(stop)
	if err := errors.Join(unix.Kill(last, unix.SIGKILL), <-ended); err != nil {
		b.Fatal(err)
	}
}

func benchKeeper(b *testing.B, cgroup bool, change func(*keeper.Start)) {
	if os.Geteuid() != 0 {
		b.Skip("needs root")
	}
	name := ""
	if cgroup {
		name = fmt.Sprintf("bench-%d-%d", os.Getpid(), fixtures.Add(1))
	}
	r := newFixture(b, name)
	out := fifo(b, keeper.LogPath(r.logs, "main"))
	s := r.shell("a", "")
	s.Argv = []string{benchtest.Writer(b)}
	s.BackoffFirst, s.BackoffMax = 1, 1 // so that each restart is immediate, however short the uptime
	change(&s)
	if err := r.Start(b.Context(), s); err != nil {
		b.Fatal(err)
	}
	kills(b, out, func(last int) int {
		return r.see("a", "the next execution", func(s keeper.Status) bool { return s.PID != 0 && s.PID != last }).PID
	})
}
