package explain

import (
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// The reasons for healthy members whose database server lacks some of the set's configuration.
const (
	reasonNotConfigured  = "NotConfigured"
	reasonPendingRestart = "PendingRestart"
)

// configureAttempts is the number of failures of the configure step from which status reports them. The first attempts may
// come before a server without a readiness probe accepts connections.
const configureAttempts = 3

// pendingRestartOf returns the settings that wait for the next start of a running member.
func pendingRestartOf(m *state.Member) []string {
	if m.Desired != state.DesiredRun || m.Seen.Epoch != m.Epoch {
		return nil
	}
	return xslices.Map(m.Seen.Reload.PendingRestart, func(name string) string { return strings.TrimSuffix(name, state.LoweredMark) })
}

// configureFailure returns why the member's database keeps failing to load its configuration, or "".
func configureFailure(m *state.Member) string {
	step := spec.ConfigureStatus(m.Seen.Hooks)
	if step.State != spec.HookFailed || step.Attempts < configureAttempts {
		return ""
	}
	return step.Message
}

func (d *diagnosis) describeUnconfigured() string {
	message := "the database's configuration is not loaded yet: " + strings.Join(d.unconfigured, ", ")
	for _, name := range d.unconfigured {
		if cause := configureFailure(d.view.MemberNamed(d.set.Meta.Namespace, name)); cause != "" {
			return message + " (" + cause + ")"
		}
	}
	return message
}

// addConfiguration lists the members that cannot load the set's configuration, or need a restart for some of its settings.
func (t *setTracer) addConfiguration() {
	for _, m := range t.View.SetMembers(t.ref.Namespace, t.ref.Name) {
		if cause := configureFailure(m); cause != "" && t.View.AwaitsConfiguration(t.set, m) {
			t.addProgramMember(m, reasonNotConfigured, func(p *problem) {
				p.Severity = api.SeverityError
				p.verb = verb{"cannot load the database's configuration", "cannot load the database's configuration"}
				p.Message = cause
				p.Next = "the server keeps running with the last values that were valid, and supd retries with backoff. Correct the definition"
				p.offer(t.command("logs " + m.Name() + " -c hook-" + spec.ConfigureStep))
			})
		}

		if settings := pendingRestartOf(m); len(settings) > 0 && !t.set.NeedsRestart(m) {
			t.addOutdatedMember(m, reasonPendingRestart, func(p *problem) {
				p.Severity = api.SeverityWarning
				p.verb = verb{"has settings that wait for a restart", "have settings that wait for a restart"}
				p.Message = "the server applies these settings only when it starts: " + strings.Join(settings, ", ")
				p.Next = "the members keep their previous values until you restart the set"
				if m.LowersLimits() {
					p.Next += ". To lower a limit, the primary restarts without a switchover, and writes pause until it has started again"
				}
			})
		}
	}
}
