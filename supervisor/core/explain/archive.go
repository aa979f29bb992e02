package explain

import (
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
)

// Reasons of the warnings about an archive. Its failures have the reasons of ordinary backups.
const (
	reasonArchiveEmpty        = "ArchiveEmpty"
	reasonArchiveGap          = "ArchiveGap"
	reasonArchiveDamaged      = "ArchiveDamaged"
	reasonArchiveEarlierLoss  = "ArchiveEarlierLoss"
	reasonArchiveWarning      = "ArchiveWarning"
	reasonArchiveInaccessible = "ArchiveInaccessible"
)

// gapNotice is how long a gap stays a problem after a check has found it.
const gapNotice = 24 * time.Hour

// archive returns the status of the set's archive, or nil.
func (d *diagnosis) archive() *spec.ArchiveStatus {
	a := d.set.Archive
	if a == nil {
		return nil
	}

	out := &spec.ArchiveStatus{To: a.To, Lineage: a.Lineage, Encrypted: ArchiveEncryption(d.view, d.set), Earlier: a.Earlier}
	out.Windows, out.Backups, out.Warning = a.Contents.Windows, a.Contents.Backups, a.Warning
	if !a.Window.From.IsZero() {
		out.Window = new(a.Window)
		out.Windows = append(slices.Clip(out.Windows), a.Window)
	}
	if isCurrent := a.Gaps > 0 || isRecent(a.GapFoundAt, d.facts.Now); out.Window == nil || (isCurrent && hasLostTimes(a)) {
		out.GapFoundAt = timePtr(a.GapFoundAt)
	}
	if test, _ := d.view.Backup(d.set, spec.ArchiveTest); test.LastSuccess != nil {
		out.TestedAt = timePtr(test.LastSuccess.EndedAt)
	}
	return out
}

// hasLostTimes reports whether the missing part of an archive precedes its window. Otherwise it has only damaged backups
// that the window does not need, or has been replaced. Without a list of the backups, every missing part counts.
func hasLostTimes(a *state.Archive) bool {
	damaged := a.Contents.Damaged()
	precedesWindow := func(b spec.ArchivedBackup) bool { return b.Time.Before(a.Window.From) }
	return len(a.Contents.Backups) == 0 || len(a.Contents.Windows) > 0 || a.Gaps > len(damaged) || slices.ContainsFunc(damaged, precedesWindow)
}

// restore returns the status of the restore that fills the set or has filled it, or nil.
func (d *diagnosis) restore() *spec.RestoreStatus {
	if d.set.AwaitsRestore() {
		return &spec.RestoreStatus{Awaited: true}
	}
	for _, m := range d.view.SetMembers(d.set.Meta.Namespace, d.set.Meta.Name) {
		if d.view.IsRestoring(d.set, m) && d.set.Restored == nil {
			return &spec.RestoreStatus{Progress: m.Seen.Message}
		}
	}
	if r := d.set.Restored; r != nil {
		return &spec.RestoreStatus{CompletedAt: timePtr(r.At), Result: r.Result}
	}
	return nil
}

// ArchiveEncryption reports whether a set with an archive encrypts its backups. It returns nil if the View cannot tell,
// because the secret is in files on the nodes.
func ArchiveEncryption(v *state.View, s *state.Set) *bool {
	ns, name := s.Meta.Namespace, s.Spec.Archive.Secret
	if name == "" {
		return new(false)
	}

	file := path.Join(spec.SecretsRoot, ns, name, spec.PassphraseKey)
	overrides := func(m *state.Member) bool {
		return slices.ContainsFunc(m.Seen.SecretOverrides, func(override string) bool { return spec.Covers(override, file) })
	}
	if v.Secret(ns, name) == nil || slices.ContainsFunc(v.SetMembers(ns, s.Meta.Name), overrides) {
		return nil
	}
	return new(v.HasPassphrase(ns, name))
}

// HasRecentGap reports whether a check has found a gap in one of the set's lineages within the last day.
func HasRecentGap(s *state.Set, now time.Time) bool {
	return s.Archive != nil && (isRecent(s.Archive.GapFoundAt, now) || len(withRecentLoss(s.Archive, now)) > 0)
}

func isRecent(found, now time.Time) bool { return now.Sub(found) < gapNotice }

// WithoutRepository returns the running members that cannot use the set's repository. It returns none before the first
// base backup, because the repository does not exist until then.
func WithoutRepository(v *state.View, s *state.Set) (members []*state.Member) {
	if base, _ := v.Backup(s, spec.ArchiveBase); s.Archive == nil || base.LastSuccess == nil {
		return nil
	}
	for _, m := range v.SetMembers(s.Meta.Namespace, s.Meta.Name) {
		if m.Desired == state.DesiredRun && m.Seen.Epoch == m.Epoch && m.Seen.Program.Archive != "" {
			members = append(members, m)
		}
	}
	return members
}

// archiveTitles holds the titles for the failed and overdue backups of an archive, the most serious first. SET stands
// for the set's name.
var archiveTitles = []struct{ backup, reason, title string }{
	{spec.ArchiveCheck, spec.ReasonBackupFailed, "the archive of SET has failed its check"},
	{spec.ArchiveBase, spec.ReasonBackupFailed, "the base backup of SET has failed"},
	{spec.ArchiveTest, spec.ReasonBackupFailed, "the restore test of SET has failed"},
	{spec.ArchiveCheck, spec.ReasonBackupOverdue, "the archive of SET has not been checked recently"},
	{spec.ArchiveBase, spec.ReasonBackupOverdue, "the base backup of SET is overdue"},
	{spec.ArchiveTest, spec.ReasonBackupOverdue, "the restore test of SET is overdue"},
}

// describeArchiveTrouble adds the consequence for a restore to the entry of backups that have the same reason. It
// replaces the title if all of them belong to the archive.
func (t *setTracer) describeArchiveTrouble(p *problem, troubled []backupState) {
	isArchive := func(b backupState) bool { return t.set.IsArchiveBackup(b.Name) }
	if !slices.ContainsFunc(troubled, isArchive) {
		return
	}

	includes := func(name string) bool {
		return slices.ContainsFunc(troubled, func(b backupState) bool { return b.Name == name })
	}
	window := t.set.Archive.Window
	switch {
	case window.From.IsZero() && len(t.set.Archive.Contents.Windows) > 0:
		earlier := t.set.Archive.Contents.Windows
		p.Message += ". The latest time that is known to be recoverable is " + FormatTime(earlier[len(earlier)-1].Until)
	case window.From.IsZero():
		p.Message += ". No time in the current lineage is known to be recoverable"
	case includes(spec.ArchiveTest) && p.Reason == spec.ReasonBackupFailed:
		p.Message += ". Until a restore test succeeds, a real restore may fail too"
	case includes(spec.ArchiveCheck) || !window.Continuous:
		p.Message += ". The latest time that is known to be recoverable is " + FormatTime(window.Until)
	}

	if slices.ContainsFunc(troubled, func(b backupState) bool { return !isArchive(b) }) {
		return
	}
	for _, row := range archiveTitles {
		if row.reason == p.Reason && includes(row.backup) {
			p.Title = strings.Replace(row.title, "SET", t.ref.Name, 1)
			return
		}
	}
}

// addArchive lists the problems of an archive whose backups may all have succeeded.
func (t *setTracer) addArchive() {
	if t.set.Archive == nil || t.set.Deleting {
		return
	}

	t.addNothingRecoverable()
	t.addMissingPart()
	t.addEarlierLoss()
	t.addCheckWarning()
	check, _ := t.View.Backup(t.set, spec.ArchiveCheck)
	for _, m := range WithoutRepository(t.View, t.set) {
		if !t.repeatsFailure(m, check) {
			t.addProgramMember(m, reasonArchiveInaccessible, func(p *problem) { t.describeInaccessible(p, m) })
		}
	}
}

// addNothingRecoverable lists a set that serves while its lineage has no window, as after its first start or an upgrade. A
// failed backup has its own entry, which says the same.
func (t *setTracer) addNothingRecoverable() {
	a := t.set.Archive
	base, _ := t.View.Backup(t.set, spec.ArchiveBase)
	check, _ := t.View.Backup(t.set, spec.ArchiveCheck)
	if !a.Window.From.IsZero() || t.ready == 0 || base.Failures > 0 || check.Failures > 0 {
		return
	}

	t.entry(t.ref, reasonArchiveEmpty, func(p *problem) {
		p.Severity = api.SeverityWaiting
		p.Title = "the current data of " + t.ref.Name + " cannot be restored yet"
		p.Message = "lineage " + a.Lineage + " of the archive has no checked base backup"
		p.Next = "the set is recoverable as soon as a base backup and its check have succeeded"
		p.offer(t.command("wait sts/" + t.ref.Name + " --for=condition=BackedUp"))
	})
}

// addMissingPart lists a part that a check has recently found missing. While there is no window, the check's failure
// reports it.
func (t *setTracer) addMissingPart() {
	a := t.set.Archive
	if a.Window.From.IsZero() || !isRecent(a.GapFoundAt, t.Known.Now) {
		return
	}

	reason, title, message := describeMissingPart(a)
	t.entry(t.ref, reason, func(p *problem) {
		p.Severity = api.SeverityWarning
		p.Title = "the archive of " + t.ref.Name + " " + title
		p.Since = timePtr(a.GapFoundAt)
		p.Message = message
		p.Next = "find out why the part is missing, such as a long outage of the repository or a deleted file. " +
			"This warning ends at " + FormatTime(a.GapFoundAt.Add(gapNotice))
		p.offer(t.command("describe sts " + t.ref.Name))
	})
}

// describeMissingPart says what an archive with a window has lost.
func describeMissingPart(a *state.Archive) (reason, title, message string) {
	from, damaged := FormatTime(a.Window.From), a.Contents.Damaged()
	switch {
	case hasLostTimes(a):
		start := "the start of that gap"
		if earlier := a.Contents.Windows; len(earlier) > 0 {
			start = FormatTime(earlier[len(earlier)-1].Until)
		}
		return reasonArchiveGap, "has a gap", "a part of the archive is missing, so the times from " + start + " until " + from +
			" cannot be restored. The recoverable window now begins with the base backup at that time"
	case len(damaged) == 0:
		return reasonArchiveGap, "was incomplete", "a check found that a part of the archive was missing. " +
			"No remaining base backup is affected, and the recoverable window begins at " + from
	}

	latest := damaged[len(damaged)-1]
	message = "the base backup from " + FormatTime(latest.Time) + " cannot be restored"
	if latest.Problem != "" {
		message += ": " + latest.Problem
	}
	if len(damaged) > 1 {
		message += ". In total, " + strconv.Itoa(len(damaged)) + " base backups are damaged"
	}
	if a.Window.Continuous {
		message += ". The other backups still restore every time from " + from + " to " + FormatTime(a.Window.Until)
	}
	return reasonArchiveDamaged, "has a damaged base backup", message
}

// addCheckWarning lists a weakness that does not fail the check.
func (t *setTracer) addCheckWarning() {
	a := t.set.Archive
	if a.Warning == "" {
		return
	}

	t.entry(t.ref, reasonArchiveWarning, func(p *problem) {
		p.Severity = api.SeverityWarning
		p.Title = "the check of the archive of " + t.ref.Name + " has a warning"
		p.Since = timePtr(a.WarnedAt)
		p.Message = spec.HintsIn(t.ref.Namespace, a.Warning)
		p.Next = "this warning ends when a check no longer finds its cause"
		p.offer(t.command("describe sts " + t.ref.Name))
	})
}

// repeatsFailure reports whether the check fails for the cause that m reports, apart from the name of the node.
func (t *setTracer) repeatsFailure(m *state.Member, check state.Backup) bool {
	if check.Failures == 0 {
		return false
	}
	cause := m.Seen.Program.Archive
	if checker := t.View.Member(m.Namespace, m.Set, check.LastFailure.Ordinal); checker != nil {
		cause = strings.ReplaceAll(cause, "node "+spec.NodeName(m.Node), "node "+spec.NodeName(checker.Node))
	}
	return strings.Contains(check.LastFailure.Failure, cause)
}

func (t *setTracer) describeInaccessible(p *problem, m *state.Member) {
	p.verb = verb{"cannot use the archive's repository", "cannot use the archive's repository"}
	p.Message = spec.HintsIn(m.Namespace, m.Seen.Program.Archive)
	p.Next = "give the member's node access to the repository. Until then, the member's volume fills with files that it cannot " +
		"find in the archive, and archiving stops if the member becomes the primary"
	p.offer(t.command("logs " + m.Name()))
}

// describeRestore rewords the entry of a member that is filling its volumes from an archive, or has failed to.
func (t *setTracer) describeRestore(p *problem, ms memberState) {
	atRestoreStep := t.set.Spec.Restore != nil && ms.member.Seen.Log == spec.InitProcess(spec.RestoreStep)
	switch {
	case t.set.AwaitsRestore() && ms.member.Seen.Log == spec.InitProcess(spec.RestoreStep):
		t.describeEmptyStart(p)
	case !atRestoreStep:
	case ms.reason == spec.ReasonInitFailed && t.set.HasServed():
		t.describeLostData(p)
	case ms.reason == spec.ReasonInitFailed:
		p.verb = verb{"cannot be restored from the archive", "cannot be restored from the archive"}
		p.Next = "supd retries the restore with backoff, and never starts an empty database instead. " +
			"To correct the restore, run supctl restore again, or apply a corrected restore block"
	case ms.reason == spec.ReasonInit && !t.set.Formed:
		p.verb = verb{"is being restored from the archive", "are being restored from the archive"}
		p.Next = "the member starts when the restore is complete. A restore has no time limit, and its log shows the progress"
	}
}

// describeEmptyStart rewords the entry of a member that does not create a database beside its archive.
func (t *setTracer) describeEmptyStart(p *problem) {
	p.verb = verb{"does not start empty beside its archive", "do not start empty beside their archive"}
	p.Next = "restore the archive. If the repository cannot be read, fix that first: supd keeps trying, and starts the set if it finds no backup. " +
		"To start with an empty database instead, run: " + t.command("restore "+t.ref.Name+" --abandon")
	p.offer(t.command("restore " + t.ref.Name + " --wait"))
}

// describeLostData rewords the entry of a restored set whose restore step no longer finds its data.
func (t *setTracer) describeLostData(p *problem) {
	p.verb = verb{"cannot find its data", "cannot find their data"}
	p.Next = "the set stays down, because a set that has served never repeats its first restore. If its disk is not mounted, mount it. "
	if t.set.Archive == nil {
		p.Next += "To restore the old data again, delete the set, release its volumes, and apply the definition"
		return
	}

	p.Next += "If the data is lost, restore the set's own archive into a new set, or start it empty with supctl restore --abandon"
	p.offer(t.command("restore " + t.ref.Name + " --as " + t.ref.Name + "-restored --wait"))
}
