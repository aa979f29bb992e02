package state

import (
	"cmp"
	"slices"
	"time"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// BackupRecord is the history of one of a set's backups.
type BackupRecord struct {
	Name      string    `json:"name"`
	DefinedAt time.Time `json:"definedAt"`
	// RescheduledAt is when the schedule last changed, or zero. The new schedule's earlier times are not missed runs.
	RescheduledAt time.Time `json:"rescheduledAt,omitzero"`
	// Requested is when a user requested a run that has not started yet, or zero.
	Requested time.Time `json:"requested,omitzero"`
	// FullRequested means that the next run must be a full base backup.
	FullRequested bool `json:"fullRequested,omitempty"`
	// AwaitsRequest means that the set may have lost or replaced its data, so that the schedule is suspended until a user requests a run.
	AwaitsRequest bool `json:"awaitsRequest,omitempty"`
	// IsPinned means that a new member may be empty, so that only the member of LastSuccess runs the backup. A success ends that.
	// For requests, see AwaitsPinnedMember.
	IsPinned bool `json:"isPinned,omitempty"`

	Running     *BackupRun `json:"running,omitempty"`
	LastSuccess *BackupRun `json:"lastSuccess,omitempty"`
	LastFailure *BackupRun `json:"lastFailure,omitempty"`
	// Failures counts the failed runs since the last success.
	Failures int `json:"failures,omitempty"`
}

// BackupRun is one run of a backup.
type BackupRun struct {
	// ID is the index of the entry that started the run.
	ID      uint64 `json:"id"`
	Ordinal int    `json:"ordinal"`
	Epoch   uint64 `json:"epoch"`
	// NodeRun is the Node.Run of the member's node at the start. It changes when supd restarts there.
	NodeRun   string        `json:"nodeRun"`
	Timeout   spec.Duration `json:"timeout"`
	StartedAt time.Time     `json:"startedAt"`
	EndedAt   time.Time     `json:"endedAt,omitzero"`
	// Requested means that the run of an archive's backup does not merely follow from the schedule.
	Requested bool `json:"requested,omitempty"`
	// Full means that the run must be a full base backup.
	Full bool `json:"full,omitempty"`
	// Failure is as in BackupResult.
	Failure string `json:"failure,omitempty"`
}

// On reports whether the run was started on m in its present epoch. m must be a member of the run's set. A run does not survive a
// new start of its member.
func (r *BackupRun) On(m *Member) bool { return m.Ordinal == r.Ordinal && m.Epoch == r.Epoch }

// backupLeeway is how late a run may start, or report its result, before that counts as a fault.
const backupLeeway = 5 * time.Minute

// Deadline returns the time by which the run's node must have reported a result.
func (r *BackupRun) Deadline() time.Time { return r.StartedAt.Add(r.Timeout.D()).Add(backupLeeway) }

// Latest returns the latest run that has ended, or zero.
func (r *BackupRecord) Latest() BackupRun {
	if r.Failures > 0 {
		return *r.LastFailure
	}
	return *cmp.Or(r.LastSuccess, &BackupRun{})
}

func (s *Set) backupIndex(name string) int {
	return slices.IndexFunc(s.Backups, func(r BackupRecord) bool { return r.Name == name })
}

// Backup is a backup's definition with its history.
type Backup struct {
	BackupRecord

	Definition spec.Backup
	// Awaits is a clause that says which other backup must succeed before this one can run, or "".
	Awaits string
}

// Backups returns the definitions of a set's backups, each with its history. They come from the desired revision instead of the
// members' own, so a change applies to all members immediately, even if the rollout is paused.
func (v *View) Backups(s *Set) (out []Backup) {
	if len(s.Backups) == 0 {
		return nil
	}
	wanted := cmp.Or(v.Revision(s.Meta.Namespace, s.Meta.Name, s.Revision), &Revision{})
	for _, r := range s.Backups {
		b, ok := wanted.Template.Backup(r.Name)
		if !ok {
			continue
		}
		// Nothing can be restored before the first base backup, so an archive's first runs do not wait for their time of day.
		if s.IsArchiveBackup(r.Name) && r.LastSuccess == nil {
			b.At = ""
		}
		out = append(out, Backup{BackupRecord: r, Definition: b, Awaits: s.archiveAwaits(r.Name)})
	}
	return out
}

// Backup returns the set's backup with this name.
func (v *View) Backup(s *Set, name string) (Backup, bool) {
	return xslices.Find(v.Backups(s), func(b Backup) bool { return b.Name == name })
}

// LogNames returns the names of the logs of a member that runs the template t. Its backups may be newer than t.
func (v *View) LogNames(m *Member, t spec.Template) []string {
	names := t.LogNames()
	if t.Archive != nil { // an empty member searches the archive in place of a restore
		names = xslices.AppendNew(names, spec.InitProcess(spec.RestoreStep))
	}
	for _, r := range cmp.Or(v.Set(m.Namespace, m.Set), &Set{}).Backups {
		names = xslices.AppendNew(names, spec.BackupLog(r.Name))
	}
	return names
}

// Scheduled returns when the schedule calls for the next run. It counts from the start of the last successful run, or from when
// the backup was defined. After a change of the schedule, the result is never before the new schedule's first time, because its
// earlier times would otherwise count as missed runs.
func (b *Backup) Scheduled() time.Time {
	next := b.Definition.First(b.DefinedAt)
	if b.LastSuccess != nil {
		next = b.Definition.After(b.LastSuccess.StartedAt)
	}

	if b.RescheduledAt.IsZero() {
		return next
	}
	return spec.Later(next, b.Definition.First(b.RescheduledAt))
}

// The backoff after a failed run. It never exceeds the backup's interval.
const (
	minBackupBackoff = 15 * time.Second
	maxBackupBackoff = time.Hour
)

// Due returns when the planner should start the next run. A requested run is due immediately. A failed run is retried with an
// exponential backoff, so that the set need not wait a whole interval for a backup. Otherwise the schedule decides.
func (b *Backup) Due() time.Time {
	switch {
	case !b.Requested.IsZero():
		return b.Requested
	case b.Failures > 0:
		backoff := minBackupBackoff << min(b.Failures-1, 16)
		return b.LastFailure.EndedAt.Add(min(backoff, maxBackupBackoff, b.Definition.Every.D()))
	}
	return b.Scheduled()
}

// OverdueAt returns when the backup is reported as overdue, unless a run succeeds first. That is shortly after its scheduled
// time. A run that started on time may use its whole timeout, so that a long but healthy backup raises no alarm.
func (b *Backup) OverdueAt() time.Time {
	at := b.Scheduled().Add(backupLeeway)
	if b.Running != nil && b.Running.StartedAt.Before(at) {
		return spec.Later(at, b.Running.Deadline())
	}
	return at
}

// CanBackUp reports whether a run of the backup b may start on the member m. The member must be healthy, and have the role that
// the backup names. A member that is leaving its set, or whose cluster is shutting down, is about to stop, which would end the
// run. One of an archive's backups also needs the backups that precede it, and a member that already runs with that archive.
func (v *View) CanBackUp(s *Set, m *Member, b spec.Backup) bool {
	beingRemoved := !s.Wants(m.Ordinal) || m.RanOnLeave()
	hasRole := b.Role == "" || m.Seen.Role == b.Role
	if v.Cluster.Stopping || beingRemoved || !hasRole {
		return false
	}
	if s.IsArchiveBackup(b.Name) && (s.archiveAwaits(b.Name) != "" || !v.hasArchive(s, m)) {
		return false
	}
	healthy, _, _ := v.Healthy(m)
	return healthy
}

// BackupBlocked returns a clause that says why no member can start a run of b, or "" if one can. CanBackUp makes that decision.
// This function only chooses the explanation for users.
func (v *View) BackupBlocked(s *Set, b spec.Backup) string {
	switch {
	case slices.ContainsFunc(v.SetMembers(s.Meta.Namespace, s.Meta.Name), func(m *Member) bool { return v.CanBackUp(s, m, b) }):
		return ""
	case v.Cluster.Stopping:
		return "the cluster is shutting down"
	case s.Stopped != nil:
		return "the set is stopped"
	case s.archiveAwaits(b.Name) != "":
		return s.archiveAwaits(b.Name)
	case s.IsArchiveBackup(b.Name) && s.Current != s.Revision:
		return "the rollout of the archive has not finished"
	case b.Role != "":
		return "no healthy member has the role " + b.Role
	}
	return "no member is healthy"
}

// backupLimits returns the sum of the CPU and memory limits of a set's backups, for the namespace's quota. Each backup runs on at
// most one member at a time, so it counts once for the set instead of once for each member.
func (v *View) backupLimits(s *Set) (cpu, memory int64) {
	for _, b := range v.Backups(s) {
		if l := b.Definition.Limits; l != nil {
			cpu, memory = addTimes(cpu, 1, milliOf(l.CPU)), addTimes(memory, 1, bytesOf(l.Memory))
		}
	}
	return cpu, memory
}
