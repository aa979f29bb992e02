package copier

import (
	"context"
	"crypto/rand"
	"maps"
	"sync"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/volumes"
)

// The source of a move keeps the baselines of its passes, and the destination keeps the ID of the one that its files
// match. Both exist only in memory. After a restart of either daemon, a pass therefore compares all data.

// baselines is what this node remembers of earlier passes, by the UIDs of their copies. It is safe for concurrent use.
type baselines struct {
	mu sync.Mutex // guards what follows
	// recorded has the baselines that this node has offered as a source, by their IDs.
	recorded map[string]map[string]*volumes.Baseline
	held     map[string]heldBaseline
}

// heldBaseline describes a copy on this node.
type heldBaseline struct {
	id string
	// idle is when the copy's latest pass ended.
	idle volumes.Moment
}

// lookUp returns the baseline that a destination holds, or nil. It drops the copy's other baselines.
func (b *baselines) lookUp(uid, id string) *volumes.Baseline {
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.recorded[uid], func(other string, _ *volumes.Baseline) bool { return other != id })
	return b.recorded[uid][id]
}

// add returns the ID of a new baseline.
func (b *baselines) add(uid string, baseline *volumes.Baseline) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.recorded[uid] == nil {
		b.recorded[uid] = map[string]*volumes.Baseline{}
	}
	id := rand.Text()
	b.recorded[uid][id] = baseline
	return id
}

func (b *baselines) heldBy(uid string) heldBaseline {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.held[uid]
}

// hold records that the files of a copy match a baseline, and that no tool writes to them from now on.
func (b *baselines) hold(uid, id string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.held[uid] = heldBaseline{id: id, idle: volumes.Now()}
}

// prune forgets the copies that have ended. It reads the View under the lock, so that it never drops a newer entry.
func (b *baselines) prune(view func() *state.View) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.recorded)+len(b.held) == 0 {
		return
	}

	copying := map[string]bool{}
	for vol := range view().Copies() {
		copying[vol.UID] = true
	}
	maps.DeleteFunc(b.recorded, func(uid string, _ map[string]*volumes.Baseline) bool { return !copying[uid] })
	maps.DeleteFunc(b.held, func(uid string, _ heldBaseline) bool { return !copying[uid] })
}

// comparison is the source's decision on how a pass finds the differences.
type comparison struct {
	// Checksum means that rsync reads all files on both nodes. Otherwise it skips those whose size and time match.
	Checksum bool `json:"checksum,omitempty"`
	// Baseline is the ID of the baseline that the copy matches once it has been prepared with StaleTime, or "".
	Baseline  string `json:"baseline,omitempty"`
	StaleTime int64  `json:"staleTime,omitempty"`
	// Length is the total length of the files that are not known to be unchanged.
	Length int64 `json:"length,omitempty"`
	// Fallback is as in state.CopyForecast.
	Fallback string `json:"fallback,omitempty"`
}

// oldComparison is how a pass works if the other node runs release 0.3.0.
func oldComparison(final bool, length int64) comparison {
	return comparison{Checksum: final, Length: length, Fallback: "the other node runs an older version of supd"}
}

// sourcePass is the source's side of a comparison.
type sourcePass struct {
	comparison
	unchanged []string
	// baseline is set if the pass runs beside the member and has one.
	baseline *volumes.Baseline
}

// compare decides how a pass finds the differences. asked is nil for a node of release 0.3.0.
func (c *Copier) compare(ctx context.Context, task state.CopyTask, s volumes.StampedSource, asked *api.CopyBaseline) (sourcePass, error) {
	if asked == nil {
		return sourcePass{comparison: oldComparison(task.Final, s.Length)}, nil
	}
	earlier := c.baselines.lookUp(task.Target.UID, asked.ID)
	if task.Final && !s.Usable(earlier) {
		return sourcePass{comparison: comparison{Checksum: true, Length: s.Length, Fallback: whyNoBaseline(s, earlier)}}, nil
	}

	changes := s.ChangesSince(earlier)
	pass := sourcePass{comparison: comparison{StaleTime: s.UnusedTime(), Length: changes.Length}, unchanged: changes.Unchanged}
	if task.Final {
		pass.Baseline = asked.ID
		if s.AllDisplaced(earlier) {
			pass.Fallback = "the volume is on XFS, and its top directory changed during the previous copy"
		}
		return pass, nil
	}

	var why error
	if pass.baseline, why = s.Record(ctx, earlier, volumes.SettleTime); why != nil {
		return sourcePass{comparison: comparison{Checksum: asked.Rehearse, Length: s.Length, Fallback: why.Error()}}, context.Cause(ctx)
	}
	pass.Baseline = c.baselines.add(task.Target.UID, pass.baseline)
	return pass, nil
}

// whyNoBaseline returns a clause that says why a source cannot be compared with earlier, which may be nil.
func whyNoBaseline(s volumes.StampedSource, earlier *volumes.Baseline) string {
	switch {
	case s.WhyUntracked != "":
		return s.WhyUntracked
	case earlier != nil:
		return "the clock of the member's node was set during the move"
	}
	return "supd has no record of an earlier copy, as after a restart of supd"
}

// confirm completes the verdict of a pass beside the member. after is the source as it is after that pass.
func (c *Copier) confirm(uid string, pass sourcePass, after volumes.StampedSource) verdict {
	if pass.baseline == nil {
		return verdict{Remaining: after.Length}
	}
	confirmed, remaining := after.Confirm(pass.baseline)
	return verdict{Baseline: c.baselines.add(uid, confirmed), Remaining: remaining}
}
