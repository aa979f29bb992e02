package state

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"supd/supervisor/spec"
)

// MemberReport is one member's observation. It is ignored unless it is for the member's current epoch.
type MemberReport struct {
	Namespace string      `json:"namespace"`
	Set       string      `json:"set"`
	Ordinal   int         `json:"ordinal"`
	Seen      Observation `json:"seen"`
}

// VolumeReport is what a node did with a directory.
type VolumeReport struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	UID       string `json:"uid"`
	// Event is one of the constants below.
	Event   string `json:"event"`
	Path    string `json:"path,omitempty"`
	Reason  string `json:"reason,omitempty"`
	Message string `json:"message,omitempty"`
	// Epoch and UsedAt describe the last start on a directory that is Marked. With Copied, Epoch is as in Copy.
	Epoch  uint64    `json:"epoch,omitempty"`
	UsedAt time.Time `json:"usedAt,omitzero"`
	// MemberPath belongs to the event Made. If it is empty, the volume's MemberPath stays as it is.
	MemberPath string `json:"memberPath,omitempty"`
	// Run belongs to the event Ran.
	Run spec.RunMark `json:"run,omitzero"`
	// Limit belongs to the event Limited.
	Limit SizeLimit `json:"limit,omitzero"`
	// Forecast belongs to the events Copying and Primed.
	Forecast CopyForecast `json:"forecast,omitzero"`
}

// Events of a VolumeReport.
const (
	VolumeMade     = "Made"
	VolumeTrashed  = "Trashed"
	VolumeRestored = "Restored"
	VolumeEmptied  = "Emptied"
	VolumeTrouble  = "Trouble"
	VolumeMarked   = "Marked"  // the directory is marked as abandoned on disk
	VolumeLimited  = "Limited" // the enforcement of the size has changed
	VolumeRan      = "Ran"     // the directory has recorded a start or stop of its member

	VolumeCopying    = "Copying"    // a pass has begun or resumed
	VolumePrimed     = "Primed"     // the first pass has finished
	VolumeCopied     = "Copied"     // the final pass has finished, and the copy is durable
	VolumeCopyFailed = "CopyFailed" // unlike Trouble, this cancels the operation
)

// Report is what changed on a node since its last report. Seq numbers reports
// within a Run; a lower or equal one, or another Run, is refused.
type Report struct {
	Node    string         `json:"node"`
	Run     string         `json:"run"`
	Seq     uint64         `json:"seq"`
	Members []MemberReport `json:"members,omitempty"`
	Volumes []VolumeReport `json:"volumes,omitempty"`
	// Found are directories that the log does not know. With them Rules must be FoundRulesNow.
	Found []FoundVolume `json:"found,omitempty"`
	Rules int           `json:"rules,omitempty"`
	// Epoch is the highest epoch that the node's keeper and directories know. It is sent only if it is above the log's
	// counter.
	Epoch uint64 `json:"epoch,omitempty"`
	// Running are members that run on the node with epochs from a lost part of the log.
	Running []RunningMember `json:"running,omitempty"`
	// Strays are directories with data that was never in any log of this cluster.
	Strays []StrayVolume `json:"strays,omitempty"`
	// Artifacts are the changes to Node.Artifacts.
	Artifacts []ArtifactReport `json:"artifacts,omitempty"`
}

func (*Report) traits() Traits {
	return Traits{Kind: "Report", WhenFrozen: Accepted, Scope: WithinSets}
}

// apply records what a node has observed of its members and directories.
//
// Reports can arrive late or twice, so a report is refused unless it comes from the agent's current run and is newer than the last
// one. For the same reason, an observation is ignored unless it is about the member's current epoch on this node. Old news could
// otherwise overwrite the state of a newer start.
func (c *Report) apply(t *tx) *spec.Error {
	old := t.Node(c.Node)
	if old == nil {
		return notFound("node", "-", c.Node)
	}
	if err := t.CheckEvicted(old.ID); err != nil {
		return err
	}
	if old.Run != c.Run || c.Seq <= old.Seq {
		return stale("report %d (run %s) from node %s is out of date: the latest is report %d (run %s)", c.Seq, c.Run, c.Node, old.Seq, old.Run)
	}

	n := *old
	n.Seq, n.Artifacts = c.Seq, withReports(old.Artifacts, c.Artifacts)
	if slices.ContainsFunc(c.Artifacts, advancesPull) {
		n.PulledAt = t.now
	}
	t.saveNode(&n)
	if len(c.Artifacts) > 0 {
		t.noteFailedDownloads(old, &n)
	}

	// After a recovery, the node may run members whose starts the log has lost. They are adopted first, so that the observations
	// below match their epochs.
	t.raiseEpoch(c)
	for _, r := range c.Running {
		t.adopt(c.Node, r)
	}
	for _, r := range c.Members {
		m := t.Member(r.Namespace, r.Set, r.Ordinal)
		isOnNode := m != nil && m.Node == c.Node
		if isOnNode && m.Epoch == r.Seen.Epoch && m.Epoch != 0 {
			t.observe(m, r.Seen)
		}
	}

	for _, r := range c.Volumes {
		t.observeVolume(c.Node, r)
	}
	t.adoptAfterStops(c)
	for _, f := range c.Found {
		t.foundVolume(c.Node, f)
	}
	for _, f := range c.Strays {
		t.strayVolume(c.Node, f)
	}
	return nil
}

// raiseEpoch handles a node that knows a higher epoch than the log has ever issued, which happens when a recovery has lost the end of
// the log. It raises the cluster's counter to that epoch, because the node's keeper would refuse every start with a lower one. A
// value above lastEpoch is ignored as damaged.
func (t *tx) raiseEpoch(c *Report) {
	if c.Epoch <= t.Cluster.Epoch || c.Epoch > lastEpoch {
		return
	}
	t.warn("", "cluster/"+t.Cluster.ID, "EpochRaised",
		"node %s reported epoch %d, but the highest epoch in the Raft log was %d. "+
			"Raised the epoch counter so that new epochs are higher than both values",
		c.Node, c.Epoch, t.Cluster.Epoch)
	// If no epoch was issued since the recovery, all epochs up to the reported one belong to the lost part of the log.
	if lost := t.Cluster.Lost; lost != nil && t.Cluster.Epoch == lost.UpTo {
		t.Cluster.Lost = &Epochs{After: lost.After, UpTo: c.Epoch}
	}
	t.Cluster.Epoch = c.Epoch
}

// lastEpoch limits the epoch accepted from a possibly damaged file, so that the counter never overflows.
const lastEpoch = 1 << 62

// unreadySince returns the time from which a member that has just been reported as unready counts as unready.
//
// That is normally now. A hung primary, however, fails its probe only after two timeouts, which would delay its failover. Its node
// therefore reports how long the probe had been failing, and the time is moved back by that much, but never to before the member
// became ready.
func (t *tx) unreadySince(m *Member) time.Time {
	if m.Seen.FailedFor <= 0 {
		return t.now
	}
	return spec.Later(t.now.Add(-m.Seen.FailedFor.D()), m.ReadySince)
}

// observe stores a node's report about the current epoch of a member, and updates everything that follows from it in the same entry:
// the times of readiness, the results of hooks, backups and restores, the end of a repair, and the state of replication.
//
// Reports about an epoch that has stopped are ignored, because the cluster may already have acted on that stop.
func (t *tx) observe(old *Member, seen Observation) {
	if old.Seen.Phase == spec.MemberStopped {
		return // a stopped epoch never resumes
	}

	m := *old
	wasReady := old.Ready()
	m.Seen = seen
	m.Starts = t.startTimes(old, &seen)
	m.Checked = old.Checked.next(old.Report().Checks, seen.Replication.Checks, t.now)
	if seen.Replication.Status.Progress.Done != old.Report().Status.Progress.Done && t.Supports(ProgressChecks) {
		m.Checked.Progress = t.now
	}
	t.tryProbes(&m)
	t.recordHookResult(&m)
	t.recordBackupResults(&m)
	t.recordRestore(old, &m)
	t.noteFilled(old, &m)
	t.followEmptyStart(&m)
	t.noteJoined(old, &m)

	if ready := m.Ready(); ready != wasReady {
		if ready {
			m.ReadySince = t.now
		} else {
			m.UnreadySince = t.unreadySince(&m)
		}
	}
	if m.Ready() && seen.Steady {
		m.WasAvailable = true
	}
	// A repair ends if the member served before this report, or serves now. The node's own report decides the latter, because
	// tryProbes marks m as not steady while it tries new probes.
	asReported := m
	asReported.Seen, asReported.Trying = seen, false
	t.recordRepairEnd(old)
	t.recordRepairEnd(&asReported)
	// Files that the member uses have changed on its node, which can make it due for a restart.
	if seen.ChangesSettled && !old.Seen.ChangesSettled && m.RestartUpTo < m.Epoch {
		t.dateRestart(&m)
	}
	// The primary has restarted with lower limits and serves again, which completes that step (see set_restart.go).
	if m.LimitStep == WhyLowerLimits && m.Promoted && m.Ready() {
		m.LimitStep = ""
	}

	t.saveMember(&m)
	t.recordShells(old, &m)
	t.retryWithNewSecrets(&m)
	t.retryAfterRestart(old, &m)
	t.observationEvents(old, &m)
	t.trimEvents(old, &m)
	t.followReplication(&m, old.Report().Status)
	if seen.Phase == spec.MemberStopped && len(t.takenVolumes(&m)) > 0 && !t.Supports(GroupAdoption) {
		t.useTakenVolumes(&m) // with GroupAdoption, adoptAfterStops does this
	}
}

// observationEvents records an event for each difference between two states of a member that an operator should see: a restart in
// place, another phase, a restart that has become due, a hook's result, or a change of readiness. Losing readiness is a warning only
// for a member that should be running, because it is expected during a stop.
func (t *tx) observationEvents(old, m *Member) {
	object := "member/" + m.Name()
	if m.Seen.Restarts > old.Seen.Restarts && old.Seen.Epoch == m.Epoch {
		reason := "Restarted"
		if last := latestExit(m); last != nil && last.Reason != "" {
			reason = last.Reason
		}
		e := t.warn(m.Namespace, object, reason, "a process exited and was restarted in place (restart count %d%s)", m.Seen.Restarts, describeLastExit(m))
		e.Facts.Restarts = m.Seen.Restarts
	}

	if old.Seen.Phase != m.Seen.Phase || old.Seen.Reason != m.Seen.Reason {
		warning := m.Seen.Phase == spec.MemberFailed || m.Seen.Reason == spec.ReasonStopTimeout
		e := t.note(warning, m.Namespace, object, cmp.Or(m.Seen.Phase, "Seen"), phaseMessage(m))
		e.Facts = EventFacts{Node: m.Node, State: m.Seen.Phase, Cause: m.Seen.Reason}
	}

	if s := t.Set(m.Namespace, m.Set); s != nil && s.RestartsForChange(m) && !s.RestartsForChange(old) {
		t.event(m.Namespace, object, "RestartAsked", "rolling restart scheduled because files that the member uses changed on node %s (%s)",
			m.Node, spec.AnnotationRestartOnChange)
	}

	t.hookEvents(old, m)
	if old.Ready() != m.Ready() {
		if m.Ready() {
			t.event(m.Namespace, object, "Ready", "member is ready")
		} else if m.Desired == DesiredRun {
			t.warn(m.Namespace, object, spec.ReasonNotReady, "%s", cmp.Or(m.Seen.Message, "member is no longer ready"))
		}
	}
}

func phaseMessage(m *Member) string {
	s := fmt.Sprintf("phase is %s on node %s%s", m.Seen.Phase, m.Node, Because(m.Seen.Reason))
	if m.Seen.Message != "" {
		s += " (" + m.Seen.Message + ")"
	}
	return s
}

// Because returns text preceded by a colon, or "" if text is empty.
func Because(text string) string {
	if text == "" {
		return ""
	}
	return ": " + text
}

// latestExit returns the most recent exit of any of the member's processes, or nil.
func latestExit(m *Member) *spec.Exit {
	var last *spec.Exit
	for _, p := range m.Seen.Processes {
		if p.LastExit != nil && (last == nil || p.LastExit.At.After(last.At)) {
			last = p.LastExit
		}
	}
	return last
}

func describeLastExit(m *Member) string {
	last := latestExit(m)
	switch {
	case last == nil:
		return ""
	case last.Reason == spec.OOMKilled:
		return ", last killed by the kernel for running out of memory"
	case last.Message != "":
		return ", last stopped by supd: " + last.Message
	case last.Signal != "":
		return ", last killed by " + last.Signal
	}
	return fmt.Sprintf(", last exit status %d", last.Code)
}
