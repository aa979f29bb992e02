package engine

import (
	"fmt"
	"slices"

	"supd/supervisor/keeper"
)

type move struct{ from, to keeper.State }

// legalMoves are the state transitions of a process. A new process is Stopped. Only Starting leads to Running, and a
// process enters Starting only after its cgroup was found empty and its lock was taken.
var legalMoves = []move{
	{keeper.Stopped, keeper.Starting}, // Start
	{keeper.Failed, keeper.Starting},  // Start in a higher epoch

	{keeper.Starting, keeper.Running}, // the program was exec'ed
	{keeper.Starting, keeper.Backoff}, // a restart in place failed
	{keeper.Starting, keeper.Stopped}, // Start failed, or the lease lapsed before the fork

	{keeper.Running, keeper.Backoff},  // the main process exited unprompted
	{keeper.Running, keeper.Stopping}, // Stop, Halt, Restart, a lapse of the lease, a final exit, or an exit with SignalAll

	{keeper.Backoff, keeper.Starting}, // the pause is over and nothing is left
	{keeper.Backoff, keeper.Backoff},  // the cgroup or the lock could not be prepared: another pause
	{keeper.Backoff, keeper.Stopping}, // Stop, Halt, or a lapse of the lease
	{keeper.Backoff, keeper.Stopped},  // the epoch may not start any more

	{keeper.Stopping, keeper.Stopping}, // the lease expires during a stop: kill now
	{keeper.Stopping, keeper.Backoff},  // nothing is left after Restart, or after an exit with SignalAll
	{keeper.Stopping, keeper.Failed},   // nothing is left after a final exit
	{keeper.Stopping, keeper.Stopped},  // nothing is left after any other stop
}

// damagedMoves are also legal for a process with a damaged record, which is shown as Failed although it may still run.
var damagedMoves = []move{
	{keeper.Failed, keeper.Stopping}, // Stop
	{keeper.Failed, keeper.Backoff},  // the main process exited unprompted; Stopped follows when nothing is left
}

// panicOnIllegalMove is set by this package's tests only.
var panicOnIllegalMove bool

// become moves the process to a state. An illegal transition is logged but still made, because a panic would leave
// every member on the host unsupervised.
func (p *process) become(to keeper.State) {
	m := move{p.status.State, to}
	legal := slices.Contains(legalMoves, m) || (p.recordErr != nil && slices.Contains(damagedMoves, m))
	if !legal {
		p.keeper.log.Error("illegal state transition, please report this bug",
			"member", p.key.member, "process", p.key.process, "from", m.from, "to", m.to)
		if panicOnIllegalMove {
			panic(fmt.Sprintf("illegal state transition of %s from %s to %s (see legalMoves)", p.key, m.from, m.to))
		}
	}
	p.status.State = to
}

// foundIn sets the state of a process that the keeper has not been tracking. This is not a transition, because anything
// may have happened while no keeper was running.
func (p *process) foundIn(s keeper.State) { p.status.State = s }
