package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/cgroup"
	"supd/supervisor/keeper/guard"
	"supd/supervisor/keeper/launch"
	"supd/supervisor/keeper/proc"
)

// drainOutput is how long a Run's output is still read after its processes were killed.
const drainOutput = 200 * time.Millisecond

// serveRun runs a command to completion and then kills its leftovers. On timeout, or when the client disconnects, it
// kills the command too. If c is nil, the Run is canceled with ctx and is never handed over.
func (k *Keeper) serveRun(ctx context.Context, run keeper.Run, c *conn) (*keeper.RunResult, error) {
	key := key{run.Member, cmp.Or(run.Cgroup, run.Process)}
	if err := key.check(); err != nil {
		return nil, err
	}
	if run.Cgroup != "" && (run.Epoch != 0 || run.Cgroup == run.Process) {
		return nil, keeper.Invalid("cgroup %s cannot be used for an init step or shared with a process", run.Cgroup)
	}
	if err := checkExec(&run.Exec); err != nil {
		return nil, err
	}
	if run.Timeout < 0 || run.MaxOutput < 0 || run.Grace < 0 {
		return nil, keeper.Invalid("the timeout, grace period and output limit must not be negative")
	}
	if run.Log != "" && !filepath.IsAbs(run.Log) {
		return nil, keeper.Invalid("log path %q must be absolute", run.Log)
	}

	k.followProcess(&run)
	run.Timeout = cmp.Or(run.Timeout, keeper.DefaultRunTimeout)
	run.MaxOutput = cmp.Or(run.MaxOutput, keeper.DefaultMaxOutput)
	limit := newRunLimit(&run)

	// Join the lease first, because no address is announced without it.
	var fence *runFence
	if run.Fence {
		var err error
		t := k.runTarget(key, "", k.runLock(&run), run.Epoch != 0)
		if run.Epoch != 0 {
			t.Link = k.linkOf(run.Member, run.Address)
			if k.cgroups == nil {
				t.Mark = guard.MarkOf(run.Env)
			}
		}
		if fence, err = k.lease.joinRun(&run, t); err != nil {
			return nil, err
		}
	}

	ns, done, err := k.connectRun(&run, fence)
	if err != nil {
		k.lease.leaveRun(fence)
		return nil, err
	}
	defer done()
	r, err := k.startRun(key, &run, limit, fence, ns)
	if err != nil {
		k.lease.leaveRun(fence)
		return nil, err
	}
	return k.finishRun(ctx, r, c)
}

// runOwn runs a command that no client waits for. It returns an error unless the command succeeds.
func (k *Keeper) runOwn(ctx context.Context, run keeper.Run) error {
	switch res, err := k.serveRun(ctx, run, nil); {
	case err != nil:
		return err
	case res.TimedOut:
		return fmt.Errorf("timed out after %s", run.Timeout)
	case res.Signal != "":
		return fmt.Errorf("killed by %s", res.Signal)
	case res.Code != 0:
		return fmt.Errorf("exited with status %d", res.Code)
	}
	return nil
}

// followProcess adapts a Run to what its member runs. A probe or hook beside a live process gets that process's secrets,
// and is not refused because a volume was unmounted since the process started.
func (k *Keeper) followProcess(run *keeper.Run) {
	m := k.member(run.Member)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.followIPCLocked(&run.Exec)
	p := m.procs[run.Process]
	processIsLive := p != nil && p.main != nil && p.recordErr == nil
	if run.Epoch == 0 && processIsLive {
		p.secrets.giveTo(&run.Exec)
		run.Volumes = nil
	}
}

// finishRun waits for a Run. After an upgrade the next keeper calls it again.
func (k *Keeper) finishRun(ctx context.Context, r *activeRun, c *conn) (*keeper.RunResult, error) {
	defer r.close()
	keeperCtx := ctx
	ctx, cancel := r.limit.context(ctx)
	defer cancel()
	ctx, lapse := context.WithCancelCause(ctx)
	defer lapse(nil)

	k.lease.bindRun(r.fence, func(why error) {
		// Kill here, because the goroutine that waits may be parked. It repeats the kill later and reports errors.
		_ = r.kill()
		if r.dir == "" && r.lock != "" {
			k.quiescer.taskNow(r.killHolders)
		}
		lapse(why)
	})
	defer k.lease.leaveRun(r.fence)

	for {
		quiesced := k.quiescer.untilQuiesce().Done()
		if keeperCtx.Err() != nil || c == nil { // not handed over: the keeper is exiting, or started the Run itself
			quiesced = nil
		}
		here, leave := ctx, func() {}
		if c != nil {
			here, leave = c.watchHangup(ctx)
		}
		res, err := r.wait(here, quiesced, keeperCtx.Done())
		leave()
		switch {
		case err == nil:
			return &res, nil
		case !errors.Is(err, errQuiesced):
			return nil, err
		}

		// An upgrade is in progress. If it succeeds, the next keeper continues this Run and park does not return.
		r.stopReading()
		k.park(c, handedConn{Unread: c.unread(nil), run: r})
		r.read()
	}
}

var errTimedOut = errors.New("timed out")

// activeRun is a Run in progress.
type activeRun struct {
	keeper    *Keeper
	key       key
	dir       string // its cgroup, "" without
	lock      string // the lock that its processes hold; "" = none
	number    uint64 // its entry in member.runs, if it has a lock
	isolated  bool   // it counts in member.isolatedRuns
	limit     *runLimit
	fence     *runFence // nil: not fenced
	child     *launch.Child
	exited    chan unix.WaitStatus
	output    *os.File
	log       string        // where the output goes as well, "" = nowhere
	grace     time.Duration // from SIGTERM to SIGKILL
	maxOutput int           // bytes of output kept
	have      capture       // the output so far, while reading is paused
	got       chan capture  // the output, when its end was reached
}

type capture struct {
	data      []byte
	truncated bool
	logged    bool
}

func (k *Keeper) startRun(key key, run *keeper.Run, limit *runLimit, fence *runFence, ns *os.File) (*activeRun, error) {
	r := k.newRun(key, run.MaxOutput)
	r.fence = fence
	r.log = run.Log
	r.grace = run.Grace
	r.limit = limit
	lock := -1
	if run.Epoch != 0 {
		var err error
		if lock, r.number, err = k.startLock(run); err != nil {
			return nil, err
		}
		defer unix.Close(lock)
		r.lock = k.runLock(run)
	}

	var p [2]int
	if err := unix.Pipe2(p[:], unix.O_CLOEXEC|unix.O_NONBLOCK); err != nil {
		return nil, &keeper.ErrExec{Step: "fork", Err: os.NewSyscallError("pipe2", err)}
	}
	r.output = os.NewFile(uintptr(p[0]), "output")
	// The writing end blocks, as programs expect, and may be opened again.
	if err := errors.Join(unix.SetNonblock(p[1], false), giveTo(p[1], &run.Exec)); err != nil {
		return nil, errors.Join(&keeper.ErrExec{Step: "fork", Err: err}, unix.Close(p[1]), r.output.Close())
	}

	ex := r.launch(run, p[1], lock, ns)
	unix.Close(p[1])
	if ex != nil {
		r.output.Close()
		r.tidy()
		if errors.Is(ex, keeper.ErrNoLease) {
			return nil, ex.Err
		}
		return nil, ex
	}

	if k.cgroups == nil || run.Epoch != 0 {
		k.lease.setRunPID(fence, r.child.PID)
	}
	if run.Fence && run.Epoch != 0 {
		k.searchEscapesSoon()
	}
	r.read()
	return r, nil
}

func (k *Keeper) newRun(key key, limit int) *activeRun {
	r := &activeRun{keeper: k, key: key, exited: make(chan unix.WaitStatus, launchTries), got: make(chan capture, 1), maxOutput: limit}
	r.child = &launch.Child{Exited: func(ws unix.WaitStatus) { r.exited <- ws }}
	return r
}

// read starts or resumes reading the output.
func (r *activeRun) read() {
	have := r.have
	// ends at EOF or a read deadline
	go func() { r.got <- readBounded(io.TeeReader(r.output, r.limit), r.maxOutput, have, openStepLog(r.log)) }()
}

// stopReading pauses reading until the next call of read.
func (r *activeRun) stopReading() {
	_ = r.output.SetReadDeadline(time.Unix(1, 0)) // cannot fail on a pipe
	r.have = <-r.got
	_ = r.output.SetReadDeadline(time.Time{})
}

// launch starts the command and remembers its cgroup.
func (r *activeRun) launch(run *keeper.Run, out, lock int, ns *os.File) *keeper.ErrExec {
	if err := r.keeper.limitRun(r.key, run); err != nil {
		return &keeper.ErrExec{Step: "limits", Err: err}
	}
	n := launch.Program{Exec: &run.Exec, Out: out, Lock: lock, Network: ns, MayFork: func() error { return r.keeper.lease.mayRun(r.fence) }}
	release, ex := r.isolate(&n)
	if ex != nil {
		return ex
	}
	defer release()
	ex = r.keeper.launchAux(&n, r.key, r.child)
	r.dir = n.Cgroup
	return ex
}

// launchTries bounds the attempts of launchAux. An aux cgroup vanishes if its process stops at that moment.
const launchTries = 3

// launchAux starts a command in a new aux cgroup. Without cgroups, its group is killed when the command exits.
func (k *Keeper) launchAux(n *launch.Program, key key, c *launch.Child) *keeper.ErrExec {
	if k.cgroups == nil {
		c.BeforeReap = killGroup
		ex := k.launch.Start(*n, c)
		closeFailed(ex, c)
		return ex
	}

	n.Cgroup = k.cgroups.aux(key, k.nextRun())
	for try := 0; ; try++ {
		if err := cgroup.Make(n.Cgroup); err != nil {
			return &keeper.ErrExec{Step: "cgroup", Err: err}
		}
		if err := cgroup.MustNotBeFrozen(n.Cgroup); err != nil {
			return &keeper.ErrExec{Step: "cgroup", Err: err}
		}
		ex := k.launch.Start(*n, c)
		closeFailed(ex, c)
		cgroupVanished := ex != nil && ex.Step == "cgroup" && errors.Is(ex, os.ErrNotExist)
		if !cgroupVanished || try == launchTries-1 {
			return ex
		}
	}
}

// closeFailed releases a child that was forked as a stage and then failed.
func closeFailed(ex *keeper.ErrExec, c *launch.Child) {
	if ex != nil {
		closePidfd(c)
	}
}

func closePidfd(c *launch.Child) {
	if c.PIDFD > 0 {
		unix.Close(c.PIDFD)
		c.PIDFD = -1
	}
}

func (k *Keeper) nextRun() uint64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.aux++
	return k.aux
}

// readBounded reads r to its end, so that the writer never blocks. It keeps the first limit bytes, or the last if there
// is a log.
func readBounded(r io.Reader, limit int, c capture, log *stepLog) capture {
	buf := make([]byte, 4<<10)
	for {
		n, err := r.Read(buf)
		log.write(buf[:n])
		if log.path == "" {
			keep := min(n, limit-len(c.data))
			c.data = append(c.data, buf[:keep]...)
			c.truncated = c.truncated || keep < n
		} else {
			c.data = append(c.data, buf[:n]...)
			if len(c.data) > 2*limit {
				c.cut(limit)
			}
		}

		if err != nil { // the end, or the deadline that wait has set
			if log.path != "" {
				c.cut(limit)
			}
			c.logged = log.close(errors.Is(err, io.EOF))
			return c
		}
	}
}

// cut keeps the last bytes.
func (c *capture) cut(limit int) {
	if over := len(c.data) - limit; over > 0 {
		c.data, c.truncated = append(c.data[:0], c.data[over:]...), true
	}
}

// wait returns when the command and its leftovers have exited. If quiesced is closed first, it returns errQuiesced and
// may be called again, including by the next keeper. When ctx is canceled, the command gets its grace period, unless
// keeperEnds is closed too.
func (r *activeRun) wait(ctx context.Context, quiesced, keeperEnds <-chan struct{}) (keeper.RunResult, error) {
	var res keeper.RunResult
	var ws unix.WaitStatus
	select {
	case ws = <-r.exited:
	case <-quiesced:
		return res, errQuiesced
	case <-ctx.Done():
		res.TimedOut = errors.Is(context.Cause(ctx), errTimedOut)
		if r.grace > 0 {
			_ = r.keeper.launch.Reaper.SignalGroup(r.child, unix.SIGTERM) // on failure the kill follows anyway
			select {
			case ws = <-r.exited:
				r.exited <- ws
			case <-quiesced:
				return res, errQuiesced
			case <-keeperEnds:
			case <-time.After(r.grace):
			}
		}
		if err := r.kill(); err != nil {
			return res, err
		}
		select { // it can only be late if it hangs in the kernel
		case ws = <-r.exited:
		case <-quiesced:
			return res, errQuiesced
		case <-time.After(cgroup.KillWait):
			return res, errors.Join(errors.New("the command did not exit after SIGKILL"), r.output.SetReadDeadline(time.Now()))
		}
	}

	if r.dir != "" { // kill its leftovers
		if full, err := cgroup.Populated(r.dir); err != nil || full {
			if err := errors.Join(err, cgroup.Kill(r.dir), cgroup.WaitEmpty(r.dir)); err != nil {
				return res, err
			}
		}
	}
	if r.lock != "" { // and lock holders that have left the cgroup or group
		if err := r.endLeft(); err != nil {
			return res, err
		}
	}

	// All writers are dead, unless one has left the group on a host without cgroups.
	if err := r.output.SetReadDeadline(time.Now().Add(drainOutput)); err != nil {
		return res, err
	}
	out := <-r.got
	r.got <- out
	e := keeper.ExitOf(ws)
	res.Code = e.Code
	res.Signal = e.Signal
	res.Output = out.data
	res.Truncated = out.truncated
	res.Logged = out.logged

	if !res.TimedOut && ctx.Err() != nil {
		return res, context.Cause(ctx)
	}
	if ws.Signaled() { // perhaps killed by the lease, whose cancel comes a little later
		return res, r.keeper.lease.mayRun(r.fence)
	}
	return res, nil
}

func (r *activeRun) kill() error {
	if r.dir != "" {
		return cgroup.Kill(r.dir)
	}
	return r.keeper.launch.Reaper.KillGroup(r.child)
}

// killHolders kills the holders of the Run's lock. Without cgroups this finds processes that have left the group.
func (r *activeRun) killHolders() {
	holders, err := proc.LockHolders(r.lock)
	for _, s := range holders {
		err = errors.Join(err, proc.Signal(s, unix.SIGKILL))
	}
	if err != nil {
		r.keeper.log.Error("failed to kill some processes of a fenced init step", "member", r.key.member, "process", r.key.process, "err", err)
	}
}

// close releases the Run's goroutine, descriptors and cgroup.
func (r *activeRun) close() {
	r.output.SetReadDeadline(time.Unix(1, 0))
	<-r.got
	r.output.Close()
	unix.Close(r.child.PIDFD)
	r.tidy()
}

// tidy removes the Run's cgroup, and its parents and the member's pid 1 if they are unused.
func (r *activeRun) tidy() {
	r.releasePID1()
	if r.dir == "" {
		return
	}
	m := r.keeper.member(r.key.member)
	m.mu.Lock() // keeps a concurrent start from losing the cgroup it has just created
	defer m.mu.Unlock()
	r.keeper.tidyAuxLocked(m, r.key, r.dir)
}

// tidyAuxLocked removes an aux cgroup of m, and its parents if they are unused. While the process runs, they stay for its
// next probe. The member's lock is held.
func (k *Keeper) tidyAuxLocked(m *member, key key, dir string) {
	dirs := []string{dir, filepath.Dir(dir), k.cgroups.process(key), k.cgroups.member(key.member)}
	if p := m.procs[key.process]; p != nil && p.main != nil && p.adoptedCgroup == "" {
		dirs = dirs[:1]
	}
	for _, d := range dirs {
		if os.Remove(d) != nil { // in use
			return
		}
	}
}
