package explain

import (
	"fmt"
	"slices"
	"strings"

	"supd/configs/programs"
	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/human"
	"supd/supervisor/spec"
)

// replication returns the state of a set with failover, or nil for other sets.
func (d *diagnosis) replication() *spec.ReplicationStatus {
	v, s, r := d.view, d.set, state.ReplicationOf(d.set)
	if r == nil {
		return nil
	}
	out := &spec.ReplicationStatus{Term: r.Term, Protection: string(r.Protection), Requested: r.Request.Open(d.facts.Now), Replicas: []spec.ReplicaStatus{}}
	primary, own := v.PrimaryOf(s), state.DatabaseStatus{}
	if primary != nil {
		out.Primary, out.Node, out.Since, out.PrimaryReady = primary.Name(), primary.Node, timePtr(r.Since), primary.Ready()
		own = primary.Report().Status
	}
	var streaming []string
	for _, x := range r.Replicas {
		one := spec.ReplicaStatus{Name: spec.MemberName(s.Meta.Name, x.Ordinal)}
		if m := v.Member(s.Meta.Namespace, s.Meta.Name, x.Ordinal); m != nil {
			confirmed, status := d.stateOf(m).unconfirmed == nil, m.Report().Status
			one.Node, one.Streaming = m.Node, confirmed && r.Streams(m)
			if confirmed && own.HasPosition && status.HasPosition && own.History == status.History {
				one.Lag = new(max(own.Position-status.Position, 0))
			}
		}
		if out.Replicas = append(out.Replicas, one); one.Streaming {
			streaming = append(streaming, one.Name)
		}
	}
	switch why := v.WhyNoFailover(s, func(m *state.Member) bool { return d.stateOf(m).unconfirmed != nil }); {
	case d.facts.View() != nil:
		out.Message = "this node has no contact with a leader"
	case primary == nil:
		out.Message = "the set has no primary"
	case own.Findings.Weakened != "":
		out.Message = "the primary has reported an unsafe value for " + own.Findings.Weakened
	case why != "":
		out.Message = why
	case v.Cluster.Frozen != nil:
		out.Message = "the cluster is frozen"
	case len(streaming) == 0 && primary.Ready() && d.stateOf(primary).unconfirmed == nil:
		out.Message = "no replica is streaming, although the primary is running"
	case len(streaming) == 0:
		out.Possible, out.Message = true, "a replica had caught up before the primary became unavailable"
	case len(streaming) == 1 && !s.Spec.Failover.AllowsAsync(s.Replicas()):
		out.Possible, out.Message = true, "only "+streaming[0]+" is streaming, so after a failover, commits would wait for another member"
	default:
		out.Possible, out.Message = true, listWithVerb(streaming, "is streaming", "are streaming")
	}
	return out
}

// shouldServe reports whether the set is supposed to have a primary.
func (d *diagnosis) shouldServe() bool {
	return d.set.Spec.Failover != nil && d.wanted > 0 && d.set.Stopped == nil && !d.view.Cluster.Stopping
}

// failoverConditions returns the conditions HasPrimary and FailoverPossible, where they apply.
func (d *diagnosis) failoverConditions() []spec.Condition {
	if !d.shouldServe() {
		return nil
	}
	r, since := d.replication(), spec.Later(state.ReplicationOf(d.set).Since, d.set.ScaledAt)
	has := condition(spec.ConditionHasPrimary, r.PrimaryReady && !d.primaryIsCutOff(r), since)
	switch {
	case has.Status == "True":
		has.Reason, has.Message = "Promoted", r.Primary+" on node "+r.Node+" is the primary"
	case r.Primary != "":
		has.Reason, has.Message = spec.ReasonNoPrimary, "the primary "+r.Primary+" is not ready or is unreachable"
	default:
		has.Reason, has.Message = spec.ReasonNoPrimary, "the set has no primary"
	}
	if d.wanted == 1 {
		return []spec.Condition{has}
	}
	possible := condition(spec.ConditionFailoverPossible, r.Possible, spec.Later(since, d.unhealthySince))
	possible.Reason, possible.Message = spec.ReasonNoFailover, r.Message
	if r.Possible {
		possible.Reason = string(state.Protected)
	}
	return []spec.Condition{has, possible}
}

// primaryIsCutOff reports whether neither its node nor a replica confirms that the primary is running.
func (d *diagnosis) primaryIsCutOff(r *spec.ReplicationStatus) bool {
	for _, replica := range r.Replicas {
		if replica.Streaming {
			return false
		}
	}
	return d.stateOf(d.view.PrimaryOf(d.set)).unconfirmed != nil
}

// explainReplication adds the primary, and whether it could be replaced.
func (d *diagnosis) explainReplication(x *api.Explanation) {
	if !d.shouldServe() {
		return
	}
	r := d.replication()
	switch {
	case r.Primary == "": // a wait explains it
	case r.Possible:
		x.Details = append(x.Details, r.Primary+" is the primary, and a failover is possible: "+r.Message)
	default:
		x.Details = append(x.Details, r.Primary+" is the primary, and a failover is not possible: "+r.Message)
	}
	var lags []string
	for _, replica := range r.Replicas {
		if replica.Lag != nil {
			lags = append(lags, fmt.Sprintf("%s has a lag of %d", replica.Name, *replica.Lag))
		}
	}
	if len(lags) > 0 {
		x.Details = append(x.Details, strings.Join(lags, ", "))
	}
}

// noPrimary returns the entry for a primary that is down and will not be replaced, or nil.
func (t *setTracer) noPrimary() *problem {
	i := slices.IndexFunc(t.waits, func(w spec.Wait) bool { return w.Reason == spec.ReasonNoPrimary && w.On != "" })
	if i < 0 {
		return nil
	}
	return t.entry(t.ref, spec.ReasonNoPrimary, func(p *problem) {
		p.Severity, p.Title, p.Message = api.SeverityError, t.ref.Name+" has no working primary", t.waits[i].Sentence()
		p.advise(spec.ReasonNoPrimary, t.waitArgs(t.waits[i]))
	})
}

// addNoFailover warns of a primary that could not be replaced, and reports one whose commits cannot complete.
func (t *setTracer) addNoFailover() {
	if !t.shouldServe() || t.wanted == 1 || t.noPrimary() != nil {
		return
	}
	r, record := t.replication(), state.ReplicationOf(t.set)
	if r.Primary == "" {
		return
	}
	alone := record.Primary.AloneSince
	switch blocked := record.Protection != state.Async && !alone.IsZero() && t.Known.Now.Sub(alone) > t.set.Spec.Failover.Wait(); {
	case blocked:
		p := t.entry(t.ref, spec.ReasonNotStreaming, func(*problem) {}) // replaces the text of the replicas' own entry
		p.Object, p.subjects = t.ref, nil
		p.Severity, p.Title, p.Since = api.SeverityCritical, t.ref.Name+" cannot commit", timePtr(alone)
		p.Message = "commits on the primary " + r.Primary + " are waiting for a replica, but no replica is streaming from it"
		p.Next = "commits continue when a replica is streaming. To let the primary commit alone, set failover.synchronous to Preferred"
		p.offer(t.command("describe sts " + t.ref.Name))
	case !r.Possible && t.progress == nil:
		t.entry(t.ref, spec.ReasonNoFailover, func(p *problem) {
			p.Severity, p.Title = api.SeverityWarning, t.ref.Name+" cannot fail over"
			p.Message = "if the primary " + r.Primary + " fails, the set accepts no writes until the primary is back. " + human.Capitalize(r.Message)
			p.Next = "a failover becomes possible when all replicas are running and one of them has caught up"
			p.offer(t.command("describe sts " + t.ref.Name))
		})
	}
}

// roleOf returns the role that a member has reported, unless the log has since taken the role of primary from it.
func roleOf(v *state.View, m *state.Member) string {
	if s := v.Set(m.Namespace, m.Set); m.Promoted && state.ReplicationOf(s) != nil && !s.IsPrimary(m) {
		return ""
	}
	return m.Seen.Role
}

// FailoverWarnings warns if the failure of one host could take both the primary and the quorum that must replace it.
func FailoverWarnings(v *state.View, ns, name string) []string {
	s := v.Set(ns, name)
	holders, _ := secretHolders(v)
	if state.ReplicationOf(s) == nil || s.Replicas() < 2 || len(holders) >= fewestSafeVoters {
		return nil
	}
	return []string{"spec.failover: a failover needs a quorum, and the cluster has fewer than three voters. If " + strings.Join(holders, " or ") +
		" fails, no replica can be promoted. To add a node, run: supctl cluster join-token"}
}

// AddedFailoverWarnings warns of data that an existing database can lose once it has failover.
func AddedFailoverWarnings(before, after *state.View, ns, name string) []string {
	old, s := before.Set(ns, name), after.Set(ns, name)
	if old == nil || old.Spec.Failover != nil || state.ReplicationOf(s) == nil {
		return nil
	}
	if program := programs.For(s.Spec.Processes[0].Image); program == nil || program.Name() != "postgres" {
		return nil
	}
	return []string{"spec.failover: PostgreSQL does not replicate unlogged tables, so each change of primary empties them. " +
		"If one of them has a GiST index, so does each restart. To keep a table's rows, first run: ALTER TABLE NAME SET LOGGED"}
}
