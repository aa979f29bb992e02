package spec

import (
	"slices"
	"time"
)

// ArchiveContents is what a check has found in one lineage.
type ArchiveContents struct {
	// Windows lists the periods that can be restored, the oldest first. The times between two of them are a gap.
	Windows []RecoveryWindow `json:"windows,omitempty"`
	// Backups lists the base backups, the oldest first.
	Backups []ArchivedBackup `json:"backups,omitempty"`
	// Warning describes a weakness that does not fail the check, such as a clock that has gone backward.
	Warning string `json:"warning,omitempty"`
}

// The limits of the contents that supd stores for a set. It keeps the newest entries.
const (
	MaxArchivedBackups = 40
	MaxArchiveWindows  = 10
)

// Equal reports whether both have the same entries. Their times must be in UTC.
func (c ArchiveContents) Equal(other ArchiveContents) bool {
	return slices.Equal(c.Windows, other.Windows) && slices.Equal(c.Backups, other.Backups) && c.Warning == other.Warning
}

// Damaged returns the backups that cannot be restored because of a file.
func (c ArchiveContents) Damaged() []ArchivedBackup {
	return slices.DeleteFunc(slices.Clone(c.Backups), func(b ArchivedBackup) bool { return b.State != BackupDamaged })
}

// ArchivedBackup is one base backup in a repository.
type ArchivedBackup struct {
	// ID is the backup's name in its lineage.
	ID string `json:"id"`
	// Time is when the backup ended. It is the earliest time that the backup can restore.
	Time time.Time          `json:"time"`
	Type ArchivedBackupType `json:"type"`
	// Size is the number of bytes that the backup occupies in the repository.
	Size  int64               `json:"size"`
	State ArchivedBackupState `json:"state"`
	// Problem is a clause that says why the state is not Intact.
	Problem string `json:"problem,omitempty"`
}

// ArchivedBackupType says whether a backup needs another one.
type ArchivedBackupType string

// The types of a backup.
const (
	FullBackup         ArchivedBackupType = "Full"
	DifferentialBackup ArchivedBackupType = "Differential" // it has the files that have changed since a full backup
)

// ArchivedBackupState says whether a backup can be restored.
type ArchivedBackupState string

// The states of a backup.
const (
	BackupIntact    ArchivedBackupState = "Intact"
	BackupUnchecked ArchivedBackupState = "Unchecked" // no check has examined it yet
	BackupDamaged   ArchivedBackupState = "Damaged"   // a file that it needs is missing, truncated or corrupt
	BackupAbandoned ArchivedBackupState = "Abandoned" // it contains changes that a failover has discarded
)

// ArchiveListing is what a repository holds for one set.
type ArchiveListing struct {
	// Lineages lists the set's histories, the oldest first.
	Lineages []ListedLineage `json:"lineages"`
}

// ListedLineage is one history in a repository.
type ListedLineage struct {
	ID string `json:"id"`
	// Software is postgres, mariadb or redis. Valkey's archives count as redis.
	Software string `json:"software,omitempty"`
	// Version is the major version of the database, if a restore needs the same one.
	Version string `json:"version,omitempty"`
	// CheckedAt is the time of the lineage's last check. It is null if no check has succeeded.
	CheckedAt *time.Time `json:"checkedAt"`
	// Unverified means that the contents are the result of a check that is more than a day old.
	Unverified bool `json:"unverified,omitempty"`
	ArchiveContents
}
