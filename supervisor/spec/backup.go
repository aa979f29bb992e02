package spec

import (
	"fmt"
	"slices"
	"time"

	"supd/supervisor/sys/xslices"
)

// Backup is a command that one healthy member of the set runs on a schedule. Command is a template.
type Backup struct {
	// The name of the backup. Its log is named backup-NAME.
	Name string `json:"name"`
	// The program to run and its arguments. It runs with the same user, environment and mounts as the process. The
	// backup succeeds if the program exits with status 0.
	Command []string `json:"command"`
	// The interval between backups, such as 6h or 24h. Required. The minimum is 1m.
	Every Duration `json:"every"`
	// The time of day in UTC, such as 02:00, to which the schedule is aligned. The interval must then divide 24h evenly,
	// or be a multiple of 24h. If omitted, the first backup runs as soon as a member is healthy.
	At string `json:"at,omitempty"`
	// A role, such as primary. Only a member with this role runs the backup. Requires a role probe or failover.
	// Default: any healthy member.
	Role string `json:"role,omitempty"`
	// The time limit for one run. Default: 4h.
	Timeout *Duration `json:"timeout,omitempty"`
	// Resource limits for the backup. The limits of the process do not apply to it.
	Limits *Limits `json:"limits,omitempty"`
}

// DefaultBackupTimeout is written into every stored backup that has no timeout.
const DefaultBackupTimeout = Duration(4 * time.Hour)

const (
	maxBackups        = 8
	minBackupInterval = Duration(time.Minute)
	day               = 24 * time.Hour
)

// ConditionBackedUp is a condition that only sets with backups have.
const ConditionBackedUp = "BackedUp"

// Reasons of the condition BackedUp, and of a single backup.
const (
	ReasonBackupFailed    = "BackupFailed"
	ReasonBackupOverdue   = "BackupOverdue"
	ReasonBackupPending   = "BackupPending"
	ReasonBackupSucceeded = "BackupSucceeded"
)

// BackupStatus is the state of one of a set's backups.
type BackupStatus struct {
	Name string `json:"name"`
	// Reason is BackupSucceeded, BackupPending (it has never run), BackupFailed (the latest run failed) or BackupOverdue.
	Reason  string `json:"reason"`
	Message string `json:"message"`
	// Next is when the next run is due. It is null while a run is in progress.
	Next *time.Time `json:"next"`
	// Blocked explains why a run that is due cannot start.
	Blocked string `json:"blocked,omitempty"`
	// Failures counts the failed runs since the last success.
	Failures    int        `json:"failures"`
	Running     *BackupRun `json:"running,omitempty"`
	LastSuccess *BackupRun `json:"lastSuccess,omitempty"`
	LastFailure *BackupRun `json:"lastFailure,omitempty"`
}

// BackupRun is one run of a backup.
type BackupRun struct {
	// ID is the index of the Raft log entry that started the run.
	ID        uint64    `json:"id"`
	Member    string    `json:"member"`
	StartedAt time.Time `json:"startedAt"`
	EndedAt   time.Time `json:"endedAt,omitzero"`
	// Message explains why the run failed. It never includes the command's output.
	Message string `json:"message,omitempty"`
}

// BackupLog returns the name of a backup's log.
func BackupLog(name string) string { return "backup-" + name }

// Backups returns the backups of the main process.
func (t Template) Backups() []Backup {
	if len(t.Processes) == 0 {
		return nil
	}
	return t.Processes[0].Backups
}

// Backup returns the backup with this name.
func (t Template) Backup(name string) (Backup, bool) {
	return xslices.Find(t.Backups(), func(b Backup) bool { return b.Name == name })
}

// TimeLimit returns Timeout, or its default.
func (b Backup) TimeLimit() time.Duration {
	if b.Timeout == nil {
		return DefaultBackupTimeout.D()
	}
	return b.Timeout.D()
}

// First returns when a backup that was defined at the given time is due for the first time.
func (b Backup) First(defined time.Time) time.Time {
	offset, aligned := timeOfDay(b.At)
	if !aligned {
		return defined
	}
	step := min(b.Every.D(), day)
	return defined.Add(-offset).Truncate(step).Add(offset + step) // Truncate counts from a midnight in UTC
}

// After returns when the backup is due after a successful run that started at the given time.
func (b Backup) After(started time.Time) time.Time {
	if b.At == "" {
		return started.Add(b.Every.D())
	}
	return b.First(started.Add(max(0, b.Every.D()-day)))
}

// timeOfDay parses "02:00" into the time since midnight.
func timeOfDay(text string) (time.Duration, bool) {
	t, err := time.Parse("15:04", text)
	return time.Duration(t.Hour())*time.Hour + time.Duration(t.Minute())*time.Minute, err == nil
}

func defaultBackups(p *Process) {
	for i := range p.Backups {
		setNil(&p.Backups[i].Timeout, DefaultBackupTimeout)
	}
}

func cloneBackups(all []Backup) []Backup {
	all = slices.Clone(all)
	for i := range all {
		b := &all[i]
		b.Command = slices.Clone(b.Command)
		b.Timeout = clonePtr(b.Timeout)
		b.Limits = cloneLimits(b.Limits)
	}
	return all
}

// backups checks the backups of all processes. raw is as in processes.
func (v *validator) backups(at string, ps []Process, raw bool) {
	hasRoles := slices.ContainsFunc(ps, func(p Process) bool {
		return p.Role != nil || p.Replication != nil || (raw && p.IsContainer())
	})

	for i, p := range ps {
		at := indexed(at, i) + ".backups"
		if i > 0 && len(p.Backups) > 0 {
			v.bad(at, "a backup applies to the whole set, so it must be defined on the main process (%s)", ps[0].Name)
			continue
		}
		addedByArchive := 0
		if !raw {
			addedByArchive = xslices.Count(p.Backups, func(b Backup) bool { return IsArchiveBackup(b.Name) })
		}
		if !v.atMost(at, len(p.Backups)-addedByArchive, maxBackups) {
			continue
		}

		names := map[string]bool{}
		for j, b := range p.Backups {
			at := fmt.Sprintf("%s[%d]", at, j)
			v.name(at+".name", "backup", b.Name, names)
			if slices.ContainsFunc(ps, func(p Process) bool { return p.Name == BackupLog(b.Name) }) {
				v.bad(at+".name", "the backup would share its log with process %s. Rename the backup or the process", BackupLog(b.Name))
			}
			v.backup(at, b, hasRoles)
		}
	}
}

func (v *validator) backup(at string, b Backup, hasRoles bool) {
	v.exec(at, &Exec{Command: b.Command}, false)
	v.schedule(at, b)
	v.positive(at+".timeout", b.Timeout)
	v.limits(at+".limits", b.Limits)
	if b.Role == "" {
		return
	}
	v.err(at+".role", CheckLabel(b.Role))
	if !hasRoles {
		v.bad(at+".role", "a role probe is required to find the member with role %q, but no process has one", b.Role)
	}
}

func (v *validator) schedule(at string, b Backup) {
	every := b.Every.D()
	switch {
	case every == 0:
		v.bad(at+".every", "an interval is required, such as 24h")
	case b.Every < minBackupInterval:
		v.bad(at+".every", "must be at least %s, got %s", minBackupInterval, b.Every)
	case b.At != "" && day%every != 0 && every%day != 0:
		v.bad(at+".every", "a backup with a time of day needs an interval that divides 24h evenly or is a multiple of 24h, got %s", b.Every)
	}
	if _, ok := timeOfDay(b.At); !ok && b.At != "" {
		v.bad(at+".at", "%q is not a valid time of day (expected HH:MM in UTC, such as %q)", b.At, "02:00")
	}
}
