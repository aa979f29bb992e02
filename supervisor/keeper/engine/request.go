package engine

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/launch"
	"supd/supervisor/keeper/memberlog"
	"supd/supervisor/keeper/proc"
)

// mayStart rejects abandoned epochs.
func (m *member) mayStart(epoch uint64) error {
	if m.givenUpErr != nil {
		return fmt.Errorf("%w: cannot start %s because its record of abandoned epochs is unreadable: %v",
			keeper.ErrStaleEpoch, m.name, m.givenUpErr)
	}
	if epoch <= m.givenUp {
		return fmt.Errorf("%w: cannot start epoch %d of %s, because this host has abandoned all epochs up to %d",
			keeper.ErrStaleEpoch, epoch, m.name, m.givenUp)
	}
	return nil
}

func checkStart(s *keeper.Start) error {
	if err := (key{s.Member, s.Process}).check(); err != nil {
		return err
	}
	if s.Epoch == 0 {
		return keeper.Invalid("the epoch must be greater than 0")
	}

	if err := checkExec(&s.Exec); err != nil {
		return err
	}
	if err := checkLimits(s.Limits); err != nil {
		return err
	}

	if s.Unit != nil && slices.ContainsFunc(s.Unit.Scratch, func(dir string) bool { return !filepath.IsAbs(dir) }) {
		return keeper.Invalid("the paths of scratch directories must be absolute")
	}

	watchdogUsable := s.Notify && s.Watchdog >= time.Millisecond
	if s.Watchdog != 0 && !watchdogUsable {
		return keeper.Invalid("a watchdog requires the notify option and a period of at least 1ms")
	}
	if s.Output != "" && s.Output != keeper.OutputFile && s.Output != keeper.OutputPipe {
		return keeper.Invalid("unknown output %q: expected %s or %s", s.Output, keeper.OutputFile, keeper.OutputPipe)
	}
	return checkSettings(&s.Settings)
}

func checkExec(e *keeper.Exec) error {
	if err := errors.Join(launch.Check(e), e.Address.Check()); err != nil {
		return keeper.Invalid("%v", err)
	}
	return nil
}

func checkLimits(l *keeper.Limits) error {
	if err := l.Check(); err != nil {
		return keeper.Invalid("%v", err)
	}
	return nil
}

func checkSettings(s *keeper.Settings) error {
	if s.StopTimeout < 0 || s.BackoffFirst < 0 || s.BackoffMax < 0 {
		return keeper.Invalid("the stop timeout and backoff durations must not be negative")
	}
	if s.Place < 0 {
		return keeper.Invalid("start order position %d must not be negative", s.Place)
	}
	if s.LogMax != 0 && s.LogMax < memberlog.MinMax {
		return keeper.Invalid("the log size limit of %d bytes is below the minimum of %d", s.LogMax, memberlog.MinMax)
	}
	if err := checkPreStop(s.PreStop); err != nil {
		return err
	}
	if _, err := proc.ParseSignal(s.StopSignal); err != nil {
		return keeper.Invalid("%v", err)
	}
	return nil
}

// startProcess is Client.Start.
func (k *Keeper) startProcess(s keeper.Start) error {
	if err := checkStart(&s); err != nil {
		return err
	}

	m := k.member(s.Member)
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.mayStart(s.Epoch); err != nil {
		return err
	}

	done, err := m.admit(&s)
	if err != nil {
		return err
	}
	p := m.procs[s.Process]
	if done {
		if p.status.Held {
			p.resume()
		}
		return nil
	}

	if s.Epoch > 0 { // the new epoch may have another role
		if err := k.forwarder.Retire(s.Member, s.Epoch-1); err != nil {
			return err
		}
	}

	m.followIPCLocked(&s.Exec)
	if p == nil {
		p = k.newProcess(m, s.Process)
	}
	return p.begin(s)
}

// admit checks a Start against the member's processes. done means that it was already carried out.
func (m *member) admit(s *keeper.Start) (done bool, err error) {
	for _, p := range m.procs {
		if p.recordErr != nil {
			continue
		}
		if p.start.Epoch > s.Epoch {
			return false, fmt.Errorf("%w: cannot start epoch %d, because %s was already started on this host in epoch %d",
				keeper.ErrStaleEpoch, s.Epoch, p.key.label(), p.start.Epoch)
		}
		if p.start.Epoch < s.Epoch && !p.status.Gone() {
			return false, fmt.Errorf("%w: %s is %s in epoch %d", keeper.ErrBusy, p.key.label(), p.status.State, p.start.Epoch)
		}
	}

	p := m.procs[s.Process]
	if p == nil || p.recordErr != nil {
		return false, nil
	}
	if p.start.Epoch < s.Epoch || p.status.State == keeper.Stopped {
		return false, nil
	}
	if p.status.State == keeper.Stopping && !p.restartAfterStop {
		return false, fmt.Errorf("%w: %s is being stopped", keeper.ErrBusy, p.key.label())
	}
	return true, nil
}

// begin starts a process that is new or gone.
func (p *process) begin(s keeper.Start) error {
	was := p.start
	decided := s.Decided
	s.Decided = 0
	p.start = packStart(s)
	p.remakeCgroup = true // an old cgroup may have other limits

	lock, err := p.prepareStart()
	if err == nil {
		p.unfence() // its previous execution is over
		if s.Fence {
			err = p.keeper.lease.join(p, decided)
		}
		if err != nil {
			unix.Close(lock)
		}
	}
	if err != nil {
		p.start = was
		p.discardNew()
		return err
	}

	// Save the record before the fork, so that the next keeper knows of every process that may be running.
	delete(p.member.runs, p.lockPath()) // the lock is this process's now
	damaged := p.recordErr != nil
	p.want = wantRun
	p.recordErr = nil
	p.status.Fenced = false
	if err := p.saveRecordOf(s); err != nil {
		p.unfence()
		p.start = was
		p.want = wantStop
		p.discardNew()
		return errors.Join(err, unix.Close(lock))
	}

	p.cancelTimers()
	p.poll = 0
	p.streak = backoff{}
	p.layer = layerTrial{}
	p.last = proc.Stat{}
	p.lastOwn = false
	p.why = ""
	p.trouble = ""
	if damaged { // its stop may not be finished, but nothing of it is left
		p.foundIn(keeper.Stopped)
	}
	p.status = keeper.Status{Member: s.Member, Process: s.Process, Epoch: s.Epoch, State: p.status.State}
	p.become(keeper.Starting)
	p.publish()

	if ex := p.spawn(s.Exec, lock); ex != nil {
		p.saveWant(wantStop)
		p.why = ex.Error()
		p.finish(keeper.Stopped)
		if errors.Is(ex, keeper.ErrNoLease) {
			return ex.Err
		}
		return ex
	}
	p.keeper.log.Info("started", "member", s.Member, "process", s.Process, "epoch", s.Epoch, "pid", p.status.PID)
	return nil
}

// discardNew forgets a process whose very first Start was refused.
func (p *process) discardNew() {
	if p.start.Epoch == 0 && p.recordErr == nil {
		delete(p.member.procs, p.key.process)
	}
}

// lockProcess finds a process and takes its member's lock. On success the caller must unlock.
func (k *Keeper) lockProcess(member, process string) (*process, error) {
	if err := (key{member, process}).check(); err != nil {
		return nil, err
	}
	m := k.member(member)
	m.mu.Lock()
	if p := m.procs[process]; p != nil {
		return p, nil
	}
	m.mu.Unlock()
	return nil, fmt.Errorf("%w: the keeper has no record of process %s of %s", keeper.ErrNotFound, process, member)
}

// updateProcess is Client.Update.
func (k *Keeper) updateProcess(member, process string, s keeper.Settings) error {
	if err := checkSettings(&s); err != nil {
		return err
	}
	p, err := k.lockProcess(member, process)
	if err != nil {
		return err
	}
	defer p.member.mu.Unlock()
	if p.recordErr != nil {
		return fmt.Errorf("%w: cannot read the record of %s: %v", keeper.ErrInternal, p.key.label(), p.recordErr)
	}

	was := p.start.Settings
	if p.status.Notify.Stopping { // a shutdown that has already begun does not become a restart
		s.RestartingPID = was.RestartingPID
	}
	s.Fence = s.Fence || (was.Fence && !p.status.Gone()) // a live process cannot leave the tether
	if s.Fence && !was.Fence && !p.status.Gone() {
		if err := p.keeper.lease.join(p, 0); err != nil {
			return err
		}
		p.keeper.lease.setMain(p)
	}

	p.start.Settings = s
	if err := p.saveRecord(); err != nil {
		p.start.Settings = was
		if !was.Fence {
			p.unfence()
		}
		return err
	}

	if p.output != nil {
		p.output.setLimit(logMax(&s))
	}
	hurried := p.shortenStop(s.StopTimeout)
	p.saveExecRecord()
	changed := s.Fence != was.Fence || s.Place != was.Place || s.StopTimeout != was.StopTimeout
	hookChanged := (s.PreStop != nil) != p.status.PreStop
	if changed || hookChanged || hurried {
		p.publish()
	}
	return nil
}

// signalOne is Client.Signal.
func (k *Keeper) signalOne(member, process, name string) error {
	sig, err := proc.ParseSignal(name)
	if err != nil || name == "" {
		return keeper.Invalid("unknown signal %q", name)
	}
	p, err := k.lockProcess(member, process)
	if err != nil {
		return err
	}
	defer p.member.mu.Unlock()
	if p.main == nil {
		return fmt.Errorf("%w: %s is not running", keeper.ErrNotFound, p.key.label())
	}
	if err := p.keeper.signal(p.main, sig); err != nil {
		return fmt.Errorf("cannot signal process %d: %w", p.main.stat.PID, err)
	}
	return nil
}
