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

// sourceOf returns the part of a definition that a revision must keep, so that a rollback can restore the definition as the user
// wrote it. The template is not enough if the definition names images, because their Programs have been merged into it. Without
// images, the result is nil.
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

// Definition reconstructs the definition that a rollback of s to revision r gives the set. It takes the processes, the service and
// the list of volumes from r, and settings such as the number of replicas from the present definition. A volume that both have keeps
// its present size, because volumes cannot shrink.
//
// ok is false if r uses images and has no Source, because the user's definition cannot be recovered from a template with its Programs
// merged in.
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

// omitImplicitUser corrects a definition, out, that a rollback has rebuilt from a template. Where a definition names no user, the
// server writes the namespace's own user into the template. This function removes that user again, so that the result matches the
// user's file.
//
// It changes nothing if the present definition names that user explicitly, or if the template has a process without a user. The
// server added no default in that case, so removing the user would run the process as the daemon's user.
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

// Previous returns the revision that an undo without a number rolls back to, or nil. During a rollout, that is the last one that all
// members ran. Otherwise, it is the newest one before the desired revision.
//
// An undo should lead to something that works. Previous therefore never returns a revision whose download failed, and returns one
// that never passed its trial only if there is no other.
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

// CanUndo reports whether supd should suggest an undo as the way out of a bad rollout. The advice is useful only if there is an
// earlier revision that has worked, and if Apply would accept it. Apply refuses a revision that lacks a leave hook which a scale-down
// still needs.
func (v *View) CanUndo(s *Set) bool {
	previous := v.Previous(s)
	return previous != nil && !v.HasFailed(s, previous) && !v.DropsOwedHook(s, previous.Template)
}

// WasRolledOut reports whether all members of the set have been available with a revision, now or in the past. Such a revision is
// known to work, so returning to it needs less caution than a new one. A new set's first revision is its current one from the
// beginning, so it counts only once the set has formed.
func (v *View) WasRolledOut(s *Set, revision string) bool {
	r := v.Revision(s.Meta.Namespace, s.Meta.Name, revision)
	isRolledOut := s.Formed && revision == s.Current
	return isRolledOut || (r != nil && r.RolledOut)
}

// markRolledOut runs when a set gets another desired revision, and records that all members have been available with the current one.
// Set.Current will move on, and WasRolledOut could then no longer show that this revision works.
func (t *tx) markRolledOut(s *Set) {
	if old := t.Revision(s.Meta.Namespace, s.Meta.Name, s.Current); old != nil && s.Formed && t.Supports(Corrections) {
		r := *old
		r.RolledOut = true
		put(t, &t.revisions, r.Namespace+"/"+r.Set+"/"+r.Hash, &r)
	}
}

// NextRevision returns the revision with which a member starts the next time. That is normally its desired revision. A crash or a
// reboot must not continue a rollout that was stopped, however, so a member that has run keeps its revision:
//   - while the rollout is paused, or is halted by a failed reload. A new member then gets the last revision that all members ran.
//   - while the rollout is halted by a failed promotion, if the member is the last primary.
//   - while the member is being removed.
func (s *Set) NextRevision(m *Member) string {
	isSuspended := s.Paused != nil || s.FailedReload != nil
	isRemoved := s.Deleting || (!s.Wants(m.Ordinal) && s.Departure(m).IsFinal())
	switch {
	case m.Epoch != 0 && (isSuspended || isRemoved):
		return m.Revision
	case s.Halted() != nil && m.Epoch != 0 && m.Ordinal == s.Replication.Last:
		return m.Revision
	case isSuspended && s.Current != "":
		return s.Current
	}
	return s.DesiredRevision(m.Ordinal)
}

// requestRevision does the bookkeeping for a definition or a rollback that makes s.Revision the desired revision, and trims the
// history.
//
// If the desired revision has changed, it first records how the previous one fared, which a later undo needs to know, and whether
// this change is a repair. The requested revision then gets the highest number, even if it is an old one, so that the history is in
// the order of the requests.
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

// apply pauses or resumes the set's rollout. Both advance the set's generation, so that a stop which the planner proposed just before
// a pause is refused. Resuming also restarts the progress deadline, so that the time of the pause does not count as a stall.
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

// checkRollout makes the checks that most commands on an existing set share. The set must exist and must not be being deleted. If
// version is not 0, the set must still have that resourceVersion, so that a client cannot overwrite a change that it has not seen.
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
	// HidesData is as in Traits.
	HidesData bool `json:"hidesData,omitempty"`
}

func (c *UndoRollout) traits() Traits {
	return Traits{
		Kind: "UndoRollout", WhenFrozen: refusedIf(c.Auto), Scope: ClusterWide,
		Set: c.Name, Redefines: !c.Auto, HidesData: c.HidesData, AffectsRollout: true, Step: "the rollout will be rolled back",
	}
}

// apply rolls a set back: it makes a stored revision the desired one, and restores the definition that produced it, so that the
// stored definition describes what the members run.
//
// A rollback is a change like any other, so it is refused if the old definition is unsafe now, for example because it would remove
// failover from several members or cancel a pending restore. It never shortens the retention of an archive, which would delete
// backups.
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

	// An automatic rollback skips this check, because the planner would keep proposing a rollback that is refused.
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

// acknowledgeRollback clears the record of an automatic rollback when a user applies a definition. The record warns that the set does
// not run what was last applied, which is no longer true after any apply.
//
// Clearing it does not count as a change, so applying an identical definition is still reported as unchanged.
func (t *tx) acknowledgeRollback(old *Set) {
	if old.Rollback == nil || !old.Rollback.Auto || !t.Supports(RollbackAcknowledgement) {
		return
	}

	s, changed := *old, t.changed
	s.Rollback = nil
	t.noteSet(&s)
	t.changed = changed
}

// mayRollBackAutomatically reports whether the automatic rollback that the planner proposed is still right. The set must have
// autoRollback, must not be paused, and must be unchanged since the plan, or the rollback could overwrite a user's correction. The
// target must be known to work: it is the last revision that all members ran, in a set that has formed.
func (c *UndoRollout) mayRollBackAutomatically(s *Set) bool {
	allowed := s.Spec.AutoRollback && s.Paused == nil && s.Formed
	return allowed && s.isAsPlanned(c.IfSetUID, c.IfGeneration) && s.Current == c.Revision
}
