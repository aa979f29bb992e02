package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/sys/durable"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/timerslack"
)

// keeperWatch starts a keeper when none answers on the socket, and writes its pid file.
type keeperWatch struct {
	client  *keeper.Client
	node    string
	dir     string // DATA/keeper
	binary  string // "" means next to this binary, or else in PATH
	pidFile string
	managed bool   // systemd starts the keeper
	cgroup  string // name of the members' subtree, which is fixed for a data directory
	log     *slog.Logger
	disk    onDisk
}

const (
	// keeperHello bounds the wait for a keeper's answer, keeperStart the wait for a new keeper's first answer.
	keeperHello = 2 * time.Second
	keeperStart = 5 * time.Second
	keeperRetry = 2 * time.Second // the maximum backoff
)

// run keeps a keeper running until ctx ends, and leaves it running then.
func (k *keeperWatch) run(ctx context.Context) error {
	logged := ""
	for wait := time.Duration(0); ctx.Err() == nil; {
		err := k.round(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if err == nil {
			wait, logged = 0, ""
			continue // the keeper was running and has exited
		}
		if err.Error() != logged {
			logged = err.Error()
			k.log.Error("keeper is unavailable: members keep running, but cannot be started or stopped", "err", err)
		}
		wait = min(keeperRetry, max(2*wait, 50*time.Millisecond))
		retry.Pause(ctx, wait)
	}
	return nil
}

// round finds or starts a keeper, and returns nil when that keeper has exited.
func (k *keeperWatch) round(ctx context.Context) error {
	info, err := k.hello(ctx)
	if err != nil {
		if k.managed || !errors.Is(err, keeper.ErrDown) {
			return err
		}
		if info, err = k.start(ctx); err != nil {
			return err
		}
	}
	return k.watch(ctx, info)
}

func (k *keeperWatch) hello(ctx context.Context) (keeper.Info, error) {
	ctx, cancel := context.WithTimeout(ctx, keeperHello)
	defer cancel()
	return k.client.Hello(ctx)
}

// start starts a keeper that outlives this process, and waits for its first answer.
func (k *keeperWatch) start(ctx context.Context) (keeper.Info, error) {
	binary, own, err := keeperBinary(k.binary)
	if err != nil {
		return keeper.Info{}, err
	}
	if own {
		k.log.Warn("supd-keeper not found next to supd or in PATH, using the supd binary as the keeper")
	}

	if err := os.MkdirAll(k.dir, 0o711); err != nil {
		return keeper.Info{}, fmt.Errorf("cannot start the keeper: %w", err)
	}
	args := []string{"run", "--dir", k.dir, "--log-file", filepath.Join(k.dir, "keeper.log")}
	if os.Geteuid() == 0 {
		args = append(args, "--cgroup", k.cgroup) // ignored on a host without cgroups
	}
	cmd := exec.Command(binary, args...) // ctx must not kill it
	cmd.Args[0] = KeeperName
	cmd.Dir = "/"
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	var stderr capture
	cmd.Stderr = stderr.file(k.dir)
	defer stderr.close()

	if err := timerslack.Without(cmd.Start); err != nil {
		return keeper.Info{}, fmt.Errorf("cannot start the keeper: %w", err)
	}
	k.log.Info("keeper started", "pid", cmd.Process.Pid)
	k.writePID(cmd.Process.Pid) // immediately, because the keeper survives if the daemon exits now

	began := time.Now()
	for {
		info, err := k.hello(ctx)
		if err == nil {
			if info.PID != cmd.Process.Pid { // another keeper started first, so ours will exit
				_ = k.reap(cmd.Process.Pid) // its exit status does not matter
				k.writePID(info.PID)
			}
			return info, nil
		}
		if ended := k.reap(cmd.Process.Pid); ended != nil {
			return keeper.Info{}, fmt.Errorf("cannot start the keeper: the process exited immediately (%v): %s", ended, stderr.text())
		}
		if ctx.Err() != nil || time.Since(began) > keeperStart {
			return keeper.Info{}, fmt.Errorf("cannot start the keeper: the process is running but not responding: %w", err)
		}
		retry.Pause(ctx, 5*time.Millisecond)
	}
}

// reap collects a child that has exited and returns its status. It returns nil if the process is still running or is
// not our child.
func (k *keeperWatch) reap(pid int) error {
	var status syscall.WaitStatus
	got, err := syscall.Wait4(pid, &status, syscall.WNOHANG, nil)
	if err != nil || got != pid {
		return nil
	}
	if status.Signaled() {
		return fmt.Errorf("killed by %s", status.Signal())
	}
	return fmt.Errorf("exit status %d", status.ExitStatus())
}

func (k *keeperWatch) writePID(pid int) {
	if err := durable.WriteFile(k.pidFile, []byte(strconv.Itoa(pid)+"\n"), 0o644); err != nil {
		k.log.Warn("failed to write the keeper's PID file", "err", err)
	}
}

// watch records the keeper's PID and returns nil when the keeper has exited.
func (k *keeperWatch) watch(ctx context.Context, info keeper.Info) error {
	fd, err := unix.PidfdOpen(info.PID, unix.PIDFD_NONBLOCK)
	if errors.Is(err, unix.ESRCH) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("cannot watch the keeper: %w", err)
	}
	f := os.NewFile(uintptr(fd), "pidfd")
	defer f.Close()

	// The PID may have been reused before the pidfd was opened.
	if again, err := k.hello(ctx); err != nil || again.PID != info.PID {
		return err
	}
	k.writePID(info.PID)
	k.compare(ctx, info)

	stop := context.AfterFunc(ctx, func() {
		if err := f.SetReadDeadline(time.Now()); err != nil {
			k.log.Error("failed to stop watching the keeper", "err", err)
		}
	})
	defer stop()
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	err = raw.Read(func(fd uintptr) bool { // a pidfd is readable when the process has ended
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
		return err == nil && n == 1
	})

	if ctx.Err() != nil {
		return nil
	}
	if err != nil {
		return fmt.Errorf("cannot watch the keeper: %w", err)
	}
	ended := k.reap(info.PID)
	k.log.Warn("keeper exited", "pid", info.PID, "reason", fmt.Sprint(ended))
	return nil
}

// capture is an unlinked file that holds the keeper's output from before it opens its log.
type capture struct{ output *os.File }

// file returns the file, or nil if it cannot be created. A full disk must not prevent the keeper from starting.
func (c *capture) file(dir string) io.Writer {
	f, err := os.CreateTemp(dir, "start-*.log")
	if err != nil {
		return nil
	}
	if err := os.Remove(f.Name()); err != nil {
		_ = f.Close() // it was never used
		return nil
	}
	c.output = f
	return f
}

func (c *capture) close() {
	if c.output != nil {
		_ = c.output.Close() // its content was read, or is not needed
	}
}

func (c *capture) text() string {
	if c.output != nil {
		b := make([]byte, 4096)
		if n, _ := c.output.ReadAt(b, 0); n > 0 { // a short file always ends with io.EOF
			return strings.TrimSpace(string(b[:n]))
		}
	}
	return "no output"
}

// KeeperName is the program name of a keeper. A supd binary started under this name acts as a keeper, so that
// `go run ./cmd/supd dev` works although it builds only supd.
const KeeperName = "supd-keeper"

// keeperBinary finds the keeper's binary. own is true if that is the running binary.
func keeperBinary(configured string) (path string, own bool, err error) {
	if configured != "" {
		return configured, false, nil
	}
	self, err := os.Executable()
	if err == nil {
		beside := filepath.Join(filepath.Dir(self), KeeperName)
		if info, err := os.Stat(beside); err == nil && info.Mode().IsRegular() && info.Mode()&0o111 != 0 {
			return beside, false, nil
		}
	}
	if p, lerr := exec.LookPath(KeeperName); lerr == nil {
		return p, false, nil
	}
	if err != nil {
		return "", false, fmt.Errorf("cannot find supd-keeper next to supd or in PATH (set keeper_binary to its path): %w", err)
	}
	return self, true, nil
}
