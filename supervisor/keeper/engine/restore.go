package engine

import (
	"context"
	"errors"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/launch"
	"supd/supervisor/keeper/proc"
)

// restore rebuilds the state that was handed over. The reaper starts after it, so no child's exit is missed.
func (k *Keeper) restore() {
	h := k.inherited
	if h == nil {
		return
	}

	k.aux, k.upgrades = h.Aux, h.Upgrades
	k.lease.inherit(h.Lease)

	for _, hm := range h.Members {
		m := k.member(hm.Name)
		m.mu.Lock()
		m.runs = hm.Runs
		for _, hp := range hm.Processes {
			p := k.newProcess(m, hp.Start.Process)
			p.inherit(h, hp)
			if o := hp.Output; o != nil {
				p.handedPipe = o.Pipe
				if p.handedPipe != 0 {
					h.take(p.handedPipe)
				}
				p.adoptOutput(&o.outputNote)
				p.output.inheritLost(o.Dropped, o.Dropping)
			}
			p.secrets = hp.Secrets
			p.adoptSecrets()
		}
		m.mu.Unlock()
	}

	for i := range h.Conns {
		if r := h.Conns[i].Run; r != nil {
			h.Conns[i].run = k.takeRun(h, r)
		}
	}
}

func (p *process) inherit(h *handover, hp handedProcess) {
	p.start = packStart(hp.Start)
	p.want = hp.Want
	p.status = hp.Status
	p.why = hp.Why
	p.trouble = hp.Trouble
	if hp.RecordErr != "" {
		p.recordErr = errors.New(hp.RecordErr)
	}
	p.streak = backoff{streak: hp.Streak, pause: hp.Pause}
	p.remakeCgroup = hp.RemakeCgroup
	p.unitAllowsRestart = hp.UnitAllowsRestart
	p.restartAfterStop = hp.RestartAfterStop
	p.killAt = timeIn(hp.KillIn)
	p.status.NextStart = timeIn(hp.StartIn)
	p.last = proc.Stat{PID: hp.PID, Ticks: hp.Ticks}
	p.lastOwn = hp.LastOwn
	p.adoptedCgroup = hp.AdoptedCgroup
	p.slept = sleptSinceBoot()
	p.killMax = timeIn(hp.KillMaxIn)
	p.grace.set(unix.Signal(hp.Grace))
	p.signalled = hp.Signalled

	if hp.Notify != nil {
		p.inheritNotify(h, hp.Notify)
	}

	defer p.keeper.lease.inheritProcess(p, hp.Fence)
	if hp.Pidfd == 0 {
		p.adoptNetwork(nil)
		return
	}

	p.main = &mainProc{stat: p.last}
	if hp.Own {
		unix.Close(h.take(hp.Pidfd))
		p.main.own = p.newChild()
		p.main.own.PID = hp.PID
		p.keeper.launch.Reaper.Register(p.main.own)
	} else {
		p.main.pidfd = h.take(hp.Pidfd)
	}
	p.adoptNetwork(p.main)
}

// inheritNotify takes over the sd_notify socket. Messages sent during the upgrade wait in it.
func (p *process) inheritNotify(h *handover, he *handedNotify) {
	e := &notifySocket{
		fd: h.take(he.FD), name: he.Name, warned: he.Warned, extend: he.Extend,
		pinged: time.Now().Add(-he.PingedAgo), cancel: func() {},
	}
	p.notify = e
	if err := p.listen(e); err != nil {
		e.cancel = func() {}
		p.trouble = "can no longer receive sd_notify messages: " + err.Error()
		return
	}
	if he.Watching {
		e.watchdog = p.after(e, 0, p.countPings)
	}
	if p.status.Notify.Extending {
		p.extendStart(e, e.extend)
	}
}

func (k *Keeper) takeRun(h *handover, r *handedRun) *activeRun {
	b := k.newRun(key{r.Member, r.Process}, r.Most)
	b.holdPID1() // in case it is isolated
	b.log = r.Log
	b.grace = r.Grace
	b.dir = r.Dir
	b.lock = r.Lock
	b.number = r.Number
	b.limit = &runLimit{until: time.Now().Add(r.Left), renewal: r.Renewal}
	b.have = capture{data: r.Got, truncated: r.Truncated}
	b.fence = k.lease.inheritRun(r.Fence, k.runTarget(b.key, b.dir, r.Lock, r.Lock != ""))
	b.output = os.NewFile(uintptr(h.take(r.Output)), "output")

	if k.cgroups == nil {
		b.child.BeforeReap = killGroup
	}
	b.child.PID, b.child.PIDFD = r.PID, h.take(r.Pidfd)
	if r.Ended != nil {
		b.exited <- *r.Ended
	} else {
		k.launch.Reaper.Register(b.child)
		if k.cgroups == nil || r.Lock != "" {
			k.lease.setRunPID(b.fence, r.PID)
		}
	}
	return b
}

// resume rearms the processes after an upgrade, except those whose state an event has changed since restore.
func (k *Keeper) resume() {
	n := 0
	for _, hm := range k.inherited.Members {
		m := k.member(hm.Name)
		m.mu.Lock()
		for _, p := range m.procs {
			n++
			switch {
			case p.seq == 0:
				p.rearm()
			case p.main != nil && p.main.own == nil: // the lease has begun its stop
				p.watchAdopted()
			}
		}
		m.mu.Unlock()
	}

	u := k.inherited.Upgrades
	if u.Refused != "" {
		k.log.Error("upgrade failed, continuing with the previous version", "err", u.Refused)
		return
	}
	k.log.Info("upgraded", "from", u.From, "version", k.opts.Version, "binary", k.opts.Binary, "processes", n, "calls", len(k.inherited.Conns))
}

// rearm sets up the timers and watches that the previous keeper had for the process.
func (p *process) rearm() {
	p.publish()
	switch {
	case p.main == nil && p.status.Gone(): // with a damaged record it is Failed and may still run
		return
	case p.main == nil:
		p.clearLeftovers()
		return
	case p.main.own == nil:
		p.watchAdopted()
	}
	p.watchMounts()
	if p.status.State == keeper.Stopping {
		p.later(time.Until(p.killAt), p.killDue)
	}
}

// takeConn takes over a client's connection. It returns nil if that fails.
func (k *Keeper) takeConn(h handedConn) *conn {
	var c *conn
	err := k.inherited.takeFile(h.FD, func(f *os.File) error {
		opened, err := net.FileConn(f)
		if err != nil {
			return err
		}
		u, _ := opened.(*net.UnixConn)
		if u == nil {
			return errors.Join(errors.New("the inherited connection is not a Unix socket"), opened.Close())
		}
		c = k.newConn(u, h.Unread)
		for _, fd := range h.Files {
			c.in.files = append(c.in.files, k.inherited.take(fd))
		}
		return nil
	})
	if err != nil {
		k.log.Error("lost a client connection during the upgrade", "err", err)
	}
	return c
}

// resumeCall finishes the call that a handed-over connection waits for.
func (k *Keeper) resumeCall(ctx context.Context, c *conn, h *handedConn) error {
	var resp keeper.Response
	switch {
	case h == nil:
		return nil
	case h.Upgrade && k.upgrades.Refused != "":
		resp.Error = keeper.ToWire(&launch.RemoteError{Text: k.upgrades.Refused, Cause: keeper.ErrNotUpgraded})
	case h.Upgrade:
		i := k.info()
		resp.Info = &i
	case h.run != nil:
		for !k.quiescer.begin(c.worker, "run "+h.run.key.String()) {
			if !k.park(c, handedConn{Unread: c.unread(nil), run: h.run}) {
				break // the keeper is exiting, and finishRun kills the command
			}
		}
		h.run.read()
		res, err := k.finishRun(ctx, h.run, c)
		resp.Result, resp.Error = res, keeper.ToWire(err)
	}

	if k.inherited.Protocol > keeper.Protocol {
		// After a downgrade the client may send fields that this keeper would silently ignore. Make it reconnect, so
		// that it learns the protocol.
		defer func() { _ = c.CloseRead() }() // fails only if already closed
	}
	if h.Upgrade || h.run != nil {
		return k.respond(c, &resp)
	}
	return nil
}
