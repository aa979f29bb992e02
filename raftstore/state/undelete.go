package state

import (
	"cmp"
	"encoding/json"
	"iter"
	"slices"
	"time"

	"supd/supervisor/spec"
)

// A deleted definition is kept for a while, so that one command can bring it back. Its directories are not part of the
// record: they are retained or in the trash, and are found again by name.

// Deleted is a definition that was deleted. One of Set, Service and Program is not nil.
type Deleted struct {
	// Kind is spec.KindStatefulSet, KindService or KindProgram.
	Kind    string   `json:"kind"`
	Set     *Set     `json:"set,omitempty"`
	Service *Service `json:"service,omitempty"`
	Program *Program `json:"program,omitempty"`
	// Revisions are a set's desired revision and the last one that all members ran. Governing is its service, if that
	// was defined explicitly.
	Revisions []*Revision `json:"revisions,omitempty"`
	Governing *Service    `json:"governing,omitempty"`
	Deletion
}

// Deletion records who deleted an object and when, and the deadline for undoing it.
type Deletion struct {
	At    time.Time     `json:"at"`
	Who   string        `json:"who,omitempty"`
	Why   string        `json:"why,omitempty"`
	Keep  spec.Duration `json:"keep"`
	Until time.Time     `json:"until,omitzero"`
	// Bytes is the size of the definition, as counted by the leader.
	Bytes int `json:"bytes,omitempty"`
	// Index is the log index of the deletion request.
	Index uint64 `json:"index"`
}

// Retention makes a deletion keep the definition. Entries from older versions, and those proposed while the cluster has
// an older node, keep nothing.
type Retention struct {
	Keep  spec.Duration `json:"keep,omitempty"`
	Bytes int           `json:"bytes,omitempty"`
}

// Limits on the deleted definitions that each namespace keeps. The oldest are dropped first. A quota may set another number.
const (
	MaxDeleted      = 100
	MaxDeletedBytes = 4 << 20
)

// DefinitionKeep is how long a deleted definition is kept.
const DefinitionKeep = 30 * 24 * time.Hour

// Meta returns the metadata of the deleted object.
func (d *Deleted) Meta() *spec.Meta {
	switch {
	case d.Set != nil:
		return &d.Set.Meta
	case d.Service != nil:
		return &d.Service.Meta
	}
	return &d.Program.Meta
}

func (d *Deleted) key() string {
	m := d.Meta()
	return m.Namespace + "/" + d.Kind + "/" + m.Name + "/" + m.UID
}

// Deleted yields the definitions of a namespace ("": of all) that can be brought back at now.
func (v *View) Deleted(ns string, now time.Time) iter.Seq[*Deleted] {
	return func(yield func(*Deleted) bool) {
		for d := range walk(v.deleted, nsPrefix(ns)) {
			if now.Before(d.Until) && !yield(d) {
				return
			}
		}
	}
}

// LastDeleted returns the definition of this kind and name that Undelete would bring back at now, or nil. A name can have been
// deleted several times. uid selects one of those objects, and "" selects the one that is kept longest, which is normally the last
// one deleted.
func (v *View) LastDeleted(kind, ns, name, uid string, now time.Time) (last *Deleted) {
	for d := range walk(v.deleted, ns+"/"+kind+"/"+name+"/") {
		matches := now.Before(d.Until) && (uid == "" || d.Meta().UID == uid)
		if matches && (last == nil || d.Until.After(last.Until)) {
			last = d
		}
	}
	return last
}

// SizeOf returns how many bytes it takes to keep a definition after its deletion. The leader puts that size into the command, so that
// all nodes apply the limit MaxDeletedBytes to the same number.
func (v *View) SizeOf(kind, ns, name string) int {
	d := v.definition(kind, ns, name)
	if d == nil {
		return 0
	}
	b, err := json.Marshal(d)
	if err != nil {
		return MaxDeletedBytes + 1
	}
	return len(b)
}

// definition returns what a deletion must keep so that Undelete can bring an object back, or nil if the object does not exist. A set
// also needs the revisions that its members would start with, and its service if a user defined it.
func (v *View) definition(kind, ns, name string) *Deleted {
	switch kind {
	case spec.KindStatefulSet:
		s := v.Set(ns, name)
		if s == nil {
			return nil
		}
		d := &Deleted{Kind: kind, Set: s}
		for _, hash := range slices.Compact([]string{s.Revision, s.Current}) {
			if r := v.Revision(ns, name, hash); r != nil {
				d.Revisions = append(d.Revisions, r)
			}
		}
		if svc := v.Service(ns, s.Spec.ServiceName); svc != nil && !svc.Auto {
			d.Governing = svc
		}
		return d
	case spec.KindService:
		if svc := v.Service(ns, name); svc != nil {
			return &Deleted{Kind: kind, Service: svc}
		}
	case spec.KindProgram:
		if p := v.Program(ns, name); p != nil {
			return &Deleted{Kind: kind, Program: p}
		}
	}
	return nil
}

// deletion returns the record of who deleted an object and how long its definition is kept for Undelete. It returns nil if the
// definition is not kept: either the command does not ask for that, as with older versions, or the definition alone exceeds the limit
// for all deleted ones.
func (t *tx) deletion(k Retention) *Deletion {
	if k.Keep <= 0 || k.Bytes > MaxDeletedBytes {
		return nil
	}
	return &Deletion{At: t.now, Who: t.entry.Who, Why: t.entry.Why, Keep: k.Keep, Bytes: k.Bytes, Index: t.Index}
}

// keepDeleted stores a definition that this entry deletes, so that Undelete can bring it back. It does nothing if how is nil.
//
// Every node holds these definitions in memory, so keepDeleted also drops the expired ones, and the oldest beyond the limits on their
// number and size. Once all nodes support it, each namespace has its own limits, so that one namespace's deletions cannot displace
// another's.
func (t *tx) keepDeleted(d *Deleted, how *Deletion) {
	if d == nil || how == nil {
		return
	}

	d.Deletion = *how
	d.Until = t.now.Add(how.Keep.D())
	put(t, &t.deleted, d.key(), d)

	// Keep the newest definitions that fit into the limits.
	sharing, most := "", MaxDeleted
	if ns := d.Meta().Namespace; t.limitsPerNamespace() {
		sharing, most = nsPrefix(ns), *cmp.Or(t.QuotaOf(ns, spec.Quota{}).Deleted, &most)
	}
	all := slices.Collect(walk(t.deleted, sharing))
	slices.SortStableFunc(all, func(a, b *Deleted) int { return cmp.Or(b.Until.Compare(a.Until), cmp.Compare(b.Index, a.Index)) })
	bytes := 0
	for i, old := range all {
		bytes += old.Bytes
		if i >= most || bytes > MaxDeletedBytes {
			del(t, &t.deleted, old.key())
		}
	}

	for old := range walk(t.deleted, "") {
		if !t.now.Before(old.Until) {
			del(t, &t.deleted, old.key())
		}
	}
}

// Undelete brings a deleted definition back, or cancels the deletion of a set that is still under way. Directories that
// the deletion sent to the trash come back too.
type Undelete struct {
	Kind      string `json:"kind"`
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	// UID selects among several deleted objects with this name. "" selects the most recent.
	UID string `json:"uid,omitempty"`
	// HidesData is as in Traits.
	HidesData bool `json:"hidesData,omitempty"`
}

func (c *Undelete) traits() Traits {
	return Traits{
		Kind: "Undelete", WhenFrozen: Accepted, Scope: ClusterWide,
		Set: c.Name, Redefines: c.Kind == spec.KindStatefulSet, HidesData: c.HidesData, Object: kindName(c.Kind) + " " + c.Name,
	}
}

// apply cancels the deletion of a set that is still under way, or else brings back a definition that was kept.
//
// It never overwrites an object that has taken the name since, except for a service that supd created automatically. If a later set
// of the same name has used the volumes, the older definition must be safe for what they hold now, like the definition of a new set.
func (c *Undelete) apply(t *tx) *spec.Error {
	if c.Kind == spec.KindStatefulSet {
		s := t.Set(c.Namespace, c.Name)
		isMeant := s != nil && (c.UID == "" || c.UID == s.Meta.UID)
		if isMeant && s.Deleting {
			t.stopDeleting(s)
			return nil
		}
	}

	d := t.LastDeleted(c.Kind, c.Namespace, c.Name, c.UID, t.now)
	if d == nil {
		message := "deleted " + kindName(c.Kind) + " " + c.Name + " not found in namespace " + c.Namespace +
			". To list the definitions that can be restored, run: supctl undelete"
		return &spec.Error{Code: spec.CodeNotFound, Reason: spec.ReasonNotFound, Message: message}
	}
	if now := t.definition(c.Kind, c.Namespace, c.Name); now != nil && (now.Service == nil || !now.Service.Auto) {
		return refuse("Exists", "cannot undelete %s %s: another one with that name exists. Delete it first", kindName(c.Kind), c.Name)
	}
	if d.Set != nil && d.Set != t.predecessor(c.Namespace, c.Name) { // a later set has used the volumes
		earlier := *d.Set
		earlier.Deleting = false
		if err := cmp.Or(t.checkRetainedRoles(&earlier), t.checkRestoreKept(&earlier)); err != nil {
			return err
		}
	}

	del(t, &t.deleted, d.key())
	t.created = true
	switch {
	case d.Service != nil:
		s := *d.Service
		s.Meta.ResourceVersion = t.Index
		t.reinstate(&s)
	case d.Program != nil:
		p := *d.Program
		p.Meta.ResourceVersion = t.Index
		put(t, &t.programs, p.Meta.Key(), &p)
	default:
		t.undeleteSet(d)
	}
	t.event(c.Namespace, kindName(c.Kind)+"/"+c.Name, "Undeleted", "restored the definition that was deleted at %s", d.At.UTC().Format(timeForm))
	return nil
}

// undeleteSet recreates a deleted set with its revisions and its service, and brings back the volumes that its deletion sent to the
// trash. The planner then reserves the ordinals again, with their addresses and directories.
//
// The set forgets its primary, because its volumes may have changed while it was deleted. The primary is chosen again from the roles
// that the directories record.
func (t *tx) undeleteSet(d *Deleted) {
	s := *d.Set
	s.Deleting, s.Deletion = false, nil
	s.AcceptLost = nil
	if !t.Supports(DefinedDepartures) {
		s.Gone = nil
	}
	s.Replication = nil
	s.ScaledAt, s.UpdatedAt = t.now, t.now
	s.Meta.Generation++
	for _, r := range d.Revisions {
		put(t, &t.revisions, r.Namespace+"/"+r.Set+"/"+r.Hash, r)
	}
	if d.Governing != nil && t.Service(s.Meta.Namespace, s.Spec.ServiceName) == nil {
		t.reinstate(d.Governing)
	}
	t.ensureService(&s)
	t.cancelScaleDown(d.Set, &s)
	t.saveSet(&s)
	t.undoReleases(&s, d.Index)
	t.unmarkIncomplete(&s)
}

// stopDeleting cancels the deletion of a set that still has its record, and brings back the volumes that the deletion has already
// sent to the trash. The planner then starts the members that were stopped. The set's generation advances, so that steps which were
// planned for the deletion are refused.
func (t *tx) stopDeleting(old *Set) {
	s := *old
	s.Deleting, s.Deletion = false, nil
	s.ScaledAt = t.now
	s.Meta.Generation++
	t.cancelScaleDown(old, &s)
	t.saveSet(&s)
	if old.Deletion != nil {
		t.undoReleases(&s, old.Deletion.Index)
	}
	t.event(s.Meta.Namespace, "statefulset/"+s.Meta.Name, "Undeleted", "deletion cancelled. Members that were already stopped will start again")
}

// undoReleases brings back the volumes of an undeleted set that went to the trash because of its deletion, so that its members do not
// start empty. index is the log index of that deletion. Volumes that were released before it stay in the trash, and so do those that
// their node may already be deleting.
func (t *tx) undoReleases(s *Set, index uint64) {
	for _, old := range slices.Collect(t.Volumes(s.Meta.Namespace)) {
		isOwn := old.Set == s.Meta.Name && old.Current()
		releasedSince := old.Recoverable() && old.Generation >= index
		if !isOwn || !releasedSince {
			continue
		}
		v := t.revise(old)
		v.Undo = true
		t.saveVolume(v)
		t.event(v.Namespace, "volume/"+v.Name(), "UndoRelease", "restoring the directory from the trash, because its set was undeleted")
	}
}

func kindName(kind string) string {
	switch kind {
	case spec.KindService:
		return "service"
	case spec.KindProgram:
		return "program"
	}
	return "statefulset"
}
