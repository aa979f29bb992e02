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
}

// ReloadDue reports whether m must reload regardless of its revision, at a user's request or because secrets have changed.
func (m *Member) ReloadDue() bool { return m.ReloadRequested || m.SecretsChanged || m.hasOldSecrets() }

// setReload records a reload or a start, which satisfies all requests.
func (m *Member) setReload(reload *Reload) {
	m.Reload = reload
	m.ReloadRequested, m.SecretsChanged = false, false
}

func (m *Member) hasOldSecrets() bool { return m.hasReportedOnReload() && m.Seen.Reload.Secrets != "" }

func (m *Member) hasReportedOnReload() bool {
	return m.Epoch != 0 && m.Seen.Epoch == m.Epoch && m.Seen.Probes == m.Probes
}

// IsReloading reports whether the member's hooks and probes have yet to pass after a reload.
func (m *Member) IsReloading() bool { return m.Trying && m.Reload != nil }

// ReloadFailure returns the failure that the node has reported for the member's reload in progress, or "".
func (m *Member) ReloadFailure() string {
	if !m.IsReloading() || !m.hasReportedOnReload() {
		return ""
	}
	return m.Seen.Reload.Failure
}

// AwaitsConfiguration reports whether m runs a database server that has not loaded the configuration of its revision.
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

// ReloadTo returns what m must reload to run a revision, including the reloads that are due anyway. ok is false if m needs a restart.
func (v *View) ReloadTo(m *Member, revision string) (reload spec.Reload, ok bool) {
	from, to := v.Revision(m.Namespace, m.Set, m.Revision), v.Revision(m.Namespace, m.Set, revision)
	if from == nil || to == nil {
		return reload, true // only the probes can follow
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
	if m.SecretsChanged || m.hasOldSecrets() {
		reload = reload.With(to.Template.ReloadOfSecrets())
	}
	if m.Reload != nil && m.Unproven() {
		reload = reload.With(m.Reload.Reload)
	}
	return reload, true
}

// cannotFollow reports whether m needs a restart although the name of its desired revision allows it to follow. That happens
// when a script changes, or when files change and the onReload hook is gone.
func (v *View) cannotFollow(s *Set, m *Member) bool {
	if !s.Follows(m) {
		return false
	}
	_, ok := v.ReloadTo(m, s.DesiredRevision(m.Ordinal))
	return !ok
}

// isPastReloading reports whether a restart may replace the member's due or latest reload, because the member does not work.
func (t *tx) isPastReloading(s *Set, m *Member) bool {
	hasReload := s.Follows(m) || m.ReloadDue() || m.Reload != nil
	return hasReload && (!m.Ready() || m.Flapping()) && t.Supports(Corrections)
}

// newReload returns the record of a reload to a revision that begins now, or nil if there is no work.
func (t *tx) newReload(s *Set, m *Member, revision string, work spec.Reload) *Reload {
	if work.IsEmpty() {
		return nil
	}

	reload := Reload{From: m.Revision, Began: t.Index, WasReady: m.Ready(), Restarts: m.Seen.Restarts}
	if m.Reload != nil && m.Unproven() && !m.Reload.Undone {
		reload = *m.Reload
	}
	reload.Reload = work
	if t.Supports(Corrections) {
		reload.At, reload.Overlaps = t.now, m.Unproven() && (m.Reload == nil || !m.Reload.Undone)
	}
	if t.Supports(LastingTrials) {
		staysOnTrial := revision == m.Revision && revision != s.Current
		reload.KeepsCrashes = staysOnTrial && m.diedAgain(s.Spec.ProvenAfter())
	}
	if m.hasOldSecrets() {
		reload.Secrets = m.Seen.Reload.Secrets
	}
	return &reload
}

// reloadUsersOf makes the running members that reload one of a secret's keys due, all at once so that they reload in order.
func (t *tx) reloadUsersOf(ns, secret string, keys []string) {
	isChanged := func(source spec.SecretSource) bool {
		ref, ok := source.Ref(ns)
		return ok && ref.Name == secret && (ref.Key == "" || slices.Contains(keys, ref.Key))
	}

	for _, s := range slices.Collect(t.Sets(ns)) {
		affected := map[string]bool{} // by revision
		for _, r := range t.RevisionsInUse(s) {
			if slices.ContainsFunc(r.Template.ReloadedSecrets(), isChanged) {
				affected[r.Hash] = true
			}
		}
		if len(affected) == 0 {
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

func (t *tx) changeRunningMembers(s *Set, change func(*Member)) {
	for _, old := range t.SetMembers(s.Meta.Namespace, s.Meta.Name) {
		if old.Epoch != 0 && old.Desired == DesiredRun {
			m := *old
			change(&m)
			t.saveMember(&m)
		}
	}
}

// resumeReloads ends any halt, and starts the set's progress deadline again.
func (t *tx) resumeReloads(old *Set) {
	s := *old
	s.FailedReload, s.ResumedAt = nil, t.now
	t.noteSet(&s)
}

// retryWithNewSecrets ends the halt of a set once the member whose reload failed reports other values than it failed with.
// Only its node knows when a secret file has changed.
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

// retryAfterRestart ends the halt of a set once the server that refused the configuration has been replaced. It waits for the other
// members' restarts, which would otherwise get the revision that has failed.
func (t *tx) retryAfterRestart(old, m *Member) {
	if old.WasAvailable || !m.WasAvailable {
		return
	}
	s := t.Set(m.Namespace, m.Set)
	if s == nil || s.FailedReload == nil || !s.FailedReload.Refused {
		return
	}

	isPending := func(other *Member) bool {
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

func (c *UndoReload) apply(t *tx) *spec.Error {
	old, err := t.assignment(c.Namespace, c.Set, c.Ordinal, c.IfEpoch, c.IfGeneration)
	if err != nil {
		return err
	}
	s := t.Set(c.Namespace, c.Set)
	if s == nil || old.Desired != DesiredRun || old.Reload == nil || old.Reload.Undone {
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

	// A definition or a secret that has changed in the meantime may already be the correction. A reload that may not be to
	// blame gets another attempt.
	isSuperseded := old.SecretsChanged || (old.Revision != undone.From && s.Outdated(old))
	isRetried := undone.Overlaps && old.ReloadFailure() == ""
	if isSuperseded || isRetried {
		return nil
	}
	halted := *s
	halted.FailedReload = &FailedReload{Ordinal: m.Ordinal, Cause: c.Cause, At: t.now, Secrets: undone.Secrets}
	halted.FailedReload.Refused = undone.Configure && old.ReloadFailure() != "" && t.Supports(Corrections)
	halted.Meta.Generation++ // so that reloads planned earlier are refused
	t.saveSet(&halted)
	return nil
}
