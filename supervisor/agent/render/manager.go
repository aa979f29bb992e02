package render

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/programs/dbmanager/wire"
	"supd/supervisor/spec"
	"supd/supervisor/sys/unixsock"
)

// Manager is the socket of a member's database manager. Checks and orders use it instead of starting a shell, which would lengthen the
// gap in a switchover. The zero value has no socket.
type Manager struct {
	// base is a directory that the member controls, and socket is relative to it.
	base, socket string
}

// managerOf returns the zero value unless the process has the unedited scripts of a set with failover.
func (rd Renderer) managerOf(proc spec.Process) Manager {
	runDir := builtin.ManagedRunDir(proc)
	if runDir == "" {
		return Manager{}
	}
	return Manager{base: rd.Scratch(spec.ProgramScratch), socket: filepath.Join(runDir, wire.Socket)}
}

// Run asks the manager for the result of a built-in command. The manager has the process's secrets already. If answered is false, the
// keeper must run the command: it is another one, the member still runs older scripts, or its manager has failed. advances gets the
// output as it arrives, and reports whether the time limit starts again. It may be nil.
func (m Manager) Run(ctx context.Context, run keeper.Run, advances func(output []byte) bool) (result keeper.RunResult, answered bool) {
	return m.ask(ctx, builtin.ManagedCommand(run.Argv), run, advances)
}

// ask runs a command of the manager with the variables and limits of run.
func (m Manager) ask(ctx context.Context, command string, run keeper.Run, advances func([]byte) bool) (result keeper.RunResult, answered bool) {
	if m.socket == "" || command == "" {
		return result, false
	}

	dialing, cancel := context.WithTimeout(ctx, run.Timeout)
	defer cancel()
	conn, err := m.dial(dialing)
	if err != nil {
		return result, false
	}
	return askOn(ctx, conn, command, run, advances)
}

// askOn closes the connection, which also cancels a command that is still running.
func askOn(ctx context.Context, conn net.Conn, command string, run keeper.Run, advances func([]byte) bool) (result keeper.RunResult, answered bool) {
	limited, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	deadline := time.AfterFunc(run.Timeout, func() { cancel(context.DeadlineExceeded) })
	defer deadline.Stop()

	output := &lastBytes{limit: run.MaxOutput, watch: func(output []byte) {
		if advances != nil && advances(output) {
			deadline.Reset(run.Timeout)
		}
	}}
	code, err := wire.Ask(limited, conn, wire.Request{Command: command, Env: run.Env}, output, output)
	if timedOut := err != nil && errors.Is(context.Cause(limited), context.DeadlineExceeded); timedOut {
		return keeper.RunResult{Code: -1, TimedOut: true, Output: output.kept}, true
	}
	return keeper.RunResult{Code: code, Output: output.kept}, err == nil
}

// dial follows no link out of base, because the member could otherwise make the daemon connect to any socket on the host.
func (m Manager) dial(ctx context.Context) (net.Conn, error) {
	root, err := os.OpenRoot(m.base)
	if err != nil {
		return nil, err
	}
	defer root.Close()

	file, err := root.OpenFile(m.socket, unix.O_PATH|unix.O_NOFOLLOW, 0)
	if err != nil {
		return nil, err
	}
	defer file.Close()

	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); !ok || info.Mode().Type() != fs.ModeSocket || stat.Nlink > 1 {
		return nil, fmt.Errorf("%s is not a socket, or has more than one hard link", m.socket)
	}
	return unixsock.Dial(ctx, "/proc/self/fd/"+strconv.Itoa(int(file.Fd())))
}

// lastBytes is a writer that keeps only the end of the output, as the keeper does. watch sees all of it.
type lastBytes struct {
	limit int
	watch func([]byte)
	kept  []byte
}

func (w *lastBytes) Write(p []byte) (int, error) {
	w.watch(p)
	w.kept = append(w.kept, p...)
	w.kept = w.kept[max(len(w.kept)-w.limit, 0):]
	return len(p), nil
}
