package main

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/spf13/pflag"

	"supd/supervisor/keeper"
	"supd/supervisor/node/takeover"
	"supd/supervisor/spec"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/xslices"
	"supd/volumes"
)

// This file has the commands that follow a server which ends without its unit, by its own shutdown or by a crash.

// deactivationPatience is how long a start waits for the keeper to deactivate the unit of a server that has exited.
const deactivationPatience = 10 * time.Second

// deactivate is what the keeper runs for the server's own shutdown. It must be quick, because systemd can drop a start that
// another unit requests before this one is deactivating.
func (m memberControl) deactivate(ctx context.Context) error {
	server, isFound, err := m.serverOfActiveUnit(ctx)
	if !isFound || (server.State == keeper.Running && !isEnding(server)) { // systemctl has already stopped or restarted the unit
		return err
	}
	return m.gate().Deactivate(ctx, m.service)
}

// followOwnShutdown begins the stop of a unit that deactivate has ended, and does nothing for any other stop.
func (m memberControl) followOwnShutdown(ctx context.Context) error {
	if isDeactivating, err := m.gate().IsDeactivating(); !isDeactivating {
		return err
	}
	if gate, err := m.gate().Read(); err != nil || gate.Closed { // an earlier command of this stop has done it
		return err
	}

	// The rest of the stop marks only the volumes of a running server.
	hasExited, err := m.awaitExit(ctx)
	if !hasExited {
		return err
	}
	defaults := pflag.NewFlagSet(takeover.NoteCommand, pflag.ContinueOnError)
	configFlags(defaults)
	return errors.Join(err, markVolumes(defaults, func(pools *volumes.Pools) error { return pools.EndShutdown(m.namespace + "/" + m.member) }))
}

// awaitExit lets a shutdown finish undisturbed, for the server's stop timeout. If it ends in a crash, the unit starts again.
func (m memberControl) awaitExit(ctx context.Context) (hasExited bool, _ error) {
	for began := time.Now(); ; {
		server, isFound, err := m.server(ctx)
		switch {
		case !isFound || server.Gone():
			return true, err
		case !isEnding(server):
			return server.State != keeper.Running, m.gate().AllowStart()
		case time.Since(began) > server.StopTimeout || !retry.Pause(ctx, pollPause(began)):
			return false, nil
		}
	}
}

// prepare precedes every start. systemd ignores the start of an active unit, so it waits while such a unit has no working server.
func (m memberControl) prepare(ctx context.Context) error {
	err := m.awaitServer(ctx)
	if errors.Is(err, keeper.ErrDown) { // then nothing will deactivate the unit
		err = nil
	}
	return errors.Join(err, m.gate().AllowStart())
}

// awaitServer returns when the server works, or when the unit is no longer active. It fails the start if neither happens.
func (m memberControl) awaitServer(ctx context.Context) error {
	for began := time.Now(); ; {
		server, isFound, err := m.serverOfActiveUnit(ctx)
		switch {
		case !isFound || !isInterrupted(server):
			return err
		case server.State == keeper.Failed && time.Since(server.LastExit.At) > deactivationPatience:
			return takeover.RestartAlone(ctx, m.service)
		case hasCrashedAgain(server, began):
			fmt.Fprintf(m.stderr, "Member %s has exited again. It starts automatically once it can. For details, run: %s\n", m.member, m.explainCommand())
			return takeover.CancelStart(ctx, m.service)
		case isOverdue(server, began) || !retry.Pause(ctx, pollPause(began)):
			fmt.Fprintf(m.stderr, "Member %s is still shutting down or recovering. To end and start it, run: systemctl restart %s\n", m.member, m.service)
			return takeover.CancelStart(ctx, m.service)
		}
	}
}

// isEnding reports whether a server has announced its shutdown, or its processes are going away.
func isEnding(server keeper.Status) bool {
	if server.State != keeper.Running {
		return server.State == keeper.Stopping
	}
	hasExited := errors.Is(syscall.Kill(server.PID, 0), syscall.ESRCH) // the keeper may still be recording that
	return server.Notify.Stopping || hasExited
}

// isInterrupted reports whether a server is shutting down, has exited, or has not finished its restart after a crash.
func isInterrupted(server keeper.Status) bool {
	if server.State != keeper.Running {
		return server.State != keeper.Stopped
	}
	isRecovering := server.WasReady && !server.Notify.Ready
	return isEnding(server) || isRecovering
}

// hasCrashedAgain reports whether a server has been restarted since a time, and has exited since.
func hasCrashedAgain(server keeper.Status, since time.Time) bool {
	return server.State == keeper.Backoff && server.StartedAt.After(since)
}

// isOverdue never cuts a backoff short, or a recovery that reports its progress.
func isOverdue(server keeper.Status, since time.Time) bool {
	isWorking := server.Notify.Extending || time.Now().Before(server.NextStart)
	return !isWorking && time.Since(spec.Later(since, server.StartedAt)) > server.StopTimeout+unitPatience
}

// serverOfActiveUnit finds no server while the unit is starting, stopping or inactive.
func (m memberControl) serverOfActiveUnit(ctx context.Context) (_ keeper.Status, isFound bool, _ error) {
	if state, err := takeover.Systemctl(ctx, "show", "-P", "ActiveState", m.service); state != "active" && state != "reloading" {
		return keeper.Status{}, false, err
	}
	return m.server(ctx)
}

// server returns the member's main process.
func (m memberControl) server(ctx context.Context) (_ keeper.Status, isFound bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, unitPatience)
	defer cancel()

	k := m.dialKeeper()
	defer k.Close()
	table, err := k.List(ctx, 0)
	server, isFound := xslices.Find(table.Processes, func(s keeper.Status) bool { return m.owns(s) && s.Place <= 1 })
	return server, isFound, err
}
