package state

import (
	"cmp"
	"slices"
	"strings"

	"supd/supervisor/spec"
)

// Replication carries the data, but not everything that clients depend on. This file decides what a planned change of primary would
// lose, although the successor has every commit. Apply uses none of it.

// ComparedFile is a kind of file of which each member has its own. It is an index of the words of a FilesNotice.
type ComparedFile int

// The values of ComparedFile.
const (
	AccessRuleFiles ComparedFile = iota
	SystemSettingsFile
	MainSettingsFile

	comparedFileCount
)

// Contents describes what the files of this kind hold.
func (f ComparedFile) Contents() string {
	return [comparedFileCount]string{
		AccessRuleFiles:    "access rules in pg_hba.conf or pg_ident.conf",
		SystemSettingsFile: "settings from ALTER SYSTEM",
		MainSettingsFile:   "settings in postgresql.conf",
	}[f]
}

// Remedy says how a user makes the files of this kind equal on all members.
func (f ComparedFile) Remedy() string {
	return [comparedFileCount]string{
		AccessRuleFiles:    "declare the rules in the set's access, and undo the edits of these files. If you have edited declared rules, supctl reload restores them",
		SystemSettingsFile: "declare the values in the set's settings, which removes them from each member, or run ALTER SYSTEM RESET on each member",
		MainSettingsFile:   "declare the values in the set's settings, and undo the edits of that file",
	}[f]
}

// FileDigests returns the words of m's FilesNotice, or none if it has not reported one since its last start. A stopped member keeps them,
// so that an election can compare the replicas with the last primary.
func (m *Member) FileDigests() []string {
	return strings.Fields(m.Seen.Program.Notices.Detail(FilesNotice))
}

// HasOtherFile reports whether two members are known to differ in one kind of file.
func (m *Member) HasOtherFile(other *Member, kind ComparedFile) bool {
	own, theirs := m.FileDigests(), other.FileDigests()
	return int(kind) < min(len(own), len(theirs)) && own[kind] != theirs[kind]
}

// SortsWorseThan reports whether m's libraries disagree with the databases' indexes, while those of the primary agree.
func (m *Member) SortsWorseThan(primary *Member) bool {
	return m.SortsDifferently() && !primary.SortsDifferently()
}

// DiffersFrom reports whether m is known to serve clients differently than the present or last primary: it has other access rules or
// settings, or it sorts text differently than the indexes do.
func (m *Member) DiffersFrom(primary *Member) bool {
	for kind := range comparedFileCount {
		if m.HasOtherFile(primary, kind) {
			return true
		}
	}
	return m.SortsWorseThan(primary)
}

// HandoverLoss describes the harm that a planned change of primary is certain to do. It is zero if there is none.
type HandoverLoss struct {
	// What is a clause that says what would happen, and SafeWay an instruction that avoids it.
	What, SafeWay string
}

// Advice returns the harm, the safe way, and the command that changes the primary of s anyway.
func (l HandoverLoss) Advice(s *Set) string {
	switchover := spec.WithNamespace("supctl switchover "+s.Meta.Name+" --confirm "+s.Meta.Name, s.Meta.Namespace)
	return l.What + ". To avoid that, " + l.SafeWay + ". To change the primary anyway, run: " + switchover
}

// LossOfHandover judges a planned change of the primary in a. to is the ordinal that a user has named, or nil.
//
// Without a named member, one equal replica is enough, because the election prefers it. That replica must have no worse handicap,
// or the election would choose a differing one after all.
func (v *View) LossOfHandover(s *Set, a Assessment, to *int) (loss HandoverLoss) {
	if a.Primary == nil {
		return loss
	}
	if slots := slotsLoss(a.Primary); slots.What != "" {
		return slots
	}

	for _, m := range v.replicasOf(s) {
		isNamed := to != nil && *to == m.Ordinal
		keepsUp := slices.Contains(a.Streaming, m.Name()) && !slices.Contains(a.Lagging, m.Name())
		isHandicapped := m.LacksSlots() || m.IsFull() || len(m.LibrariesBehind(a.Primary)) > 0

		own := promotionLoss(m, a.Primary)
		switch {
		case isNamed:
			return own
		case !keepsUp:
		case to == nil && own.What == "" && !isHandicapped:
			return HandoverLoss{}
		default:
			loss = cmp.Or(loss, own)
		}
	}
	return loss
}

// promotionLoss returns the harm that m would do in the place of the primary. Files count only between members of one revision,
// because a rollout may bring other files on purpose.
func promotionLoss(m, primary *Member) HandoverLoss {
	if m.SortsWorseThan(primary) {
		return HandoverLoss{
			What: "node " + m.Node + " sorts text differently than the indexes do, so with " + m.Name() +
				" as the primary, queries could miss rows and unique indexes could admit duplicates until you rebuild the indexes",
			SafeWay: "keep the primary on a node with the same C library and ICU as node " + primary.Node,
		}
	}

	for kind := range comparedFileCount {
		if m.Revision == primary.Revision && m.HasOtherFile(primary, kind) {
			return HandoverLoss{
				What:    m.Name() + " has other " + kind.Contents() + " than the primary " + primary.Name() + ", whose own would stop applying",
				SafeWay: kind.Remedy(),
			}
		}
	}
	return HandoverLoss{}
}

// NoticeLocalSlots is the notice of a primary with logical replication slots that lack the failover option, so that no replica copies them.
const NoticeLocalSlots = "slots-no-failover"

// slotsLoss returns the harm to the consumers of logical slots that exist only on the primary. A slot that is created again begins at the
// end of the log, so its consumer never gets the changes in between.
func slotsLoss(primary *Member) HandoverLoss {
	if primary.Report().Status.Findings.Notice != NoticeLocalSlots {
		return HandoverLoss{}
	}
	return HandoverLoss{
		What:    "the primary " + primary.Name() + " has logical replication slots that no replica copies, so their consumers would miss changes",
		SafeWay: "turn on the failover option of each slot, as in ALTER SUBSCRIPTION name SET (failover = true), or drop the slot",
	}
}
