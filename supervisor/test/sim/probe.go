package sim

import (
	"math/rand/v2"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// Liveness probes, which a quarter of the worlds have: operators change them on sets that run, and nothing else. A
// wrong one has the agent kill the process, again and again.
const (
	aliveRight = "right"
	aliveWrong = "wrong"
	// aliveNothing is a probe that is asked with nothing of its definition in it: a planted bug.
	aliveNothing = ""
)

// killedAfter is how long a process lives by a wrong probe; passedAfter, until a right one has passed.
const (
	killedAfter = 1500 * time.Millisecond
	passedAfter = 300 * time.Millisecond
)

// enableProbeChanges lets operators change liveness probes in this world.
func (w *World) enableProbeChanges() { w.probing = rand.New(rand.NewPCG(w.seed, 4)) }

// reprobe changes the liveness probe of a set, and nothing else.
func (w *World) reprobe(o *operated, cur *setRecord) state.Command {
	s := cur.spec
	replicas := cur.replicas
	s.Replicas = &replicas
	if w.reloads && w.probing.IntN(5) == 0 {
		return &state.RequestReload{Namespace: namespace, Set: o.name}
	}

	alive := []string{aliveRight, aliveRight, aliveWrong}[w.probing.IntN(3)]
	main := s.Processes[0]
	main.Liveness = &spec.Probe{Exec: []string{alive}}
	if w.reloads {
		main = withReloadedWord(main, alive)
	}
	s.Processes = []spec.Process{main}
	return &state.PutSet{
		Namespace: namespace, Name: o.name, UID: w.uid("set"), Spec: s, Template: spec.Template{Processes: s.Processes},
		Silent: w.silentMembers(), Rules: state.RulesNow,
	}
}

// alive is what the liveness probe of a definition asks; ok is false if it has none.
func alive(processes []spec.Process) (word string, ok bool) {
	if files := processes[0].Files; len(files) > 0 && processes[0].Liveness != nil {
		return files[0].Content, true
	}
	if p := processes[0].Liveness; p != nil {
		return p.Exec[0], true
	}
	return "", false
}

// probes gives a running process the file and the liveness probe of a template.
func (a *agent) probes(p *process, t *spec.Template) {
	if p.loader != nil {
		p.loader.file = t.Processes[0].Files[0].Content
	}

	word, probed := alive(t.Processes)
	if p.watched == probed && p.defined == word {
		return
	}
	p.watched = probed
	p.defined = word
	p.asked = word
	p.askedSince = a.host.world.now
	if a.host.world.planted.RunsEmptyProbe {
		p.asked = aliveNothing
	}
}

// kills reports whether the agent has a process restarted for its liveness probe.
func (h *host) kills(p *process) bool {
	w := h.world
	if !p.watched || p.asked == aliveRight {
		return false
	}
	agentProbes := h.agent != nil && !h.paused && !h.orphaned
	if !agentProbes || w.now-max(p.askedSince, p.began) < killedAfter {
		return false
	}

	w.say("%s is killed on %s by its liveness probe", p.identity, h.name)
	if p.defined == aliveRight {
		w.check.fail("probes", "%s is killed on %s by a liveness probe that is right", p.identity, h.name)
	}
	return true
}

// untried reports whether the process has a liveness probe that has not passed yet.
func (p *process) untried(now time.Duration) bool {
	return p.watched && (p.asked != aliveRight || now-max(p.askedSince, p.began) < passedAfter)
}

// named returns the name of a definition's revision: start, with a suffix if a revision of that name has another probe.
// It asks the state, which alone knows the kept revisions, and checks that no running member's probe changes immediately.
func (c *checker) named(x *state.PutSet, start string) string {
	k := x.Namespace + "/" + x.Name
	name := c.ref.Set(x.Namespace, x.Name).Revision
	now, _ := alive(x.Spec.Processes)
	if !spec.SameStart(name, start) && !reloads(x.Spec) { // a file that is reloaded keeps the start of an earlier revision
		c.fail("S10", "%s has the revision %s, not %s", k, name, start)
	}
	for _, m := range c.setMembers(k) {
		if was, ok := c.sets[k].kinds[name]; ok && m.epoch != 0 && m.revision == name {
			if old, _ := alive(was.Processes); old != now {
				c.fail("probes", "the probe of %s changes immediately, from %q to %q", m.name(), old, now)
			}
		}
	}
	return name
}

// takeFollow checks that members take up changed probes within the budget (S8), and that a wrong probe reaches no more
// members than that, whatever is reported.
func (c *checker) takeFollow(x *state.FollowRevision) {
	k := x.Namespace + "/" + x.Set
	s, m := c.sets[k], c.members[key(x.Namespace, x.Set, x.Ordinal)]
	switch {
	case s.paused:
		c.fail("pause", "%s takes up other probes while the rollout is paused", m.name())
	case s.halted:
		c.fail("reload", "%s reloads although a reload has failed", m.name())
	case x.Revision == m.revision && s.reloadRequested:
	case x.Revision != s.wanted(m.ordinal) || s.kept(m.ordinal) || !spec.SameStart(x.Revision, m.revision):
		c.fail("S10", "%s runs on by revision %s, from %s; %s is wanted", m.name(), x.Revision, m.revision, s.wanted(m.ordinal))
	}

	c.checkBudget(k, s, m, xslices.Filter(c.setMembers(k), func(o *memberRecord) bool { return c.undoIgnores(s, m, o) })...)
	if m.serves() {
		ill := 1
		for _, o := range c.setMembers(k) {
			word, _ := alive(s.kinds[o.revision].Processes)
			if o != m && s.wants(o.ordinal) && o.probes > 0 && word == aliveWrong && !c.undoIgnores(s, m, o) {
				ill++
			}
		}
		if ill > s.budget() {
			c.fail("probes", "%s takes up other probes while those of %d members are wrong, %d may be unavailable", m.name(), ill-1, s.budget())
		}
	}
	m.noteReload()
	m.revision = x.Revision
	m.probes = c.ref.Index
	m.trying = true
	m.seen.Steady = false
}

// tried ignores the steadiness that a node reported before it knew the new probes.
func (c *checker) tried(m *memberRecord) {
	switch {
	case !m.trying:
	case m.seen.Probes < m.probes || !m.seen.Steady || !m.ready():
		m.seen.Steady = false
	default:
		m.trying, m.readySince = false, c.logNow
	}
}
