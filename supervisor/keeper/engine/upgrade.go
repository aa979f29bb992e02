package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/launch"
	"supd/supervisor/keeper/proc"
)

// checkTimeout limits how long a new binary may take to check the state.
const checkTimeout = 10 * time.Second

// upgradeOnSIGHUP upgrades at each SIGHUP until ctx ends. A closing terminal also causes one, which is harmless.
func (k *Keeper) upgradeOnSIGHUP(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-k.hup:
			_ = k.upgrade(ctx, "", nil) // upgrade logs its error
		}
	}
}

// upgrade replaces this process's program by the one at path; "" = the path it was started by. It returns only on
// failure, and then nothing has changed.
func (k *Keeper) upgrade(ctx context.Context, path string, asking *conn) error {
	if !k.upgrading.TryLock() {
		return fmt.Errorf("%w: another upgrade is in progress", keeper.ErrBusy)
	}
	defer k.upgrading.Unlock()
	path = cmp.Or(path, k.opts.Binary)
	err := k.replace(ctx, path, asking)
	if !errors.Is(err, keeper.ErrBusy) {
		err = fmt.Errorf("%w, version %s is still running: %w", keeper.ErrNotUpgraded, k.opts.Version, err)
	}
	k.mu.Lock()
	k.upgrades.Refused = err.Error()
	k.mu.Unlock()
	k.log.Error("upgrade failed", "binary", path, "err", err)
	return err
}

func (k *Keeper) replace(ctx context.Context, path string, asking *conn) error {
	if path == "" || len(k.opts.Args) == 0 {
		return keeper.Invalid("the path of the keeper's executable is unknown and must be specified")
	}
	if path[0] != '/' {
		return keeper.Invalid("path %q must be absolute", path)
	}

	k.sessions.upgrading.Store(true)
	defer k.sessions.upgrading.Store(false)
	if err := k.sessions.busy(); err != nil {
		return err
	}

	// The new binary checks a copy of the state while the keeper still serves, so a refusal disturbs nothing.
	id, err := binaryID(path)
	if err != nil {
		return err
	}
	var w *worker
	if asking != nil {
		w = asking.worker
	}
	h, err := k.copyState(w)
	if err != nil {
		return err
	}
	if err := k.checkState(ctx, path, h); err != nil {
		return fmt.Errorf("%s check-state: %w", path, err)
	}
	if err := k.journal.checkpoint(); err != nil { // now, to shorten the time that the keeper is quiesced
		return err
	}

	// From here on the state must not change. A child that exits stays a zombie until the next keeper reaps it.
	k.launch.Reaper.Hold(true)
	defer k.launch.Reaper.Hold(false)
	if err := k.quiescer.quiesce(w); err != nil {
		return err
	}
	defer k.quiescer.resume()
	if n := k.launch.Hanging(); n > 0 {
		return fmt.Errorf("%w: hung mount operations (%d) would block the upgrade", keeper.ErrBusy, n)
	}
	if now, err := binaryID(path); err != nil || now != id {
		return errors.Join(fmt.Errorf("%s changed while it was being checked. Retry the upgrade", path), err)
	}
	if err := k.journal.checkpoint(); err != nil {
		return err
	}
	return k.execSuccessor(path, asking)
}

// binaryFile identifies one version of a file.
type binaryFile struct {
	proc.FileID
	size  int64
	mtime unix.Timespec
}

func binaryID(path string) (binaryFile, error) {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return binaryFile{}, &os.PathError{Op: "stat", Path: path, Err: err}
	}
	return binaryFile{proc.FileIDOf(&st), st.Size, st.Mtim}, nil
}

// execSuccessor hands the state over and execs the program at path. If that fails it execs the current program, because
// the attempt has reset the descriptor limit, which Go's runtime raises only at startup. It returns if both fail.
func (k *Keeper) execSuccessor(path string, asking *conn) error {
	conns := k.quiescer.parked()
	if asking != nil {
		conns = append(conns, &handedConn{conn: asking, Upgrade: true, Unread: asking.unread(nil)})
	}

	h, err := k.handOver(conns)
	if err != nil {
		return err
	}
	closePidfds, err := h.openPidfds()
	defer closePidfds()
	if err != nil {
		return err
	}

	was := h.Upgrades
	h.Binary, h.Upgrades = path, keeper.Upgrades{Done: was.Done + 1, From: k.opts.Version, At: time.Now()}
	failed := k.exec(path, h)

	// The exec failed.
	was.Refused = fmt.Sprintf("%v, version %s is still running: exec %s: %v", keeper.ErrNotUpgraded, k.opts.Version, path, failed)
	h.Binary, h.Upgrades = k.opts.Binary, was
	return errors.Join(fmt.Errorf("exec %s: %w", path, failed), k.exec(launch.SelfExe, h))
}

// exec returns only if it fails, and then restores the descriptors' flags and the SIGHUP handler.
func (k *Keeper) exec(path string, h *handover) error {
	fd, err := launch.MemoryFile(h)
	if err != nil {
		return err
	}
	defer unix.Close(fd)

	env := []string{fmt.Sprintf("%s=%d", handoverEnv, fd)}
	for _, kv := range os.Environ() {
		if !strings.HasPrefix(kv, handoverEnv+"=") {
			env = append(env, kv)
		}
	}

	keep := append([]int{fd}, h.Keep...)
	defer func() {
		for _, fd := range keep {
			unix.CloseOnExec(fd)
		}
	}()
	for _, fd := range keep {
		if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETFD, 0); err != nil {
			return os.NewSyscallError("fcntl", err)
		}
	}

	// A SIGHUP must not kill the new program before it has a handler. An ignored signal stays ignored over exec.
	signal.Ignore(unix.SIGHUP)
	defer signal.Notify(k.hup, unix.SIGHUP)
	return syscall.Exec(path, k.opts.Args, env)
}

// copyState returns what would be handed over now. It quiesces first, so that a start that hangs with its member's lock
// causes an error, not an endless wait.
func (k *Keeper) copyState(w *worker) (*handover, error) {
	if err := k.quiescer.quiesce(w); err != nil {
		return nil, err
	}
	defer k.quiescer.resume()
	return k.handOver(nil)
}

// checkState runs the program at path as a child to check that it accepts the state, because exec cannot be undone.
func (k *Keeper) checkState(ctx context.Context, path string, h *handover) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	state, err := launch.MemoryFile(h)
	if err != nil {
		return err
	}
	defer unix.Close(state)

	var p [2]int
	if err := unix.Pipe2(p[:], unix.O_CLOEXEC|unix.O_NONBLOCK); err != nil {
		return os.NewSyscallError("pipe2", err)
	}
	out := os.NewFile(uintptr(p[0]), "check-state")
	defer out.Close()
	ended := make(chan unix.WaitStatus, 1)
	c := &launch.Child{Exited: func(ws unix.WaitStatus) { ended <- ws }}
	c.BeforeReap = killGroup
	err = k.launch.ForkPlain(path, []string{k.opts.Args[0], "check-state", "/proc/self/fd/3"}, p[1], c, state)
	unix.Close(p[1])
	if err != nil {
		return fmt.Errorf("cannot execute: %w", err)
	}
	defer unix.Close(c.PIDFD)

	words := make(chan capture, 1)
	go func() { words <- readBounded(out, 4<<10, capture{}, &stepLog{}) }() // ends with the deadline below
	var ws unix.WaitStatus
	select {
	case ws = <-ended:
	case <-ctx.Done():
		err = fmt.Errorf("timed out after %s", checkTimeout)
		if kerr := k.launch.Reaper.KillGroup(c); kerr != nil {
			err = errors.Join(err, kerr)
		}
		ws = <-ended
	}

	_ = out.SetReadDeadline(time.Now().Add(drainOutput)) // cannot fail on a pipe
	text := strings.Join(strings.Fields(string((<-words).data)), " ")
	switch {
	case err != nil:
	case ws.Signaled():
		err = fmt.Errorf("killed by %s", proc.SignalName(ws.Signal()))
	case ws.ExitStatus() != 0:
		err = fmt.Errorf("exit status %d", ws.ExitStatus())
	default:
		return nil
	}
	if text != "" {
		err = fmt.Errorf("%w: %s", err, text)
	}
	return err
}

// checkStateMain is the command "check-state FILE", which a keeper runs on its successor with its own state in FILE.
func checkStateMain(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	h, err := readHandover(f)
	if err != nil {
		return err
	}
	return h.check()
}
