package agent

import (
	"cmp"
	"context"
	"errors"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/hooks"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/agent/storage"
	"supd/supervisor/spec"
	"supd/supervisor/sys/retry"
)

const (
	// certificatePeriod is how often the certificate of a running member is compared with the View and the clock.
	certificatePeriod = 5 * time.Second
	// maxRenewalFailures is the number of consecutive failed renewals from which the member's status reports them.
	maxRenewalFailures = 3
)

// certificateCheck is the result of checking a member's certificate, and of renewing it if that was due.
type certificateCheck struct {
	epoch   uint64
	current storage.CertificateID
	loaded  map[string]storage.CertificateID // by process
	err     error
}

// certificateWatch is the loop's state for those checks. A check and an onCertificate hook never overlap, so the hook
// loads the certificate that it is credited with.
type certificateWatch struct {
	last     certificateCheck
	failures int
	busy     bool
	next     time.Time
}

// watchCertificate begins a check in each new epoch, and every certificatePeriod.
func (a *Agent) watchCertificate(ctx context.Context, r *runtime, now time.Time) {
	w, m, t := &r.certificate, r.part.Member, r.part.Template
	if m == nil || t == nil || t.TLS == spec.TLSOff || m.Desired != state.DesiredRun {
		return
	}
	isRunning := r.prepared != nil && r.prepared.epoch == m.Epoch && len(r.procs) > 0
	isLoading := r.calling != nil && spec.MomentOf(r.calling.Hook) == spec.OnNewCertificate
	isDue := w.last.epoch != m.Epoch || !now.Before(w.next)
	if w.busy || !isRunning || isLoading || !isDue {
		return
	}

	w.busy = true
	j := a.job(r, reconcile.Step{}, nil)
	a.steps.Go(func() {
		check := certificateCheck{epoch: m.Epoch}
		check.current, check.loaded, check.err = j.disk.RenewCertificate(ctx)
		a.inbox.finished(j.key, check)
	})
}

// record stores the result of a check, and schedules the next one.
func (check certificateCheck) record(a *Agent, r *runtime, now time.Time) {
	w := &r.certificate
	if check.err == nil || check.epoch != w.last.epoch {
		w.failures = 0
	}
	w.last, w.busy, w.next = check, false, now.Add(certificatePeriod)
	if check.err == nil || errors.Is(check.err, context.Canceled) {
		return
	}

	w.failures++
	w.next = now.Add(retry.Backoff(w.failures, certificatePeriod, time.Minute))
	if w.failures == maxRenewalFailures {
		a.log.Warn("failed to renew the member's certificate, will retry", "namespace", r.key.Namespace, "member", r.key.Name(), "err", check.err)
	}
}

// awaitsHook reports whether a process still needs its onCertificate hook for the current certificate.
func (check certificateCheck) awaitsHook(proc spec.Process) bool {
	isKnown := check.current.Serial != "" && check.loaded != nil
	return spec.OnNewCertificate.In(proc) && isKnown && check.loaded[proc.Name].Serial != check.current.Serial
}

// certificateCall returns the onCertificate hook that is due, if any. A process that has not started may not be able to
// handle the hook yet.
func (r *runtime) certificateCall(now time.Time) (hooks.Call, bool) {
	check := r.certificate.last
	if r.certificate.busy || check.epoch != r.part.Member.Epoch {
		return hooks.Call{}, false
	}

	for _, proc := range r.part.Template.Processes {
		p := r.procs[proc.Name]
		hasStarted := p != nil && p.pid != 0 && p.state.Started
		if hasStarted && check.awaitsHook(proc) && !now.Before(p.certificate.at) && r.acceptsHook(proc.Name, spec.OnNewCertificate.Hook(), now) {
			return hooks.Call{Hook: spec.OnNewCertificate.Hook(), Process: proc.Name, Exec: p.exec, Certificate: check.current}, true
		}
	}
	return hooks.Call{}, false
}

// certificateHookDone records the result of onCertificate. A failure is retried with backoff.
func (r *runtime) certificateHookDone(p *procRuntime, c hooks.Call, status spec.HookStatus, now time.Time) {
	if status.State != spec.HookSucceeded {
		p.certificate.failed(now)
		return
	}
	p.certificate = hookRetry{}
	r.certificate.last.loaded[c.Process] = c.Certificate
}

// certificateStatus returns the status of the oldest certificate that one of the member's processes may be using.
func (r *runtime) certificateStatus(obs state.Observation) (status spec.CertificateStatus) {
	w := &r.certificate
	switch seen := r.part.Member.Seen; {
	case obs.Phase == spec.MemberStopped || r.part.Template == nil:
		return status
	case w.last.epoch != obs.Epoch && seen.Epoch == obs.Epoch: // as an earlier agent has reported
		return seen.Certificate
	case w.last.epoch != obs.Epoch:
		return status
	}

	status.ExpiresAt = w.last.current.ExpiresAt
	if w.failures >= maxRenewalFailures && w.last.err != nil {
		status.Error = failure.OneLine(w.last.err.Error())
	}
	for _, proc := range r.part.Template.Processes {
		if !w.last.awaitsHook(proc) {
			continue
		}
		if at := w.last.loaded[proc.Name].ExpiresAt; !at.IsZero() && at.Before(status.ExpiresAt) {
			status.ExpiresAt = at
		}
		if p := r.procs[proc.Name]; p != nil && p.certificate.failures > 0 {
			status.Error = cmp.Or(status.Error, "process "+proc.Name+" has not loaded the new certificate, because its onCertificate hook failed")
		}
	}
	return status
}
