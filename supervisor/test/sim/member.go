package sim

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/spec"
)

// The simulated agent decides with package reconcile, as the real one does. This file collects the input of Diff and
// Observe from the simulated host, and carries out the steps that Diff returns.

// mainProcess is the name of each member's only process.
const mainProcess = "main"

// stepsPerTick is enough for the longest sequence that needs no waiting: DoGiveUp, DoForget, DoPrepare and DoStart.
const stepsPerTick = 4

// tracked is what an agent remembers of one member.
type tracked struct {
	id   string
	part reconcile.Part
	// epoch and desired are those of the member when it was last seen in the View.
	epoch   uint64
	desired state.Desired

	givenUp    uint64
	givenUpWhy string
	prepared   uint64          // the epoch
	revision   *state.Revision // that it was prepared or refreshed from
	asked      map[string]time.Time
	failure    *failure.Error
	results    reconcile.HookResults
}

// takeView updates the members that the agent tracks: those that the View places here, and those that the keeper has.
func (a *agent) takeView() {
	h, v := a.host, a.host.view
	if a.view == v && a.forgotten == h.gone {
		return
	}
	a.view, a.forgotten = v, h.gone

	ids := slices.AppendSeq(slices.Collect(maps.Keys(h.procs)), maps.Keys(h.ended))
	for m := range v.NodeMembers(h.name) {
		ids = append(ids, identity(m))
	}
	slices.Sort(ids)

	old := a.members
	a.members = nil
	for _, id := range slices.Compact(ids) {
		r := &tracked{id: id}
		if i := slices.IndexFunc(old, func(o *tracked) bool { return o.id == id }); i >= 0 {
			r = old[i]
		}
		k, _ := reconcile.KeyOf(id)
		part := reconcile.PartOf(v, &v.Cluster, h.name, k, v.Set(k.Namespace, k.Set))
		if h.gone {
			part.Member, part.Volumes = nil, nil
		}
		r.assign(part)
		a.members = append(a.members, r)
	}
}

// assign takes a new part of the View, and drops what belonged to an earlier epoch or desired state.
func (r *tracked) assign(part reconcile.Part) {
	r.part = part
	m := part.Member
	if m == nil {
		m = &state.Member{}
	}
	if m.Epoch != r.epoch || m.Desired != r.desired {
		r.failure, r.asked = nil, nil
	}
	if m.Epoch != r.epoch {
		r.prepared, r.results = 0, reconcile.HookResults{}
		if m.Seen.Epoch == m.Epoch {
			r.results = reconcile.ResultsOf(m.Seen)
		}
	}
	r.epoch, r.desired = m.Epoch, m.Desired
}

// match carries out the steps that bring the host's members in line with the View.
func (a *agent) match(fresh reconcile.Fresh) {
	h := a.host
	a.takeView()
	stale := func(r *tracked) bool { return reconcile.HasStale(r.part.Member, h.name, h.records(r.id)) }
	if !h.world.planted.StartsBesideStale && slices.ContainsFunc(a.members, stale) {
		fresh.Start = false
	}

	for _, r := range a.members {
		if h.world.planted.StartsBesideStale && !h.gone && stale(r) {
			continue
		}
		for range stepsPerTick {
			facts := a.facts(r, fresh)
			if r.failure != nil && reconcile.Settled(r.part, facts) {
				r.failure = nil
			}
			if steps := reconcile.Diff(r.part, facts); len(steps) == 0 || !a.do(r, steps[0]) {
				break
			}
		}
		h.runRequested(r)
		a.tendLoader(r)
		a.runBackups(r)
	}
}

// facts returns the input of Diff.
func (a *agent) facts(r *tracked, fresh reconcile.Fresh) reconcile.Facts {
	records := a.host.records(r.id)
	r.part.Bound = reconcile.HasFence(r.part.Member, records)
	f := reconcile.Facts{
		Fresh: fresh.Caught, Lease: fresh.MayStart(r.part), Now: birth.Add(a.host.world.now), Records: records, GivenUp: r.givenUp,
		Prepared: r.prepared, Positioned: r.results.Position != nil, Stale: r.revision != r.part.Revision, Asked: r.asked,
	}
	if p := a.host.procs[r.id]; p != nil && p.epoch == r.prepared && !p.stopping && p.fence != a.wantsFence(r) {
		f.Outdated = []string{mainProcess}
	}
	return f
}

// do carries out one step. It returns false if the step must be retried later.
func (a *agent) do(r *tracked, s reconcile.Step) bool {
	h := a.host
	switch s.Do {
	case reconcile.DoStop:
		h.stop(h.procs[r.id])
		r.asked = map[string]time.Time{s.Process: birth.Add(h.world.now)}
	case reconcile.DoGiveUp:
		if p := h.procs[r.id]; p != nil && p.hasExited() {
			h.end(p, false)
		}
		h.gaveUp[r.id] = max(h.gaveUp[r.id], s.Epoch)
		r.givenUp, r.givenUpWhy = s.Epoch, s.Why
	case reconcile.DoForget:
		delete(h.ended, r.id)
		r.asked = nil
	case reconcile.DoPrepare, reconcile.DoHeldHooks, reconcile.DoStart:
		return a.bringUp(r, s)
	case reconcile.DoAdopt, reconcile.DoRefresh:
		r.prepared, r.revision = s.Epoch, r.part.Revision
		if p := h.procs[r.id]; p != nil {
			a.probes(p, r.part.Template)
		}
	case reconcile.DoUpdate:
		return a.fence(h.procs[r.id])
	default:
		panic(fmt.Sprintf("sim: the simulated host cannot %v for %s", s, r.id))
	}
	return true
}

// bringUp carries out a step of a start. Each needs the member's directories, and an epoch that the keeper accepts.
func (a *agent) bringUp(r *tracked, s reconcile.Step) bool {
	h := a.host
	if !h.hasArtifacts(r.part.Template.Downloads()) {
		r.failure = failure.Newf(spec.ReasonArtifactDownloading, "an artifact is missing")
		return false
	}

	var dirs []*dir
	dirs, r.failure = h.claim(r.part)
	switch {
	case r.failure != nil:
		return false
	case s.Do == reconcile.DoPrepare:
		r.prepared, r.revision = s.Epoch, r.part.Revision
	case s.Epoch <= h.gaveUp[r.id]:
		r.givenUp, r.givenUpWhy = s.Epoch, spec.ReasonKeeperLost
	case s.Do == reconcile.DoHeldHooks:
		r.results = r.results.With(reconcile.HookResults{Position: position(dirs)})
	default:
		a.start(r, dirs)
	}
	return true
}

// claim returns a member's directories, and creates those of new volumes. It never recreates one that is missing.
func (h *host) claim(part reconcile.Part) (dirs []*dir, _ *failure.Error) {
	for _, v := range part.Volumes {
		if v.Node != h.name || (v.Phase != spec.VolumePending && v.Phase != spec.VolumeBound) {
			return nil, failure.Newf(spec.ReasonVolumeElsewhere, "volume %s is %s on node %s", v.Name(), v.Phase, v.Node)
		}
		d := h.dirs[v.UID]
		if d == nil && !v.Made {
			d = &dir{uid: v.UID, identity: identity(part.Member), template: v.Template, class: v.StorageClass}
			h.dirs[v.UID] = d
			h.world.check.made(h, d)
		}
		if d != nil {
			d.missed = d.away
			h.world.check.inClass(h, d, v)
		}

		switch {
		case d == nil || d.away || d.trashed:
			return nil, failure.Newf(spec.ReasonVolumeMissing, "the directory of volume %s is missing", v.Name())
		case d.claim > part.Member.Epoch:
			return nil, failure.Newf(reconcile.OldEpoch, "epoch %d has used volume %s", d.claim, v.Name())
		}
		d.marked = d.marked && !v.Revived
		dirs = append(dirs, d)
	}
	return dirs, nil
}

// start has the keeper start a member's process on its directories.
func (a *agent) start(r *tracked, dirs []*dir) {
	h, w := a.host, a.host.world
	m, t := r.part.Member, r.part.Template
	p := &process{identity: r.id, epoch: m.Epoch, first: w.now, skew: a.host.wallSkew(), dirs: dirs, fence: a.wantsFence(r), artifacts: t.Downloads()}
	main := t.Processes[0]
	p.kind = main.Command[0]
	p.probed = main.Readiness != nil
	p.hasMayStop = main.MayStop != nil
	p.willingAt = w.now
	if p.kind == kindLoader {
		p.loader = &loader{version: main.Command[1], file: main.Files[0].Content}
	}
	if p.kind == kindLate {
		p.life = lifeOf(main.Command, m.Ordinal)
	}
	if word, probed := alive(t.Processes); probed {
		p.watched = true
		p.defined = word
		p.asked = word
		p.askedSince = w.now
	}

	p.exec(w)
	h.procs[r.id] = p
	w.say("%s starts %s (epoch %d, %s)", h.name, r.id, m.Epoch, p.kind)
	w.check.started(h, p)
	for _, d := range dirs {
		d.claim, d.used = m.Epoch, true
	}
}

// killBefore is how long before the lease's end the keeper kills what is fenced.
const killBefore = time.Second

// wantsFence reports whether a member's process should be fenced. An old version promises nothing, so it follows the
// set's definition and may remove a fence during an epoch.
func (a *agent) wantsFence(r *tracked) bool {
	if a.old {
		return r.part.Set != nil && r.part.Set.Spec.OnNodeLoss == spec.Fence
	}
	return r.part.Fenced()
}

// fence adds or removes the fence of a running process. It returns false if the keeper has not taken the change yet.
func (a *agent) fence(p *process) bool {
	h, w := a.host, a.host.world
	if !p.fence && (w.planted.ReportsFalseFence || w.now >= h.until-killBefore || w.chance(0.5)) {
		return false
	}
	p.fence = !p.fence
	w.say("%s changes the fence of %s (epoch %d) to %v", h.name, p.identity, p.epoch, p.fence)
	return true
}

// observe returns what to report of a member's present epoch. ok is false if there is nothing to report.
func (a *agent) observe(r *tracked) (seen state.Observation, ok bool) {
	h, m := a.host, r.part.Member
	if m == nil || (m.Seen.Epoch == m.Epoch && m.Seen.Phase == spec.MemberStopped) {
		return seen, false
	}
	if m.Epoch != 0 && r.part.Template == nil {
		h.world.check.fail("S7", "%s is to run %s with revision %s, which is not in its View", h.name, r.id, m.Revision)
	}

	s := reconcile.Observed{
		Now: birth.Add(h.world.now), Records: h.records(r.id), GivenUp: r.givenUp, GivenUpWhy: r.givenUpWhy, Failure: r.failure, Results: r.results,
	}
	p := h.procs[r.id]
	runs := p != nil && p.epoch == m.Epoch
	if runs {
		sight := p.sight(h.world.now)
		sight.Untried = !h.world.planted.TrustsUntriedProbe && (r.revision != r.part.Revision || p.untried(h.world.now))
		s.Processes = map[string]reconcile.ObservedProcess{mainProcess: sight}
		s.StartedAt = birth.Add(p.first)
		s.StartedOK = birth.Add(p.first)
		s.Consent = a.consent(r.part, p)
	}

	reloadFailure := ""
	if runs && p.loader != nil {
		reloadFailure = p.loader.observe(r.part, &s)
	}

	seen, _, ok = reconcile.Observe(r.part, s)
	if runs {
		seen = skewed(seen, p.skew)
	}
	seen.Reload.Failure = reloadFailure
	falseFence := runs && h.world.planted.ReportsFalseFence && a.wantsFence(r)
	seen.Fenced = !a.old && (seen.Fenced || falseFence)
	return seen, ok
}
