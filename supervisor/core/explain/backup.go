package explain

import (
	"fmt"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
	"supd/supervisor/sys/human"
	"supd/supervisor/sys/xslices"
)

// backupState is the status of a backup, and since when it has had its Reason.
type backupState struct {
	spec.BackupStatus

	since time.Time
	// oneMember means that no other member can run the backup.
	oneMember bool
}

// backupReasons are the reasons of a backup, the worst first.
var backupReasons = []string{spec.ReasonBackupFailed, spec.ReasonBackupOverdue, spec.ReasonBackupPending, spec.ReasonBackupSucceeded}

// backups returns the state of the set's backups. A set that is being deleted has none.
func (d *diagnosis) backups() []backupState {
	if d.set.Deleting {
		return nil
	}
	return xslices.Map(d.view.Backups(d.set), d.backupState)
}

func (d *diagnosis) backupState(b state.Backup) backupState {
	out := backupState{BackupStatus: spec.BackupStatus{
		Name:        b.Name,
		Failures:    b.Failures,
		Running:     d.backupRun(b.Running),
		LastSuccess: d.backupRun(b.LastSuccess),
		LastFailure: d.backupRun(b.LastFailure),
	}}
	out.oneMember = b.IsPinned || d.set.Replicas() == 1 || (d.set.Spec.Failover != nil && b.Definition.Role == spec.RolePrimary)
	if b.Running == nil {
		out.Next = timePtr(b.Due())
		if !d.facts.Now.Before(b.Due()) {
			out.Blocked = d.view.BackupBlocked(d.set, b.Definition)
		}
		if waitsForPinned := out.Blocked == "" && d.view.AwaitsPinnedMember(d.set, b); b.AwaitsRequest || waitsForPinned {
			out.Blocked = b.WhyHeld(d.set)
		}
	}

	history := "has not succeeded yet"
	if s := out.LastSuccess; s != nil {
		history = "last succeeded at " + FormatTime(s.EndedAt) + " on " + s.Member
	}

	switch f := out.LastFailure; {
	case b.Failures > 0:
		out.Reason, out.since = spec.ReasonBackupFailed, f.EndedAt
		out.Message = fmt.Sprintf("backup %s %s. Attempt %d failed on %s: %s",
			b.Name, history, b.Failures, f.Member, spec.HintsIn(d.set.Meta.Namespace, f.Message))
	case b.Awaits == "" && d.facts.Now.After(b.OverdueAt()):
		out.Reason, out.since = spec.ReasonBackupOverdue, b.Scheduled()
		out.Message = fmt.Sprintf("backup %s was due at %s and %s", b.Name, FormatTime(b.Scheduled()), history)
	case b.LastSuccess == nil && b.AwaitsRequest:
		out.Reason, out.since = spec.ReasonBackupPending, b.DefinedAt
		out.Message = "backup " + b.Name + " has not run yet, because " + b.WhyHeld(d.set)
	case b.LastSuccess == nil && b.Awaits != "":
		out.Reason, out.since = spec.ReasonBackupPending, b.DefinedAt
		out.Message = "backup " + b.Name + " has not run yet, because " + b.Awaits
	case b.LastSuccess == nil:
		out.Reason = spec.ReasonBackupPending
		out.since = b.DefinedAt
		out.Message = "backup " + b.Name + " has not completed its first run yet"
	default:
		out.Reason = spec.ReasonBackupSucceeded
		out.since = b.LastSuccess.EndedAt
		out.Message = "backup " + b.Name + " " + history
	}
	return out
}

func (d *diagnosis) backupRun(r *state.BackupRun) *spec.BackupRun {
	if r == nil {
		return nil
	}
	return &spec.BackupRun{ID: r.ID, Member: spec.MemberName(d.set.Meta.Name, r.Ordinal), StartedAt: r.StartedAt, EndedAt: r.EndedAt, Message: r.Failure}
}

// worstBackups returns the backups that share the worst reason.
func (d *diagnosis) worstBackups() []backupState {
	all := d.backups()
	for _, reason := range backupReasons {
		if worst := backupsWith(all, reason); len(worst) > 0 {
			return worst
		}
	}
	return nil
}

func backupsWith(all []backupState, reason string) []backupState {
	return xslices.Filter(all, func(b backupState) bool { return b.Reason == reason })
}

func backupMessages(all []backupState) string {
	text := all[0].Message
	for _, b := range all[1:] {
		text += ". " + human.Capitalize(b.Message)
	}
	return text
}

// backupConditions returns the condition BackedUp, or nothing if the set has no backups.
func (d *diagnosis) backupConditions() []spec.Condition {
	worst := d.worstBackups()
	if len(worst) == 0 {
		return nil
	}
	out := condition(spec.ConditionBackedUp, worst[0].Reason == spec.ReasonBackupSucceeded, worst[0].since)
	out.Reason, out.Message = worst[0].Reason, backupMessages(worst)
	return []spec.Condition{out}
}

func (b backupState) needsAttention() bool {
	return b.Reason == spec.ReasonBackupFailed || b.Reason == spec.ReasonBackupOverdue
}

// outlook says what happens next to a failed or overdue backup.
func (b backupState) outlook() string {
	switch {
	case b.Running != nil:
		return "backup " + b.Name + " has been running on " + b.Running.Member + " since " + FormatTime(b.Running.StartedAt)
	case b.Blocked != "":
		return "backup " + b.Name + " cannot start because " + b.Blocked
	case b.Failures > 0 && b.oneMember:
		return "supd retries backup " + b.Name + " at " + FormatTime(*b.Next)
	case b.Failures > 0:
		return "supd retries backup " + b.Name + " at " + FormatTime(*b.Next) + ", on another member if possible"
	}
	return "backup " + b.Name + " starts as soon as the node of a healthy member responds"
}

// commands returns the commands that help with a failed or overdue backup of s, the most useful first.
func (b backupState) commands(s *state.Set) []string {
	var words []string
	if b.Failures > 0 {
		words = append(words, "logs "+b.LastFailure.Member+" -c "+spec.BackupLog(b.Name))
	}
	if b.Blocked == "" && b.Running == nil {
		words = append(words, "backup "+s.Meta.Name+" "+b.Name+" --wait")
	} else {
		words = append(words, "describe sts "+s.Meta.Name)
	}
	return xslices.Map(words, func(w string) string { return spec.WithNamespace("supctl "+w, s.Meta.Namespace) })
}

// explainBackups adds failed and overdue backups to x. They determine its advice if the set has no other trouble.
func (d *diagnosis) explainBackups(x *api.Explanation, otherwiseHealthy bool) {
	troubled := xslices.Filter(d.backups(), backupState.needsAttention)
	x.Details = append(x.Details, xslices.Map(troubled, func(b backupState) string { return b.Message })...)
	if len(troubled) == 0 || !otherwiseHealthy {
		return
	}
	b := troubled[0]
	x.Rule, x.Next = "a backup that is due runs on one healthy member, and is retried with backoff until it succeeds", b.outlook()
	x.Command, x.Since = b.commands(d.set)[0], timePtr(b.since)
}

// addBackups lists the set's failed and overdue backups.
func (t *setTracer) addBackups() {
	all := t.backups()
	t.addBackupEntry(backupsWith(all, spec.ReasonBackupFailed), verb{"has failed", "have failed"})
	t.addBackupEntry(backupsWith(all, spec.ReasonBackupOverdue), verb{"is overdue", "are overdue"})
}

// addBackupEntry adds one entry for backups that have the same reason.
func (t *setTracer) addBackupEntry(all []backupState, v verb) {
	if len(all) == 0 {
		return
	}

	t.entry(t.ref, all[0].Reason, func(p *problem) {
		p.Title = "backup " + all[0].Name + " of " + t.ref.Name + " " + v.one
		if len(all) > 1 {
			p.Title = "backups " + human.List(xslices.Map(all, func(b backupState) string { return b.Name })) + " of " + t.ref.Name + " " + v.many
		}
		p.Severity = api.SeverityError
		p.Message = backupMessages(all)
		p.Next = all[0].outlook()
		p.Since = timePtr(all[0].since)
		t.describeArchiveTrouble(p, all)
		if t.set.Stopped != nil && all[0].Reason == spec.ReasonBackupOverdue {
			p.Severity = api.SeverityHeld
		}

		for _, b := range all {
			p.offer(b.commands(t.set)...)
			t.describeTestShortage(p, b)
		}
	})
}
