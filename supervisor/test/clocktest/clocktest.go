// Package clocktest gives the hosts of a simulation their own clocks, and derives the cluster's time from them with the
// product's rules.
package clocktest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"supd/raftstore/clustertime"
	"supd/raftstore/state"
)

// Clocks are the clocks of all hosts, each of which is a voter. Methods take the true time as now.
type Clocks struct {
	// Rand draws the steps. A simulation also uses it to decide when they occur.
	Rand *rand.Rand
	// Skew is how far each host's clock is ahead of the true time.
	Skew map[string]time.Duration
	// TrustsJumps is a planted bug: the daemons count all of a monotonic clock's jump, as 0.7.0 does.
	TrustsJumps bool

	began   time.Time
	hosts   []string
	daemons map[string]*clustertime.Clock
	// furthest is the greatest Skew that each host has had.
	furthest map[string]time.Duration

	counters map[string]*counter
	// leeway is how far the jumps of monotonic clocks may have moved the cluster's time.
	leeway time.Duration
}

// jumpEffect is the most that one jump of a monotonic clock may add to the cluster's time.
const jumpEffect = 11 * time.Second

// counter is a host's monotonic clock.
type counter struct {
	running clustertime.Running
	readAt  time.Duration // in true time
	jumped  time.Duration
}

// read returns the time that has counted for the daemon, which reads its clock more often than a simulation does.
func (c *counter) read(elapsed time.Duration) time.Duration {
	for ; c.readAt < elapsed; c.readAt = min(c.readAt+jumpEffect/2, elapsed) {
		c.running.Read(c.readAt + c.jumped)
	}
	return c.running.Read(elapsed + c.jumped)
}

// New returns clocks that are all correct.
func New(seed uint64, now time.Time, hosts []string) *Clocks {
	c := &Clocks{
		Rand: rand.New(rand.NewPCG(seed, 0xc10c)), began: now, hosts: hosts,
		Skew: map[string]time.Duration{}, furthest: map[string]time.Duration{}, daemons: map[string]*clustertime.Clock{},
		counters: map[string]*counter{},
	}
	for _, host := range hosts {
		c.counters[host] = &counter{}
		c.Restart(host)
	}
	return c
}

// UnguardedLevel is the newest Level with which a cluster takes its times from single hosts, as 0.6.0 does.
func UnguardedLevel() state.Level {
	isStep := func(c state.Command) bool { return state.Kind(c) == state.Kind(&state.StepClock{}) }
	return state.Level{Commands: slices.IndexFunc(state.Commands(), isStep), Fields: state.OwnLevel().Fields}
}

// Step corrects a host's clock, or makes it wrong in either direction by seconds to years. Sometimes a bad time server
// does the same to all hosts. Half of the forward steps come from a faulty timer, which moves the monotonic clock too.
func (c *Clocks) Step(host string) {
	const day = 24 * time.Hour
	sizes := []time.Duration{0, 0, 5 * time.Second, 5 * time.Minute, 2 * time.Hour, 100 * day, 3 * 365 * day}
	skew := sizes[c.Rand.IntN(len(sizes))]
	if c.Rand.IntN(3) == 0 {
		skew = -skew
	}

	if jump := skew - c.Skew[host]; jump > 0 && c.Rand.IntN(2) == 0 {
		c.counters[host].jumped += jump
		c.leeway += min(jump, jumpEffect)
	}

	affected := []string{host}
	if c.Rand.IntN(10) == 0 {
		affected = c.hosts
	}
	for _, host := range affected {
		c.Skew[host], c.furthest[host] = skew, max(c.furthest[host], skew)
	}
}

// Restart erases what a host's daemon knows about the time.
func (c *Clocks) Restart(host string) { c.daemons[host] = &clustertime.Clock{} }

func (c *Clocks) local(host string, now time.Time, v *state.View) clustertime.Local {
	running := c.counters[host].read(now.Sub(c.began))
	if c.TrustsJumps {
		running = now.Sub(c.began) + c.counters[host].jumped
	}
	return clustertime.Local{Wall: now.Add(c.Skew[host]), Running: running, Log: v.Cluster.Now}
}

// Now returns the time that a leader puts into an entry.
func (c *Clocks) Now(leader string, now time.Time, v *state.View) time.Time {
	agreed, _ := c.daemons[leader].Agreed(c.local(leader, now, v))
	return agreed
}

// Exchange is a round of heartbeats between the leader and the connected hosts. It returns the entry that the leader
// must propose, or nil.
func (c *Clocks) Exchange(leader string, connected []string, now time.Time, v *state.View) (step *state.StepClock) {
	clock, local := c.daemons[leader], c.local(leader, now, v)
	for _, host := range connected {
		clock.Hear(local, host, now.Add(c.Skew[host]))
	}

	others := slices.DeleteFunc(slices.Clone(c.hosts), func(host string) bool { return host == leader })
	if !v.GuardsTime() {
		clock.LeadAlone(local)
	} else if to := clock.Lead(local, others); !to.IsZero() {
		step = &state.StepClock{To: to}
	}

	for _, host := range connected {
		if host != leader {
			c.daemons[host].Follow(c.local(host, now, v), clock.Now(local))
		}
	}
	return step
}

// CheckMajority returns an error if the log's time is further ahead than the clocks of a majority have ever been.
func (c *Clocks) CheckMajority(now time.Time, v *state.View) error {
	ahead, witnesses := v.Cluster.Now.Sub(now), 0
	for _, host := range c.hosts {
		if c.furthest[host]+c.leeway >= ahead {
			witnesses++
		}
	}
	if witnesses <= len(c.hosts)/2 {
		return fmt.Errorf("the log's time is %s ahead, which only %d of %d clocks have been", ahead, witnesses, len(c.hosts))
	}
	return nil
}
