package engine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/cgroup"
	"supd/supervisor/keeper/launch"
	"supd/supervisor/keeper/proc"
)

// hangUpGrace is the time between SIGHUP and SIGKILL for a session whose client has disconnected.
const hangUpGrace = time.Second

// session is an open Session or Tool. All of them are in Keeper.sessions.
type session struct {
	keeper *Keeper
	key    key
	dir    string // its cgroup, "" without
	child  *launch.Child
	stat   proc.Stat
	exited chan unix.WaitStatus
	ended  chan struct{} // closed by end
	once   sync.Once     // closes it
	why    string        // set before ended is closed
	tool   *tool         // nil for a Session
}

// sessions is the set of open sessions.
type sessions struct {
	// upgrading refuses new tools, because one that starts between the two steps of an upgrade would make it fail.
	upgrading atomic.Bool

	mu   sync.Mutex // guards open
	open map[*session]struct{}
}

func (ss *sessions) add(s *session) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if ss.open == nil {
		ss.open = map[*session]struct{}{}
	}
	ss.open[s] = struct{}{}
}

func (ss *sessions) remove(s *session) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	delete(ss.open, s)
}

// busy returns an ErrBusy that names the sessions an upgrade would cut off, or nil.
func (ss *sessions) busy() error {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	var of []string
	for s := range ss.open {
		switch {
		case s.tool == nil:
			of = append(of, fmt.Sprintf("PID %d in %s", s.child.PID, s.key.label()))
		case !s.tool.background:
			of = append(of, fmt.Sprintf("PID %d in %s", s.child.PID, s.key.member))
		}
	}
	if len(of) == 0 {
		return nil
	}
	slices.Sort(of)
	return fmt.Errorf("%w: exec sessions are open (%s). Close them first", keeper.ErrBusy, strings.Join(of, ", "))
}

// end ends the sessions of a process, without waiting for them.
func (ss *sessions) end(k key) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	for s := range ss.open {
		if s.tool == nil && s.key == k {
			s.end(k.label() + " exited")
		}
	}
}

// serveSession is Client.Exec. It confirms that the command has started, and returns its result. It closes files.
func (k *Keeper) serveSession(ctx context.Context, q *keeper.Session, files []int, c *conn) (*keeper.SessionResult, error) {
	s, err := k.startSession(q, files)
	closeFDs(files)
	if err != nil {
		return nil, err
	}
	k.log.Info("exec session started", "member", q.Member, "process", q.Process, "pid", s.child.PID)
	res, err := s.attend(ctx, c)
	k.log.Info("exec session finished", "member", q.Member, "process", q.Process, "pid", s.child.PID, "code", res.Code, "signal", res.Signal)
	return &res, err
}

// attend confirms the start to the client, waits for the session to end, and closes it.
func (s *session) attend(ctx context.Context, c *conn) (keeper.SessionResult, error) {
	b, err := json.Marshal(&keeper.Response{Started: true})
	if err == nil {
		_, err = c.Write(append(b, '\n'))
	}
	here, leave := c.watchHangup(ctx)
	defer leave()
	if err != nil { // the client has gone
		var cancel context.CancelFunc
		here, cancel = context.WithCancel(here)
		cancel()
	}
	defer s.close()
	return s.wait(here)
}

// startSession forks the command. It registers the session under the member's lock, so a process that ends later finds
// the session and ends it.
func (k *Keeper) startSession(q *keeper.Session, files []int) (*session, error) {
	p, err := k.lockProcess(q.Member, q.Process)
	if err != nil {
		return nil, err
	}
	defer p.member.mu.Unlock()
	switch {
	case p.main == nil && p.status.State == keeper.Backoff:
		return nil, fmt.Errorf("%w: %s is not running and will restart at %s", keeper.ErrBusy, p.key.label(), p.status.NextStart.Format(time.TimeOnly))
	case p.main == nil:
		return nil, fmt.Errorf("%w: %s is not running (state %s)", keeper.ErrBusy, p.key.label(), p.status.State)
	case p.status.State != keeper.Running:
		return nil, fmt.Errorf("%w: %s is %s", keeper.ErrBusy, p.key.label(), p.status.State)
	}

	whole := p.start.unpack()
	p.secrets.giveTo(&whole.Exec)
	e := sessionExec(&whole.Exec, q)
	if err := checkExec(&e); err != nil {
		return nil, err
	}
	n, err := sessionProgram(&e, q.Self, files)
	if err != nil {
		return nil, err
	}
	if n.Join, err = launch.Namespaces(p.keeper.live(p.main)); err != nil {
		return nil, &keeper.ErrExec{Step: "namespace", Err: err}
	}
	defer launch.CloseNamespaces(n.Join)

	s := k.newSession(p.key)
	if ex := k.launchAux(&n, p.key, s.child); ex != nil {
		if n.Cgroup != "" {
			k.tidyAuxLocked(p.member, p.key, n.Cgroup)
		}
		return nil, ex
	}
	s.dir = n.Cgroup
	s.register()
	return s, nil
}

func (k *Keeper) newSession(key key) *session {
	s := &session{keeper: k, key: key, exited: make(chan unix.WaitStatus, launchTries), ended: make(chan struct{})}
	s.child = &launch.Child{Exited: func(ws unix.WaitStatus) { s.exited <- ws }}
	return s
}

// register adds s to the open sessions, after its command has been forked.
func (s *session) register() {
	var err error
	if s.stat, err = proc.Read(s.child.PID); err != nil { // reaped already
		s.stat = proc.Stat{PID: s.child.PID}
	}
	s.keeper.sessions.add(s)
}

// end makes wait kill the session.
func (s *session) end(why string) {
	s.once.Do(func() {
		s.why = why
		close(s.ended)
	})
}

// sessionProgram connects a command to the client's descriptors. A terminal is chowned to the command's user, as after a login.
func sessionProgram(e *keeper.Exec, self bool, files []int) (launch.Program, error) {
	stdio, tty, err := sessionFiles(files)
	if err != nil {
		return launch.Program{}, err
	}
	if tty && e.SetUser {
		if err := errors.Join(unix.Fchown(stdio[0], int(e.UID), -1), unix.Fchmod(stdio[0], 0o620)); err != nil {
			return launch.Program{}, &keeper.ErrExec{Step: "terminal", Err: err}
		}
	}
	if err := givePipes(files, e); err != nil {
		return launch.Program{}, &keeper.ErrExec{Step: "fork", Err: err}
	}
	return launch.Program{Exec: e, Stdio: &stdio, Lock: -1, TTY: tty, Self: self}, nil
}

// givePipes lets the command of a session open /dev/stdin, /dev/stdout and /dev/stderr if they are anonymous pipes.
func givePipes(files []int, e *keeper.Exec) error {
	for _, fd := range files {
		var st unix.Statfs_t
		if err := unix.Fstatfs(fd, &st); err != nil || st.Type != unix.PIPEFS_MAGIC {
			continue
		}
		if err := giveTo(fd, e); err != nil {
			return err
		}
	}
	return nil
}

// sessionFiles lays out a session's descriptors: a terminal, or input, output and errors.
func sessionFiles(files []int) (stdio [3]int, tty bool, err error) {
	switch len(files) {
	case 1:
		if _, err := unix.IoctlGetTermios(files[0], unix.TCGETS); err != nil {
			return stdio, false, keeper.Invalid("when an exec session is given only one file descriptor, it must be a terminal: %v", err)
		}
		return [3]int{files[0], files[0], files[0]}, true, nil
	case 3:
		return [3]int(files), false, nil
	}
	return stdio, false, keeper.Invalid("an exec session requires one terminal or three file descriptors, got %d", len(files))
}

// sessionExec returns the process's Exec with the session's command. It lacks the process's mounts and host name,
// because the session enters the process's namespaces.
func sessionExec(process *keeper.Exec, q *keeper.Session) keeper.Exec {
	e := *process
	e.Mounts = q.Mounts
	e.Root, e.JoinsImage = keeper.Root{}, !process.Root.IsZero()
	e.ReadOnlyPaths = nil
	e.Volumes = nil
	e.Hostname = ""
	e.IgnoreSIGPIPE = false // a user's pipelines need the signal
	e.Argv = commandLine(q.Argv, q.Self)
	e.Env = keeper.MergeEnv(process.Env, q.Env)
	return e
}

// commandLine returns argv, preceded by the keeper's name if it holds the arguments for the keeper's own binary.
func commandLine(argv []string, self bool) []string {
	if self {
		return append([]string{"supd-keeper"}, argv...)
	}
	return argv
}

// wait returns when the command and its leftovers have exited.
func (s *session) wait(ctx context.Context) (res keeper.SessionResult, err error) {
	var ws unix.WaitStatus
	select {
	case ws = <-s.exited:
	case <-s.ended:
		res.Message = s.why
		ws, err = s.killed()
	case <-ctx.Done():
		res.Message = "the client disconnected or the keeper stopped"
		ws, err = s.hangUp()
	}
	if err != nil {
		return res, err
	}

	e := keeper.ExitOf(ws)
	res.Code, res.Signal = e.Code, e.Signal
	if err := s.kill(); err != nil { // kill its leftovers
		return res, err
	}
	if s.dir != "" {
		err = cgroup.WaitEmpty(s.dir)
	}
	return res, err
}

// hangUp ends a session whose client has gone.
func (s *session) hangUp() (unix.WaitStatus, error) {
	procs, err := s.procs()
	for _, p := range procs {
		err = errors.Join(err, proc.Signal(p, unix.SIGHUP), proc.Signal(p, unix.SIGCONT))
	}
	if err != nil {
		s.keeper.log.Warn("failed to send SIGHUP to an exec session", "member", s.key.member, "process", s.key.process, "err", err)
	}
	t := time.NewTimer(hangUpGrace)
	defer t.Stop()
	select {
	case ws := <-s.exited:
		return ws, nil
	case <-s.ended:
	case <-t.C:
	}
	return s.killed()
}

// killed kills the session and waits for the command to exit.
func (s *session) killed() (unix.WaitStatus, error) {
	if err := s.kill(); err != nil {
		return 0, err
	}
	t := time.NewTimer(cgroup.KillWait) // it can only be late if it hangs in the kernel
	defer t.Stop()
	select {
	case ws := <-s.exited:
		return ws, nil
	case <-t.C:
		return 0, fmt.Errorf("process %d did not exit after SIGKILL", s.child.PID)
	}
}

// kill kills the session's remaining processes.
func (s *session) kill() error {
	if s.dir != "" {
		full, err := cgroup.Populated(s.dir)
		if err != nil || !full {
			return err
		}
		return cgroup.Kill(s.dir)
	}
	procs, err := s.procs()
	for _, p := range procs {
		err = errors.Join(err, proc.Signal(p, unix.SIGKILL))
	}
	return err
}

// procs returns the session's live processes: those in its cgroup or, without one, in the command's Unix session.
func (s *session) procs() ([]proc.Stat, error) {
	if s.dir != "" {
		return cgroup.Procs(s.dir)
	}
	leader, err := proc.Read(s.stat.PID)
	if err == nil && leader.Ticks != s.stat.Ticks {
		return nil, nil // the pid was reused, so the whole session had gone
	}
	procs, gerr := proc.Group(s.stat.PID)
	if err == nil && !leader.Dead() {
		procs = append([]proc.Stat{leader}, procs...) // first: a shell whose child dies would begin the next command
	}
	return procs, gerr
}

// close unregisters the session and releases its descriptor and cgroup.
func (s *session) close() {
	s.keeper.sessions.remove(s)
	unix.Close(s.child.PIDFD)
	if s.tool != nil {
		s.releaseTool()
		return
	}
	if s.dir == "" {
		return
	}
	m := s.keeper.member(s.key.member)
	m.mu.Lock() // keeps a concurrent start from losing the cgroup it has just created
	defer m.mu.Unlock()
	s.keeper.tidyAuxLocked(m, s.key, s.dir)
}
