package state

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"supd/supervisor/spec"
)

// PutSet creates or changes a set. Spec has its defaults, Template its Programs merged in; the sender has validated
// both and tried the templates. A lower Replicas is refused while any member is unhealthy, except for those in
// AcceptUnhealthy.
type PutSet struct {
	Namespace   string               `json:"namespace"`
	Name        string               `json:"name"`
	UID         string               `json:"uid"` // used when new
	Labels      map[string]string    `json:"labels,omitempty"`
	Annotations map[string]string    `json:"annotations,omitempty"`
	Spec        spec.StatefulSetSpec `json:"spec"`
	Template    spec.Template        `json:"template"`
	// IfVersion is the resourceVersion that the client saw. 0 skips the check.
	IfVersion       uint64   `json:"ifVersion,omitempty"`
	AcceptUnhealthy []string `json:"acceptUnhealthy,omitempty"`
	// Silent names members whose node did not answer the leader within the last
	// second; a lower Replicas is refused (NodeSilent).
	Silent []string `json:"silent,omitempty"`
	// Rules must be RulesNow.
	Rules int `json:"rules,omitempty"`
	// KeepReplicas means that the definition gives no number of members. An existing set keeps its number, and a new
	// one gets 1. Spec still has the number at the time of the request, for nodes that do not know this field.
	KeepReplicas bool `json:"keepReplicas,omitempty"`
	// ProbeRevisions means that changed startup, readiness or liveness probes create a new revision, which members
	// switch to one at a time. Without it the existing revision gets them immediately.
	ProbeRevisions bool `json:"probeRevisions,omitempty"`
	// Limited sets Set.Limited if the entry changes the set. Nothing clears it.
	Limited bool `json:"limited,omitempty"`
	// IfAbsent refuses the entry if the object exists.
	IfAbsent bool `json:"ifAbsent,omitempty"`
	// Restore says what the entry does about the set's restore.
	Restore spec.RestoreAction `json:"restore,omitempty"`
	// HidesData is as in Traits.
	HidesData bool `json:"hidesData,omitempty"`
}

func (c *PutSet) traits() Traits {
	return Traits{
		Kind: "PutSet", WhenFrozen: refusedIf(c.Restore == spec.ReplaceData), Scope: WithinSets,
		Set: c.Name, Redefines: true, HidesData: c.HidesData,
	}
}

// apply creates or changes a set. c.Restore says whether the entry also begins or abandons a restore from an archive. An ordinary
// definition is first checked against any restore that is pending, because removing that restore by accident would start an empty
// database.
func (c *PutSet) apply(t *tx) *spec.Error {
	switch c.Restore {
	case spec.RunRestore, spec.ReplaceData:
		return t.beginRestore(c)
	case spec.AbandonRestore:
		return t.abandonRestore(c)
	case "", spec.KeepRestore:
		if err := t.checkRestoreSeen(c); err != nil {
			return err
		}
		return c.store(t)
	}
	return refuse("Invalid", "invalid restore action %.40q: expected Run, Replace or Abandon", c.Restore)
}

// store creates the set, or replaces the definition of an existing one. A changed template becomes a new desired revision, which the
// planner then rolls out. An unchanged definition changes nothing, so it is safe to apply a file repeatedly.
//
// store refuses a set that is being deleted, a change that the existing members cannot follow, a scale-down while members are
// unhealthy, and the removal of an onLeave hook that a scale-down still needs.
func (c *PutSet) store(t *tx) *spec.Error {
	old := t.Set(c.Namespace, c.Name)
	if old != nil && c.IfAbsent {
		return notAbsent("statefulset", old.Meta)
	}
	if old == nil {
		return t.createSet(c)
	}
	if err := checkVersion("statefulset", c.Name, c.IfVersion, old.Meta.ResourceVersion); err != nil {
		return err
	}
	if old.Deleting {
		return refuse(spec.ReasonDeleting,
			"statefulset %s is being deleted. Wait for the deletion to finish (supctl wait sts/%s --for=deleted), then apply it again",
			c.Name, c.Name)
	}

	s := *old
	s.Spec = c.Spec
	s.Limited = old.Limited || c.Limited
	if c.KeepReplicas {
		s.Spec.Replicas = old.Spec.Replicas
	}
	s.Meta.Labels, s.Meta.Annotations = c.Labels, c.Annotations
	if err := t.checkChange(old, &s); err != nil {
		return err
	}

	tpl := s.shape(old, c.Template)
	s.Revision = tpl.Hash()
	if c.ProbeRevisions {
		s.Revision = t.nameRevision(old, tpl)
	}

	rev := t.Revision(c.Namespace, c.Name, s.Revision)
	sameRevision := rev != nil && s.Revision == old.Revision && same(rev.Template, tpl)
	sameMeta := sameMetadata(old.Meta, s.Meta)
	if sameRevision && sameMeta && same(old.Spec, s.Spec) {
		t.acknowledgeRollback(old)
		return nil
	}

	if err := t.resize(old, &s, c.AcceptUnhealthy, c.Silent); err != nil {
		if err.Code == spec.CodeRefused && s.Replicas() < old.Replicas() {
			err.Message = fmt.Sprintf("the definition reduces replicas from %d to %d (omit replicas to apply only the other changes): %s",
				old.Replicas(), s.Replicas(), err.Message)
		}
		return err
	}

	// Only onLeave hands over data, so only that hook must be kept. Removing afterLeave is a way past a hook that keeps failing.
	if err := t.checkLeaveHookKept(old, &s, tpl); err != nil && t.DefinesHook(old, spec.HookOnLeave) {
		return err
	}

	t.putRevision(&s, tpl)
	if err := t.reshape(old, &s, c.UID); err != nil {
		return err
	}
	t.requestRevision(&s, s.Revision != old.Revision, t.entry.Why)
	s.Meta.Generation++
	t.dropFinishedLeavers(&s)
	if s.Replicas() != old.Replicas() || s.Start() != old.Start() {
		t.noteLeftOut(&s, nil)
	}
	// A correction resumes the halted reloads. Correcting only a hook changes the template, but not the revision's name.
	if !sameRevision && s.FailedReload != nil && t.Supports(Corrections) {
		s.FailedReload, s.ResumedAt = nil, t.now
	}
	if s.Revision != old.Revision {
		s.UpdatedAt, s.Rollback = t.now, nil
		s.FailedReload = nil
		t.event(c.Namespace, "statefulset/"+c.Name, "Updated", "template changed. Updating members from revision %s to %s", old.Revision, s.Revision)
	} else {
		t.event(c.Namespace, "statefulset/"+c.Name, "Configured", "definition changed. No member needs a restart")
	}

	t.ensureService(&s)
	t.saveSet(&s)
	t.acknowledgeRollback(&s)
	return nil
}

// createSet stores a new set with its first revision, and creates its service if necessary.
//
// A deleted set of the same name may have left volumes, which the new set will use. The new set therefore inherits what belongs to
// that data, such as its shells and unfinished leave hooks. It is refused if it has no failover and would run on the retained data of
// a replica, which is read-only and may be outdated.
func (t *tx) createSet(c *PutSet) *spec.Error {
	if c.IfVersion != 0 {
		return checkVersion("statefulset", c.Name, c.IfVersion, 0)
	}
	if c.UID == "" {
		return refuse("Invalid", "a new statefulset requires a UID")
	}

	now := t.now
	s := &Set{
		Meta: spec.Meta{
			Namespace: c.Namespace, Name: c.Name, UID: c.UID, Generation: 1, CreatedAt: &now,
			Labels: c.Labels, Annotations: c.Annotations,
		},
		Spec: c.Spec, Revision: c.Template.Hash(), ScaledAt: now, UpdatedAt: now, Limited: c.Limited,
		Shells: t.inheritedShells(c.Namespace, c.Name),
	}
	if c.KeepReplicas {
		s.Spec.Replicas = new(1)
	}
	previous := t.predecessor(c.Namespace, c.Name)
	if previous != nil && c.Restore != "" {
		s.RestoredInPlace = previous.RestoredInPlace || c.Restore == spec.ReplaceData
	}
	s.DataReplaced = t.inheritsHeldBackups(previous)
	if err := t.checkRetainedRoles(s); err != nil {
		return err
	}

	s.Current = s.Revision
	t.putRevision(s, c.Template)
	t.requestRevision(s, true, t.entry.Why)

	t.markInherited(s, previous)
	if why := t.DataLeftOut(s); why != "" {
		return refuse(spec.ReasonSecondCluster, "cannot create statefulset %s: %s", c.Name, why)
	}
	t.inheritMembers(s, previous)
	if t.ResumesCluster(s) {
		t.form(s)
	}

	t.ensureService(s)
	t.saveSet(s)
	t.created = true
	t.event(c.Namespace, "statefulset/"+c.Name, "Created", "statefulset created (replicas: %d)", s.Replicas())
	return nil
}

// same compares two values by their JSON, and treats nil and empty as equal.
func same(a, b any) bool {
	x, errX := json.Marshal(a)
	y, errY := json.Marshal(b)
	if errX != nil || errY != nil {
		return false
	}
	return string(x) == string(y) || (empty(x) && empty(y))
}

func empty(b []byte) bool { return string(b) == "null" || string(b) == "{}" || string(b) == "[]" }

// putRevision stores tpl as the set's desired revision. A new revision gets the next number, and is untried until it passes on a
// member. A revision that is already stored keeps its record, so that returning to it does not erase what is known about it.
func (t *tx) putRevision(s *Set, tpl spec.Template) {
	ns, name := s.Meta.Namespace, s.Meta.Name
	r := Revision{Namespace: ns, Set: name, Hash: s.Revision, Template: tpl, CreatedAt: t.now, Number: 1, Untried: t.Supports(TrialRecords)}
	for other := range t.Revisions(ns, name) {
		if other.Hash == s.Revision {
			r = *other
			r.Template = tpl
			break
		}
		r.Number = max(r.Number, other.Number+1)
	}
	put(t, &t.revisions, ns+"/"+name+"/"+s.Revision, &r)
}

// ensureService creates the service that the set names, unless it exists, because the members' DNS names depend on it. The service is
// marked as automatic, so that it is deleted again when no set needs it.
func (t *tx) ensureService(s *Set) {
	ns, name := s.Meta.Namespace, s.Spec.ServiceName
	if t.Service(ns, name) != nil {
		return
	}
	now := t.now
	put(t, &t.services, key(ns, name), &Service{
		Meta: spec.Meta{Namespace: ns, Name: name, UID: s.Meta.UID + "-svc", Generation: 1, ResourceVersion: t.Index, CreatedAt: &now},
		Auto: true,
	})
}

// DeleteSet marks a set for deletion: its members are stopped from the highest
// down, then DropSet removes the record. Volumes are retained.
type DeleteSet struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	IfVersion uint64 `json:"ifVersion,omitempty"`
	Retention
}

func (*DeleteSet) traits() Traits {
	return Traits{Kind: "DeleteSet", WhenFrozen: Accepted, Scope: WithinSets}
}

// apply only marks the set as being deleted. The planner then stops its members in order, and DropSet removes the record after the
// last one, so the log never forgets a member that may be running. Repeating the request changes nothing.
func (c *DeleteSet) apply(t *tx) *spec.Error {
	old := t.Set(c.Namespace, c.Name)
	if old == nil {
		return notFound("statefulset", c.Namespace, c.Name)
	}
	if err := checkVersion("statefulset", c.Name, c.IfVersion, old.Meta.ResourceVersion); err != nil {
		return err
	}
	if old.Deleting {
		return nil
	}

	s := *old
	s.Deleting, s.Deletion = true, t.deletion(c.Retention)
	s.Meta.Generation++
	t.saveSet(&s)

	t.markVolumesOfImages(&s)

	fate := "retained"
	if s.DeletesVolumes() {
		fate = "moved to the trash, as its retention policy specifies"
	}
	t.event(c.Namespace, "statefulset/"+c.Name, spec.ReasonDeleting,
		"deleting the set. Its members will be stopped in reverse order, and its volumes will be %s", fate)
	return nil
}

// DropSet removes a deleted set's record when its last member is gone. Planned.
type DropSet struct {
	Namespace    string `json:"namespace"`
	Name         string `json:"name"`
	IfGeneration uint64 `json:"ifGeneration"`
}

func (*DropSet) traits() Traits {
	return Traits{Kind: "DropSet", WhenFrozen: Refused, Scope: WithinSets, Step: "the deletion will finish"}
}

// apply finishes the deletion of a set. It is refused while the set has a member, which may still be running, and if the deletion was
// cancelled after the planner proposed this step. The definition is kept for Undelete if the deletion asked for that.
func (c *DropSet) apply(t *tx) *spec.Error {
	s := t.Set(c.Namespace, c.Name)
	if s == nil {
		return notFound("statefulset", c.Namespace, c.Name)
	}
	if s.Meta.Generation != c.IfGeneration || !s.Deleting {
		return stale("statefulset %s was modified concurrently", c.Name)
	}
	if left := t.SetSize(c.Namespace, c.Name); left > 0 {
		return refuse("MembersLeft", "statefulset %s still has members (%d remaining)", c.Name, left)
	}

	if s.Deletion != nil {
		t.keepDeleted(t.definition(spec.KindStatefulSet, c.Namespace, c.Name), s.Deletion)
	}
	for r := range t.Revisions(c.Namespace, c.Name) {
		del(t, &t.revisions, c.Namespace+"/"+c.Name+"/"+r.Hash)
	}
	del(t, &t.sets, s.Meta.Key())
	// An ordinal with a volume keeps its address and ports, so that a later set of this name gets them back with the data.
	for id := range walk(t.ids, c.Namespace+"/"+c.Name+"/") {
		if !t.keepsVolume(id.Namespace, id.Set, id.Ordinal) {
			t.freeIdentity(id.Namespace, id.Set, id.Ordinal)
		}
	}
	t.dropServices(s)
	t.event(c.Namespace, "statefulset/"+c.Name, "Deleted", "statefulset deleted")
	return nil
}

// isAsPlanned reports whether s is still the set for which the planner computed a command, and has not changed since. Apply refuses
// the command otherwise, because the planner's reasons may no longer hold. s may be nil.
//
// The UID must match as well as the generation, because a recreated set counts its generations from 1 again. Commands carry no UID
// while a node runs 0.3.0 or earlier.
func (s *Set) isAsPlanned(uid string, generation uint64) bool {
	isSameSet := s != nil && (uid == "" || uid == s.Meta.UID)
	return isSameSet && s.Meta.Generation == generation
}

// MarkFormed notes that a set has been available as a whole. Planned.
type MarkFormed struct {
	Namespace    string `json:"namespace"`
	Name         string `json:"name"`
	IfGeneration uint64 `json:"ifGeneration"`
	IfSetUID     string `json:"ifSetUid,omitempty"`
}

func (*MarkFormed) traits() Traits {
	return Traits{Kind: "MarkFormed", WhenFrozen: Refused, Scope: WithinSets}
}

// apply records that all members of a new set have been available together. From then on, new members join the application's cluster
// instead of bootstrapping one. A set with an onFormed hook is refused until that hook has succeeded, because the hook runs only
// before the set has formed, and would otherwise be skipped.
//
// A recreated set can also form without either, because its data has formed before (see View.ResumesCluster).
func (c *MarkFormed) apply(t *tx) *spec.Error {
	old := t.Set(c.Namespace, c.Name)
	if !old.isAsPlanned(c.IfSetUID, c.IfGeneration) {
		return stale("statefulset %s was modified concurrently", c.Name)
	}
	if old.Formed {
		return nil
	}
	resumes := t.ResumesCluster(old)
	if first := t.Member(c.Namespace, c.Name, old.Start()); first != nil && !old.HookFormed && !resumes {
		if _, ok := t.HookOf(first, spec.HookOnFormed); ok {
			return refuse("OnFormed", "the onFormed hook of statefulset %s has not succeeded yet", c.Name)
		}
	}
	s := *old
	t.form(&s)
	t.noteSet(&s)

	if resumes {
		t.event(c.Namespace, "statefulset/"+c.Name, "Formed", "the set continues with its retained data, so that members with empty volumes join the others")
		return nil
	}
	t.event(c.Namespace, "statefulset/"+c.Name, "Formed", "all members are available for the first time (replicas: %d)", s.Replicas())
	return nil
}

// SetCurrent records that all members run a revision, and deletes the oldest unused revisions. Planned.
type SetCurrent struct {
	Namespace    string `json:"namespace"`
	Name         string `json:"name"`
	Revision     string `json:"revision"`
	IfGeneration uint64 `json:"ifGeneration"`
	IfSetUID     string `json:"ifSetUid,omitempty"`
}

func (*SetCurrent) traits() Traits {
	return Traits{Kind: "SetCurrent", WhenFrozen: Refused, Scope: WithinSets}
}

// apply records that a rollout is complete, which makes its revision the one that a later undo or automatic rollback returns to. It
// checks again that the set is unchanged and that every desired member has the revision, because the planner decided on an earlier
// View. It then deletes the old revisions and automatic services that are no longer needed.
func (c *SetCurrent) apply(t *tx) *spec.Error {
	old := t.Set(c.Namespace, c.Name)
	if !old.isAsPlanned(c.IfSetUID, c.IfGeneration) || old.Revision != c.Revision {
		return stale("statefulset %s was modified concurrently", c.Name)
	}

	for _, m := range t.SetMembers(c.Namespace, c.Name) {
		if m.Revision != c.Revision && old.Wants(m.Ordinal) {
			return stale("member %s is not running revision %s", m.Name(), c.Revision)
		}
	}
	if old.Current == c.Revision {
		return nil
	}

	s := *old
	s.Current = c.Revision
	t.trimRevisions(&s, old.Revision)
	t.noteSet(&s)
	if s.OriginalShape != nil {
		t.dropServices(&s)
	}
	t.event(c.Namespace, "statefulset/"+c.Name, "RolledOut", "rollout complete. All members are running revision %s", c.Revision)
	return nil
}

// trimRevisions deletes a set's oldest unused revisions beyond its history limit (10 by default), so that the history does not grow
// without bound. It never deletes those in kept, or one that a member has or may return to, because a member cannot start without its
// revision's template.
func (t *tx) trimRevisions(s *Set, kept ...string) {
	used := map[string]bool{}
	for _, hash := range kept {
		used[hash] = true
	}
	for _, m := range t.SetMembers(s.Meta.Namespace, s.Meta.Name) {
		used[m.Revision] = true
		if m.Reload != nil { // a failed reload returns to that revision
			used[m.Reload.From] = true
		}
	}

	limit := *cmp.Or(s.Spec.RevisionHistoryLimit, new(10))
	var old []*Revision
	for r := range t.Revisions(s.Meta.Namespace, s.Meta.Name) {
		if !used[r.Hash] {
			old = append(old, r)
		}
	}
	slices.SortFunc(old, func(a, b *Revision) int { return int(a.Number) - int(b.Number) })
	for i := 0; i < len(old)-limit; i++ {
		del(t, &t.revisions, old[i].Namespace+"/"+old[i].Set+"/"+old[i].Hash)
	}
}

// Restart requests a restart of the given ordinals (all if empty): in order, one at a time, and under the same
// conditions as a rollout.
type Restart struct {
	Namespace string `json:"namespace"`
	Set       string `json:"set"`
	Ordinals  []int  `json:"ordinals,omitempty"`
	// Reform marks the set as not formed, if all its members are down and none has its data any more.
	Reform bool `json:"anew,omitempty"`
}

func (*Restart) traits() Traits {
	return Traits{Kind: "Restart", WhenFrozen: Accepted, Scope: WithinSets, AffectsRollout: true}
}

// apply marks the present epoch of each chosen member as due for a restart. It stops no member, because the planner does that within
// the set's budget. A member that has never started needs no restart. The request is refused for a stopped set or a named member that
// is stopped, which only supctl start may start.
func (c *Restart) apply(t *tx) *spec.Error {
	s := t.Set(c.Namespace, c.Set)
	if s == nil {
		return notFound("statefulset", c.Namespace, c.Set)
	}
	if s.Deleting {
		return refuse(spec.ReasonDeleting, "statefulset %s is being deleted", c.Set)
	}
	if s.Stopped != nil {
		return refuse(spec.ReasonStoppedByUser, "cannot restart: %s is %s", s.Stopped.Name, s.Stopped.Sentence(c.Namespace))
	}

	for _, o := range c.Ordinals {
		switch m := t.Member(c.Namespace, c.Set, o); {
		case m == nil:
			return notFound("member", c.Namespace, spec.MemberName(c.Set, o))
		case m.Stopped != nil:
			return refuse(spec.ReasonStoppedByUser, "cannot restart: %s is %s", m.Stopped.Name, m.Stopped.Sentence(c.Namespace))
		}
	}

	for _, old := range t.SetMembers(c.Namespace, c.Set) {
		if old.Epoch == 0 || (len(c.Ordinals) > 0 && !slices.Contains(c.Ordinals, old.Ordinal)) {
			continue
		}
		m := *old
		m.RestartUpTo, m.LimitStep = m.Epoch, ""
		t.dateRestart(&m)
		t.saveMember(&m)
		t.event(c.Namespace, "member/"+m.Name(), "RestartAsked", "rolling restart requested")
	}

	// A formed set with a position hook starts from the member with the newest data. If none has any, it must bootstrap again.
	reformsWholeSet := c.Reform && len(c.Ordinals) == 0
	if reformsWholeSet && t.ReportsPositions(s) && t.allDataLost(s) {
		unformed := *s
		unformed.Formed = false
		t.noteSet(&unformed)
		t.warn(c.Namespace, "statefulset/"+c.Set, "BeginsAnew", "the data of all members was abandoned, so the set will bootstrap as a new set")
	}
	return nil
}

// allDataLost reports whether no member of s may be running and none still has its data. Only then may a formed set bootstrap again.
// Otherwise, a new, empty cluster of the application would be created beside the existing one.
func (t *tx) allDataLost(s *Set) bool {
	return !slices.ContainsFunc(t.SetMembers(s.Meta.Namespace, s.Meta.Name), func(m *Member) bool { return m.MayRun() || t.HasPosition(s, m) })
}
