package agent

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"supd/raftstore/state"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/agent/redact"
	"supd/supervisor/agent/render"
	"supd/supervisor/api"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
	"supd/supervisor/sys/retry"
)

// Session is a command running in a member on this node. The caller uses and closes its files. With a terminal, Stdin
// and Stdout are the same file and Stderr is nil. Stdin is nil if the command has no input.
type Session struct {
	Stdin, Stdout, Stderr *os.File
	tty                   bool
	open                  *keeper.OpenSession
	release               func()                     // lets a stopped member start again; may be called more than once
	ended                 atomic.Pointer[spec.Error] // why the agent has hung up, or nil
}

// execPatience is how long Exec retries after a transient refusal. It covers a View that lags behind the client's, and
// the second that the previous session has to exit.
const execPatience = 3 * time.Second

// transient is a refusal that often clears within moments.
type transient struct{ error }

// Exec runs a command in a member on this node: alongside a running process, or on the volumes of a member that a user
// has stopped.
func (a *Agent) Exec(ctx context.Context, namespace, member string, o api.ExecOptions) (*Session, error) {
	k, err := reconcile.ParseKey(namespace, member)
	if err != nil {
		return nil, err
	}

	s := &Session{tty: o.TTY, release: func() {}}
	theirs, err := s.files(o)
	defer closeFiles(theirs)
	if err != nil {
		s.Close()
		return nil, spec.Errorf(spec.CodeInternal, "cannot run a command in member %s: %v", member, err)
	}

	for try, until := 1, time.Now().Add(execPatience); ; try++ {
		if err = a.openSession(ctx, s, k, o, theirs); err == nil {
			return s, nil
		}
		if t, ok := errors.AsType[transient](err); ok {
			err = t.error
			if time.Now().Before(until) && retry.Pause(ctx, retry.Backoff(try, 20*time.Millisecond, 500*time.Millisecond)) {
				continue
			}
		}
		s.Close()
		return nil, err
	}
}

// openSession makes one attempt to start the command.
func (a *Agent) openSession(ctx context.Context, s *Session, k reconcile.Key, o api.ExecOptions, files []*os.File) error {
	process, err := a.processFor(k, o.Process)
	if err != nil {
		return err
	}

	v := a.opts.Views.View()
	switch m := v.Member(k.Namespace, k.Set, k.Ordinal); {
	case m != nil && m.Node != a.opts.Node:
		return spec.Errorf(spec.CodeNotFound, "member %s is on node %s, not on %s", k.Name(), m.Node, a.opts.Node)
	case reconcile.StoppedByUser(v, m):
		return a.execStopped(ctx, s, k, process, o, files)
	}

	q := keeper.Session{Member: k.String(), Process: process, Argv: o.Command, Env: terminalEnv(o), Self: o.Copy}
	q.Mounts = a.sessionMounts(v, k, process, o)
	s.open, err = a.opts.Keeper.Exec(ctx, q, files...)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, keeper.ErrBusy), errors.Is(err, keeper.ErrNotFound):
		return notRunning(v, k, o, err)
	}
	return execError(k.Name(), o, err)
}

// sessionMounts returns the mounts that give a command in a running container the sh that it needs. If the member cannot
// be rendered, the command still runs, with the sh of its process.
func (a *Agent) sessionMounts(v *state.View, k reconcile.Key, process string, o api.ExecOptions) []keeper.Mount {
	part := reconcile.PartOf(v, new(v.Cluster), a.opts.Node, k, v.Set(k.Namespace, k.Set))
	isContainer := part.Member != nil && part.Template != nil && render.EmulatesImage(part.Template)
	if o.Copy || !a.host.Privileged || !isContainer {
		return nil
	}

	rd := a.sessionRenderer(v, part)
	r, err := a.storage.Member(rd, reconcile.Step{}, &sync.Mutex{}).RenderAgain()
	if err != nil {
		a.log.Warn("failed to choose the shell of an exec session", "namespace", k.Namespace, "member", k.Name(), "err", rd.Redactor.Apply(err.Error()))
		return nil
	}
	return rd.SessionMounts(r, process, o.Command)
}

func (a *Agent) sessionRenderer(v *state.View, part reconcile.Part) render.Renderer {
	set := a.setViewOf(v, setKey{part.Key.Namespace, part.Key.Set}, setView{}, true)
	return render.Renderer{Host: a.host, Part: part, Set: set.facts, Redactor: &redact.Redactor{}}
}

func terminalEnv(o api.ExecOptions) []string {
	if !o.TTY || o.Term == "" {
		return nil
	}
	return []string{"TERM=" + o.Term}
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
	case errors.Is(err, keeper.ErrProtocol):
		e.Code = spec.CodeRefused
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
	s.release()
	if why := s.ended.Load(); err != nil && why != nil {
		return api.ExecResult{}, why
	}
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
	s.release()
	closeFiles([]*os.File{s.Stdin, s.Stdout, s.Stderr})
}

// closeFiles closes files that may be nil or already closed.
func closeFiles(files []*os.File) {
	for _, f := range files {
		_ = f.Close()
	}
}
