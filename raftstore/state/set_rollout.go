package state

import (
	"cmp"
	"slices"
	"time"

	"supd/supervisor/spec"
)

// RulesNow is the value to send as PutSet.Rules. This version has only one set of rules, but without the field a node
// of the first release would apply the entry differently.
const RulesNow = 1

// Rollback records that a set was rolled back to an older revision. The next template change clears it, and any apply clears an
// automatic one.
type Rollback struct {
	From string    `json:"from"` // the revision's hash
	At   time.Time `json:"at"`
	Auto bool      `json:"auto,omitempty"` // because it stalled
	Who  string    `json:"who,omitempty"`
	Why  string    `json:"why,omitempty"`
}

// Source is a template before its Programs were merged in. A template without images needs none.
type Source struct {
	Init      []spec.InitStep   `json:"init,omitempty"`
	Processes []spec.Process    `json:"processes"`
	Scratch   []spec.ScratchDir `json:"scratch,omitempty"`
}

func sourceOf(s *spec.StatefulSetSpec) *Source {
	if !images(s.Init, s.Processes) {
		return nil
	}
	return &Source{Init: s.Init, Processes: s.Processes, Scratch: s.Scratch}
}

func images(init []spec.InitStep, processes []spec.Process) bool {
	return slices.ContainsFunc(init, spec.InitStep.IsContainer) ||
		slices.ContainsFunc(processes, spec.Process.IsContainer)
}

// Definition returns the set's definition as it would be with revision r. Volumes that both name keep their present
// sizes. ok is false if r uses images and has no Source.
func (v *View) Definition(s *Set, r *Revision) (out spec.StatefulSetSpec, ok bool) {
	out = s.Spec.Clone()
	switch t := r.Template; {
	case r.Source != nil:
		out.Init = r.Source.Init
		out.Processes = r.Source.Processes
		out.Scratch = r.Source.Scratch
	case images(t.Init, t.Processes):
		return s.Spec, false
	default:
		out.Init = t.Init
		out.Processes = t.Processes
		out.Scratch = t.Scratch
		v.omitImplicitUser(s, &out)
	}

	shape := v.ShapeOf(s, r.Hash)
	out.ServiceName = shape.Service
	if !shape.Same(spec.Shape{Service: shape.Service, Volumes: out.Volumes}) {
		now := out.Volumes
		out.Volumes = slices.Clone(shape.Volumes)
		for i, vs := range out.Volumes {
			if at := slices.IndexFunc(now, func(n spec.VolumeSpec) bool { return n.Name == vs.Name }); at >= 0 {
				out.Volumes[i] = now[at]
			}
		}
	}
	r.Template.RestoreFields(&out)
	return out, true
}

// omitImplicitUser removes the namespace's own user from a definition that was made from a template, unless the set's present definition
// names that user. The server adds it to the template, so the user's file would otherwise differ from the result.
func (v *View) omitImplicitUser(s *Set, out *spec.StatefulSetSpec) {
	own := spec.NamespaceUser(s.Meta.Namespace)
	hasUser := func(in *spec.StatefulSetSpec, user string) bool {
		return slices.ContainsFunc(spec.Template{Init: in.Init, Processes: in.Processes}.Execs(), func(e spec.Exec) bool { return e.User == user })
	}
	gotNoDefault := hasUser(out, "") // an omitted user would then mean the daemon's
	if hasUser(&s.Spec, own) || gotNoDefault || !v.Supports(ImplicitUserInUndo) {
		return
	}

	out.Init, out.Processes = slices.Clone(out.Init), slices.Clone(out.Processes)
	for i := range out.Init {
		if out.Init[i].User == own {
			out.Init[i].User = ""
		}
	}
	for i := range out.Processes {
		if out.Processes[i].User == own {
			out.Processes[i].User = ""
		}
	}
}

// History returns a set's revisions, the newest first.
func (v *View) History(s *Set) []*Revision {
	out := slices.Collect(v.Revisions(s.Meta.Namespace, s.Meta.Name))
	slices.SortFunc(out, func(a, b *Revision) int { return int(b.Number) - int(a.Number) })
	return out
}

// Previous returns the revision that an undo without a number rolls back to, or nil. During a rollout that is the last
// one that all members ran. Otherwise it is the one before the desired revision. It skips revisions whose download failed,
// and those that have passed on no member unless there is no other.
func (v *View) Previous(s *Set) *Revision {
	candidates := v.History(s)
	if current := v.Revision(s.Meta.Namespace, s.Meta.Name, s.Current); current != nil {
		candidates = slices.Insert(candidates, 0, current)
	}

	var failed *Revision
	for _, r := range candidates {
		switch {
		case r.Hash == s.Revision || r.DownloadFailed:
		case v.HasFailed(s, r):
			failed = cmp.Or(failed, r)
		default:
			return r
		}
	}
	return failed
}

// CanUndo reports whether an undo is worth suggesting, because its target has worked, and has the hooks that a scale-down needs.
func (v *View) CanUndo(s *Set) bool {
	previous := v.Previous(s)
	return previous != nil && !v.HasFailed(s, previous) && !v.DropsOwedHook(s, previous.Template)
}

// WasRolledOut reports whether all members of the set have been available with a revision.
func (v *View) WasRolledOut(s *Set, revision string) bool {
	r := v.Revision(s.Meta.Namespace, s.Meta.Name, revision)
	return (s.Formed && revision == s.Current) || (r != nil && r.RolledOut)
}

// markRolledOut records that for the set's current revision, which is about to be replaced.
func (t *tx) markRolledOut(s *Set) {
	if old := t.Revision(s.Meta.Namespace, s.Meta.Name, s.Current); old != nil && s.Formed && t.Supports(Corrections) {
		r := *old
		r.RolledOut = true
		put(t, &t.revisions, r.Namespace+"/"+r.Set+"/"+r.Hash, &r)
	}
}

// NextRevision returns the revision of a member's next start. A member keeps its revision while the rollout is paused
// or a reload has failed, if it is being removed, or if it is the primary of a halted rollout.
func (s *Set) NextRevision(m *Member) string {
	isHeld := s.Paused != nil || s.FailedReload != nil
	isRemoved := s.Deleting || (!s.Wants(m.Ordinal) && s.Departure(m).IsFinal())
	switch {
	case m.Epoch != 0 && (isHeld || isRemoved):
		return m.Revision
	case s.Halted() != nil && m.Epoch != 0 && m.Ordinal == s.Replication.Last:
		return m.Revision
	case isHeld && s.Current != "":
		return s.Current
	}
	return s.DesiredRevision(m.Ordinal)
}

// requestRevision records who requested s.Revision and why, and deletes revisions beyond the history limit.
func (t *tx) requestRevision(s *Set, changed bool, why string) {
	r := *t.Revision(s.Meta.Namespace, s.Meta.Name, s.Revision)
	r.Source = sourceOf(&s.Spec)

	if changed {
		if old := t.Set(r.Namespace, r.Set); old != nil {
			t.markFailedDownload(old)
			t.markRolledOut(old)
			t.markIfPassed(old)
			s.Repair = t.beginsRepair(old)
		}
		r.At = t.now
		r.Who = t.entry.Who
		r.Why = why
		r.DownloadFailed = false
		for other := range t.Revisions(r.Namespace, r.Set) {
			if other.Hash != r.Hash && other.Number >= r.Number {
				r.Number = other.Number + 1
			}
		}
	}
	put(t, &t.revisions, r.Namespace+"/"+r.Set+"/"+r.Hash, &r)
	t.trimRevisions(s, s.Revision, s.Current)
}

// PauseRollout pauses or resumes rollouts and requested restarts. Repair, scaling and first starts are not affected.
type PauseRollout struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	Paused    bool   `json:"paused"`
	IfVersion uint64 `json:"ifVersion,omitempty"`
}

func (*PauseRollout) traits() Traits {
	return Traits{Kind: "PauseRollout", WhenFrozen: Accepted, Scope: ClusterWide, AffectsRollout: true}
}

func (c *PauseRollout) apply(t *tx) *spec.Error {
	old := t.Set(c.Namespace, c.Name)
	if err := t.checkRollout(old, c.Namespace, c.Name, c.IfVersion); err != nil {
		return err
	}
	if (old.Paused != nil) == c.Paused {
		return nil
	}
	s := *old
	s.Meta.Generation++ // so that stops planned earlier are refused
	if c.Paused {
		s.Paused = &Request{Who: t.entry.Who, Why: t.entry.Why, Since: t.now}
		t.event(c.Namespace, "statefulset/"+c.Name, spec.ReasonPaused,
			"rollout paused. No member is updated until the rollout is resumed, but failed members are still restarted")
	} else {
		s.Paused, s.ResumedAt = nil, t.now
		t.event(c.Namespace, "statefulset/"+c.Name, "Resumed", "rollout resumed")
	}
	t.saveSet(&s)
	return nil
}

// checkRollout refuses a command on a set that does not exist, has changed, or is being deleted.
func (t *tx) checkRollout(s *Set, ns, name string, version uint64) *spec.Error {
	if s == nil {
		return notFound("statefulset", ns, name)
	}
	if err := checkVersion("statefulset", name, version, s.Meta.ResourceVersion); err != nil {
		return err
	}
	if s.Deleting {
		return refuse(spec.ReasonDeleting, "statefulset %s is being deleted", name)
	}
	return nil
}

// UndoRollout makes a stored revision the desired one, and restores the definition that produced it. Members that
// already run it are not touched.
type UndoRollout struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	Revision  string `json:"revision"` // its hash
	IfVersion uint64 `json:"ifVersion,omitempty"`
	// Auto means that the planner rolls back a stalled rollout, and Message describes the stall. It is refused unless
	// the set has autoRollback and the revision is the last that all members ran.
	Auto         bool   `json:"auto,omitempty"`
	IfGeneration uint64 `json:"ifGeneration,omitempty"` // the set's, for Auto
	IfSetUID     string `json:"ifSetUid,omitempty"`
	Message      string `json:"message,omitempty"`
	// UID seeds the uids of volumes that the revision names and that no longer exist.
	UID string `json:"uid,omitempty"`
}

func (c *UndoRollout) traits() Traits {
	return Traits{
		Kind: "UndoRollout", WhenFrozen: refusedIf(c.Auto), Scope: ClusterWide,
		Set: c.Name, Redefines: !c.Auto, AffectsRollout: true, Step: "the rollout will be rolled back",
	}
}

func (c *UndoRollout) apply(t *tx) *spec.Error {
	old := t.Set(c.Namespace, c.Name)
	if err := t.checkRollout(old, c.Namespace, c.Name, c.IfVersion); err != nil {
		return err
	}
	if c.Auto && !c.mayRollBackAutomatically(old) {
		return stale("statefulset %s was modified concurrently", c.Name)
	}

	r := t.Revision(c.Namespace, c.Name, c.Revision)
	if r == nil {
		return notFound("revision", c.Namespace, spec.RevisionName(c.Name, c.Revision))
	}
	if r.Hash == old.Revision {
		return nil
	}
	definition, ok := t.Definition(old, r)
	if !ok {
		return refuse("RevisionIncomplete",
			"cannot roll back to revision %d of statefulset %s: it was created by an older supd version "+
				"that did not keep the original definition. Apply that definition again instead",
			r.Number, c.Name)
	}

	s := *old
	s.Spec = definition
	s.Revision = r.Hash
	s.UpdatedAt = t.now
	s.FailedReload = nil
	keepLongerRetention(old, &s)
	if err := cmp.Or(t.checkFailoverChange(old, &s), checkArchiveSize(&s), t.checkRestoreKept(&s), t.checkLeaveHookKept(old, &s, r.Template)); err != nil {
		return err
	}

	// An automatic rollback is exempt, because the planner would propose it forever.
	if err := t.checkTLSChange(old, &s); err != nil && !c.Auto {
		return err
	}

	why := t.entry.Why
	if c.Auto {
		why = c.Message
	}
	s.Rollback = &Rollback{From: old.Revision, At: t.now, Auto: c.Auto, Who: t.entry.Who, Why: why}
	s.Meta.Generation++

	if err := t.reshape(old, &s, c.UID); err != nil {
		return err
	}
	if t.Supports(DefinedDepartures) {
		t.dropFinishedLeavers(&s)
	}
	t.requestRevision(&s, true, why)
	t.ensureService(&s)
	t.saveSet(&s)
	if c.Auto {
		t.warn(c.Namespace, "statefulset/"+c.Name, spec.ReasonRolledBack,
			"rollout of revision %s stalled. Rolling back to revision %s: %s", old.Revision, s.Revision, c.Message)
		return nil
	}
	t.event(c.Namespace, "statefulset/"+c.Name, spec.ReasonRolledBack, "rolling back from revision %s to %s", old.Revision, s.Revision)
	return nil
}

// acknowledgeRollback ends the report of an automatic rollback, because the set has the definition that was last applied. That alone
// does not count as a change, so the same definition is still reported as unchanged.
func (t *tx) acknowledgeRollback(old *Set) {
	if old.Rollback == nil || !old.Rollback.Auto || !t.Supports(RollbackAcknowledgement) {
		return
	}

	s, changed := *old, t.changed
	s.Rollback = nil
	t.noteSet(&s)
	t.changed = changed
}

// mayRollBackAutomatically reports whether s still allows the rollback that the planner proposed.
func (c *UndoRollout) mayRollBackAutomatically(s *Set) bool {
	allowed := s.Spec.AutoRollback && s.Paused == nil && s.Formed
	return allowed && s.isAsPlanned(c.IfSetUID, c.IfGeneration) && s.Current == c.Revision
}
