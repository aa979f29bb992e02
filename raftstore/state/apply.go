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
		if !v.StrictRecords() && t.StrictRecords() {
			t.repairVolumes()
		}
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

// checkVersion compares the resourceVersion that a client sent with the object's. 0 skips the check.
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

func put[T any](t *tx, tab *table[T], k string, x *T) {
	next, old, replaced := (*tab).Insert([]byte(k), x)
	*tab, t.changed = next, true
	if replaced {
		t.unindex(k, old)
	}
	t.index(k, x)
	t.noteChange(x)
}

func del[T any](t *tx, tab *table[T], k string) {
	next, old, found := (*tab).Delete([]byte(k))
	*tab, t.changed = next, true
	if found {
		t.unindex(k, old)
		t.noteChange(old)
	}
}

// saveMember stores a changed member.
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

func (t *tx) removeMember(m *Member) {
	t.vacate(m)
	t.cancelOperationOn(m, "member "+m.Name()+" was removed")
	k := ordinalKey(m.Namespace, m.Set, m.Ordinal)
	stored := get(t.members, k)
	t.unindexPlace(k, stored)
	t.replaceInRoster(stored, nil)
	del(t, &t.members, k)
}

func (t *tx) saveSet(s *Set) {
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

func (t *tx) saveNode(n *Node) {
	if n.State != spec.NodeReady {
		t.noteSilence(n.Name)
	}
	n.Index = t.Index
	put(t, &t.nodes, n.Name, n)
}
