package spec

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// ArchiveSpec keeps backups of a database outside the cluster. The main process's Program must support it.
type ArchiveSpec struct {
	// The repository: s3://BUCKET/PREFIX, or the absolute path of a directory that all nodes share. The set writes to
	// NAMESPACE/SET below it.
	To string `json:"to"`
	// The name of one of the namespace's secrets. S3 requires the keys endpoint, access-key and secret-key, and also
	// accepts region and ca. The key passphrase encrypts the backups.
	Secret string `json:"secret,omitempty"`
	// The interval between base backups. Default: 24h.
	Every *Duration `json:"every,omitempty"`
	// The time of day in UTC, such as 02:00, to which later base backups are aligned. The first one runs immediately.
	At string `json:"at,omitempty"`
	// How far back the set can be restored. Older backups are deleted. Default: 14d.
	Keep *Duration `json:"keep,omitempty"`
	// The interval between automatic restore tests. Default: 7d.
	TestEvery *Duration `json:"testEvery,omitempty"`
	// Resource limits for each base backup, check and restore test. The limits of the process do not apply to them.
	Limits *Limits `json:"limits,omitempty"`
}

// RestoreSpec fills a new set from an archive, instead of creating an empty database. It has no effect once the set has data.
type RestoreSpec struct {
	// The repository, as in the field to of the archive that is restored.
	From string `json:"from"`
	// The name of one of the namespace's secrets, with the same keys as for an archive.
	Secret string `json:"secret,omitempty"`
	// The set that wrote the archive, as SET or NAMESPACE/SET. It need not exist in this cluster.
	Set string `json:"set"`
	// The time to restore to, with its zone, such as 2026-03-01T14:05:00Z or 2026-03-01 14:05:00.123 UTC.
	// Default: the end of the archive.
	Time string `json:"time,omitempty"`
	// The ID of the history to restore. It is required only if the archive has several that could be meant.
	Lineage string `json:"lineage,omitempty"`
}

// SelectsSameData reports whether other, which may be nil, names the same set, lineage and time.
func (r *RestoreSpec) SelectsSameData(other *RestoreSpec) bool {
	return other != nil && r.Set == other.Set && r.Lineage == other.Lineage && r.Target().Equal(other.Target())
}

// RestoreAction says what the write of a definition does about the set's restore.
type RestoreAction string

// The actions. Without one, a definition that has no restore block leaves the set's restore as it is.
const (
	// RunRestore begins, corrects or repeats a restore. It is refused if the set has data.
	RunRestore RestoreAction = "Run"
	// ReplaceData is RunRestore, except that a stopped or deleted set may have data. Its volumes are kept as Abandoned.
	ReplaceData RestoreAction = "Replace"
	// AbandonRestore removes the restore block, and lets a set without data start empty, even if its archive has backups.
	AbandonRestore RestoreAction = "Abandon"
	// KeepRestore is refused unless the block is the stored one. The server sets it when it has added that block.
	KeepRestore RestoreAction = "Keep"
)

// ProgramArchive is the part of a Program that applies only to the main process of a set with an archive or a restore.
// Each command is a template.
type ProgramArchive struct {
	// Takes a base backup, and deletes those that have expired. It runs on the primary.
	Base []string `json:"base"`
	// Checks the repository, and prints the times that can be restored. It runs on the primary every minute.
	Check []string `json:"check"`
	// Restores the latest backup into a temporary directory, and checks the result. It runs on a replica if there is one,
	// and cannot write to the member's volumes.
	Test []string `json:"test"`
	// Restores a backup into the volumes of a new set. It runs before each start, and must leave existing data alone.
	Restore []string `json:"restore"`
	// If true, any time between two base backups can be restored too. Default: false.
	Continuous bool `json:"continuous,omitempty"`
	// Additional scripts. Each replaces the Program's script of the same name.
	Scripts []Script `json:"scripts,omitempty"`
}

// The backups that an archive adds to a set.
const (
	ArchiveBase  = "archive-base"
	ArchiveCheck = "archive-check"
	ArchiveTest  = "archive-test"
)

// RestoreStep is the name of the init step that a restore adds to a set.
const RestoreStep = "archive-restore"

// Defaults and limits of an archive.
const (
	DefaultArchiveEvery     = Duration(24 * time.Hour)
	DefaultArchiveKeep      = Duration(14 * 24 * time.Hour)
	DefaultArchiveTestEvery = Duration(7 * 24 * time.Hour)

	archiveCheckEvery   = Duration(time.Minute)
	archiveCheckTimeout = Duration(2 * time.Minute)
	// archiveCopyTimeout is long enough for any database. The tools end a transfer that stalls.
	archiveCopyTimeout = Duration(7 * 24 * time.Hour)
)

const s3Scheme = "s3://"

// IsBucket reports whether a repository is on S3. Otherwise it is a directory.
func IsBucket(repository string) bool { return strings.HasPrefix(repository, s3Scheme) }

// The keys of a repository's secret that need special treatment.
const (
	EndpointKey   = "endpoint"
	PassphraseKey = "passphrase"
)

// RepositoryKeys returns the keys that supd reads from the secret of a repository.
func RepositoryKeys(repository string) (required, optional []string) {
	if IsBucket(repository) {
		return []string{EndpointKey, "access-key", "secret-key"}, []string{"region", "ca", PassphraseKey}
	}
	return []string{PassphraseKey}, nil // a directory has no other use for a secret
}

// IsArchiveBackup reports whether a set with an archive reserves a backup's name.
func IsArchiveBackup(name string) bool {
	return name == ArchiveBase || name == ArchiveCheck || name == ArchiveTest
}

// Backups returns the set's own backups, followed by the schedules of its archive's backups, which have no commands.
func (s *StatefulSetSpec) Backups() []Backup {
	return slices.Concat(Template{Processes: s.Processes}.Backups(), s.archiveBackups())
}

func (s *StatefulSetSpec) archiveBackups() []Backup {
	a := s.Archive
	if a == nil {
		return nil
	}

	writer := ""
	if s.Failover != nil {
		writer = RolePrimary
	}
	return cloneBackups([]Backup{
		{Name: ArchiveBase, Role: writer, Every: orDefault(a.Every, DefaultArchiveEvery), At: a.At, Timeout: new(archiveCopyTimeout), Limits: a.Limits},
		{Name: ArchiveCheck, Role: writer, Every: archiveCheckEvery, Timeout: new(archiveCheckTimeout), Limits: a.Limits},
		{Name: ArchiveTest, Every: orDefault(a.TestEvery, DefaultArchiveTestEvery), Timeout: new(archiveCopyTimeout), Limits: a.Limits},
	})
}

// Retention returns Keep, or its default.
func (a *ArchiveSpec) Retention() time.Duration { return orDefault(a.Keep, DefaultArchiveKeep).D() }

// location returns the fields whose change needs a restart. a may be nil.
func (a *ArchiveSpec) location() *ArchiveSpec {
	if a == nil {
		return nil
	}
	return &ArchiveSpec{To: a.To, Secret: a.Secret}
}

// SameLocation reports whether both archives use the same repository and secret. Either may be nil.
func (a *ArchiveSpec) SameLocation(other *ArchiveSpec) bool {
	return a != nil && other != nil && *a.location() == *other.location()
}

// Target returns the time to restore to. It is zero for the end of the archive, and for an invalid time.
func (r *RestoreSpec) Target() time.Time {
	target, err := ParseTime(r.Time)
	if err != nil {
		return time.Time{}
	}
	return target
}

func orDefault(d *Duration, fallback Duration) Duration { return *cmp.Or(d, &fallback) }

func defaultArchive(s *StatefulSet) {
	a := s.Spec.Archive
	if a == nil {
		return
	}
	setNil(&a.Every, DefaultArchiveEvery)
	setNil(&a.Keep, DefaultArchiveKeep)
	setNil(&a.TestEvery, DefaultArchiveTestEvery)
}

func cloneArchive(a *ArchiveSpec) *ArchiveSpec {
	if a = clonePtr(a); a != nil {
		a.Every = clonePtr(a.Every)
		a.Keep = clonePtr(a.Keep)
		a.TestEvery = clonePtr(a.TestEvery)
		a.Limits = cloneLimits(a.Limits)
	}
	return a
}

func cloneProgramArchive(a *ProgramArchive) *ProgramArchive {
	if a = clonePtr(a); a != nil {
		for _, command := range []*[]string{&a.Base, &a.Check, &a.Test, &a.Restore} {
			*command = slices.Clone(*command)
		}
		a.Scripts = slices.Clone(a.Scripts)
	}
	return a
}
