package engine

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/cgroup"
	"supd/supervisor/keeper/launch"
	"supd/supervisor/keeper/network"
	"supd/supervisor/keeper/proc"
)

// maxToolLocks keeps a tool's descriptors below the usual limit of 1024 open files.
const maxToolLocks = 128

// tool is the additional state of a session that runs a keeper.Tool.
type tool struct {
	background bool
	mark       string    // see proc.ToolFD
	held       []int     // the mark and the locks; the keeper's copies cover a program that closes its own
	pid1       proc.Stat // of its own namespaces; PID 0 = none
}

// toolMarks returns the prefix that the marks of all tools of this directory's keepers share.
func (f files) toolMarks() string {
	return fmt.Sprintf("supd-tool-%.8x-", sha256.Sum256([]byte(f.dir)))
}

// toolLabels is the directory in the labels of the tools' pid 1s. It does not exist on disk.
func (f files) toolLabels() string { return filepath.Join(f.dir, "tools") }

// tools is the parent of the tools' cgroups. No member's file name begins with a dot.
func (c *cgroups) tools() string { return filepath.Join(c.Root, ".tools") }

// serveTool is Client.RunTool. It confirms that the command has started, and returns its result. It closes files.
func (k *Keeper) serveTool(ctx context.Context, q *keeper.WireTool, files []int, c *conn) (*keeper.SessionResult, error) {
	t := q.Tool
	t.Argv = commandLine(q.Args, t.Self)
	period := k.quiescer.untilQuiesce()
	s, err := k.startTool(&t, files)
	closeFDs(files)
	if err != nil {
		return nil, err
	}
	level := slog.LevelInfo
	if t.Background {
		level = slog.LevelDebug
		defer context.AfterFunc(period, func() { s.end("the keeper is being upgraded or stopped") })()
	}
	k.log.Log(ctx, level, "tool started", "member", t.Member, "tool", t.Name, "pid", s.child.PID)
	res, err := s.attend(ctx, c)
	k.log.Log(ctx, level, "tool finished", "member", t.Member, "tool", t.Name, "pid", s.child.PID, "code", res.Code, "signal", res.Signal)
	return &res, err
}

func checkTool(t *keeper.Tool) error {
	if err := cmp.Or(key{t.Member, t.Name}.check(), checkExec(&t.Exec), checkLimits(t.Limits)); err != nil {
		return err
	}
	if !t.Address.IsZero() {
		return keeper.Invalid("a tool cannot use the member's address")
	}
	if len(t.Locks) > maxToolLocks {
		return keeper.Invalid("a tool can hold at most %d locks, got %d", maxToolLocks, len(t.Locks))
	}
	return checkLockPaths(t.Locks)
}

// startTool acquires the locks and forks the command.
func (k *Keeper) startTool(t *keeper.Tool, files []int) (*session, error) {
	if err := checkTool(t); err != nil {
		return nil, err
	}
	n, err := sessionProgram(&t.Exec, t.Self, files)
	if err != nil {
		return nil, err
	}

	if k.sessions.upgrading.Load() {
		return nil, fmt.Errorf("%w: %v. Retry in a few seconds", keeper.ErrBusy, errQuiesced)
	}
	if t.PrivateNetwork {
		if n.Network, err = network.NewNamespace(); err == nil {
			defer n.Network.Close()
			err = network.Inside(n.Network, network.LoopbackUp)
		}
		if err != nil {
			return nil, &keeper.ErrExec{Step: "namespace", Err: err}
		}
	}

	s := k.newSession(key{t.Member, t.Name})
	id := rand.Text()[:8]
	s.tool = &tool{background: t.Background, mark: k.files.toolMarks() + id}
	if err = s.acquire(t.Locks); err == nil {
		err = s.launchTool(n, t.Limits, s.key.file()+"."+id)
	}
	if err != nil {
		s.releaseTool()
		return nil, err
	}
	s.register()
	return s, nil
}

// acquire opens the tool's mark and takes its locks. The lock of a process that is not gone is refused even if it is
// free, because the program may have closed it or may be about to restart.
func (s *session) acquire(locks []string) error {
	fd, err := unix.MemfdCreate(s.tool.mark, unix.MFD_CLOEXEC)
	if err == nil && fd == proc.ToolFD { // any child would appear to have the mark between its fork and its exec
		fd, err = unix.MemfdCreate(s.tool.mark, unix.MFD_CLOEXEC)
		unix.Close(proc.ToolFD)
	}
	if err != nil {
		return os.NewSyscallError("memfd_create", err)
	}
	s.tool.held = []int{fd}
	if len(locks) == 0 {
		return nil
	}

	m := s.keeper.member(s.key.member)
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range m.procs {
		if (p.main != nil || !p.status.Gone()) && slices.Contains(locks, p.lockPath()) {
			return fmt.Errorf("%w: %s belongs to %s, which is in state %s", keeper.ErrLocked, p.lockPath(), p.key.label(), p.status.State)
		}
	}
	for _, path := range slices.Compact(slices.Sorted(slices.Values(locks))) {
		if fd, err = s.keeper.takeLock(path); err != nil {
			return err
		}
		s.tool.held = append(s.tool.held, fd)
	}
	return nil
}

// launchTool forks the command in a cgroup and namespaces that are created for it under this name.
func (s *session) launchTool(n launch.Program, limits *keeper.Limits, name string) error {
	k := s.keeper
	if err := s.makeToolCgroup(limits, name); err != nil {
		return err
	}
	n.Cgroup, n.Held = s.dir, s.tool.held
	if sharing := k.launch.SharingOf(n.Exec); sharing != "" {
		var ex *keeper.ErrExec
		if s.tool.pid1, ex = k.launch.StartPID1(filepath.Join(k.files.toolLabels(), string(sharing), name), s.dir); ex != nil {
			return ex
		}
		done, err := n.JoinPID1(s.tool.pid1, sharing)
		if err != nil {
			return &keeper.ErrExec{Step: "namespace", Err: err}
		}
		defer done()
	}

	if s.dir == "" {
		s.child.BeforeReap = killGroup
	}
	if ex := k.launch.Start(n, s.child); ex != nil {
		closePidfd(s.child)
		return ex
	}
	return nil
}

func (s *session) makeToolCgroup(limits *keeper.Limits, name string) (err error) {
	if cg := s.keeper.cgroups; cg == nil {
		err = s.keeper.refuseLimits(limits)
	} else {
		s.dir = filepath.Join(cg.tools(), name)
		if err := errors.Join(cgroup.Make(s.dir), cgroup.MustNotBeFrozen(s.dir)); err != nil {
			return &keeper.ErrExec{Step: "cgroup", Err: err}
		}
		err = cg.Limit(s.dir, limits)
	}
	if err != nil {
		return &keeper.ErrExec{Step: "limits", Err: err}
	}
	return nil
}

// releaseTool kills what is left of a tool, removes its cgroup and closes the keeper's copies of its locks.
func (s *session) releaseTool() {
	err := killMarked(s.tool.mark)
	if s.tool.pid1.PID != 0 {
		err = errors.Join(err, killPID1(s.tool.pid1))
	}
	if s.dir != "" {
		err = errors.Join(err, destroyCgroup(s.dir))
		_ = os.Remove(s.keeper.cgroups.tools()) // stays while it holds others
	}
	if err != nil {
		s.keeper.log.Error("failed to stop the processes of a copy or backup command", "member", s.key.member, "tool", s.key.process, "err", err)
	}
	closeFDs(s.tool.held)
}

// killMarked kills the processes whose mark begins with prefix, and the Unix sessions that they lead. This finds the
// processes that no cgroup contains.
func killMarked(prefix string) error {
	for until := time.Now().Add(cgroup.KillWait); ; time.Sleep(leftoverPollFirst) {
		procs, err := proc.ToolProcesses(prefix)
		if err != nil || len(procs) == 0 {
			return err
		}
		if time.Now().After(until) {
			return fmt.Errorf("%s did not exit after SIGKILL", proc.List(procs))
		}

		for _, p := range procs {
			doomed := []proc.Stat{p}
			if p.Session == p.PID {
				rest, gerr := proc.Group(p.PID)
				doomed = append(doomed, rest...)
				err = errors.Join(err, gerr)
			}
			for _, d := range doomed {
				err = errors.Join(err, proc.Signal(d, unix.SIGKILL))
			}
		}
		if err != nil {
			return err
		}
	}
}

// endTools kills the tools of an earlier keeper, whose clients have gone.
func (k *Keeper) endTools() error {
	err := killMarked(k.files.toolMarks())
	if k.cgroups != nil { // it contains their pid 1s too
		return errors.Join(err, destroyCgroup(k.cgroups.tools()))
	}
	if k.launch.NoNamespaces {
		return err
	}
	found, ferr := launch.FindPID1s()
	for label, s := range found {
		if strings.HasPrefix(label, k.files.toolLabels()+"/") {
			err = errors.Join(err, killPID1(s))
		}
	}
	return errors.Join(err, ferr)
}
