package plan

import (
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// budgetOverride returns the command that takes the member down beyond the budget, or "".
func (d *disruption) budgetOverride() string {
	p, w, m := d.planner, d.setPlan, d.member
	switch {
	case w.placing || d.kind == switchover:
		return ""
	case d.kind == restart || d.kind == updateInPlace:
		return spec.WithNamespace("supctl delete member "+strings.Join(xslices.Map(p.forcedMembers(w), (*state.Member).Name), " "), m.Namespace)
	case m.Ready():
		return ""
	}

	command := "supctl stop " + m.Name()
	if unhealthy := p.view.UnhealthyAmong(w.members, w.set, []string{m.Name()}, p.view.Healthy); len(unhealthy) > 0 {
		command += " --accept-unhealthy " + strings.Join(xslices.Map(unhealthy, func(u state.Unhealthy) string { return u.Name }), ",")
	}
	return spec.WithNamespace(command, m.Namespace)
}

// offerOverride adds a command to the latest wait. The message names the command only if waiting may not be enough.
func (d *disruption) offerOverride(command string) {
	p := d.planner
	wait := &p.out.Waits[len(p.out.Waits)-1]
	if wait.Reason == spec.ReasonLeaveHookMissing {
		p.offerCommand(command)
		return
	}
	wait.Override = command

	blocker := p.view.MemberNamed(d.member.Namespace, wait.On)
	blockerIsAway := blocker != nil && (!p.nodeReady(blocker) || p.draining(blocker) || blocker.Stopped != nil)
	if !p.view.Serves(d.member) || (blockerIsAway && d.isUndo()) {
		wait.Message += ". To continue regardless of the other members, run: " + command
	}
}

// offerCommand adds a command to the latest wait, which does not end without it.
func (p *planner) offerCommand(command string) {
	wait := &p.out.Waits[len(p.out.Waits)-1]
	wait.Override = command
	wait.Message += ". To continue, run: " + command
}
