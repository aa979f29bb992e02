package unitproxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"

	"supd/supervisor/spec"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/sdnotify"
	"supd/supervisor/sys/systemctl"
)

// This file has the daemon's side of the protocol.

// dependentsPatience bounds the wait for the dependents of a unit, whose own stop timeouts can be infinite.
const dependentsPatience = 15 * time.Minute

// Desire is the cluster's desired state for the member on this node.
type Desire struct {
	// Runs means that the member should run, and IsSteady that it has done so for a while.
	Runs, IsSteady bool
	// KeptDown is as in Agenda. IsDown means that no stop of the server is in progress.
	KeptDown string
	IsDown   bool
	// Policy is the restart policy of the member's main process, or nil if that is unknown.
	Policy *spec.Restart
}

// order is what the daemon asks of systemd.
type order int

const (
	noOrder order = iota
	startUnit
	stopUnit
)

// steer returns the agenda and the order that follow from a desired state.
func steer(a Agenda, gate GateState, d Desire) (Agenda, order) {
	a.KeptDown = d.KeptDown
	if d.Policy != nil {
		a.HasOwnPolicy = !a.isUnitPolicy(*d.Policy)
	}

	switch {
	case d.Runs && a.Start == StartOwed:
		return a, startUnit
	case d.IsSteady && a.Start == StartTried:
		a.Start = NoStart
	case d.KeptDown != "" && d.IsDown && gate.HasProxy: // the unit has started before this node knew of the stop
		return a, stopUnit
	}
	return a, noOrder
}

func isSamePolicy(a, b spec.Restart) bool {
	delays := func(r spec.Restart) [2]spec.Duration {
		return [2]spec.Duration{*cmp.Or(r.Backoff.First, new(spec.DefaultBackoffFirst)), *cmp.Or(r.Backoff.Max, new(spec.DefaultBackoffMax))}
	}
	statuses := func(r spec.Restart) []int { return slices.Compact(slices.Sorted(slices.Values(r.NeverOn))) }
	return delays(a) == delays(b) && slices.Equal(statuses(a), statuses(b))
}

// Steer makes the unit follow the member's desired state. It calls desire after it has read the agenda, so that it never
// answers a stop with the desired state from before that stop. isDeferred means that a start waits for the end of the unit's stop.
func (u Unit) Steer(ctx context.Context, desire func() Desire) (isDeferred bool, _ error) {
	var next order
	err := u.editAgenda(ctx, func(ctx context.Context, a *Agenda) error {
		gate, err := u.Gate.Read()
		if err != nil {
			return err
		}
		desired := desire()
		a.recheckUnitPolicy(ctx, desired.Policy)
		if *a, next = steer(*a, gate, desired); next != startUnit {
			return nil
		}

		// systemd tries a queued start at each stage of a stop, and counts every try toward the start limit. A start that was queued
		// now could therefore fail the unit, and leave the member down.
		unit, err := stateOf(ctx, a.Service)
		if isDeferred = unit.isStopping(); err != nil || isDeferred {
			return err
		}

		isDue, err := Resume(ctx, Paused{Unit: a.Service, WasEnabled: a.WasEnabled})
		switch {
		case err != nil:
			return err
		case !isDue:
			a.Start, a.Dependents = NoStart, nil
			return nil
		}
		a.Start = StartTried
		if gate.Closed {
			return nil
		}
		return a.startDependents(ctx) // the stop had not reached the proxy, which therefore does not start them
	})
	if err == nil && next == stopUnit {
		_, err = u.requestStop(ctx, ForMaintenance)
	}
	return isDeferred, err
}

// StopCause is why supd stops a member.
type StopCause int

// The causes of a stop.
const (
	// ForMaintenance is a stop that does not concern the member itself, as in a drain.
	ForMaintenance StopCause = iota
	// ForRollout is a stop for another definition, which may correct a failed start.
	ForRollout
	// ByUser is a stop by a command for this member or its set, such as supctl restart.
	ByUser
)

// owesStart reports whether a stop by supd must be followed by a start of the unit. A unit that is down may be under repair, so
// maintenance never starts it. A rollout does so only if supd's own start has failed, and a user's command after any failure.
func owesStart(a Agenda, unit unitState, cause StopCause) bool {
	retriesOwnStart := a.Start == StartTried && cause != ForMaintenance
	return unit.isWanted() || retriesOwnStart || (cause == ByUser && unit.active == "failed")
}

// requestStop queues the stop of the unit, and notes what to start afterward. isUp reports whether the unit has yet to finish a stop.
func (u Unit) requestStop(ctx context.Context, cause StopCause) (isUp bool, _ error) {
	err := u.editAgenda(ctx, func(ctx context.Context, a *Agenda) error {
		unit, err := stateOf(ctx, a.Service)
		isUp = unit.isUp() || unit.isWanted() || unit.isStopping()
		if err != nil || !owesStart(*a, unit, cause) {
			return err
		}
		return a.oweStart(ctx, unit)
	})
	if err != nil || !isUp {
		return isUp, err
	}

	// The agenda is saved by now, so that a crash of the daemon cannot leave the unit down.
	a, err := u.Agenda()
	if err == nil && a.Start == StartOwed {
		_, err = systemctl.Run(ctx, "stop", "--no-block", a.Service)
	}
	return isUp, err
}

// NoteStop is Stop for a member without processes. A unit that is waiting for the member keeps doing so.
func (u Unit) NoteStop(ctx context.Context, cause StopCause) error {
	return u.editAgenda(ctx, func(ctx context.Context, a *Agenda) error {
		unit, err := stateOf(ctx, a.Service)
		if err != nil || unit.isWanted() || !owesStart(*a, unit, cause) {
			return err
		}
		return a.oweStart(ctx, unit)
	})
}

// Stop stops the unit, and calls stopServer once its dependents have stopped. The proxy waits for that call, so that the agent
// can run the hooks and report their results. After an error, Stop still calls stopServer, and the unit then follows its server.
func (u Unit) Stop(ctx context.Context, cause StopCause, stopServer func()) error {
	hasStopped := false
	err := withLock(ctx, u.Gate.lockPath(), syscall.LOCK_SH, func() error {
		err := u.awaitTurn(ctx, cause)
		stopServer()
		hasStopped = true
		return err
	})
	if !hasStopped {
		stopServer()
	}
	return err
}

// awaitTurn returns when the proxy has closed the gate, or the unit is down. Before that, the member's next start could pass the gate.
// It repeats its request, because a start would replace the stop.
func (u Unit) awaitTurn(ctx context.Context, cause StopCause) error {
	ctx, cancel := context.WithTimeout(ctx, dependentsPatience)
	defer cancel()

	var requested time.Time
	for {
		if time.Since(requested) > time.Second {
			if isUp, err := u.requestStop(ctx, cause); err != nil || !isUp {
				return err
			}
			requested = time.Now()
		}
		if gate, err := u.Gate.Read(); err != nil || gate.Closed {
			return err
		}
		if !retry.Pause(ctx, 20*time.Millisecond) {
			return fmt.Errorf("the units that depend on the member have not stopped: %w", ctx.Err())
		}
	}
}

// StopUnits stops all imported units before the keeper halts every member, as for systemctl stop supd-members. A halt alone would
// take each server away from its running dependents. The daemon starts the units again when it returns.
func (h Host) StopUnits(ctx context.Context) error {
	units, failures := h.Units()
	if len(units) == 0 {
		return failures
	}

	// If systemd's own timeout ended this wait, systemd would skip the halt.
	ctx, cancel := context.WithTimeout(ctx, dependentsPatience)
	defer cancel()
	failures = sdnotify.FromEnv().Send(sdnotify.ExtendTimeout(dependentsPatience + time.Minute))

	for _, u := range units {
		_, err := u.requestStop(ctx, ForMaintenance)
		failures = errors.Join(failures, err)
	}
	for _, u := range units {
		a, err := u.Agenda()
		if err == nil && a.Start == StartOwed {
			_, err = systemctl.Run(ctx, "stop", a.Service) // waits for the queued stop
		}
		failures = errors.Join(failures, err)
	}
	return failures
}

// WhyClosed returns the status of a member that a closed gate keeps from starting.
func (u Unit) WhyClosed(gate GateState, node string) (Failure, error) {
	command := "systemctl start " + spec.ShellWord(gate.Unit)
	if target, err := os.Readlink("/etc/systemd/system/" + gate.Unit); err == nil && target == os.DevNull {
		command = "systemctl unmask " + spec.ShellWord(gate.Unit) + " && " + command
	}
	advice := "On node " + node + ", run: " + command

	a, err := u.Agenda()
	switch {
	case gate.Failure != (Failure{}) && a.Start != StartOwed:
		return Failure{gate.Failure.Reason, "its unit has failed. " + advice + ". Details: " + gate.Failure.Message}, err
	case a.Start != NoStart:
		return Failure{spec.ReasonUnitPending, "supd is starting its unit. If that fails, correct the unit's dependencies. " + advice}, err
	case gate.IsStopped():
		return Failure{spec.ReasonUnitStopped, "its unit is stopped. " + advice}, err
	}
	return Failure{spec.ReasonUnitPending, "its unit has not started since the boot. " + advice}, err
}

// CloseGates keeps each member from starting after a boot until its unit does.
func (h Host) CloseGates() error {
	units, failures := h.Units()
	for _, u := range units {
		a, err := u.Agenda()
		if err == nil {
			err = u.Gate.CloseUnused(a.Service)
		}
		failures = errors.Join(failures, err)
	}
	return failures
}
