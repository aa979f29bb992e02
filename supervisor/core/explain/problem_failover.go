package explain

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
	"supd/supervisor/sys/human"
	"supd/supervisor/sys/xslices"
)

// The reasons of entries about what a database reports.
const (
	reasonWritesBlocked   = "WritesBlocked"
	reasonSessionsRefused = "SessionsRefused"
	reasonSettingWeakened = "SettingWeakened"
	reasonReplicaImpaired = "ReplicaImpaired"
	reasonDataUnsaved     = "DataUnsaved"
)

// plannedPause is how long a start or a planned change of primary may interrupt writes before that counts as an outage.
const plannedPause = 10 * time.Second

const endScript = "To end the script, run SCRIPT KILL or FUNCTION KILL. Redis refuses both once a script has written, so replace such a primary with supctl failover"

// blockedAdvice says what ends each known cause of blocked writes.
var blockedAdvice = map[string]string{
	state.CauseReplicas: "commits continue when a replica is streaming. To let the primary commit alone, set failover.synchronous to Preferred. " +
		"supd then discards any data that only the replicas have",
	state.CauseDemoted: "writes continue when the set has a working primary again",
	state.RefusingBusy: "writes continue when the script ends. " + endScript,
	"read-only":        "writes continue when you make the server writable again",
	"lock":             "writes continue when the session that holds the lock releases it or ends",
	state.CauseDisk:    "writes continue when the primary's disk has free space and works",
	"memory":           "writes continue when you delete data or raise the server's memory limit",
	"persistence":      "writes continue when the server can save its data. Check the free space on its disk",
}

// The words of Findings.Refusing for a server that is full, that denies access to supd, and whose error has no word of its own.
const (
	refusesWhenFull  = "connections"
	refusesLogin     = "password"
	refusesWithError = "error"
)

// noPrimary returns the entry for a primary that is down and will not be replaced, or nil.
func (t *setTracer) noPrimary() *problem {
	i := slices.IndexFunc(t.waits, func(w spec.Wait) bool { return w.Reason == spec.ReasonNoPrimary && w.On != "" })
	if i < 0 {
		return nil
	}
	return t.entry(t.ref, spec.ReasonNoPrimary, func(p *problem) {
		p.Severity = api.SeverityError
		p.Title = t.ref.Name + " has no working primary"
		p.Message = t.waits[i].Sentence()
		p.advise(spec.ReasonNoPrimary, t.waitArgs(t.waits[i]))
	})
}

// incompatible returns the entry of a member whose version keeps it from replicating. Each has its own, because the ways out name its node.
func (t *setTracer) incompatible(w spec.Wait) *problem {
	return t.entry(memberRef(t.ref.Namespace, w.Subject), w.Reason, func(p *problem) {
		m := t.View.MemberNamed(t.ref.Namespace, w.Subject)
		p.Severity, p.Since = api.SeverityError, timePtr(m.UnreadySince)
		p.Title = m.Name() + " cannot replicate, because its version differs from the primary's"
		p.Message = w.Sentence()
		p.advise(w.Reason, t.waitArgs(w))
		if m.Report().NeedsRebuild {
			p.offer(t.command("rebuild " + m.Name()))
		}
	})
}

// addFailover lists the problems of a set with failover. It runs last, because it completes earlier entries.
func (t *setTracer) addFailover() {
	if !t.shouldServe() {
		return
	}
	a := t.assess()
	for _, ms := range t.members {
		if ms.unconfirmed == nil {
			t.addFindings(ms.member, a)
		}
	}

	t.addDrift()

	irreplaceable := t.noPrimary() != nil // adds the planner's advice
	switch {
	case a.Writes.Accepted == state.WritesNo:
		t.addOutage(a)
	case !irreplaceable:
		t.addNoFailover(a)
	}
}

// addOutage reports that the set accepts no writes.
func (t *setTracer) addOutage(a state.Assessment) {
	var p *problem
	switch a.Writes.Cause {
	case state.CauseNoPrimary, state.CausePromoting, state.CauseNotReady, state.CauseUnreachable:
		if !t.set.Formed { // the entries about its first start cover that
			return
		}
		p = t.missingPrimary(a)
	default:
		p = t.blockedWrites(a)
	}

	p.Object = t.ref
	p.subjects = nil
	p.down = nil
	p.Since = timePtr(a.Writes.Since)
	if !a.FailoverAt.IsZero() {
		p.Next = comingFailover(t.View, a)
	}
	if !a.DownSince.IsZero() && !t.pausesBriefly(a) {
		t.offerFailover(p, a)
	}
	if p.Severity == api.SeverityError || !t.pausesBriefly(a) {
		p.Severity = api.SeverityCritical
	}
}

// pausesBriefly reports whether the outage is the ordinary part of a start or of a planned change of primary.
func (t *setTracer) pausesBriefly(a state.Assessment) bool {
	r := state.ReplicationOf(t.set)
	began := r.Since
	switch a.Writes.Cause {
	case state.CauseNoPrimary, state.CausePromoting:
		began = spec.Later(began, t.moved)
	case state.CauseNotReady, state.CauseReplicas:
		if a.Primary.Stopping() {
			return t.Known.Now.Sub(a.Writes.Since) < plannedPause
		}
	default:
		return false
	}
	return r.Cause != state.PrimaryFailed && t.Known.Now.Sub(began) < plannedPause
}

// missingPrimary completes the entry of the planner's wait for a primary, or creates one.
func (t *setTracer) missingPrimary(a state.Assessment) *problem {
	p := t.entry(t.ref, spec.ReasonNoPrimary, func(p *problem) {
		p.Severity, p.Message = api.SeverityWaiting, a.Writes.Message
		p.Next = "writes continue when the set has a primary that is ready"
		p.offer(t.command("explain " + t.ref.Name))
	})
	p.Title = t.ref.Name + " accepts no writes"
	if hasCause := a.Primary != nil || state.ReplicationOf(t.set).Why != ""; hasCause && p.Severity == api.SeverityError {
		p.Message = a.Writes.Message + ". " + p.Message
	}
	return p
}

// blockedWrites returns the entry for a running primary that cannot commit. If it lacks replicas, that replaces their own entry.
func (t *setTracer) blockedWrites(a state.Assessment) *problem {
	reason := reasonWritesBlocked
	if a.Writes.Cause == state.CauseReplicas {
		reason = spec.ReasonNotStreaming
	}
	p := t.entry(t.ref, reason, func(p *problem) { p.Severity = api.SeverityWaiting })

	p.Title = t.ref.Name + " cannot commit"
	p.Message = a.Writes.Message
	p.Next = "writes continue when you have removed the cause"
	if advice, known := blockedAdvice[a.Writes.Cause]; known {
		p.Next = advice
	}
	isIncompatible := func(w spec.Wait) bool { return w.Reason == spec.ReasonVersionsDiffer }
	if w, found := xslices.Find(t.waits, isIncompatible); found && a.Writes.Cause == state.CauseReplicas {
		p.Message += ". " + w.Sentence()
	}
	if a.Writes.Cause == state.CauseDisk {
		p.Members = []api.Ref{memberRef(a.Primary.Namespace, a.Primary.Name())}
	}
	if a.Primary.Report().Checks.Full != "" {
		t.describeFullPrimary(p, a)
	}
	if a.Writes.LockedOut && a.Writes.Cause == state.CauseReplicas {
		p.Next = "commits continue when the primary admits supd and the replicas again. A restart of the primary does not wait for the replicas"
		p.offer(t.command("restart " + a.Primary.Name()))
	}
	p.offer(t.command("describe sts "+t.ref.Name), t.command("logs "+a.Primary.Name()))
	return p
}

// describeFullPrimary adds the disk, and what can be freed on it.
func (t *setTracer) describeFullPrimary(p *problem, a state.Assessment) {
	m := a.Primary
	p.Next = "writes continue when the volume has room. Delete other files on its disk, enlarge the disk, or raise the volume's size or quota. " +
		"Do not delete the database's own logs"
	if why := cmp.Or(a.WhyNoElection, a.WhyKept); why != "" {
		p.Next = "supd keeps the primary, because " + why + ". " + human.Capitalize(p.Next)
	}
	if t.scope.Limited {
		return
	}

	template, _ := m.Report().Checks.FullVolume()
	vol := t.View.Volume(m.Namespace, spec.VolumeName(template, m.Set, m.Ordinal))
	if vol == nil {
		return
	}
	p.Message += " (" + vol.Path + ")"
	t.nameLargestPart(p, vol)
	p.offer("supctl top members " + m.Node + " --sort-by disk")
	if sharesDisk := VolumeStats(vol, t.checkup[m.Node].Measured).Disk == nil; sharesDisk {
		t.offerSpace(p, m.Node)
	}
}

// addFindings lists what a member has observed in its database.
func (t *setTracer) addFindings(m *state.Member, a state.Assessment) {
	found, isPrimary := m.Report().Status.Findings, m == a.Primary
	add := func(reason, severity, predicate, message, next string) *problem {
		return t.entry(memberRef(m.Namespace, m.Name()), reason, func(p *problem) {
			p.Severity = severity
			p.Title = m.Name() + " " + predicate
			p.Message = message
			p.Next = next
			p.offer(t.command("logs " + m.Name()))
		})
	}

	if found.Refusing == refusesLogin {
		add(reasonSessionsRefused, api.SeverityError, "refuses supd's own login",
			"the server is running, and applications may still be able to log in",
			"this entry ends when "+cmp.Or(mainProgram(t.set).Facts().OwnAccount, "the account of the replication commands")+
				" has its password and its rights again")
	} else if found.Refusing == state.RefusingBusy {
		add(reasonSessionsRefused, api.SeverityError, "refuses new sessions (busy)",
			"the server is running a script, and answers no other command until the script ends",
			"supd does not restart or replace a busy server. "+endScript)
	} else if found.Refusing != "" {
		p := add(reasonSessionsRefused, api.SeverityError, "refuses new sessions ("+found.Refusing+")",
			"the server is running, and sessions that are already open may still work",
			"supd does not restart or replace a server that refuses sessions. Close unused connections, or correct the login settings")
		if login := mainProgram(t.set).Facts().FullLogin; login != "" && found.Refusing == refusesWhenFull {
			p.Remedies = append(p.Remedies, api.Remedy{
				Command: t.command("exec -it "+m.Name()) + " -- sh -c '" + login + "'",
				Effect:  "logs in as the administrator, although the server is full",
			})
		}
		if isPrimary && strings.HasPrefix(found.Refusing, refusesWithError) && t.onlyPrimaryRefuses(a) {
			p.Next = "the replicas accept sessions, so the primary's files may be damaged. If you cannot correct the error, fail over to a replica"
			t.offerFailover(p, a)
		}
	}
	if outsider := found.ToleratedReplica(); outsider != "" {
		add(reasonSettingWeakened, api.SeverityWarning, "counts "+outsider,
			"a failover is still possible, but can lose a write that only that replica has confirmed for WAIT",
			"this entry ends when you disconnect that replica, or attach it to a replica of the set")
	}
	if outsider := found.OutsideReplica(); outsider != "" {
		add(reasonSettingWeakened, api.SeverityWarning, "accepts acknowledgements from "+outsider,
			"a failover could lose the commits that only that replica has, so supd does not replace the primary",
			"this entry ends when you disconnect that replica, or make it asynchronous. With Redis, attach it to a replica instead")
	} else if found.Weakened != "" {
		add(reasonSettingWeakened, api.SeverityWarning, "has an unsafe value for "+found.Weakened,
			"the guarantees of failover depend on this setting", "supd restores the setting if it can. If this entry remains, restore the setting yourself")
	}
	if fault := m.Report().Checks.Predicate(); fault != "" && !isPrimary {
		add(reasonReplicaImpaired, api.SeverityError, "on node "+m.Node+" "+fault, "the member cannot protect the primary's commits",
			"check the disks and the kernel's log on node "+m.Node+" (df, df -i, journalctl -k). The member returns automatically after the repair")
	}
	if found.Unsaved && isPrimary {
		add(reasonDataUnsaved, api.SeverityWarning, "has not saved its data",
			"a restart would not bring back the primary's data", "this entry ends when the server has saved its data. Do not restart the member until then")
	}
	if !isPrimary && state.ReplicationOf(t.set).Broken(m) {
		t.addBrokenReplica(m)
	}
}

// onlyPrimaryRefuses reports whether a replica that accepts sessions could take over.
func (t *setTracer) onlyPrimaryRefuses(a state.Assessment) bool {
	refuses := func(ms memberState) bool {
		return ms.member != a.Primary && ms.member.Report().Status.Findings.Refusing != ""
	}
	return a.WhyNoElection == "" && !slices.ContainsFunc(t.members, refuses)
}

// offerFailover suggests the command if supd would accept it, and knows no reason why it would not help.
func (t *setTracer) offerFailover(p *problem, a state.Assessment) {
	if a.Primary != nil && a.WhyNoElection == "" && a.WhyKept == "" {
		p.offer(t.command("failover " + t.ref.Name))
	}
}

func (t *setTracer) addBrokenReplica(m *state.Member) {
	p := t.shared(m.Name(), spec.ReasonReplicationFailed, func(p *problem) {
		p.Message = m.Name() + " " + m.Report().Status.Findings.Predicate()
		p.offer(t.command("logs " + m.Name()))
	})
	p.Severity, p.verb = api.SeverityError, verb{"cannot replicate", "cannot replicate"}
	p.Next = "while the primary is healthy, supd rejoins or rebuilds broken replicas one at a time"
	if m.IsInexactCopy() {
		p.Next = "an inexact copy acknowledges commits, but cannot be promoted. supd rebuilds it once another replica works. " +
			"If there is none, pause migrations and writes to MyISAM and Aria tables, and rebuild it yourself. Commits wait during that copy"
	}
	p.offer(t.command("rebuild " + m.Name()))
}

// addNoFailover warns of a primary that could not be replaced.
func (t *setTracer) addNoFailover(a state.Assessment) {
	if t.wanted == 1 || t.progress != nil {
		return
	}
	r := t.replication()
	if r.Possible {
		return
	}

	t.entry(t.ref, spec.ReasonNoFailover, func(p *problem) {
		p.Severity, p.Title = api.SeverityWarning, t.ref.Name+" cannot fail over"
		p.Message = "if the primary " + r.Primary + " fails, the set accepts no writes until the primary is back. " + human.Capitalize(r.Message)
		p.Next = "a failover becomes possible when all replicas are running and one of them has caught up"
		if len(a.Lost) > 0 && a.Lost[0].WhyKept == "" {
			p.Next = comingExclusion(a.Lost[0]) + ". A failover then no longer waits for that replica"
		}
		if a.OnlyLibraries {
			p.Message = "if the primary " + r.Primary + " fails, some statements fail on its successor. " + human.Capitalize(r.Message)
			p.Next = "install the packages of those libraries on the replicas' nodes"
		}
		if r.NeedsPrimaryHost {
			p.Next = "a failover becomes possible when enough other voters are running. supd automatically replaces a voter that has left, if another node can vote"
		}
		p.offer(t.command("describe sts " + t.ref.Name))
	})
}

// mayBeReplacedByReplica reports whether an ordinal is the last primary of a set that still has replicas. Abandoning its
// volumes would not speed up an election, and would rule out the primary's return.
func (t *setTracer) mayBeReplacedByReplica(ordinal int) bool {
	r := state.ReplicationOf(t.set)
	if r == nil || r.Last != ordinal || len(r.Replicas) == 0 {
		return false
	}
	return !slices.ContainsFunc(t.waits, func(w spec.Wait) bool { return w.Reason == spec.ReasonNoPrimary })
}
