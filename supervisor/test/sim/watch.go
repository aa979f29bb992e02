package sim

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/plan"
	"supd/supervisor/spec"
)

// started is called when a keeper starts a process group.
func (c *checker) started(h *host, p *process) {
	if c.idle {
		c.fail("S6", "%s is started on %s though there is nothing to do", p.identity, h.name)
	}
	if c.forgotten[h.id] {
		c.fail("S1", "%s is started on %s, which was forgotten", p.identity, h.name)
	}

	for _, q := range h.procs {
		if q != p && c.excused(h, q) {
			c.fail("S1", "%s is started on %s beside %s, which is stale there (epoch %d) and not stopped yet", p.identity, h.name, q.identity, q.epoch)
		}
	}
	for _, other := range c.world.hosts {
		if q := other.procs[p.identity]; q != nil && q != p && !c.excused(other, q) {
			c.fail("S1", "%s starts on %s while it runs on %s", p.identity, h.name, other.name)
		}
	}

	if m := c.members[p.identity]; m != nil && m.epoch == p.epoch && m.held {
		c.fail("position", "%s is started on %s though it is held", p.identity, h.name)
	}
	if c.epochs[p.epoch] != p.identity {
		c.fail("S2", "%s starts with epoch %d, which was given to %q", p.identity, p.epoch, c.epochs[p.epoch])
	}
	if p.epoch <= c.startedUpTo[p.identity] {
		c.fail("S2", "%s starts with epoch %d after epoch %d", p.identity, p.epoch, c.startedUpTo[p.identity])
	}
	c.startedUpTo[p.identity] = p.epoch

	for _, d := range p.dirs {
		c.use(h, p, d)
	}
	if m := c.members[p.identity]; m != nil {
		c.complete(p, m)
	}
}

// revived is called when a new keeper restarts a process that ended while no keeper ran.
func (c *checker) revived(h *host, p *process) {
	p.revived = true
	for _, other := range c.world.hosts {
		if other.procs[p.identity] != nil && other != h {
			c.fail("S1", "the keeper of %s begins and starts %s again, which runs on %s", h.name, p.identity, other.name)
		}
	}
	if c.excused(h, &process{identity: p.identity, epoch: p.epoch}) {
		c.fail("S1", "the keeper of %s begins and starts %s again, whose epoch %d is over", h.name, p.identity, p.epoch)
	}
}

// use checks that a member gets the directory that it had, and never another member's (S3, S4).
func (c *checker) use(h *host, p *process, d *dir) {
	if c.unheard(h, d.uid) {
		return // it is stopped as soon as its host has heard
	}
	if d.marked || c.abandoned(d.uid) {
		c.fail("S3", "%s starts on %s, which was abandoned", p.identity, d.uid)
	}
	if d.identity != p.identity {
		c.fail("S3", "%s starts on the directory of %s", p.identity, d.identity)
	}
	c.checkContent(p, d)
	k := p.identity + " " + d.template
	if home, ok := c.homes[k]; ok && home != (homeDir{h.name, d.uid}) {
		c.fail("S4", "%s had its %s in %v and starts with %s on %s", p.identity, d.template, home, d.uid, h.name)
	}
	c.homes[k] = homeDir{h.name, d.uid}
}

// stopBegun is called when an agent has a process group stopped: the log must ask
// for it, or an operator has vouched that it is over. That its daemon went away or came
// back is no reason (S13).
func (c *checker) stopBegun(h *host, p *process) {
	m := c.members[p.identity]
	if c.idle {
		c.fail("S6", "%s is stopped on %s though there is nothing to do", p.identity, h.name)
	}
	current := m != nil && m.node == h.name && m.epoch == p.epoch
	if current && !m.stopping() && !c.excused(h, p) {
		c.fail("S13", "%s is stopped on %s though its epoch %d is wanted to run", p.identity, h.name, p.epoch)
	}
}

func (c *checker) stopped(h *host, p *process, power bool) {
	c.world.say("%s: %s is gone (epoch %d, power=%v)", h.name, p.identity, p.epoch, power)
}

// made is called when an agent makes a directory. A host that lags may make an empty
// one for a reservation that is elsewhere by now, or for a volume that was abandoned since.
func (c *checker) made(h *host, d *dir) {
	if home, ok := c.homes[d.identity+" "+d.template]; ok && c.volumeOf(d) != nil && !c.abandoned(d.uid) {
		c.fail("S4", "%s makes a new directory %s for %s, which has its own in %v", h.name, d.uid, d.identity, home)
	}
}

func (c *checker) volumeOf(d *dir) *volumeRecord {
	for _, k := range slices.Sorted(maps.Keys(c.volumes)) {
		if c.volumes[k].uid == d.uid {
			return c.volumes[k]
		}
	}
	return nil
}

func (c *checker) trashed(h *host, d *dir) {
	c.world.say("%s puts %s of %s into the trash", h.name, d.uid, d.identity)
	if v := c.volumeOf(d); v == nil || (v.phase != spec.VolumeReleasing && !v.released) {
		c.fail("S3", "%s puts %s of %s into the trash, which was not released", h.name, d.uid, d.identity)
	}
	c.checkNotInUse(h, d)
}

func (c *checker) emptied(h *host, d *dir) {
	c.world.say("%s empties %s of %s", h.name, d.uid, d.identity)
	if v := c.volumeOf(d); v == nil || !v.emptying {
		c.fail("S3", "%s empties %s of %s, which the log has not marked for deletion", h.name, d.uid, d.identity)
	}
	c.checkNotInUse(h, d)
	c.unhome(d.uid)
	delete(c.lastWrite, d.uid)
}

// unheard reports whether a directory was abandoned as missing, and its host, which has it again, has not applied that
// entry yet.
func (c *checker) unheard(h *host, uid string) bool {
	for _, v := range c.volumes {
		if v.uid == uid {
			return v.missing && h.view.Index < v.gaveAt
		}
	}
	return false
}

// abandoned reports whether an operator has abandoned a directory.
func (c *checker) abandoned(uid string) bool {
	for _, v := range c.volumes {
		if v.uid == uid {
			return v.given
		}
	}
	return false
}

// planned checks a plan made on the newest state by the one leader.
func (c *checker) planned(h *host, out plan.Plan) {
	for _, cmd := range out.Commands {
		if _, timed := cmd.(*state.EmptyVolume); c.idle && !timed {
			c.fail("S6", "%s plans %s though there is nothing to do", h.name, name(cmd))
		}
		if c.frozen && !c.stopping && !isBackupCommand(cmd) {
			c.fail("freeze", "%s plans %s while the cluster is frozen", h.name, name(cmd))
		}
	}

	now := c.now()
	acts := map[string]bool{} // sets with a command
	starts := map[string]bool{}
	keeps := map[string]bool{}
	stops := map[string]bool{} // sets whose plan is a stop for an operator or the end of a copy, after which they are planned again
	for _, cmd := range out.Commands {
		switch x := cmd.(type) {
		case *state.StartMember:
			acts[x.Namespace+"/"+x.Set], starts[key(x.Namespace, x.Set, x.Ordinal)] = true, true
			c.checkStartOrder(x, now)
		case *state.StopMember:
			acts[x.Namespace+"/"+x.Set] = true
			c.agreed(x)
			c.allAgreed(x)
			stops[x.Namespace+"/"+x.Set] = stops[x.Namespace+"/"+x.Set] || x.Why == state.WhyRequested
			c.checkTrial(x, now)
			c.checkDownloaded(h.view, x)
		case *state.SwitchVolumes:
			acts[x.Namespace+"/"+x.Set], stops[x.Namespace+"/"+x.Set] = true, true
		case *state.CancelCopy:
			acts[x.Namespace+"/"+x.Set], stops[x.Namespace+"/"+x.Set] = true, true
		case *state.BeginMove:
			acts[x.Namespace+"/"+x.Set] = true
		case *state.KeepMember:
			acts[x.Namespace+"/"+x.Set], keeps[key(x.Namespace, x.Set, x.Ordinal)] = true, true
		case *state.AskHook:
			acts[x.Namespace+"/"+x.Set] = true
			c.agreedToLeave(x)
		case *state.FollowRevision:
			acts[x.Namespace+"/"+x.Set] = true
		case *state.UndoReload:
			acts[x.Namespace+"/"+x.Set] = true
		case *state.StartHeld:
			acts[x.Namespace+"/"+x.Set] = true
		case *state.LetGo:
			acts[x.Namespace+"/"+x.Set] = true
		case *state.DropMember:
			acts[x.Namespace+"/"+x.Set] = true
		case *state.Reserve:
			acts[x.Namespace+"/"+x.Set] = true
		case *state.TakeOver:
			acts[x.Namespace+"/"+x.Set], starts[key(x.Namespace, x.Set, x.Slot.Ordinal)] = true, true
		case *state.Place:
			acts[x.Namespace+"/"+x.Set] = true
		case *state.DropSet:
			acts[x.Namespace+"/"+x.Name] = true
		case *state.UndoRollout:
			acts[x.Namespace+"/"+x.Name] = true
		}
	}

	waits := map[string]bool{}
	for _, x := range out.Waits {
		c.checkWait(x)
		waits[x.Namespace+"/"+x.Set] = true
		if x.Reason == spec.ReasonNoNode || x.Reason == spec.VolumeFound { // it would be taken over if it could be placed
			starts[x.Namespace+"/"+x.Subject] = true
		}
	}

	for _, k := range slices.Sorted(maps.Keys(c.sets)) {
		if c.needsRepair(k) && !stops[k] {
			c.repairs(k, starts, keeps)
		}
		if why := c.unfinished(k); why != "" && !acts[k] && !waits[k] {
			c.fail("S11", "set %s: %s, and the plan neither does anything nor says what it waits for", k, why)
		}
	}
}

var camel = regexp.MustCompile(`^[A-Z][A-Za-z]+$`)

// checkWait checks that a wait has a subject, a reason and a message (S11).
func (c *checker) checkWait(x plan.Wait) {
	if x.Subject == "" || !camel.MatchString(x.Reason) || len(x.Message) < 10 {
		c.fail("S11", "a wait lacks its subject, reason or message: %+v", x)
	}
}

// hasVolumesApart reports whether an ordinal waits for an operator to choose among directories on several nodes.
func (c *checker) hasVolumesApart(id string) bool {
	nodes := map[string]bool{}
	for _, k := range c.volumesOf(id, spec.VolumeRetained) {
		nodes[c.volumes[k].node] = true
	}
	return len(nodes) > 1
}

// checkStartOrder checks that an ordinal that never ran waits for the lower ones, as its policy says.
func (c *checker) checkStartOrder(x *state.StartMember, now time.Time) {
	k := x.Namespace + "/" + x.Set
	s, m := c.sets[k], c.members[key(x.Namespace, x.Set, x.Ordinal)]
	if s == nil || m == nil || m.epoch != 0 || s.spec.PodManagementPolicy == spec.Parallel {
		return
	}
	if now := c.ref.Member(namespace, x.Set, x.Ordinal); now != nil && c.ref.IsReturning(now) {
		return // it had run before the snapshot or the deletion
	}

	for o := s.start; o < x.Ordinal; o++ {
		lower := c.members[fmt.Sprintf("%s-%d", k, o)]
		if s.passesOver(lower) || (lower == nil && c.hasVolumesApart(key(x.Namespace, x.Set, o))) {
			continue
		}
		open := lower != nil && c.available(s, lower, now)
		if s.spec.PodManagementPolicy == spec.OrderedStarted {
			open = lower != nil && c.hasStarted(lower, now)
		}
		if !open {
			c.fail("start order", "%s is started for the first time before %s-%d (%s)", m.name(), x.Set, o, s.spec.PodManagementPolicy)
		}
	}
}

// hasStarted reports whether a member has started, in the sense of the policy OrderedStarted.
func (c *checker) hasStarted(m *memberRecord, now time.Time) bool {
	started := m.desired == state.DesiredRun && m.seen.Epoch == m.epoch && m.seen.Started
	settled := m.seen.Ready || now.Sub(m.startedSince) >= time.Second
	return started && settled && c.nodeReady(m)
}

// repairs checks that a member that has run and is down starts, or is taken over, immediately, whatever the others do (S9).
func (c *checker) repairs(k string, starts, keeps map[string]bool) {
	s := c.sets[k]
	// A set that is being stopped and was started again waits for its last member, so that one of them bootstraps.
	lastStops := !slices.ContainsFunc(c.setMembers(k), func(m *memberRecord) bool { return m.desired == state.DesiredRun && !m.down() && !m.held }) &&
		slices.ContainsFunc(c.setMembers(k), func(m *memberRecord) bool { return m.requested && m.stopping() && !m.down() && c.nodeReady(m) })

	for _, m := range c.setMembers(k) {
		id := key(namespace, m.set, m.ordinal)
		needsRestart := m.epoch != 0 && m.down() && c.nodeReady(m)
		switch {
		case m.desired == state.DesiredGone && !s.wants(m.ordinal), m.left: // a member that ran onLeave is removed
		case m.desired == state.DesiredGone:
			if !keeps[id] {
				c.fail("S9", "%s is wanted again and not kept", id)
			}
		case c.awaitsFailover(s, m) && !starts[id]:
			c.fail("S9", "%s has ended with the lease of %s, which is Lost, and is not taken over", id, m.node)
		case m.stop != nil, m.stoppedForMove, lastStops:
		case c.wouldMixRevisions(s, m):
		case s.positions(): // all may have to wait for one
		case c.unbound(s, m): // its next revision needs a directory that was abandoned
		case needsRestart && !c.drainStops(m) && !starts[id]:
			c.fail("S9", "%s ran before, is down on a ready node and is not started", id)
		}
	}
}

// unfinished says what the plan should do for a set, or "". What merely takes its
// time to become ready is no step of the plan.
func (c *checker) unfinished(k string) string {
	s := c.sets[k]
	members := c.setMembers(k)
	if c.stopping {
		for _, m := range members {
			if !m.down() && c.nodeReady(m) {
				return m.name() + " is to be stopped"
			}
		}
		return ""
	}

	if s.deleting {
		return "it is being deleted"
	}
	if s.stop != nil {
		if i := slices.IndexFunc(members, func(m *memberRecord) bool { return m.desired == state.DesiredRun }); i >= 0 {
			return members[i].name() + " is to be stopped"
		}
		return ""
	}

	have := 0
	for _, m := range members {
		if !s.wants(m.ordinal) {
			return m.name() + " is not wanted"
		}
		have++
		switch {
		case m.move != nil:
			return m.name() + " is to be moved"
		case m.epoch == 0:
			return m.name() + " was never started"
		case m.desired != state.DesiredRun || m.down():
			return m.name() + " is stopped"
		case m.restartUpTo >= m.epoch:
			return m.name() + " is to be restarted"
		case m.revision != s.wanted(m.ordinal) && !s.kept(m.ordinal) && s.spec.UpdateStrategy.Type != spec.OnDelete:
			return m.name() + " is outdated"
		}
	}
	if have < s.replicas {
		return "members are missing"
	}
	return ""
}
