package main

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/node/takeover"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/xslices"
)

// deactivationPatience is how long a start waits for the keeper to deactivate the unit of a server that has exited.
const deactivationPatience = 10 * time.Second

// deactivate is what the keeper runs after the server's own shutdown.
func (m memberControl) deactivate(ctx context.Context) error {
	server, isFound, err := m.serverOfActiveUnit(ctx)
	if !isFound || (server.State == keeper.Running && !isShuttingDown(server)) { // systemctl has already stopped or restarted the unit
		return err
	}
	return m.gate().Deactivate(ctx, m.service)
}

// prepare precedes every start. systemd ignores the start of an active unit, so it waits while the server is shutting down.
func (m memberControl) prepare(ctx context.Context) error {
	err := m.awaitShutdown(ctx)
	if errors.Is(err, keeper.ErrDown) { // then nothing will deactivate the unit
		err = nil
	}
	return errors.Join(err, m.gate().AllowStart())
}

func (m memberControl) awaitShutdown(ctx context.Context) error {
	for began := time.Now(); ; {
		server, isFound, err := m.serverOfActiveUnit(ctx)
		switch {
		case !isFound || !isShuttingDown(server):
			return err
		case server.State == keeper.Failed && time.Since(server.LastExit.At) > deactivationPatience:
			return takeover.RestartAlone(ctx, m.service)
		case time.Since(began) > server.StopTimeout+unitPatience || !retry.Pause(ctx, pollEvery):
			fmt.Fprintf(m.stderr, "Member %s is still shutting down. To end and start it, run: systemctl restart %s\n", m.member, m.service)
			return takeover.CancelStart(ctx, m.service)
		}
	}
}

// isShuttingDown reports whether a server has announced its shutdown, or has exited and may not be restarted.
func isShuttingDown(server keeper.Status) bool {
	if server.Notify.Stopping {
		return true
	}
	if server.State == keeper.Running { // the keeper may still be recording an exit
		return errors.Is(syscall.Kill(server.PID, 0), syscall.ESRCH)
	}
	return server.State == keeper.Failed || (server.State == keeper.Stopping && server.PID == 0)
}

// serverOfActiveUnit returns the member's main process. It finds none while the unit is starting, stopping or inactive.
func (m memberControl) serverOfActiveUnit(ctx context.Context) (_ keeper.Status, isFound bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, unitPatience)
	defer cancel()
	if state, err := takeover.Systemctl(ctx, "show", "-P", "ActiveState", m.service); state != "active" && state != "reloading" {
		return keeper.Status{}, false, err
	}

	k := m.dialKeeper()
	defer k.Close()
	table, err := k.List(ctx, 0)
	server, isFound := xslices.Find(table.Processes, func(s keeper.Status) bool { return m.owns(s) && s.Place <= 1 })
	return server, isFound, err
}
