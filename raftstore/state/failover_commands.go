package state

import (
	"slices"
	"time"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// InTerm names a set with failover, and the term for which a command was planned.
type InTerm struct {
	Namespace string `json:"namespace"`
	Set       string `json:"set"`
	IfTerm    uint64 `json:"ifTerm"`
}

// replicated is a copy of a set and its Replication, to be changed and saved.
type replicated struct {
	*Replication
	tx  *tx
	set *Set
}

// editReplication returns a copy of a set with failover. Its slices and pointers are still shared with the View.
func (t *tx) editReplication(old *Set) replicated {
	s, r := *old, *ReplicationOf(old)
	s.Replication = &r
	return replicated{&r, t, &s}
}

func (t *tx) inTerm(c InTerm) (replicated, *spec.Error) {
	s := t.Set(c.Namespace, c.Set)
	if r := ReplicationOf(s); r == nil || r.Term != c.IfTerm {
		return replicated{}, stale("statefulset %s is no longer in term %d", c.Set, c.IfTerm)
	}
	return t.editReplication(s), nil
}

func (r replicated) save() { r.tx.noteSet(r.set) }

func (r replicated) member(ordinal int) *Member {
	return r.tx.Member(r.set.Meta.Namespace, r.set.Meta.Name, ordinal)
}

func (r replicated) name(ordinal int) string { return spec.MemberName(r.set.Meta.Name, ordinal) }

// enter sets the protection and begins a new round. The primary then applies its settings again, and reports a new commit mark.
func (r replicated) enter(p Protection) {
	r.Protection = p
	r.Round++
	r.Mark = nil
}

// unprotect withdraws the promise that a replica has every acknowledged commit, until one has reached a new commit mark. It must
// follow every change that may have removed a copy of such a commit. Otherwise an election could promote a replica that lacks the
// commit.
func (r replicated) unprotect() {
	if r.Protection != Async {
		r.enter(CatchingUp)
	}
}

func (r replicated) unlist(ordinal int) {
	r.Replicas = xslices.Filter(r.Replicas, func(x Replica) bool { return x.Ordinal != ordinal })
}

// beginElection ends the present term, and leaves the set without a primary.
func (r replicated) beginElection(cause ElectionCause) {
	r.tx.Cluster.Epoch++
	r.Term = r.tx.Cluster.Epoch
	r.Primary = nil
	r.Cause, r.Why = cause, ""
	r.Since = r.tx.now
}

// makeLast records an ordinal as the last primary of the present term, in the set and in the roles of the directories.
//
// The replicas' directories get the new term too, so those members stay replicas. The previous primary's directories keep their old
// term, because they may hold commits that were never acknowledged, so that member must rejoin.
func (r replicated) makeLast(ordinal int) {
	replicas := xslices.Filter(r.Replicas, func(x Replica) bool { return r.tx.IsReplica(r.set, x.Ordinal) })
	if r.tx.LastHasData(r.set) {
		r.tx.setRole(r.set, r.Last, VolumeRole{Term: r.LastTerm})
	}
	for _, x := range replicas {
		r.tx.setRole(r.set, x.Ordinal, VolumeRole{Term: r.Term})
	}
	r.tx.setRole(r.set, ordinal, VolumeRole{Term: r.Term, Primary: true})
	r.Last, r.LastTerm = ordinal, r.Term
	r.unlist(ordinal)
	r.readmit(func(x Exclusion) bool { return x.Ordinal == ordinal })
}

func (t *tx) setRole(s *Set, ordinal int, role VolumeRole) {
	for _, old := range t.dataOf(s, ordinal) {
		if old.Role != role {
			v := *old
			v.Role = role
			t.saveVolume(&v)
		}
	}
}

// StartElection ends the primary's term. Every listed replica then detaches and reports its position. It is safe at any
// time, so Apply checks only the cause PromotionFailed. Planned.
type StartElection struct {
	InTerm
	Cause ElectionCause `json:"cause"`
	// Why becomes Replication.Why.
	Why string `json:"why,omitempty"`
}

func (*StartElection) traits() Traits {
	return Traits{Kind: "StartElection", WhenFrozen: Refused, Scope: WithinSets, Step: "a new primary will be elected"}
}

func (c *StartElection) apply(t *tx) *spec.Error {
	r, err := t.inTerm(c.InTerm)
	if err != nil {
		return err
	}
	if r.Primary == nil {
		return stale("statefulset %s has no primary", c.Set)
	}

	if c.Cause == PromotionFailed {
		former, failed := t.Fallback(r.set), r.member(r.Last)
		if former == nil || failed == nil {
			return stale("the promotion of member %s can no longer be reverted", r.name(r.Last))
		}
		r.revertPromotion(former, failed)
		r.save()
		return nil
	}

	r.beginElection(c.Cause)
	r.Why = c.Why
	r.save()
	if c.Cause == PrimaryFailed {
		t.warn(c.Namespace, "statefulset/"+c.Set, "PrimaryFailed",
			"primary %s has failed%s. Electing a new primary in term %d", r.name(r.Last), Because(c.Why), r.Term)
		return nil
	}
	t.event(c.Namespace, "statefulset/"+c.Set, "Election", "%s is no longer the primary. Electing a new primary in term %d", r.name(r.Last), r.Term)
	return nil
}

// failoverMemory is how long an automatic failover delays the next one.
const failoverMemory = time.Hour

// RecentFailovers returns the automatic failovers that still count at now.
func (r *Replication) RecentFailovers(now time.Time) []time.Time {
	return xslices.Filter(r.Failovers, func(at time.Time) bool { return now.Sub(at) < failoverMemory })
}

// Promote ends an election. The member must be one of View.Winners, or the last primary after a restart. Planned.
type Promote struct {
	InTerm
	Ordinal int    `json:"ordinal"`
	IfEpoch uint64 `json:"ifEpoch"`
}

func (c *Promote) traits() Traits {
	return Traits{Kind: "Promote", WhenFrozen: Refused, Scope: WithinSets, Ordinal: &c.Ordinal, Step: "will be promoted"}
}

func (c *Promote) apply(t *tx) *spec.Error {
	r, err := t.inTerm(c.InTerm)
	if err != nil {
		return err
	}

	old := r.member(c.Ordinal)
	stillRuns := old != nil && old.Epoch == c.IfEpoch && old.Desired == DesiredRun
	if r.Primary != nil || !stillRuns {
		return stale("member %s can no longer be promoted in term %d", r.name(c.Ordinal), c.IfTerm)
	}

	// Only the last primary and the winners of the election are known to have every acknowledged commit.
	returns := t.LastMayReturn(r.set, old)
	winners, _ := t.Winners(r.set)
	if !returns && !slices.Contains(winners, old) {
		return refuse("MayLackCommits", "cannot promote member %s: it may lack acknowledged commits", old.Name())
	}
	revision := t.Revision(c.Namespace, c.Set, old.Revision)
	if revision == nil || revision.Template.Replication() == nil {
		return stale("the revision of member %s has no replication commands", old.Name())
	}

	if returns && t.ChecksReturn(r.set) && !r.HasReported(old) {
		t.warn(c.Namespace, "statefulset/"+c.Set, "PositionUnknown",
			"the last primary %s has not reported its position, so supd can compare its data with the replicas' only after its promotion", old.Name())
	}

	automaticFailover := !returns && (r.Cause == PrimaryFailed || r.Cause == PrimaryEnded)
	if automaticFailover {
		r.Failovers = append(r.RecentFailovers(t.now), t.now)
	}

	var primary Primary
	if t.observesDatabases() {
		primary = r.tentativePrimary(old, returns)
	}
	primary.IP, primary.Port = old.IP, old.Ports[revision.Template.Replication().Port]
	primary.Excludes = old.Report().Status.Excludes

	// The detached replicas can still replace a returning primary that turns out to be behind. With another revision, that
	// primary might accept the acknowledgements of an excluded member before it has reported.
	keepsExcluding := !r.reliesOnExclusion() || old.Revision == r.ExcludingRevision
	returnsTentatively := primary.Tentative && returns
	staysProtected := returnsTentatively && r.Protection == Protected && keepsExcluding
	if !staysProtected {
		r.unprotect()
	}

	// The status warns only of tables that the present primary has, so it says nothing about these after the promotion.
	if tables := old.Notices().Detail(TablesNotice); tables != "" && c.Ordinal != r.Last && t.Supports(LeftTables) {
		t.warn(c.Namespace, "statefulset/"+c.Set, "TablesLeftBehind",
			"member %s lacks tables of the former primary (%s). Switch back, and then rebuild the other members: supctl switchover %s --to %s",
			old.Name(), tables, spec.WithNamespace(c.Set, c.Namespace), r.name(r.Last))
	}

	r.makeLast(c.Ordinal)
	r.Primary = &primary
	r.Since = t.now
	r.Initialize = false
	r.Request = nil
	r.save()

	m := *old
	m.Promoted = true
	t.saveMember(&m)
	t.event(c.Namespace, "statefulset/"+c.Set, "Promoted",
		"member %s on node %s is the primary in term %d", m.Name(), m.Node, r.Term).Facts.Node = m.Node
	return nil
}

// ChooseOrigin makes a member the last primary without an election, so that it is promoted once it has started. The
// member must be View.Origin, unless Forced carries out an operator's request. Planned.
type ChooseOrigin struct {
	InTerm
	Ordinal int  `json:"ordinal"`
	Forced  bool `json:"forced,omitempty"`
}

func (c *ChooseOrigin) traits() Traits {
	return Traits{Kind: "ChooseOrigin", WhenFrozen: Refused, Scope: WithinSets, Ordinal: &c.Ordinal, Step: "will become the primary"}
}

func (c *ChooseOrigin) apply(t *tx) *spec.Error {
	r, err := t.inTerm(c.InTerm)
	if err != nil {
		return err
	}
	if r.Primary != nil || r.member(c.Ordinal) == nil || len(t.dataOf(r.set, c.Ordinal)) < len(r.set.Spec.Volumes) {
		return stale("member %s can no longer become the primary in term %d", r.name(c.Ordinal), c.IfTerm)
	}
	if c.Forced {
		return r.force(c.Ordinal)
	}

	origin, why, _ := t.Origin(r.set)
	isOrigin := t.NeedsOrigin(r.set) && why == "" && origin == c.Ordinal
	if !isOrigin {
		return stale("member %s is not known to have the newest data", r.name(c.Ordinal))
	}

	// A directory without a term has never replicated in this set, so no other directory shares its history.
	// The same holds for one that a restore has yet to fill.
	foreign := t.RoleOf(r.set, c.Ordinal).Term == 0 || anyUnfilled(t.dataOf(r.set, c.Ordinal))
	r.continueFrom(c.Ordinal, func(o int) bool { return !foreign && t.RoleOf(r.set, o).Term != 0 })
	r.listStragglers()
	if foreign || r.set.Spec.Failover.AllowsAsync(r.set.Replicas()) {
		r.enter(Async)
	} else {
		r.enter(CatchingUp)
	}

	r.save()
	t.event(c.Namespace, "statefulset/"+c.Set, "OriginChosen", "member %s will be the first primary", r.name(c.Ordinal))
	return nil
}

// listStragglers replaces the list of replicas with the members that are still running from an earlier term.
//
// Such a member may still be replicating, and could acknowledge commits that no election would otherwise see. It is not a replica,
// because its directories lack the present term, so it blocks elections until it has stopped.
func (r replicated) listStragglers() {
	r.Replicas = nil
	for _, m := range r.tx.SetMembers(r.set.Meta.Namespace, r.set.Meta.Name) {
		if m.Ordinal == r.Last || m.ended() {
			continue
		}

		mayHaveStarted := m.Seen.Epoch != m.Epoch && r.tx.HasData(r.set, m.Ordinal) // its node has not reported this epoch yet
		hasStarted := !m.RunningSince().IsZero()
		if mayHaveStarted || hasStarted {
			r.Replicas = append(r.Replicas, Replica{Ordinal: m.Ordinal, Epoch: m.Epoch, Since: r.tx.now})
		}
	}
}

// continueFrom makes an ordinal the last primary of a new term, without an election.
//
// The other ordinals may hold commits that this one lacks, and a rejoin would discard those. They are therefore marked as diverged,
// unless related reports that they can be rewound without a loss. continueFrom returns the marked ordinals.
func (r replicated) continueFrom(ordinal int, related func(int) bool) (diverged []int) {
	diverged = xslices.Filter(r.tx.ordinalsWithData(r.set), func(o int) bool { return o != ordinal && !related(o) })
	for _, o := range diverged {
		r.tx.setRole(r.set, o, VolumeRole{Diverged: true})
	}

	r.beginElection(PrimaryEnded)
	r.makeLast(ordinal)
	r.forgetFloor()
	r.Initialize = !r.tx.HasData(r.set, ordinal)
	r.Request = nil
	return diverged
}

// force carries out a failover for which a user has accepted data loss. Only the replicas that are known not to be ahead of the named
// member remain replicas. All other members are marked as diverged, so that the commits which the new primary lacks stay on their
// disks.
func (r replicated) force(ordinal int) *spec.Error {
	t, asked := r.tx, r.Request
	requested := asked != nil && asked.AcceptDataLoss && asked.Names(ordinal)
	if !requested || !t.HasData(r.set, ordinal) {
		return stale("no forced failover to member %s is requested", r.name(ordinal))
	}

	own, known := t.DetachedAt(r.set, ordinal)
	diverged := r.continueFrom(ordinal, func(o int) bool {
		position, ok := t.DetachedAt(r.set, o)
		areComparable := known && ok && r.Mark != nil
		return areComparable && position <= own
	})

	// Abandoned directories are marked too, because UnforgetNode can return them to their members.
	for _, old := range slices.Collect(t.Volumes(r.set.Meta.Namespace)) {
		if old.Set == r.set.Meta.Name && old.Phase == spec.VolumeAbandoned && old.Role.Term != 0 {
			v := *old
			v.Role = VolumeRole{Diverged: true}
			t.saveVolume(&v)
		}
	}

	hasReplica := slices.ContainsFunc(r.Replicas, func(x Replica) bool { return t.IsReplica(r.set, x.Ordinal) })
	if !hasReplica {
		r.listStragglers()
		if r.set.Spec.Failover.AllowsAsync(r.set.Replicas()) {
			r.enter(Async)
		}
	}
	r.unprotect()
	r.save()
	t.forkArchive(r.set.Meta.Namespace, r.set.Meta.Name, "a failover was forced")
	r.recordFailover(r.member(ordinal), FailoverRecord{Requested: true, Forced: true})

	kept := "none"
	if len(diverged) > 0 {
		kept = t.listMembers(r.set, diverged)
	}
	t.warn(r.set.Meta.Namespace, "statefulset/"+r.set.Meta.Name, "FailoverForced",
		"forced failover to member %s, which may lack acknowledged commits. "+
			"Members that keep their data and stay down until they are rebuilt: %s",
		r.name(ordinal), kept)
	return nil
}
