package plan

import (
	"fmt"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// backups starts the set's backups that are due, and ends the runs that can no longer report a result. It adds no
// waits, and no other rule reads a backup's state, so a backup never delays anything.
func (p *planner) backups(s *state.Set) {
	ns, set := s.Meta.Namespace, s.Meta.Name
	for _, b := range p.view.Backups(s) {
		switch {
		case b.Running != nil:
			if why := p.interrupted(s, b.Running); why != "" {
				p.propose(&state.FailBackup{Namespace: ns, Set: set, Name: b.Name, Run: b.Running.ID, Failure: why})
			} else {
				p.planAgainAt(b.Running.Deadline())
			}
		case b.AwaitsRequest:
		case p.now.Before(b.Due()):
			p.planAgainAt(b.Due())
		default:
			if m := p.backupMember(s, b); m != nil {
				p.propose(&state.StartBackup{Namespace: ns, Set: set, Name: b.Name, Ordinal: m.Ordinal, IfEpoch: m.Epoch, IfLatest: b.Latest().ID})
			}
		}
	}
}

// interrupted returns why the result of a running backup will never arrive, or "" if it still may. Only the member's node reports that
// result, and it cannot once the member has stopped, the node is lost, or supd has restarted there. The planner then records a failure,
// because the run would otherwise stay open and no further backup would start.
func (p *planner) interrupted(s *state.Set, run *state.BackupRun) string {
	m := p.view.Member(s.Meta.Namespace, s.Meta.Name, run.Ordinal)
	isSameStart := m != nil && run.On(m)
	if !isSameStart || m.Stopping() || !m.MayRun() {
		return "the member was stopped during the backup"
	}
	switch n := p.view.Node(m.Node); {
	case n == nil || n.State == spec.NodeLost:
		return "the member's node was lost during the backup"
	case n.Run != run.NodeRun:
		return "supd on the member's node restarted during the backup"
	case !p.now.Before(run.Deadline()):
		return fmt.Sprintf("the member's node reported no result within the timeout of %s", run.Timeout)
	}
	return ""
}

// backupMember chooses the member that runs a backup next, or returns nil if no healthy member on a responsive node can. A backup stays
// on the member of its last success. After a failure the members take turns, so that one faulty member does not fail every run. A
// member that is about to be stopped is avoided, because a backup never delays a stop and would be interrupted.
func (p *planner) backupMember(s *state.Set, b state.Backup) *state.Member {
	fit := xslices.Filter(p.view.SetMembers(s.Meta.Namespace, s.Meta.Name), func(m *state.Member) bool {
		return b.Allows(m) && p.view.CanBackUp(s, m, b.Definition) && p.factsOf(m.Node) == nodeFacts{}
	})
	if len(fit) == 0 {
		return nil
	}
	last := b.Latest().Ordinal
	isRestoreTest := s.IsArchiveBackup(b.Name) && b.Name == spec.ArchiveTest

	// These preferences are in order of importance. One that would leave no member is ignored.
	for _, avoid := range []func(*state.Member) bool{
		func(m *state.Member) bool { return isRestoreTest && m.Seen.Role == spec.RolePrimary },
		func(m *state.Member) bool { return b.Failures > 0 && m.Ordinal == last },
		func(m *state.Member) bool { return s.NeedsRestart(m) || m.Move != nil || p.view.Node(m.Node).Draining },
		func(m *state.Member) bool { return m.Ordinal < last },
	} {
		if xslices.Count(fit, avoid) < len(fit) {
			fit = slices.DeleteFunc(fit, avoid)
		}
	}
	return fit[0]
}
