package postgres

import (
	"fmt"
	"strconv"
	"time"

	"supd/supervisor/programs/dbmanager/manager"
)

// promotedManually is the report of a standby that an administrator has promoted. It has no position.
func promotedManually() manager.Report {
	return manager.Report{"role=primary", "streaming=false", "broken=promoted"}
}

// isStandbyState takes the state in the control file.
func isStandbyState(state string) bool {
	return state == "shut down in recovery" || state == "in archive recovery"
}

// replicaFacts is the result of replicaQuery.
type replicaFacts struct {
	recovering, streaming, paused bool
	// receiverIsOverdue means that the receiver has outlived its time limit. awaitsWAL means that nothing else holds up the replay.
	receiverIsOverdue, awaitsWAL bool
	// position is how much WAL the standby has applied, and flushed how much its receiver has stored.
	position, flushed int64
	weakened          string
	free              int64
	refusal           manager.Refusal
}

func parseReplica(r Row, bypassed manager.Refusal) replicaFacts {
	return replicaFacts{
		recovering: r.is("recovering"),
		streaming:  r["is_overdue"] == "f",
		paused:     r.is("paused"),
		position:   r.number("position"),
		flushed:    r.number("flushed"),
		weakened:   r["weakened"],
		free:       r.number("free"),
		refusal:    chooseRefusal(r.number("free"), bypassed),

		receiverIsOverdue: r.is("is_overdue"),
		awaitsWAL:         r.is("awaits_wal"),
	}
}

// receipts decide whether the receiver's position is the end of a standby's WAL. The server does not know that position until its
// receiver has run. After a change of primary, it keeps reporting a position that may include an incomplete record from beyond the
// fork, which would let a stale replica win an election.
type receipts struct {
	// AtDetach is the receiver's position at the last detach, until the member follows a primary again.
	AtDetach *int64 `json:"atDetach"`
	// Stale is the position that came from an earlier primary.
	Stale int64 `json:"stale"`
}

func (r *receipts) changePrimary() {
	if r.AtDetach != nil {
		*r = receipts{Stale: *r.AtDetach}
	}
}

func (r receipts) trusts(flushed int64) bool { return flushed != 0 && flushed != r.Stale }

// describeReplica returns the first words of a following replica's report.
func describeReplica(seen replicaFacts, known receipts) (report manager.Report) {
	report.Add("role", "replica")
	report.Add("position", seen.position)
	report.Add("refusing", seen.refusal.Word)
	if known.trusts(seen.flushed) {
		report.Add("received", max(seen.flushed, seen.position))
	}
	return report
}

// patienceSetting makes a replica notice a silent primary before a short failover wait is over. A failover cannot begin while
// a replica counts as streaming. after is that wait in seconds, or "".
func patienceSetting(after string) string {
	const shortestDefault = 7
	if seconds, err := strconv.Atoi(after); err == nil && seconds < shortestDefault {
		return fmt.Sprintf("wal_receiver_timeout = %ds", seconds-1)
	}
	return ""
}

// The findings of a stall.
const (
	replaying  = "syncing=replaying"
	walRemoved = "broken=wal-removed"
)

// diagnosisInterval is so long that an unreachable primary does not delay an election.
const diagnosisInterval = 15 * time.Second

// stall follows a replica that is not streaming.
type stall struct {
	// Since and Position describe the last diagnosis, or the beginning of the stall.
	Since    time.Duration `json:"since"`
	Position int64         `json:"position"`
	Finding  string        `json:"finding"`
}

// needsPrimary begins a diagnosis if one is due, and reports whether only the primary can explain the stall.
func (s *stall) needsPrimary(position int64, now time.Duration) bool {
	if s.Since == 0 {
		*s = stall{Since: now, Position: position}
	}
	if now-s.Since < diagnosisInterval {
		return false
	}

	hasAdvanced := position > s.Position
	*s = stall{Since: now, Position: position}
	if hasAdvanced {
		s.Finding = replaying
	}
	return !hasAdvanced
}

// stallRemedy is the next step for a replica that neither streams nor advances.
type stallRemedy int

const (
	renewSlot stallRemedy = iota
	tryArchive
	reportBroken
)

// decideStalled takes the position of the primary's oldest WAL.
func decideStalled(position, primaryStart int64, hasUntriedArchive bool) stallRemedy {
	switch {
	case position >= primaryStart:
		return renewSlot // the primary has the WAL, so the replica's slot may be missing
	case hasUntriedArchive:
		return tryArchive
	}
	return reportBroken
}

// replayFacts is the result of replayQuery.
type replayFacts struct {
	recovering        bool
	position, flushed int64
	receiving         bool
	// idle means that the startup process is waiting for more WAL.
	idle bool
}

func parseReplay(r Row) replayFacts {
	return replayFacts{
		recovering: r.is("recovering"),
		position:   r.number("position"),
		flushed:    r.number("flushed"),
		receiving:  r.is("receiving"),
		idle:       r.is("idle"),
	}
}

// settleTime is longer than two of the server's retry intervals, which the entry point has set.
const settleTime = 1200 * time.Millisecond

// replayWatch follows a detached standby until it has applied all of its WAL.
type replayWatch struct {
	// Received is the highest position since the detach, or 0. A restart in place forgets an incomplete record.
	Received int64 `json:"received"`
	// Start is the position from which the progress counts, or 0.
	Start int64 `json:"start"`
	// Idle measures how long replay has paused at a position. Final is the position at which it has ended, or 0.
	Idle  manager.Timer `json:"idle"`
	Final int64         `json:"final"`
}

// hasApplied reports whether the standby has applied all of its WAL. Recovery also pauses briefly when the receiver exits, and the
// last record may be incomplete. If received WAL remains, the position must therefore stay the same for settleTime.
func (w *replayWatch) hasApplied(seen replayFacts, now time.Duration) bool {
	if w.Final != 0 && w.Final == seen.position {
		return true
	}
	if seen.receiving || !seen.idle {
		return false
	}

	hasSettled := w.Idle.Lasted(strconv.FormatInt(seen.position, 10), now, settleTime)
	if !hasSettled && seen.position < seen.flushed {
		return false
	}
	w.Final = seen.position
	return true
}

// decide returns the report of a detached standby. It has a position only when that is final.
func (w *replayWatch) decide(seen replayFacts, known receipts, now time.Duration) (report manager.Report, applied bool) {
	applied = w.hasApplied(seen, now)
	if !seen.receiving && known.trusts(seen.flushed) {
		w.Received = max(w.Received, seen.flushed)
	}
	if applied || w.Received != 0 {
		w.Received = max(w.Received, seen.position)
	}

	report.Add("role", "replica")
	if applied {
		report.Add("position", seen.position)
	}
	if w.Received != 0 {
		report.Add("received", w.Received)
	}
	report.Add("streaming", false)
	if applied {
		return report, true
	}

	if w.Start == 0 {
		w.Start = seen.position
	}
	start := min(w.Start, seen.position) // a restart in place replays from an earlier position
	report.Add("progress", manager.Progress{Done: seen.position - start, Total: w.Received - start})
	return report, false
}

const (
	// workInterval is the least time between two measurements of a recovery.
	workInterval = 2 * time.Second
	// idleRate is in bytes per second. An idle standby keeps rereading its last page of WAL, so slower growth is no progress.
	idleRate = 100_000
	// recoveryPatience is how long a recovery without progress counts as syncing.
	recoveryPatience = time.Minute
)

// workMeter follows the bytes that the server's recovery has read and written.
type workMeter struct {
	At    time.Duration `json:"at"`
	Bytes int64         `json:"bytes"`
	// Work is the latest value of Bytes that showed progress.
	Work int64 `json:"work"`
}

func (w *workMeter) isDue(now time.Duration) bool { return w.At == 0 || now-w.At >= workInterval }

func (w *workMeter) record(bytes int64, now time.Duration) {
	if w.At == 0 || float64(bytes-w.Bytes) >= (now-w.At).Seconds()*idleRate {
		w.Work = bytes
	}
	w.At, w.Bytes = now, bytes
}

// decideRecovering returns the report of a standby that does not accept connections yet.
func decideRecovering(work manager.Progress, unchanged *manager.Timer, now time.Duration) manager.Report {
	if unchanged.Lasted(work.String(), now, recoveryPatience) {
		return manager.Report{"streaming=false"}
	}
	return manager.Report{"streaming=false", "syncing=recovering", "progress=" + work.String()}
}
