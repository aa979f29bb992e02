package state

import (
	"slices"
	"strings"
	"time"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// A run of a backup begins with StartBackup and ends exactly once: with the result in its member's report, or with
// FailBackup if no result can arrive. Only the start of supd that the run names executes it, so it never runs twice.

// BackupResult is the outcome of a run, as its node reports it.
type BackupResult struct {
	Run uint64 `json:"run"`
	// Failure explains why the run failed, without its output. It is "" for a success.
	Failure string `json:"failure,omitempty"`
	// Archive is zero unless the backup belongs to an archive.
	Archive ArchiveReport `json:"archive,omitzero"`
}

// Equal reports whether both results have the same values.
func (r BackupResult) Equal(other BackupResult) bool {
	return r.Run == other.Run && r.Failure == other.Failure && r.Archive.Equal(other.Archive)
}

// backupTraits lets backups continue in a frozen cluster: they change no member, and a freeze may last for weeks.
func backupTraits(kind string) Traits {
	return Traits{Kind: kind, WhenFrozen: Accepted, Scope: WithinSets}
}

// RequestBackup makes a backup due now. If a run is in progress, another one follows it.
type RequestBackup struct {
	Namespace string `json:"namespace"`
	Set       string `json:"set"`
	Name      string `json:"name"`
	// Full requests a full base backup of an archive. The request lasts until such a backup has succeeded.
	Full bool `json:"full,omitempty"`
}

func (*RequestBackup) traits() Traits { return backupTraits("RequestBackup") }

// apply records a user's request, which makes the backup due for the planner. If no member could run the backup now, the request
// is refused with the reason instead of waiting unnoticed. Repeating a pending request changes nothing, unless it now asks for a
// full backup.
func (c *RequestBackup) apply(t *tx) *spec.Error {
	s := t.Set(c.Namespace, c.Set)
	if err := t.checkRollout(s, c.Namespace, c.Set, 0); err != nil {
		return err
	}

	b, ok := t.Backup(s, c.Name)
	if !ok {
		advice := "To define one, see: supctl explain statefulset.process.backup"
		if len(s.Backups) > 0 {
			advice = "Valid names: " + strings.Join(xslices.Map(s.Backups, func(r BackupRecord) string { return r.Name }), ", ")
		}
		return &spec.Error{
			Code:    spec.CodeNotFound,
			Reason:  spec.ReasonNotFound,
			Message: "statefulset " + c.Set + " has no backup named " + c.Name + ". " + advice,
		}
	}
	if isBase := s.IsArchiveBackup(c.Name) && c.Name == spec.ArchiveBase; c.Full && !isBase {
		return refuse("Invalid", "backup %s of statefulset %s has no full variant. Only an archive's backup %s has one", c.Name, c.Set, spec.ArchiveBase)
	}
	if why := t.BackupBlocked(s, b.Definition); why != "" {
		return refuse("NoBackupMember",
			"cannot run backup %s of statefulset %s: %s. For details, run: supctl explain %s",
			c.Name, c.Set, why, spec.WithNamespace(c.Set, c.Namespace))
	}
	becomesFull := c.Full && !b.FullRequested
	endsPin := t.AwaitsPinnedMember(s, b)
	if !b.Requested.IsZero() && !becomesFull && !endsPin {
		return nil
	}

	b.Requested, b.AwaitsRequest = t.now, false
	b.IsPinned = b.IsPinned && !endsPin
	b.FullRequested = b.FullRequested || c.Full
	requested := *s
	requested.DataReplaced = s.DataReplaced && s.IsArchiveBackup(c.Name)
	t.saveBackup(&requested, b.BackupRecord)
	t.event(c.Namespace, "statefulset/"+c.Set, "BackupRequested", "backup %s requested", c.Name)
	return nil
}

// StartBackup asks a member's node to run a backup. Planned.
type StartBackup struct {
	Namespace string `json:"namespace"`
	Set       string `json:"set"`
	Name      string `json:"name"`
	Ordinal   int    `json:"ordinal"`
	IfEpoch   uint64 `json:"ifEpoch"`
	// IfLatest is the ID of the backup's latest run, or 0.
	IfLatest uint64 `json:"ifLatest,omitempty"`
}

func (*StartBackup) traits() Traits { return backupTraits("StartBackup") }

// apply records the run that the planner has chosen, and the member's node then executes it. The plan may be out of date, so
// apply checks that no other run has begun or ended since, and that the member is still fit in the same epoch. Otherwise one
// scheduled backup could run twice.
func (c *StartBackup) apply(t *tx) *spec.Error {
	s := t.Set(c.Namespace, c.Set)
	if s == nil || s.Deleting {
		return stale("statefulset %s was modified concurrently", c.Set)
	}
	b, ok := t.Backup(s, c.Name)
	if !ok || b.Running != nil || b.Latest().ID != c.IfLatest {
		return stale("backup %s of statefulset %s was modified concurrently", c.Name, c.Set)
	}
	m := t.Member(c.Namespace, c.Set, c.Ordinal)
	if m == nil || m.Epoch != c.IfEpoch || !b.Allows(m) || !t.CanBackUp(s, m, b.Definition) {
		return stale("member %s can no longer run backup %s", spec.MemberName(c.Set, c.Ordinal), c.Name)
	}

	b.Running = &BackupRun{
		ID:        t.Index,
		Ordinal:   m.Ordinal,
		Epoch:     m.Epoch,
		NodeRun:   t.Node(m.Node).Run,
		Timeout:   spec.Duration(b.Definition.TimeLimit()),
		StartedAt: t.now,
		Requested: !b.Requested.IsZero() && s.IsArchiveBackup(b.Name) && t.Supports(ArchiveCatalogs),
		Full:      b.FullRequested,
	}
	b.Requested, b.FullRequested = time.Time{}, false
	t.saveBackup(s, b.BackupRecord)
	return nil
}

// FailBackup ends a run whose result will not be reported. Planned.
type FailBackup struct {
	Namespace string `json:"namespace"`
	Set       string `json:"set"`
	Name      string `json:"name"`
	Run       uint64 `json:"run"`
	Failure   string `json:"failure"`
}

func (*FailBackup) traits() Traits { return backupTraits("FailBackup") }

// apply ends a run as failed, so that the backup can be retried. If the node's own result has reached the log first, that result
// stands.
func (c *FailBackup) apply(t *tx) *spec.Error {
	if c.Failure == "" {
		return refuse("Invalid", "a failed backup requires a cause")
	}
	if !t.endBackup(c.Namespace, c.Set, BackupResult{Run: c.Run, Failure: c.Failure}, func(*BackupRun) bool { return true }) {
		return stale("backup %s: run %d has already ended", c.Name, c.Run)
	}
	return nil
}

// recordBackupResults ends the runs whose results are in a member's report. A result counts only if its run was started on that
// member, in the same epoch.
func (t *tx) recordBackupResults(m *Member) {
	for _, result := range m.Seen.Backups {
		t.endBackup(m.Namespace, m.Set, result, func(run *BackupRun) bool { return run.On(m) })
	}
}

// endBackup records the result of a run, and reports whether it did. It does nothing if mayEnd rejects the run, or if the run is
// no longer in progress. A run therefore ends exactly once, although a node repeats the result in later reports, and the planner
// may have declared it failed meanwhile.
func (t *tx) endBackup(ns, set string, result BackupResult, mayEnd func(*BackupRun) bool) bool {
	s := t.Set(ns, set)
	if s == nil {
		return false
	}
	r, ok := xslices.Find(s.Backups, func(r BackupRecord) bool { return r.Running != nil && r.Running.ID == result.Run })
	if !ok || !mayEnd(r.Running) {
		return false
	}

	run := *r.Running
	run.EndedAt = t.now
	run.Failure = result.Failure
	r.Running = nil

	// An archive's check runs every minute, so only a change of its outcome is an event.
	previous := r.Latest()
	isCheck := s.IsArchiveBackup(r.Name) && r.Name == spec.ArchiveCheck
	hasSameOutcome := previous.ID != 0 && (previous.Failure == "") == (run.Failure == "")
	repeatsCheck := isCheck && hasSameOutcome
	if run.Failure == "" {
		r.LastSuccess, r.Failures, r.IsPinned = &run, 0, false
	} else {
		r.LastFailure, r.Failures = &run, r.Failures+1
		r.FullRequested = r.FullRequested || run.Full // the retry must be a full backup too
	}
	if !repeatsCheck {
		t.announceRun(s, r)
	}

	t.saveBackup(s, r)
	if s.IsArchiveBackup(r.Name) {
		t.followArchiveRun(ns, set, r.Name, run, result.Archive)
		t.recordExaminations(ns, set, result.Archive.Ended)
	}
	return true
}

// announceRun adds the event for a backup's latest run.
func (t *tx) announceRun(s *Set, r BackupRecord) {
	run, subject := r.Latest(), "statefulset/"+s.Meta.Name
	member := spec.MemberName(s.Meta.Name, run.Ordinal)
	if run.Failure == "" {
		t.event(s.Meta.Namespace, subject, spec.ReasonBackupSucceeded,
			"backup %s succeeded on %s after %s", r.Name, member, run.EndedAt.Sub(run.StartedAt).Round(time.Second))
		return
	}
	t.warn(s.Meta.Namespace, subject, spec.ReasonBackupFailed, "backup %s failed on %s (attempt %d): %s", r.Name, member, r.Failures, run.Failure)
}

// saveBackup replaces one of the set's records.
func (t *tx) saveBackup(old *Set, r BackupRecord) {
	s := *old
	s.Backups = slices.Clone(old.Backups)
	s.Backups[old.backupIndex(r.Name)] = r
	t.noteSet(&s)
}

// followBackups gives s one record for each backup in its definition. The record determines when the next run is due, so a backup
// keeps it as long as it keeps its name. A backup that has left the definition causes a warning, because the set would otherwise
// lose that protection unnoticed.
func (t *tx) followBackups(s *Set) {
	defined := s.Spec.Backups()
	for _, r := range s.Backups {
		if !slices.ContainsFunc(defined, func(b spec.Backup) bool { return b.Name == r.Name }) {
			t.warn(s.Meta.Namespace, "statefulset/"+s.Meta.Name, "BackupRemoved",
				"backup %s will no longer run, because it is not in the set's current definition", r.Name)
		}
	}

	var records []BackupRecord
	for _, b := range defined {
		isOwn := s.Spec.Archive == nil || !spec.IsArchiveBackup(b.Name)
		r := BackupRecord{Name: b.Name, DefinedAt: t.now, AwaitsRequest: s.DataReplaced && isOwn}
		if i := s.backupIndex(b.Name); i >= 0 {
			r = s.Backups[i]
		}
		if t.reschedules(s, r, b) {
			r.RescheduledAt = t.now
		}
		records = append(records, r)
	}
	s.Backups = records
}

// reschedules reports whether the definition next changes the schedule of an existing backup, and the new schedule should count
// only from now. Without that, a new schedule could make a punctual backup overdue immediately. It returns false if the backup
// has already missed a run, because changing the schedule must not hide that.
func (t *tx) reschedules(s *Set, r BackupRecord, next spec.Backup) bool {
	stored := t.Set(s.Meta.Namespace, s.Meta.Name)
	if stored == nil {
		return false
	}
	previous, existed := xslices.Find(stored.Spec.Backups(), func(b spec.Backup) bool { return b.Name == r.Name })
	sameSchedule := previous.At == next.At && previous.Every == next.Every
	if !existed || sameSchedule {
		return false
	}

	before := Backup{BackupRecord: r, Definition: previous}
	missed := r.Running == nil && !before.Scheduled().After(t.now)
	return !missed && t.Supports(BackupRescheduling)
}
