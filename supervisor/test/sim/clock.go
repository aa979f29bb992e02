package sim

import (
	"slices"
	"time"

	"supd/raftstore/clustertime"
	"supd/raftstore/state"
	"supd/supervisor/sys/xslices"
	"supd/supervisor/test/clocktest"
)

// enableClocks steps the hosts' clocks by seconds to years. In the other worlds, the log gets the leader's time
// unfiltered, which is wrong by at most two minutes.
func (w *World) enableClocks() {
	w.clocks = clocktest.New(w.seed, birth, hostNames(w.hosts))
}

func hostNames(hosts []*host) []string {
	return xslices.Map(hosts, func(h *host) string { return h.name })
}

// level returns what the nodes register.
func (w *World) level() state.Level {
	if w.planted.TrustsHostClocks {
		return clocktest.UnguardedLevel()
	}
	return state.OwnLevel()
}

// stepClock sometimes sets a host's clock.
func (w *World) stepClock(h *host) {
	if w.clocks != nil && w.check.ref.Cluster.ID != "" && w.clocks.Rand.IntN(15) == 0 {
		w.clocks.Step(h.name)
		w.say("the clocks are wrong by %v", w.clocks.Skew)
	}
}

// keepTime lets the leader compare the clocks.
func (w *World) keepTime(l *leader) {
	if w.clocks == nil || l.stepping {
		return
	}
	connected := hostNames(xslices.Filter(w.hosts, (*host).talks))
	if step := w.clocks.Exchange(l.host.name, connected, birth.Add(w.now), w.check.ref); step != nil {
		l.stepping = true
		l.propose(&proposal{entry: w.entry("control", step), settled: func() { l.stepping = false }})
	}
}

// clusterTime is the time that the host uses when it leads.
func (h *host) clusterTime() time.Time {
	w := h.world
	if w.clocks == nil {
		return birth.Add(w.now + h.skew)
	}
	return w.clocks.Now(h.name, birth.Add(w.now), w.check.ref)
}

// deadline returns the time that an operator's release names.
func (w *World) deadline(keep time.Duration) time.Time {
	if w.clocks == nil || w.lead == nil {
		return birth.Add(w.now + keep)
	}
	return w.lead.host.clusterTime().Add(keep + 2*clustertime.LoggedStep)
}

// wallSkew returns how wrong the times of a process are that starts now.
func (h *host) wallSkew() time.Duration {
	if h.world.clocks == nil {
		return 0
	}
	return h.world.clocks.Skew[h.name]
}

// skewed returns an observation with the times of a clock that is wrong by skew.
func skewed(seen state.Observation, skew time.Duration) state.Observation {
	shift := func(t *time.Time) {
		if !t.IsZero() {
			*t = t.Add(skew)
		}
	}
	shift(&seen.StartedAt)
	shift(&seen.StartedOK)
	seen.Processes = slices.Clone(seen.Processes)
	for i := range seen.Processes {
		p := &seen.Processes[i]
		if p.StartedAt != nil {
			p.StartedAt = new(p.StartedAt.Add(skew))
		}
		if p.LastExit != nil {
			p.LastExit = new(*p.LastExit)
			shift(&p.LastExit.At)
		}
	}
	return seen
}

// checkClocks checks that no host's clock has delayed a wait, shortened a stay in the trash, or set the log's time.
func (c *checker) checkClocks(before *state.View) {
	w, v := c.world, c.ref
	if w.clocks == nil {
		return
	}

	for m := range v.Members("") {
		if since := m.RunningSince(); since.After(v.Cluster.Now.Add(time.Hour)) {
			c.fail("waits", "the waits after the start of %s begin at %s, but it is %s", m.Name(), since, v.Cluster.Now)
		}
	}

	// The log's time may pass a deadline only by running, or by a step that is too small for an entry.
	ran := w.now - c.lastEntry + clustertime.LoggedStep
	for old := range before.Volumes("") {
		left := old.ReleaseAt.Sub(before.Cluster.Now)
		vol := v.RecordOf(old)
		if old.Recoverable() && vol != nil && vol.ReleaseAt.Equal(old.ReleaseAt) && left > ran && !vol.ReleaseAt.After(v.Cluster.Now) {
			c.fail("expiry", "%s had %s left in the trash, and has expired within %s", old.Name(), left, ran)
		}
	}
	if v.Cluster.Now.After(before.Cluster.Now) {
		c.lastEntry = w.now
	}

	if err := w.clocks.CheckMajority(birth.Add(w.now), v); err != nil && v.GuardsTime() {
		c.fail("majority", "%v", err)
	}
}

// followStep takes over the deadlines that a step has postponed. One that it has brought forward stays, and so is noticed.
func (c *checker) followStep() {
	if c.ref.Cluster.Step.To.IsZero() {
		return
	}
	c.logNow = c.ref.Cluster.Now
	for vol := range c.ref.Volumes("") {
		if v := c.volumes[vol.Namespace+"/"+vol.Name()]; v != nil && vol.ReleaseAt.After(v.at) {
			v.at = vol.ReleaseAt
		}
	}
}
