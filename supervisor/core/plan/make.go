package plan

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// Make decides what should change next. The leader needs a plan after every change of the View and at Plan.Next, and
// so keeps a Memory.
func Make(v *state.View, now time.Time, f Facts) Plan { return new(Memory).Make(v, now, f) }

// MakeSet plans a single set. The result has no waits of other sets, and no commands for backups.
func MakeSet(v *state.View, s *state.Set, now time.Time, f Facts) Plan {
	p := &planner{view: v, now: now, observed: f}
	p.set(s)
	return p.out
}

type planner struct {
	view     *state.View
	now      time.Time
	observed Facts
	out      Plan
	facts    map[string]nodeFacts       // see factsOf
	loads    map[string]int             // members that the View has on a node
	ips      map[string]bool            // addresses that have a holder, or get one by this plan
	drawn    map[*state.Member]string   // see drawAddress
	fresh    map[string]netip.Addr      // by network mode: no address below it is unused
	ports    map[string]bool            // "address:port" given by this plan
	freed    map[string]*state.Identity // the last holder of each free address or "address:port"
	count    map[string]int             // members put on a node by this plan
	aside    bool                       // released volumes get other names by this plan

	leavingNode map[string]*state.Member // see movingOff

	artifacts map[artifactQuery]*missingArtifact // see missing

	reusable  map[string][]*state.Identity // by network mode; see longestFree
	choices   map[string]*portChoice       // by address
	hostPorts *hostPorts                   // nil until a member needs a port
	full      map[string]string            // by "mode/namespace"; see rangeIsFull
}

func (p *planner) propose(c state.Command) { p.out.Commands = append(p.out.Commands, c) }

// wait adds a wait whose message continues from its subject, such as "is stopping on node h1".
func (p *planner) wait(s *state.Set, subject, reason, format string, args ...any) {
	p.out.Waits = append(p.out.Waits, Wait{
		Namespace: s.Meta.Namespace, Set: s.Meta.Name,
		Wait: spec.Wait{Subject: subject, Reason: reason, Message: fmt.Sprintf(format, args...)},
	})
}

// waitBecause is wait for a message that has its own subject, such as "its node is not responding". The message must
// begin with "a", "all", "its", "no", "port" or "the", which is how the supctl of earlier releases recognizes it.
func (p *planner) waitBecause(s *state.Set, subject, reason, format string, args ...any) {
	p.wait(s, subject, reason, format, args...)
	p.out.Waits[len(p.out.Waits)-1].Standalone = true
}

// waitOn is wait for a subject that waits for another member.
func (p *planner) waitOn(s *state.Set, subject, on, reason, format string, args ...any) {
	p.wait(s, subject, reason, format, args...)
	p.out.Waits[len(p.out.Waits)-1].On = on
}

// planAgainAt requests another plan at t or earlier.
func (p *planner) planAgainAt(t time.Time) { p.out.Next = spec.Earlier(p.out.Next, t) }

func (p *planner) silent(m *state.Member) bool { return p.factsOf(m.Node).silent }

func (p *planner) unsettled(m *state.Member) bool { return p.factsOf(m.Node).unsettled }

// unconfirmed returns a clause that says why the log may be out of date about m, for example because its node has just missed a
// heartbeat. Such a member looks healthy but may be dead, so voluntary stops count it as down. Otherwise they could take down a second
// member.
//
// The result is "" if m's node has just confirmed its status. It is also "" if m has never started or its node is not Ready, because
// the log then already shows m as unavailable.
func (p *planner) unconfirmed(m *state.Member) string {
	if m.Epoch == 0 || !p.nodeReady(m) {
		return ""
	}
	return p.factsOf(m.Node).unconfirmed
}

// set plans one set: its shutdown, its deletion, its stop, or the steps towards its definition. In a frozen cluster it
// only adds waits.
func (p *planner) set(s *state.Set) {
	commands, waits := len(p.out.Commands), len(p.out.Waits)
	p.steps(newSetPlan(s, p.view.SetMembers(s.Meta.Namespace, s.Meta.Name), nil))
	if p.view.Cluster.Frozen != nil && !p.view.Cluster.Stopping {
		p.freeze(s, commands, waits)
	}
}

// steps plans one set. A shutdown of the cluster, the end of a copy, the deletion of the set, a user's stop and a switchover each take
// precedence over ordinary work, in that order, and the first that applies is all that this plan does for the set. Otherwise the plan
// first starts what should be running, and only then stops members on purpose, so that a rollout or a drain never delays a repair.
func (p *planner) steps(w *setPlan) {
	switch s := w.set; {
	case p.view.Cluster.Stopping:
		p.shutdown(w)
	case p.endCopies(w): // the next plan does the rest
	case s.Deleting:
		p.delete(w)
	case s.Stopped != nil && !p.stopAwaitsConsent(w):
		p.stopSet(w)
		p.moveOffDraining(w)
	case s.Stopped != nil && !p.view.RepairsDespiteStop(s): // the stop waits for consent, and an older node would refuse every start
	case p.view.ResumesCluster(s): // before any start, so that the next plan treats the members as it would after an undelete
		p.markFormed(w)
	case p.stopMember(w): // the next plan does the rest, with that member counted as down
	case p.switchOver(w): // likewise
	default:
		// Keep the set running: a primary, a node for every member, and a start for those that are down.
		p.countAbsent(w)
		p.failover(w)
		p.reserve(w)
		p.cancelRemovals(w)
		p.moveReservations(w)
		p.takeOver(w)
		p.restartDown(w)
		p.waitBootstrap(w)
		p.startNew(w)
		if p.leaveHosts(w) {
			return
		}

		// Voluntary downtime comes afterwards, so that its budget counts the starts above.
		w.down = nil
		p.shrink(w)
		p.drain(w)
		if p.undoFailedReloads(w) || p.rollBack(w) || p.stopForMove(w) {
			return // the next plan does the rest
		}
		p.update(w)
		p.moveOffDraining(w)
		p.noteProgress(w)
	}
}

// setPlan is the working state of the plan for one set.
type setPlan struct {
	set     *state.Set
	members []*state.Member // all but those in gaps, by ordinal
	wanted  []*state.Member // those of them that stay in the set
	leaving []*state.Member // the others
	gaps    []gap           // see skim
	hasAll  bool            // every desired ordinal has a member that stays
	trials  bool            // the plan has asked whether a member is proven
	going   *state.Member   // the member whose removal this plan proposes
	placing bool            // this plan assigns ordinals to nodes
	begun   map[int]bool    // ordinals that this plan starts for the first time
	down    map[int]bool    // ordinals that are unavailable, or become so by this plan; nil until needed
	excused []int           // those of them that the latest check of the budget has ignored
	first   *int            // the ordinal that bootstraps if no member runs; nil until needed
	moving  map[int]bool    // ordinals that are being reassigned, or are waiting for a node
	onNode  map[string]int  // members by node; nil until needed

	recalled  []*state.Member // the members that stay because of a scale-up, although their removal had begun
	unstarted int             // desired ordinals that have never started, and so are not part of the application's quorum
	absent    []int           // desired ordinals that have not started either, but are part of that quorum because of their data
	returning []int           // those of them that return after an undelete or a restore
	asked     *state.Member   // the member that this plan asks to run a leave hook
	shrinks   bool            // this plan has a step of a scale-down

	// hookNeedsUpdate means that the afterLeave hook cannot succeed with the members' revisions, and none has the desired one.
	hookNeedsUpdate bool

	trialCount *trialCount        // nil until needed
	canFollow  map[[2]string]bool // by the pair of revisions; nil until needed

	awaitsDrain []*state.Member // the members that a drain could not stop in this plan, in drainOrder

	rollout     []*state.Member // the members that a rolling update has yet to reach, in its order
	rolloutHeld bool            // one of them waits, so the serving members after it wait too
}

// named returns the set's name as the argument of a suggested command.
func (w *setPlan) named() string { return spec.WithNamespace(w.set.Meta.Name, w.set.Meta.Namespace) }

// member returns the desired member with this ordinal, or nil if it is not assigned to a node yet.
func (w *setPlan) member(ordinal int) *state.Member { return memberAt(w.wanted, ordinal) }

// memberAt returns the member with this ordinal from a sorted list, or nil.
func memberAt(members []*state.Member, ordinal int) *state.Member {
	i, ok := slices.BinarySearchFunc(members, ordinal, func(m *state.Member, o int) int { return m.Ordinal - o })
	if !ok {
		return nil
	}
	return members[i]
}

// move records that an ordinal is being reassigned, or is waiting for a node.
func (w *setPlan) move(ordinal int) {
	if w.moving == nil {
		w.moving = map[int]bool{}
	}
	w.moving[ordinal] = true
}

// newSetPlan sorts a set's members into those that stay and those that leave, and counts the desired ordinals that have never started.
// In a large set, members omits the ranges in gaps, so the counts add those ranges separately.
func newSetPlan(s *state.Set, members []*state.Member, gaps []gap) *setPlan {
	w := &setPlan{set: s, members: members, gaps: gaps, begun: map[int]bool{}}
	w.wanted = make([]*state.Member, 0, min(len(w.members), s.Replicas()))
	w.unstarted = s.Replicas()
	for _, m := range w.members {
		switch departure := s.Departure(m); {
		case !departure.Stays():
			w.leaving = append(w.leaving, m)
			continue
		case departure != state.Staying:
			w.recalled = append(w.recalled, m)
		}

		w.wanted = append(w.wanted, m)
		if m.Epoch != 0 {
			w.unstarted--
		}
	}

	have := len(w.wanted)
	for _, g := range gaps {
		if g.class.wanted {
			have += g.end - g.first
		}
		if g.class.wanted && g.class.desired != state.DesiredReserved {
			w.unstarted -= g.end - g.first
		}
	}
	w.hasAll = have == s.Replicas()
	return w
}

// after returns the next ordinal that the plan has to examine. It jumps over the ranges of a large set that need no action (see skim).
func (w *setPlan) after(ordinal int) int {
	for _, g := range w.gaps {
		if g.first == ordinal+1 {
			return g.end
		}
	}
	return ordinal + 1
}

func (p *planner) nodeReady(m *state.Member) bool {
	n := p.view.Node(m.Node)
	return n != nil && n.State == spec.NodeReady
}

// confirmedReady reports whether m is ready, and its node has just confirmed that. The log alone shows a member as ready for some time
// after its host has died.
func (p *planner) confirmedReady(m *state.Member) bool {
	return m.Ready() && p.nodeReady(m) && p.unconfirmed(m) == ""
}

// meantToRun reports whether m has been started, and has neither been asked to stop nor gone down with its host.
func meantToRun(m *state.Member) bool { return m.Desired == state.DesiredRun && !m.MayStart() }

// available reports whether m has been ready for the set's minReady period. No log entry marks the end of that period, so if m only
// needs more time, available requests another plan for then.
func (p *planner) available(w *setPlan, m *state.Member) bool {
	if p.view.Available(w.set, m, p.now) {
		return true
	}
	if m.Ready() && p.nodeReady(m) {
		p.planAgainAt(m.ReadySince.Add(w.set.Spec.ReadyFor()))
	}
	return false
}

// proven reports whether m has passed the trial that follows its restart or update, so that a rollout may continue with the next
// member. Readiness is not enough, because an application can pass its probe and crash seconds later. If m only needs more time, proven
// requests another plan for the end of the trial.
func (p *planner) proven(w *setPlan, m *state.Member) bool {
	w.trials = true // the plan of a large set must now examine every member that is not proven
	if p.view.Proven(w.set, m, p.now) {
		return true
	}
	p.awaitTrial(w, m)
	return false
}

// awaitTrial requests another plan for the end of m's trial, if m is ready and only needs more time. A trial can end without a log
// entry, so nothing else would wake the planner.
func (p *planner) awaitTrial(w *setPlan, m *state.Member) {
	if at := m.ReadySince.Add(w.set.Trial(m)); m.Ready() && p.nodeReady(m) && p.now.Before(at) {
		p.planAgainAt(at)
	}
}

// why is whyUnavailable with the member's name before it.
func (p *planner) why(w *setPlan, m *state.Member) string {
	return m.Name() + ": " + p.whyUnavailable(w, m)
}

// whyUnavailable returns a clause that explains to the user why m counts as down. The most serious cause comes first: bad health, then an
// unconfirmed status, then a waiting period that has not ended. A member that has none of these counts as down only because this plan
// is about to disrupt it.
func (p *planner) whyUnavailable(w *setPlan, m *state.Member) string {
	if ok, _, message := p.view.Healthy(m); !ok {
		return spec.HintsIn(m.Namespace, message)
	}
	if why := p.unconfirmed(m); why != "" {
		return why
	}

	need := w.set.Spec.ReadyFor()
	switch {
	case p.now.Sub(m.ReadySince) < need: // the messages about waiting periods follow the switch
	case (p.onTrial(w, m) || p.isUntried(w, m)) && p.now.Sub(m.ReadySince) < w.set.Trial(m):
		need = w.set.Trial(m)
	case m.Seen.OnTrial:
		return "the member's probes have not passed at the end of its minReady period"
	case p.view.AwaitsConfiguration(w.set, m):
		return "the database has not loaded the set's configuration"
	case w.set.Follows(m) || m.ReloadDue():
		return "the member is being updated without a restart"
	case p.draining(m):
		return "the member is being drained"
	default:
		return "the member is being restarted"
	}

	if need > w.set.Spec.ProvenAfter() {
		return fmt.Sprintf("the member crashed after its last start, so it must stay ready for %s", need)
	}
	return fmt.Sprintf("the member has not yet been ready for the minReady period of %s", need)
}

// noteProgress records two milestones in the log. A new set is formed once all its members are available at the same time and its
// onFormed hook has succeeded. A rollout is complete once all members have the newest revision and have passed their trials, and no
// reload has failed. That revision then becomes the current one, to which a later rollback returns.
//
// Readiness must not complete a rollout. An application that dies soon after each start looks ready for a while, and the set would
// forget the last revision that worked.
func (p *planner) noteProgress(w *setPlan) {
	if !w.hasAll || len(w.wanted) == 0 {
		return
	}

	current, formed := true, true
	for _, m := range w.wanted {
		if m.Epoch == 0 || !p.available(w, m) {
			formed, current = false, false
			break
		}
		if m.Revision != w.set.Revision || (w.set.Current != w.set.Revision && !p.proven(w, m)) {
			current = false
		}
	}

	if !w.set.Formed && p.form(w) { // the onFormed hook has yet to succeed
		formed = false
	}
	if formed && !w.set.Formed {
		p.markFormed(w)
	}
	if current && w.set.FailedReload == nil && w.set.Current != w.set.Revision {
		p.propose(&state.SetCurrent{
			Namespace: w.set.Meta.Namespace, Name: w.set.Meta.Name, Revision: w.set.Revision,
			IfGeneration: w.set.Meta.Generation, IfSetUID: w.set.Meta.UID,
		})
	}
}

// emptyTrash lets nodes delete the released volumes whose time in the trash is over. Until then, a user can still undo the release.
func (p *planner) emptyTrash() {
	for v := range p.view.Volumes("") {
		if !v.AwaitsEmptying() {
			continue
		}
		if p.now.Before(v.ReleaseAt) {
			p.planAgainAt(v.ReleaseAt)
			continue
		}
		p.propose(&state.EmptyVolume{Namespace: v.Namespace, Name: v.Name(), UID: v.UID, IfGeneration: v.Generation})
	}
}

func (p *planner) markFormed(w *setPlan) {
	p.propose(&state.MarkFormed{Namespace: w.set.Meta.Namespace, Name: w.set.Meta.Name, IfGeneration: w.set.Meta.Generation, IfSetUID: w.set.Meta.UID})
}
