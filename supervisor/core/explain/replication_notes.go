package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
	"supd/supervisor/sys/human"
	"supd/supervisor/sys/xslices"
)

// slotNotices begins each notice about replication slots.
const slotNotices = "slots"

// noticePredicates explains the known words of Findings.Notice, in words that follow a member's name.
var noticePredicates = map[string]string{
	"slots": "has replication slots, which a change of primary drops. Their consumers must then create them again",
	state.NoticeLocalSlots: "has logical replication slots without the failover option, which a change of primary drops. " +
		"Disable each subscription, and run on its subscriber: ALTER SUBSCRIPTION name SET (failover = true). " +
		"Stop any other consumer, and run in a replication connection: ALTER_REPLICATION_SLOT name (FAILOVER true)",
	"slots-invalid": "has a logical replication slot that has been invalidated, so its consumer receives nothing. " +
		"Drop the slot, and set up the consumer again. For the cause, see invalidation_reason in pg_replication_slots",
	"slots-own-standbys": "has its own value for synchronized_standby_slots, so the consumer of a logical replication slot can stall, " +
		"or receive changes that a failover loses. Remove that setting",
	"slots-unprotected": "sends changes to the consumers of logical replication slots without waiting for a replica, " +
		"because no replica with a member's slot is streaming. A change of primary can lose the slots, or changes that a consumer has received",
	"slots-unsynchronized": "has a replica that is not copying its logical replication slots, so a change of primary can lose them. " +
		"If this persists, check that every member has wal_level = logical, and restart the replicas",
	"slots-disabled": "does not copy the primary's logical replication slots, so its promotion would lose them. " +
		"Remove the setting that turns off sync_replication_slots or hot_standby_feedback",
	"slots-no-member-slot": "cannot copy the primary's logical replication slots, because it has no slot of its own there. " +
		"If the primary has not restarted since supd was upgraded, stop and start the set. Otherwise, raise max_replication_slots",
	state.NoticeSlotsPending: "has no usable copy of a logical replication slot yet, so its promotion would lose that slot. " +
		"A copy becomes usable when the slot's consumer advances. If this persists, start the consumer or drop the slot",
	state.NoticeLongStatement: "is applying a long statement. A planned change of primary waits for it",
	state.NoticeNewerPrimary:  "keeps its data and stays disconnected, because its version cannot load a copy of the primary",
	"logical-copy": "was copied through SQL, or a new replica would be, which does not preserve all data exactly. " +
		"Install the same version of MariaDB and mariadb-backup on every host, and rebuild the replicas that were copied without it",
	"filters": "has an option that leaves changes out of replication, such as binlog_ignore_db. A change of primary loses those changes. " +
		"Remove the option, and rebuild the replicas",
	"memory-tables": "has MEMORY tables, which are empty on a new or restarted replica. " +
		"An update of an older row breaks that replica, and can block all commits. Empty the tables, and convert them to InnoDB",
	"myisam-tables": "has MyISAM or Aria tables. After a crash, those can keep a part of a statement that no replica has. Convert them to InnoDB",
	"no-manager": "runs its checks without the database manager, which is slower, and leaves the server unattended while supd is down. " +
		"The member's log has the reason. To start a new manager, restart the member",
	"session-commits": "has a role or database with a weakened synchronous_commit, whose commits a failover can lose",
	"acl":             "has users that exist only in its memory, which a restart or a change of primary drops. Define them with user directives",
}

// replicationNotes returns the sentences that add to the state of a set with failover.
func (d *diagnosis) replicationNotes(a state.Assessment) (notes []string) {
	if !a.FailoverAt.IsZero() {
		notes = append(notes, comingFailover(d.view, a))
	}
	if n := len(state.ReplicationOf(d.set).RecentFailovers(d.facts.Now)); n > 0 {
		const format = "the set has had %s in the last hour, so the primary can now be down for %s before it is replaced. " +
			"That delay is reset once the set has been protected for five minutes"
		notes = append(notes, fmt.Sprintf(format, human.Count(n, "automatic failover"), a.After))
	}
	notes = append(notes, d.exclusionNotes(a)...)
	notes = append(notes, VersionWarnings(d.view, d.set.Meta.Namespace, d.set.Meta.Name)...)

	for _, ms := range d.members {
		if ms.unconfirmed != nil {
			continue
		}
		if activity := activityOf(ms.member, ms.member == a.Primary || ms.member.Promoted, d.facts.Now); activity != "" {
			notes = append(notes, ms.member.Name()+" "+activity)
		}
		if word := ms.member.Report().Status.Findings.Notice; word != "" && ms.member.Report().Status.Findings.ToleratedReplica() == "" {
			notes = append(notes, ms.member.Name()+" "+cmp.Or(noticePredicates[word], "reports a notice ("+word+")"))
		}
	}
	return notes
}

// exclusionNotes describes the replicas that are lost or excluded.
func (d *diagnosis) exclusionNotes(a state.Assessment) (notes []string) {
	r := state.ReplicationOf(d.set)
	for _, x := range r.Excluded {
		name := spec.MemberName(d.set.Meta.Name, x.Ordinal)
		if _, listed := r.Replica(x.Ordinal); listed {
			notes = append(notes, "supd is waiting for the primary to confirm the exclusion of "+name)
		} else {
			notes = append(notes, name+" is excluded, so it acknowledges no commits, and a failover does not wait for it. It rejoins when its node can restart it")
		}
	}

	for _, lost := range a.Lost {
		switch {
		case lost.WhyKept == "":
			notes = append(notes, lost.Member.Name()+" "+lost.Predicate+", so a failover would have to wait. "+comingExclusion(lost))
		case len(r.Replicas) > 1: // the only replica is never excluded
			notes = append(notes, lost.Member.Name()+" "+lost.Predicate+". supd cannot exclude that replica, because "+lost.WhyKept)
		}
	}
	return notes
}

func comingExclusion(lost state.LostReplica) string {
	return "supd excludes replica " + lost.Member.Name() + " at " + lost.ExcludeAt.UTC().Format(time.TimeOnly) + " UTC, unless the cause ends before then"
}

func comingFailover(v *state.View, a state.Assessment) string {
	if v.Cluster.Frozen != nil {
		return "supd promotes a replica only after you unfreeze the cluster"
	}
	return "supd promotes a replica at " + a.FailoverAt.UTC().Format(time.TimeOnly) + " UTC, unless the primary recovers before then"
}

// activityOf describes what keeps a member from its role, and how far it has come, in words that follow its name.
func activityOf(m *state.Member, isPrimary bool, now time.Time) string {
	status, activity := m.Report().Status, ""
	if !isPrimary {
		activity = status.Findings.Predicate()
	}
	if status.Progress.Done == 0 {
		return activity
	}

	activity = cmp.Or(activity, "is copying data or applying its log") + ": " + human.Progress(status.Progress.Done, status.Progress.Total)
	if at := m.Checked.Progress; !at.IsZero() && now.Sub(at) >= time.Minute {
		activity += ", but has reported no progress since " + at.UTC().Format(time.TimeOnly) + " UTC. If the member hangs, stop and start it"
	}
	return activity
}

// VersionWarnings names the members that may be unable to follow another member.
func VersionWarnings(v *state.View, ns, name string) (warnings []string) {
	members := v.SetMembers(ns, name)
	for _, m := range members {
		if ahead, found := xslices.Find(members, func(other *state.Member) bool { return m.WhyCannotFollow(other) != "" }); found {
			warnings = append(warnings, fmt.Sprintf("%s. Upgrade node %s like node %s, and restart %s", m.WhyCannotFollow(ahead), m.Node, ahead.Node, m.Name()))
		}
	}
	return warnings
}

// rebuildWarnings warns of a rebuild on a node whose server has another version than the primary.
func rebuildWarnings(v *state.View, m *state.Member) []string {
	s := v.Set(m.Namespace, m.Set)
	primary := v.PrimaryOf(s)
	if primary == nil {
		return nil
	}

	if why := m.WhyCopyDiffers(primary); why != "" && mainProgram(s).Facts().ConvertsCopies {
		return []string{why + ". Rebuild " + m.Name() + " again once both run the same series"}
	}
	if why := m.WhyCannotFollow(primary); why != "" {
		return []string{why + ". A rebuild does not change that"}
	}
	return nil
}

// mainProgram returns the built-in Program of a set's main process, or nil.
func mainProgram(s *state.Set) *builtin.BuiltIn {
	program := builtin.Of(s.Spec.Processes[0].Exec)
	if s.Spec.ImageMode == spec.ImagesPull {
		program, _ = builtin.InImage(&s.Spec, false) // a stored set has passed that check
	}
	return program
}

// lagUnit returns the unit of a set's positions, or "" if they come from the user's own commands.
func lagUnit(s *state.Set) string {
	if own := s.Spec.Processes[0].Replication; own != nil && len(own.Status) > 0 {
		return ""
	}
	return mainProgram(s).Facts().LagUnit
}

// SuccessorWarnings warns of the replication slots that a change of a set's primary could lose, of the replicas that lack libraries or tables,
// and of the members that could not follow another.
func SuccessorWarnings(v *state.View, ns, name string) []string {
	primary := v.PrimaryOf(v.Set(ns, name))
	if primary == nil {
		return nil
	}

	warnings := VersionWarnings(v, ns, name)
	for _, m := range v.SetMembers(ns, name) {
		if missing := m.LibrariesBehind(primary); len(missing) > 0 {
			warnings = append(warnings, fmt.Sprintf("node %s lacks %s, so statements that need those libraries fail if %s becomes the primary",
				m.Node, human.List(missing), m.Name()))
		}
		if tables := m.Notices().Detail(state.TablesNotice); tables != "" && m != primary {
			warnings = append(warnings, fmt.Sprintf("%s lacks databases or tables of the primary (%s), so applications would not find them after its promotion. "+
				"To copy them first, run: supctl rebuild %s", m.Name(), tables, spec.WithNamespace(m.Name(), ns)))
		}

		word := m.Report().Status.Findings.Notice
		predicate, known := noticePredicates[word]
		if !known || !strings.HasPrefix(word, slotNotices) {
			continue
		}

		role := "replica "
		if m == primary {
			role = "the primary "
		}
		warnings = append(warnings, role+m.Name()+" "+predicate)
	}
	return warnings
}

// HandoverLoss returns what a planned change of the primary of s, which may be nil, would lose. to is the ordinal that a user has named, or nil.
func HandoverLoss(v *state.View, s *state.Set, to *int, now time.Time) state.HandoverLoss {
	if v.PrimaryOf(s) == nil {
		return state.HandoverLoss{}
	}
	return v.LossOfHandover(s, v.Assess(s, state.Circumstances{Now: now}), to)
}

// sharesNodeWithPrimary reports whether a replica runs on the primary's node.
func sharesNodeWithPrimary(r *spec.ReplicationStatus) bool {
	return slices.ContainsFunc(r.Replicas, func(x spec.ReplicaStatus) bool { return x.Node == r.Node })
}
