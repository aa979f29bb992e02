package engine

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/sys/stoptime"
)

// checkPreStop refuses a hook that cannot be run.
func checkPreStop(h *keeper.PreStop) error {
	if h == nil {
		return nil
	}
	if h.Timeout < 0 {
		return keeper.Invalid("the timeout of a preStop hook must not be negative")
	}
	if h.Get != nil {
		if len(h.Argv) > 0 {
			return keeper.Invalid("a preStop hook cannot have both a command and an HTTP request")
		}
		return nil
	}
	return checkExec(&keeper.Exec{Argv: h.Argv, Env: h.Env})
}

// beginStopWithHook stops a running process within timeout, running its preStop hook first. The process is Stopping
// from here on: it is killed in time whatever the hook does, and not restarted if the hook ends it.
func (p *process) beginStopWithHook(timeout time.Duration) {
	h := p.start.PreStop
	grace := min(keeper.LeastGrace, timeout)

	p.cancelTimers()
	p.poll = 0
	p.become(keeper.Stopping)
	p.status.NextStart = time.Time{}
	p.why = "running the preStop hook"
	p.trouble = ""
	timeline := stoptime.Of(time.Now(), timeout, 0)
	signalBy := timeline.KillAt
	p.killAt, p.killMax = signalBy.Add(grace), timeline.KillMax
	p.grace.set(p.stopSignal())

	x := keeper.WithMainPID(p.start.unpack().Exec, p.status.PID)
	x.Argv = h.Argv
	x.Env = keeper.MergeEnv(x.Env, h.Env)
	run := keeper.Run{Member: p.key.member, Process: p.key.process, Exec: x, Timeout: timeout, MaxOutput: 1, Fence: p.start.Fence}
	if h.Timeout != 0 {
		run.Timeout = min(timeout, h.Timeout)
	}

	ctx, cancel := context.WithCancel(p.keeper.quiescer.untilExit())
	p.endHook = cancel
	m := p.main
	p.keeper.task(func() { // lasts as long as the hook, and blocks upgrades meanwhile
		defer cancel()
		p.keeper.runPreStop(ctx, run, h.Get)

		p.member.mu.Lock()
		defer p.member.mu.Unlock()
		p.endHook = nil
		if p.main != m || p.status.State != keeper.Stopping || !time.Now().Before(p.killAt) {
			return
		}

		// However long the hook took, the process gets a short grace period after its signal.
		if after := time.Now().Add(grace); after.After(signalBy) {
			signalBy = after
		}
		p.killAt = signalBy
		p.why = ""
		p.sendStopSignal()
		p.later(time.Until(p.killAt), p.killDue)
		p.publish()
		p.saveExecRecord()
	})

	p.later(time.Until(p.killAt), p.killDue)
	p.publish()
	p.saveExecRecord()
}

// runPreStop runs a hook to completion. The result only goes to the keeper's log.
func (k *Keeper) runPreStop(ctx context.Context, run keeper.Run, get *keeper.Get) {
	began := time.Now()
	var err error
	if get != nil {
		err = sendGet(ctx, get, run.Timeout)
	} else {
		err = k.runOwn(ctx, run)
	}

	log := k.log.With("member", run.Member, "process", run.Process, "after", time.Since(began).Round(time.Millisecond))
	if err != nil {
		log.Warn("preStop hook failed", "err", err)
		return
	}
	log.Info("preStop hook succeeded")
}

// sendGet sends the request and reads the status line of the response.
func sendGet(ctx context.Context, g *keeper.Get, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var d net.Dialer
	c, err := d.DialContext(ctx, "tcp", g.To)
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.SetDeadline(time.Unix(1, 0)) })()

	if _, err := c.Write(g.Request); err != nil {
		return err
	}
	line, err := bufio.NewReader(io.LimitReader(c, maxStatusLine)).ReadString('\n')
	if err != nil {
		return fmt.Errorf("no response from %s: %w", g.To, err)
	}

	words := strings.Fields(line)
	if len(words) < 2 || !strings.HasPrefix(words[0], "HTTP/") {
		return fmt.Errorf("the response from %s is not valid HTTP", g.To)
	}
	if code, err := strconv.Atoi(words[1]); err != nil || code < 200 || code > 399 {
		return fmt.Errorf("%s returned HTTP status %s", g.To, words[1])
	}
	return nil
}

// maxStatusLine limits the length of the status line.
const maxStatusLine = 4 << 10
