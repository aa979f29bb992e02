package probe

import (
	"context"
	"fmt"

	"supd/supervisor/spec"
)

// NotifyStatus is what a process has sent by sd_notify since its exec.
type NotifyStatus struct {
	Ready, Reloading, Stopping bool
	Extending                  bool // the process requested more time to become ready
	Text                       string

	// Watchdog state. Watched means that READY=1 or a ping was received. Missed counts the periods without a ping since
	// then. Trigger means that the process requested a restart.
	Watched bool
	Missed  int
	Trigger bool
}

// notifyCheck evaluates the NotifyStatus that its Watch holds.
type notifyCheck struct {
	kind     Kind
	failures int
	polled   bool // guarded by the Watch's lock
}

// Check judges an empty status. A Watch calls judge and poll instead.
func (c *notifyCheck) Check(context.Context) Result { return c.judge(NotifyStatus{}) }

// poll is judge, called once a period. It gives the first ping one period to arrive.
func (c *notifyCheck) poll(w NotifyStatus) Result {
	res := c.judge(w)
	if c.kind == Liveness && !c.polled && !res.OK && !res.Sure {
		res.Wait = true
	}
	c.polled = true
	return res
}

func (c *notifyCheck) judge(w NotifyStatus) Result {
	if c.kind == Liveness {
		return c.alive(w)
	}
	startup := c.kind == Startup
	switch {
	case !w.Ready:
		return Result{Message: withStatus("the process has not sent READY=1", w), Wait: startup && w.Extending}
	case startup:
		return Result{OK: true, Sure: true}
	case w.Stopping:
		return Result{Message: withStatus("the process sent STOPPING=1", w), Sure: true}
	case w.Reloading:
		return Result{Message: withStatus("the process sent RELOADING=1", w), Sure: true}
	}
	return Result{OK: true, Sure: true}
}

func (c *notifyCheck) alive(w NotifyStatus) Result {
	switch {
	case w.Trigger:
		return Result{Message: withStatus("the process sent WATCHDOG=trigger", w), Sure: true}
	case !w.Watched:
		return Result{Message: withStatus("the process has not sent WATCHDOG=1", w)}
	case w.Missed > 0:
		return Result{
			Message: withStatus(fmt.Sprintf("the process has stopped sending WATCHDOG=1 (missed periods: %d)", w.Missed), w),
			Sure:    w.Missed >= c.failures,
		}
	}
	return Result{OK: true}
}

func withStatus(what string, w NotifyStatus) string {
	return what + spec.QuoteOutput(w.Text)
}
