package spec

import "time"

// ArchiveStatus is the state of a set's archive. The runs that it comes from are in StatefulSetStatus.Backups.
type ArchiveStatus struct {
	// To is the repository.
	To string `json:"to"`
	// Lineage is the ID of the history that the set writes now.
	Lineage string `json:"lineage"`
	// Encrypted says whether the set's secret has a passphrase for the backups. It is null if files on the nodes decide that.
	Encrypted *bool `json:"encrypted"`
	// Window is null until a check has found a backup that can be restored.
	Window *RecoveryWindow `json:"window"`
	// ArchiveContents is what the latest check has found. Its last window is Window. It has no backups if the set's
	// Program does not list them.
	ArchiveContents
	// GapFoundAt is when a check last found that a part of the lineage is missing. It is set while times before the
	// window are lost.
	GapFoundAt *time.Time `json:"gapFoundAt,omitempty"`
	// TestedAt is when a restore test of the lineage last succeeded. It is null before the first one.
	TestedAt *time.Time `json:"testedAt"`
	// Earlier lists the lineages that the set has ended and not deleted yet, the oldest first.
	Earlier []EarlierLineage `json:"earlier,omitempty"`
}

// RestoreStatus is the state of the restore that fills a set.
type RestoreStatus struct {
	// Awaited means that no restore has begun. The set has no database, and does not create one, because its archive has
	// backups or cannot be read.
	Awaited bool `json:"awaited,omitempty"`
	// Progress is what the restore is doing. It is set while the restore runs.
	Progress string `json:"progress,omitempty"`
	// CompletedAt is null until the restore has reported its Result.
	CompletedAt *time.Time `json:"completedAt"`
	// Result is a clause that says where the restore stopped.
	Result string `json:"result,omitempty"`
}

// EncryptionWords describes a value of ArchiveStatus.Encrypted for an archive with that secret.
func EncryptionWords(encrypted *bool, secret string) string {
	switch {
	case secret == "":
		return "not encrypted, because the archive has no secret"
	case encrypted == nil:
		return "encrypted only if the nodes have the key " + PassphraseKey + " of secret " + secret
	case *encrypted:
		return "encrypted with the key " + PassphraseKey + " of secret " + secret
	default:
		return "not encrypted, because the key " + PassphraseKey + " of secret " + secret + " is missing or empty"
	}
}

// RecoveryWindow holds the times to which a set can be restored, as the latest check has found them.
type RecoveryWindow struct {
	From  time.Time `json:"from"`
	Until time.Time `json:"until"`
	// Continuous means that any time in between can be restored. Otherwise only the times of the base backups can.
	Continuous bool `json:"continuous,omitempty"`
}

// EarlierLineage is a history that a set no longer writes.
type EarlierLineage struct {
	ID      string    `json:"id"`
	EndedAt time.Time `json:"endedAt"`
	// Cause is a clause that says why the lineage ended.
	Cause string `json:"cause"`
	// Window is the latest period that its last check has found, or zero.
	Window RecoveryWindow `json:"window,omitzero"`
	// Examined is the whole result of that check. It is absent if an earlier version has made the check.
	Examined *LineageExamination `json:"examined,omitempty"`
	// KeptFrom replaces EndedAt as the start of the retention period after a step of the cluster's time.
	KeptFrom time.Time `json:"keptFrom,omitzero"`
}

// ExpiresAt returns the time after which a base backup deletes the lineage.
func (l EarlierLineage) ExpiresAt(keep time.Duration) time.Time {
	return Later(l.EndedAt, l.KeptFrom).Add(keep)
}

// LineageExamination is what a check has found in an earlier lineage.
type LineageExamination struct {
	At time.Time `json:"at"`
	// Windows lists the periods that can be restored, the oldest first.
	Windows []RecoveryWindow `json:"windows,omitempty"`
	// Problem is a clause that names a missing or damaged file.
	Problem string `json:"problem,omitempty"`
	// LostAt is when a check last found that times can no longer be restored.
	LostAt time.Time `json:"lostAt,omitzero"`
}

// LastExamination returns Examined, or what is known without it.
func (l EarlierLineage) LastExamination() LineageExamination {
	switch {
	case l.Examined != nil:
		return *l.Examined
	case l.Window.From.IsZero():
		return LineageExamination{}
	default:
		return LineageExamination{At: l.Window.Until, Windows: []RecoveryWindow{l.Window}}
	}
}
