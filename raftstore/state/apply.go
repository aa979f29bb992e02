package state

import (
	"fmt"
	"maps"
	"time"

	"supd/supervisor/spec"
)

// Apply computes the next View from a log entry. It never fails: an entry whose conditions no longer hold leaves the
// View unchanged, except for its Index, and Result.Err has the reason. index must be greater than v.Index.
func (v *View) Apply(index uint64, e Entry) (*View, Result) {
	t := &tx{View: *v, entry: e, now: e.At.UTC()}
	// Time in the View never runs backward, even if an entry has an earlier timestamp.
	if t.now.Before(v.Cluster.Now) {
		t.now = v.Cluster.Now
	}
	t.Index = index
	t.Cluster.Now = t.now
	t.level = v.currentLevel()

	// The command changes only the copy in t, so a refusal discards all of its changes.
	err := t.apply()
	if err == nil {
		err = t.checkQuota(v)
	}
	if err != nil {
		refused := *v
		refused.Index = index
		return &refused, Result{Index: index, Err: err}
	}

	t.restFreedOpenings(v)
	t.noteCommand()
	if e.Cmd.traits().Scope != WithinSets {
		// This entry has upgraded or removed the last old node, so all nodes can now merge duplicate volume records in the same
		// way.
		if !v.StrictRecords() && t.StrictRecords() {
			t.repairVolumes()
		}
		// View.Since cannot describe a cluster-wide change, so its callers must examine everything again.
		t.history.forget()
	}

	next := t.View
	return &next, Result{Index: index, Changed: t.changed, Created: t.created}
}

// tx is a View being changed by one entry.
type tx struct {
	View
	entry            Entry
	now              time.Time // never before any earlier entry's
	changed, created bool
}

// apply runs the entry's command, unless the cluster is not initialized yet, or is frozen and must not carry out that command.
// Many different commands can affect a move of retained volumes or the node that holds a service's address, so apply updates both
// after every command.
func (t *tx) apply() *spec.Error {
	if _, first := t.entry.Cmd.(*InitCluster); !first && t.Cluster.ID == "" {
		return refuse(spec.ReasonNoCluster, "the cluster has not been initialized yet")
	}
	if err := t.checkFrozen(); err != nil {
		return err
	}
	if err := t.entry.Cmd.apply(t); err != nil {
		return err
	}
	if traits := t.entry.Cmd.traits(); traits.HidesData {
		t.holdOwnBackups(NamespaceOf(t.entry.Cmd), traits.Set)
	}
	t.settleRetainedMoves()
	t.settleHolders()
	return nil
}

// timeForm is the time format used in events.
const timeForm = "2006-01-02 15:04:05 MST"

// refuse returns the error for a command that a rule forbids.
func refuse(reason, format string, args ...any) *spec.Error {
	return &spec.Error{Code: spec.CodeRefused, Reason: reason, Message: fmt.Sprintf(format, args...)}
}

// stale returns the error for a command that was computed from state that has since changed.
func stale(format string, args ...any) *spec.Error {
	return &spec.Error{Code: spec.CodeConflict, Reason: spec.ReasonStale, Message: fmt.Sprintf(format, args...)}
}

func notFound(kind, ns, name string) *spec.Error {
	message := fmt.Sprintf("%s %s not found", kind, name)
	if ns != "-" { // "-" is for kinds without a namespace
		message += " in namespace " + ns
	}
	return &spec.Error{Code: spec.CodeNotFound, Reason: spec.ReasonNotFound, Message: message}
}

// notAbsent refuses an entry that may only create its object.
func notAbsent(kind string, m spec.Meta) *spec.Error {
	return &spec.Error{
		Code: spec.CodeConflict, Reason: "VersionConflict",
		Message: fmt.Sprintf("cannot create %s %s: it already exists (resourceVersion %d)", kind, m.Name, m.ResourceVersion),
	}
}

// checkVersion refuses a write that is based on an outdated read, because it would silently overwrite another client's change.
// asked is the resourceVersion that the client saw, or 0 to skip the check, and have is the object's present one.
func checkVersion(kind, name string, asked, have uint64) *spec.Error {
	if asked == 0 || asked == have {
		return nil
	}
	return &spec.Error{
		Code: spec.CodeConflict, Reason: "VersionConflict",
		Message: fmt.Sprintf("%s %s was modified after you read it (its resourceVersion is %d, not %d). "+
			"Get the latest version and try again", kind, name, have, asked),
	}
}

// put stores a record, and keeps the indexes and the history of changes consistent with its table.
func put[T any](t *tx, tab *table[T], k string, x *T) {
	next, old, replaced := (*tab).Insert([]byte(k), x)
	*tab, t.changed = next, true
	if replaced {
		t.unindex(k, old)
	}
	t.index(k, x)
	t.noteChange(x)
}

// del removes a record, and keeps the indexes and the history of changes consistent with its table.
func del[T any](t *tx, tab *table[T], k string) {
	next, old, found := (*tab).Delete([]byte(k))
	*tab, t.changed = next, true
	if found {
		t.unindex(k, old)
		t.noteChange(old)
	}
}

// saveMember stores a changed member. It first saves two facts that only the previous record shows: that the member has passed
// the trial of its revision, and which address and ports it no longer uses.
func (t *tx) saveMember(m *Member) {
	if old := t.Member(m.Namespace, m.Set, m.Ordinal); old != nil {
		t.keepPassed(old, m)
		if old.IP != m.IP || !maps.Equal(old.Ports, m.Ports) {
			t.vacate(old)
		}
	}
	m.Index = t.Index
	t.putMember(m)
	t.changed = true
}

// removeMember deletes a member's record. It cancels any move, snapshot or restore that involves the member, because that
// operation could no longer finish. The caller decides what becomes of the member's volumes.
func (t *tx) removeMember(m *Member) {
	t.vacate(m)
	t.cancelOperationOn(m, "member "+m.Name()+" was removed")
	k := ordinalKey(m.Namespace, m.Set, m.Ordinal)
	stored := get(t.members, k)
	t.unindexPlace(k, stored)
	t.replaceInRoster(stored, nil)
	del(t, &t.members, k)
}

// saveSet stores a set with a new resourceVersion. Every change of a definition passes through here, so this is where the records
// of backups, the archive and replication are brought in line with that definition.
func (t *tx) saveSet(s *Set) {
	t.noteLeftArchive(s)
	t.followBackups(s)
	t.followArchive(s)
	if s.Spec.Failover == nil {
		s.Replication = nil
	}
	s.Meta.ResourceVersion = t.Index
	put(t, &t.sets, s.Meta.Key(), s)
}

// noteSet stores the planner's bookkeeping on a set. It leaves the resourceVersion alone, so a client that read the set
// earlier may still write it.
func (t *tx) noteSet(s *Set) { put(t, &t.sets, s.Meta.Key(), s) }

// saveNode stores a changed node. If the node has stopped responding, no report will say which of its members had passed their
// trials by then, so saveNode records that first.
func (t *tx) saveNode(n *Node) {
	if n.State != spec.NodeReady {
		t.noteSilence(n.Name)
	}
	n.Index = t.Index
	put(t, &t.nodes, n.Name, n)
}
