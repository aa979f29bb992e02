package agent

import (
	"context"
	"errors"
	"maps"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/agent/render"
	"supd/supervisor/agent/storage"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// secretsPeriod is how often the secrets of a running member are compared with the cluster's and the node's.
const secretsPeriod = 5 * time.Second

// secretsCheck is the result of comparing a member's secrets with the cluster's and the node's.
type secretsCheck struct {
	epoch uint64
	execs map[string]reconcile.ExecID // that were checked, by process
	stale []spec.StaleSecret
	// overrides are the paths on the node that take precedence over the cluster's values.
	overrides []string
	// comparisons say whether those files differ from the fetched values. They are empty if compareErr is set.
	comparisons []spec.SecretComparison
	fetched     storage.FetchedSecrets
	compareErr  error

	// reload is the latest reload that had been delivered when the check began.
	reload uint64
	// newSecrets are the values that another reload would deliver. settledSecrets is their stamp, once no file is changing.
	newSecrets      storage.NewSecrets
	settledSecrets  string
	hasNewPasswords bool
	// needsRepeat means that the first check after a reload has found a changed file, which only a second one can settle. Later
	// checks never set it, so that a file that keeps changing cannot prolong a trial forever.
	needsRepeat bool

	err error
}

// secretsWatch is the loop's state for those comparisons.
type secretsWatch struct {
	last    secretsCheck // the latest successful check
	busy    bool
	failing bool
	next    time.Time
}

// checkSecrets begins a comparison for each new exec of a process, for each delivered reload, and every secretsPeriod. It reads files,
// so it runs outside the loop.
func (a *Agent) checkSecrets(ctx context.Context, r *runtime, now time.Time) {
	w, t := &r.secrets, r.part.Template
	isRunning := r.part.Member != nil && t != nil && len(r.procs) > 0
	if w.busy || !isRunning || !r.rendered() || !render.HasSecrets(t) {
		return
	}

	execs := map[string]reconcile.ExecID{}
	for name, p := range r.procs {
		if p.pid != 0 {
			execs[name] = p.exec
		}
	}
	c := secretsCheck{epoch: r.part.Member.Epoch, execs: execs}
	if r.prepared != nil {
		c.reload = r.prepared.reload
	}
	isCurrent := c.reload == w.last.reload && maps.EqualFunc(execs, w.last.execs, reconcile.ExecID.Equal)
	if now.Before(w.next) && (w.failing || isCurrent) {
		return
	}

	w.busy, w.next = true, now.Add(secretsPeriod)
	j := a.job(r, reconcile.Step{}, nil)
	fetched := w.last.fetched

	a.steps.Go(func() {
		c.overrides = j.disk.SecretOverrides()
		if len(c.overrides) > 0 {
			c.comparisons, c.fetched, c.compareErr = j.disk.CompareSecrets(ctx, fetched)
		}
		var given render.SecretSources
		if given, c.err = j.disk.SecretSources(); c.err == nil {
			c.stale, c.err = j.disk.StaleCopies()
		}
		if c.err == nil {
			c.stale, c.err = j.renderer.StaleSecrets(ctx, j.keeper, given, execs, append(c.stale, j.disk.StaleEnvFiles()...))
		}
		if c.err == nil {
			c.newSecrets, c.err = j.disk.NewSecrets()
		}
		if c.err == nil {
			c.hasNewPasswords, c.err = j.disk.HasNewPasswords()
		}
		a.inbox.finished(j.key, c)
	})
}

// hasCheckedSecrets reports whether the latest check has seen the files of the member's latest start or reload.
func (r *runtime) hasCheckedSecrets() bool {
	return r.secrets.last.epoch == r.part.Member.Epoch && r.secrets.last.reload == r.part.ReloadRun()
}

// undoAwaitsSecretsCheck reports whether an undo has restored the member's files, and their check has no result yet. An undo also takes
// back new secrets, and only that result makes the member due for them again. The member therefore stays on trial until then. Otherwise
// the next member would take its turn, and a bad value would reach both. A failing check holds nothing back.
func (r *runtime) undoAwaitsSecretsCheck() bool {
	m, t := r.part.Member, r.part.Template
	isUndoing := m != nil && t != nil && m.IsReloading() && m.Reload.Undone
	if !isUndoing || !r.hasReloadedFiles() || len(t.ReloadedSecrets()) == 0 {
		return false
	}
	hasResult := r.hasCheckedSecrets() && !r.secrets.last.needsRepeat
	return !hasResult && !r.secrets.failing
}

// record stores the result of checkSecrets. After a failure, the previous result is kept.
func (c secretsCheck) record(a *Agent, r *runtime, _ time.Time) {
	w := &r.secrets
	switch {
	case c.err == nil:
		if c.compareErr != nil && w.last.compareErr == nil {
			a.log.Warn("failed to compare the node's secret files with the cluster's values",
				"namespace", r.key.Namespace, "member", r.key.Name(), "err", c.compareErr)
		}
		if !c.newSecrets.OnNode || c.newSecrets == w.last.newSecrets {
			c.settledSecrets = c.newSecrets.Stamp
		}
		c.needsRepeat = c.reload != w.last.reload && c.settledSecrets != c.newSecrets.Stamp
		if c.hasNewPasswords && r.prepared != nil {
			r.prepared.hasOldPasswords = true
		}
		w.last = c
	case errors.Is(c.err, keeper.ErrNotFound): // a process has just exited
	case !w.failing && !errors.Is(c.err, keeper.ErrDown) && !errors.Is(c.err, context.Canceled):
		a.log.Warn("failed to check whether the member's secrets have changed", "namespace", r.key.Namespace, "member", r.key.Name(), "err", c.err)
	}
	w.busy, w.failing = false, c.err != nil
}

// observeSecrets adds the result of the latest check to obs. It omits what the log would drop, because the View would
// then never show the report.
func (r *runtime) observeSecrets(v *state.View, obs *state.Observation) {
	var c secretsCheck
	switch seen := r.part.Member.Seen; {
	case obs.Phase == spec.MemberStopped:
	case r.secrets.last.epoch == obs.Epoch:
		c = r.secrets.last
	case seen.Epoch == obs.Epoch: // as an earlier agent has reported
		c.stale, c.overrides = seen.StaleSecrets, seen.SecretOverrides
		c.comparisons = seen.SecretComparisons
	}

	obs.StaleSecrets, obs.SecretOverrides = nil, nil
	if len(c.stale) > 0 && v.Supports(state.StaleSecretReports) {
		obs.StaleSecrets = c.stale
	}
	if len(c.overrides) > 0 && v.Supports(state.SecretOverrideReports) {
		obs.SecretOverrides = c.overrides
	}
	obs.SecretComparisons = nil
	if len(c.comparisons) > 0 && v.Supports(state.SecretComparisonReports) {
		obs.SecretComparisons = c.comparisons
	}
}
