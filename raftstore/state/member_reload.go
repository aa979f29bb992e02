package state

import (
	"slices"
	"time"

	"supd/supervisor/spec"
)

// A reload is a FollowRevision that also replaces files, secrets or a database's configuration. Member.Probes numbers it,
// and the member is Trying until its hooks and then its probes have passed.

// Reload is a member's latest reload in its present epoch.
type Reload struct {
	spec.Reload
	// From is the revision that the member returns to if the reload fails.
	From string `json:"from"`
	// Began is the index at which the member still had the secrets that it returns to. A reload that replaces an unfinished
	// one keeps From and Began.
	Began uint64 `json:"began"`
	// Secrets is ReloadReport.Secrets at the time of the order.
	Secrets string `json:"secrets,omitempty"`
	// WasReady and Restarts describe the member before the reload.
	WasReady bool `json:"wasReady,omitempty"`
	Restarts int  `json:"restarts,omitempty"`
	// KeepsCrashes means that those restarts still prolong the trial, because the member keeps a revision that is still being rolled out.
	KeepsCrashes bool `json:"keepsCrashes,omitempty"`
	// Overlaps means that the member had not passed the trial of its previous change, which may be to blame for a failure.
	Overlaps bool `json:"overlaps,omitempty"`
	// At is when the reload was ordered or undone. It is zero without the feature Corrections.
	At time.Time `json:"at,omitzero"`
	// PassedAt is when the member's hooks and probes had passed, or zero.
	PassedAt time.Time `json:"passedAt,omitzero"`
	// Undone means that the reload has failed, and that the member loads its previous files instead.
	Undone bool `json:"undone,omitempty"`
}

// ReloadReport is a node's report on what a running member has loaded.
type ReloadReport struct {
	// Secrets identifies the current values of the template's ReloadedSecrets, if the member has other values. It reveals
	// nothing about them.
	Secrets string `json:"secrets,omitempty"`
	// Failure is why the reload with the number Observation.Probes has failed.
	Failure string `json:"failure,omitempty"`
	// Configured says in which role the running database server has loaded its configuration.
	Configured ConfiguredAs `json:"configured,omitempty"`
	// PendingRestart lists the settings that the server applies only at its next start.
	PendingRestart []string `json:"pendingRestart,omitempty"`
}

// Equal reports whether two reports are the same.
func (r ReloadReport) Equal(other ReloadReport) bool {
	sameOutcome := r.Failure == other.Failure && r.Configured == other.Configured
	return r.Secrets == other.Secrets && sameOutcome && slices.Equal(r.PendingRestart, other.PendingRestart)
}

// ConfiguredAs is the role in which a server has loaded its configuration. Only a primary creates logins and databases.
type ConfiguredAs string

// The values of ConfiguredAs. The server of a set without failover counts as a primary.
const (
	NotConfigured       ConfiguredAs = ""
	ConfiguredAsReplica ConfiguredAs = "replica"
	ConfiguredAsPrimary ConfiguredAs = "primary"
)

// FailedReload halts the reloads of a set. Another template, another value of a secret or a request to reload ends the halt.
type FailedReload struct {
	Ordinal int       `json:"ordinal"`
	Cause   string    `json:"cause"`
	At      time.Time `json:"at"`
	// Secrets is that of the member's Reload.
	Secrets string `json:"secrets,omitempty"`
	// Refused means that a running database server did not take the configuration. A restart of the member ends such a halt too.
	Refused bool `json:"refused,omitempty"`
	// Scope is what the failure is blamed on.
	Scope ReloadScope `json:"scope,omitempty"`
}

// ReloadScope is what a failed reload halts.
type ReloadScope string

// The values of ReloadScope.
const (
	// AllReloads is the scope of a failure that a node of release 0.8.0 may have applied.
	AllReloads ReloadScope = ""
	// NewRevision means that the reload changed the member's revision, which may alone be to blame.
	NewRevision ReloadScope = "revision"
	// OwnRevision means that the member kept its revision, so that a secret or the program is to blame.
	OwnRevision ReloadScope = "secrets"
)

// ReloadsDespiteHalt reports whether m gets new secrets, with its own revision, although a failed reload has halted its set. A reload
// delivers a revision together with the newest secrets, and its undo takes back both. Without a second attempt for the secrets alone,
// a typo in a file would bring back a revoked account, and would hold up a renewed certificate.
func (s *Set) ReloadsDespiteHalt(m *Member) bool {
	sparesSecrets := s.FailedReload != nil && s.FailedReload.Scope == NewRevision
	return sparesSecrets && m.awaitsSecrets() && m.Ready() && !s.RestartDue(m)
}

// ReloadDue reports whether m must reload regardless of its revision, at a user's request or because secrets have changed.
func (m *Member) ReloadDue() bool { return m.ReloadRequested || m.awaitsSecrets() }

func (m *Member) awaitsSecrets() bool { return m.SecretsChanged || m.hasOldSecrets() }

// setReload records the reload that a member begins, or nil for a new start. Either one delivers the newest files and secrets, so
// any pending request for a reload is satisfied.
func (m *Member) setReload(reload *Reload) {
	m.Reload = reload
	m.ReloadRequested, m.SecretsChanged = false, false
}

// hasOldSecrets reports whether the member's node has found that the member uses outdated values of the secrets that it can
// reload.
func (m *Member) hasOldSecrets() bool { return m.hasReportedOnReload() && m.Seen.Reload.Secrets != "" }

// hasReportedOnReload reports whether the member's last report was made in its present epoch, after the node had learned of the
// latest reload. An earlier report describes the files from before that reload.
func (m *Member) hasReportedOnReload() bool {
	return m.Epoch != 0 && m.Seen.Epoch == m.Epoch && m.Seen.Probes == m.Probes
}

// IsReloading reports whether the member's hooks and probes have yet to pass after a reload.
func (m *Member) IsReloading() bool { return m.Trying && m.Reload != nil }

// ReloadFailure returns the failure that the node has reported for the member's reload in progress, or "". A report from before
// the node learned of this reload is ignored, so that the failure of an earlier reload does not undo this one.
func (m *Member) ReloadFailure() string {
	if !m.IsReloading() || !m.hasReportedOnReload() {
		return ""
	}
	return m.Seen.Reload.Failure
}

// AwaitsConfiguration reports whether m is a ready database server that has not loaded the configuration of its revision yet. A
// rollout waits for that, because a wrong setting would otherwise reach every member. A server that was configured as a replica
// and has been promoted since must be configured again, because only a primary creates logins and databases.
func (v *View) AwaitsConfiguration(s *Set, m *Member) bool {
	if !m.Ready() || !s.Spec.HasConfiguration() {
		return false
	}
	configured := m.Seen.Reload.Configured
	if configured == ConfiguredAsPrimary || (configured == ConfiguredAsReplica && !s.IsPrimary(m)) {
		return false
	}
	r := v.Revision(m.Namespace, m.Set, m.Revision)
	return r != nil && r.Template.Configuration != nil
}

// ReloadTo returns what the running member m must reload to run a revision. ok is false if the change needs a restart instead, as
// a changed script does. Only one reload runs at a time, so the result also includes the work that is due anyway: a user's
// request, changed secrets, and an earlier reload that has not passed yet.
func (v *View) ReloadTo(m *Member, revision string) (reload spec.Reload, ok bool) {
	from, to := v.Revision(m.Namespace, m.Set, m.Revision), v.Revision(m.Namespace, m.Set, revision)
	if from == nil || to == nil {
		return reload, true // without both templates to compare, only the probes are updated
	}

	if from != to {
		if reload, ok = to.Template.ReloadFrom(from.Template); !ok {
			return reload, false
		}
		if v.Supports(Corrections) && to.Template.ChangesScriptOf(from.Template) {
			return reload, false
		}
	}
	if m.ReloadRequested {
		reload = reload.With(to.Template.ReloadOfAll())
	}
	if m.awaitsSecrets() {
		reload = reload.With(to.Template.ReloadOfSecrets())
	}
	if m.Reload != nil && m.Unproven() {
		reload = reload.With(m.Reload.Reload)
	}
	return reload, true
}

// cannotFollow reports whether m needs a restart although the name of its desired revision suggests an update in place. The names
// do not show that a script has changed, or that files have changed and the onReload hook is gone. Without a restart, such a
// member would never get the revision.
func (v *View) cannotFollow(s *Set, m *Member) bool {
	if !s.Follows(m) {
		return false
	}
	_, ok := v.ReloadTo(m, s.DesiredRevision(m.Ordinal))
	return !ok
}

// isPastReloading reports whether a member that is due for a reload, or has had one, may be restarted instead, because it is
// unready or flapping. A reload cannot repair such a member: no hook may be able to reach its processes, and its previous files
// may never have worked.
func (t *tx) isPastReloading(s *Set, m *Member) bool {
	hasReload := s.Follows(m) || m.ReloadDue() || m.Reload != nil
	works := m.Ready() && !m.Flapping()
	return hasReload && !works && t.Supports(Corrections)
}

// newReload returns the record of a reload to a revision that begins now, or nil if there is nothing to reload. The record holds
// what the planner needs to judge the reload and to undo it: the revision to return to, and how the member was doing before.
func (t *tx) newReload(s *Set, m *Member, revision string, work spec.Reload) *Reload {
	if work.IsEmpty() {
		return nil
	}

	reload := Reload{From: m.Revision, Began: t.Index, WasReady: m.Ready(), Restarts: m.Seen.Restarts}
	// The previous reload has not passed, so a failure must return the member to what it had before that one.
	if m.Reload != nil && m.Unproven() && !m.Reload.Undone {
		reload = *m.Reload
	}
	reload.Reload = work
	if t.Supports(Corrections) {
		reload.At, reload.Overlaps = t.now, m.Unproven() && (m.Reload == nil || !m.Reload.Undone)
	}
	if t.Supports(LastingTrials) {
		// Earlier crashes normally say nothing about a reload. But if the member keeps a revision that is being rolled out, a
		// reload must not end the longer trial that those crashes have caused.
		staysOnTrial := revision == m.Revision && revision != s.Current
		reload.KeepsCrashes = staysOnTrial && m.diedAgain(s.Spec.ProvenAfter())
	}
	if m.hasOldSecrets() {
		reload.Secrets = m.Seen.Reload.Secrets
	}
	return &reload
}

// reloadUsersOf is called when keys of a secret have changed. It makes all running members that reload those keys due in this one
// entry, so that they reload in the order of a rollout. If each node noticed the change separately, they would reload in any
// order. The new value may correct a reload that has failed, so it also ends the halt of each affected set.
func (t *tx) reloadUsersOf(ns, secret string, keys []string) {
	isChanged := func(source spec.SecretSource) bool {
		ref, ok := source.Ref(ns)
		isOfSecret := ok && ref.Name == secret
		return isOfSecret && (ref.Key == "" || slices.Contains(keys, ref.Key)) // a source without a key uses all keys
	}

	for _, s := range slices.Collect(t.Sets(ns)) {
		affected := map[string]bool{} // by revision
		for _, r := range t.RevisionsInUse(s) {
			if slices.ContainsFunc(r.Template.ReloadedSecrets(), isChanged) {
				affected[r.Hash] = true
			}
		}
		if len(affected) == 0 {
			// Nodes deliver database passwords outside any rollout, so no member becomes due. A new password may still correct
			// the failure.
			hasNewPassword := s.FailedReload != nil && slices.ContainsFunc(s.Spec.Configuration().PasswordSources(), isChanged)
			if hasNewPassword && t.Supports(Corrections) {
				t.resumeReloads(s)
			}
			continue
		}

		t.changeRunningMembers(s, func(m *Member) { m.SecretsChanged = m.SecretsChanged || affected[m.Revision] })
		t.resumeReloads(s)
	}
}

// changeRunningMembers applies a change to each member of s that has started and is meant to run. The other members need no
// reload, because their next start gives them the newest files and secrets.
func (t *tx) changeRunningMembers(s *Set, change func(*Member)) {
	for _, old := range t.SetMembers(s.Meta.Namespace, s.Meta.Name) {
		if old.Epoch != 0 && old.Desired == DesiredRun {
			m := *old
			change(&m)
			t.saveMember(&m)
		}
	}
}

// resumeReloads lets a set's reloads continue if a failure has halted them. It also restarts the set's progress deadline, so that
// the time before does not count as a stall.
func (t *tx) resumeReloads(old *Set) {
	s := *old
	s.FailedReload, s.ResumedAt = nil, t.now
	t.noteSet(&s)
}

// retryWithNewSecrets ends the halt after a failed reload, once the member that failed reports other values of its secrets than
// those that it failed with. The new values may be the correction. A secret can be a file on the node, so only that node's report
// shows the change.
func (t *tx) retryWithNewSecrets(m *Member) {
	if !m.hasOldSecrets() {
		return
	}
	s := t.Set(m.Namespace, m.Set)
	if s == nil || s.FailedReload == nil {
		return
	}

	failed := s.FailedReload
	isWitness := failed.Ordinal == m.Ordinal && failed.Secrets != ""
	if isWitness && failed.Secrets != m.Seen.Reload.Secrets {
		t.resumeReloads(s)
	}
}

// retryAfterRestart ends the halt after a running database server has refused a configuration, once that member has been
// restarted. The cause may have gone with the old server. It is called for each report, and acts when a member first becomes
// healthy in its epoch.
//
// It waits until all members are back and no restart is due. Otherwise the remaining restarts would get the revision that has
// failed.
func (t *tx) retryAfterRestart(old, m *Member) {
	if old.WasAvailable || !m.WasAvailable {
		return
	}
	s := t.Set(m.Namespace, m.Set)
	if s == nil || s.FailedReload == nil || !s.FailedReload.Refused {
		return
	}

	isPending := func(other *Member) bool {
		// A start clears Reload, so a member that still has one has not been restarted.
		hasRefused := other.Ordinal == s.FailedReload.Ordinal && other.Reload != nil
		return hasRefused || s.RestartDue(other) || !other.WasAvailable
	}
	if !slices.ContainsFunc(t.SetMembers(m.Namespace, m.Set), isPending) {
		t.resumeReloads(s)
	}
}

// RequestReload makes the running members of a set reload, in order and under the same conditions as a rollout. It also
// retries a reload that has failed.
type RequestReload struct {
	Namespace string `json:"namespace"`
	Set       string `json:"set"`
}

func (*RequestReload) traits() Traits {
	return Traits{Kind: "RequestReload", WhenFrozen: Accepted, Scope: WithinSets, AffectsRollout: true}
}

// apply makes each running member due for a reload, if its revision can reload. The planner then reloads them in the order of a
// rollout. The request also ends the halt after a failed reload. It is refused if it could have no effect, because the set is
// stopped or has nothing to reload.
func (c *RequestReload) apply(t *tx) *spec.Error {
	old := t.Set(c.Namespace, c.Set)
	if err := t.checkRollout(old, c.Namespace, c.Set, 0); err != nil {
		return err
	}
	if old.Stopped != nil {
		return refuse(spec.ReasonStoppedByUser, "cannot reload: %s is %s", old.Stopped.Name, old.Stopped.Sentence(c.Namespace))
	}
	canReload := func(r *Revision) bool { return r != nil && r.Template.CanReload() }
	if !slices.ContainsFunc(t.RevisionsInUse(old), canReload) {
		return refuse("NothingToReload", "cannot reload statefulset %s, because it has neither an onReload hook nor settings. "+
			"Add the hook to a process, or run: supctl restart %s", c.Set, spec.WithNamespace(c.Set, c.Namespace))
	}

	t.changeRunningMembers(old, func(m *Member) { m.ReloadRequested = canReload(t.Revision(c.Namespace, c.Set, m.Revision)) })
	t.resumeReloads(old)
	t.event(c.Namespace, "statefulset/"+c.Set, "ReloadRequested", "rolling reload requested")
	return nil
}

// UndoReload returns a member whose reload has failed to its previous revision and secrets, and halts the set's reloads.
// Planned.
type UndoReload struct {
	Namespace    string `json:"namespace"`
	Set          string `json:"set"`
	Ordinal      int    `json:"ordinal"`
	Cause        string `json:"cause"`
	IfEpoch      uint64 `json:"ifEpoch"`
	IfGeneration uint64 `json:"ifGeneration"` // the member's
}

func (c *UndoReload) traits() Traits {
	return Traits{Kind: "UndoReload", WhenFrozen: Refused, Scope: WithinSets, Ordinal: &c.Ordinal, Step: "will return to its previous files"}
}

// apply returns a member whose reload has failed to its previous revision, so that it becomes healthy again and every later start
// gets files that worked. It then halts the set's reloads, so that the same failure does not reach the next member.
func (c *UndoReload) apply(t *tx) *spec.Error {
	old, err := t.assignment(c.Namespace, c.Set, c.Ordinal, c.IfEpoch, c.IfGeneration)
	if err != nil {
		return err
	}
	s := t.Set(c.Namespace, c.Set)
	hasReload := old.Reload != nil && !old.Reload.Undone
	if s == nil || old.Desired != DesiredRun || !hasReload {
		return stale("member %s has no reload to undo", old.Name())
	}

	undone := *old.Reload
	undone.Undone = true
	if t.Supports(Corrections) {
		undone.At = t.now
	}
	m := *old
	m.Reload = &undone
	if t.Revision(c.Namespace, c.Set, undone.From) != nil {
		m.Revision = undone.From
	}
	t.beginTrial(&m)
	t.saveMember(&m)
	t.warn(m.Namespace, "member/"+m.Name(), spec.ReasonReloadFailed, "the reload failed, so the member returns to its previous files: %s", c.Cause)

	// The set is not halted in two cases. A definition or a secret that has changed meanwhile may already be the correction. And
	// a reload that began during another trial, and reported no failure of its own, gets another attempt, because the earlier
	// change may be to blame.
	isSuperseded := old.SecretsChanged || (old.Revision != undone.From && s.Outdated(old))
	isRetried := undone.Overlaps && old.ReloadFailure() == ""
	if isSuperseded || isRetried {
		return nil
	}
	halted := *s
	halted.FailedReload = &FailedReload{Ordinal: m.Ordinal, Cause: c.Cause, At: t.now, Secrets: undone.Secrets}
	halted.FailedReload.Refused = undone.Configure && old.ReloadFailure() != "" && t.Supports(Corrections)
	if t.Supports(SeparateSecretReloads) {
		halted.FailedReload.Scope = OwnRevision
		if old.Revision != undone.From {
			halted.FailedReload.Scope = NewRevision
		}
	}
	halted.Meta.Generation++ // so that reloads planned earlier are refused
	t.saveSet(&halted)
	return nil
}
