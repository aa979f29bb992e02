package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"

	"supd/supervisor/agent/reconcile"
	"supd/supervisor/api"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// Session is a command running in a member on this node. The caller uses and closes its files. With a terminal, Stdin
// and Stdout are the same file and Stderr is nil. Stdin is nil if the command has no input.
type Session struct {
	Stdin, Stdout, Stderr *os.File
	tty                   bool
	open                  *keeper.OpenSession
}

// Exec runs a command alongside a running process of a member on this node.
func (a *Agent) Exec(ctx context.Context, namespace, member string, o api.ExecOptions) (*Session, error) {
	k, err := reconcile.ParseKey(namespace, member)
	if err != nil {
		return nil, err
	}
	process, err := a.processFor(k, o.Process)
	if err != nil {
		return nil, err
	}
	if m := a.o.Views.View().Member(namespace, k.Set, k.Ordinal); m != nil && m.Node != a.o.Node {
		return nil, spec.Errorf(spec.CodeNotFound, "member %s is on node %s, not on %s", member, m.Node, a.o.Node)
	}
	s := &Session{tty: o.TTY}
	theirs, err := s.files(o)
	defer closeFiles(theirs)
	if err != nil {
		s.Close()
		return nil, spec.Errorf(spec.CodeInternal, "cannot run a command in member %s: %v", member, err)
	}
	q := keeper.Session{Member: k.String(), Process: process, Argv: o.Command, Self: o.Copy}
	if o.TTY && o.Term != "" {
		q.Env = []string{"TERM=" + o.Term}
	}
	if s.open, err = a.o.Keeper.Exec(ctx, q, theirs...); err != nil {
		s.Close()
		return nil, execError(member, o, err)
	}
	return s, nil
}

// execError converts the keeper's error into an API error.
func execError(member string, o api.ExecOptions, err error) error {
	var ex *keeper.ErrExec
	e := spec.Errorf(spec.CodeInternal, "cannot run %s in member %s: %v", o.Command[0], member, err)
	switch {
	case errors.As(err, &ex) && ex.Step == "exec":
		e.Code, e.Reason = spec.CodeInvalid, api.ReasonNotExecuted
		if errors.Is(err, fs.ErrNotExist) {
			e.Reason = api.ReasonNoCommand
		}
	case errors.Is(err, keeper.ErrBusy), errors.Is(err, keeper.ErrProtocol):
		e.Code = spec.CodeRefused
	case errors.Is(err, keeper.ErrNotFound):
		e.Code = spec.CodeRefused
		e.Message = fmt.Sprintf("cannot run %s: member %s is not running. For details, run: supctl explain %s", o.Command[0], member, member)
	case errors.Is(err, keeper.ErrInvalid):
		e.Code = spec.CodeInvalid
	case errors.Is(err, keeper.ErrDown):
		e.Code = spec.CodeNoLeader
	}
	return e
}

// files creates both ends of the command's input and output. The caller must close s and theirs, even on error.
func (s *Session) files(o api.ExecOptions) (theirs []*os.File, err error) {
	if o.TTY {
		master, slave, err := keeper.OpenTerminal()
		if err != nil {
			return nil, err
		}
		s.Stdin, s.Stdout = master, master
		return []*os.File{slave}, s.Resize(o.Rows, o.Cols)
	}
	in, err := s.input(o.Stdin)
	if err != nil {
		return nil, err
	}
	theirs = append(theirs, in)
	for _, ours := range []**os.File{&s.Stdout, &s.Stderr} {
		r, w, err := pipe(func(p [2]int) int { return p[1] })
		if err != nil {
			return theirs, err
		}
		*ours = r
		theirs = append(theirs, w)
	}
	return theirs, nil
}

func (s *Session) input(wanted bool) (*os.File, error) {
	if !wanted {
		return os.Open(os.DevNull)
	}
	r, w, err := pipe(func(p [2]int) int { return p[0] })
	s.Stdin = w
	return r, err
}

// pipe creates a pipe. The command's end is blocking, as programs expect.
func pipe(theirs func([2]int) int) (r, w *os.File, err error) {
	var p [2]int
	if err := unix.Pipe2(p[:], unix.O_CLOEXEC|unix.O_NONBLOCK); err != nil {
		return nil, nil, os.NewSyscallError("pipe2", err)
	}
	if err := unix.SetNonblock(theirs(p), false); err != nil {
		return nil, nil, errors.Join(err, unix.Close(p[0]), unix.Close(p[1]))
	}
	return os.NewFile(uintptr(p[0]), "pipe"), os.NewFile(uintptr(p[1]), "pipe"), nil
}

// Resize changes the size of the command's terminal, if it has one.
func (s *Session) Resize(rows, cols uint16) error {
	if !s.tty || rows == 0 || cols == 0 {
		return nil
	}
	return keeper.ResizeTerminal(s.Stdout, rows, cols)
}

// Files returns the command's standard streams. See Session.
func (s *Session) Files() (stdin, stdout, stderr *os.File) { return s.Stdin, s.Stdout, s.Stderr }

// Wait returns the command's exit status. It fails if the session was closed or the keeper connection was lost.
func (s *Session) Wait() (api.ExecResult, error) {
	res, err := s.open.Wait()
	if err != nil {
		return api.ExecResult{}, spec.Errorf(spec.CodeInternal, "cannot get the exit status of the command: %v", err)
	}
	return api.ExecResult(res), nil
}

// Hangup stops the command if it is still running, with SIGHUP and then SIGKILL a second later.
func (s *Session) Hangup() {
	_ = s.open.Hangup() // a second call fails, harmlessly
}

// Close hangs up and closes the session's files.
func (s *Session) Close() {
	if s.open != nil {
		s.Hangup()
	}
	closeFiles([]*os.File{s.Stdin, s.Stdout, s.Stderr})
}

// closeFiles closes files that may be nil or already closed.
func closeFiles(files []*os.File) {
	for _, f := range files {
		_ = f.Close()
	}
}
