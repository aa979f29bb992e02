package failoversim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/plan"
	"supd/supervisor/spec"
	"supd/supervisor/test/clocktest"
)

const ns, name = spec.DefaultNS, "db"

// world is a cluster with one set. It has one more host than the set has members at first.
type world struct {
	rand    *rand.Rand
	bug     bug
	now     time.Time
	views   []*state.View // after each entry
	hosts   []*host
	size    int // ordinals stay below it
	uids    int
	failure string // the first violation

	// clocks and leader are nil unless enableClocks was called.
	clocks *clocktest.Clocks
	leader *host

	volatile bool
	disks    map[string]*disk // by volume UID
	writes   int
	acked    map[int]bool
	promoted *disk // of the last promotion in the log
	forced   bool  // an operator has accepted the loss of commits since then
	// failovers counts the promotions of replicas.
	failovers int
	// disturbedAt is the time of the last step of a walk. The log needs a few rounds after that to show the truth.
	disturbedAt time.Time

	history     string // that every database reports
	badRevision string // with which the promote command fails
	// outdated means that the servers which start now do not support exclusions.
	outdated bool
	// exclusions counts the replicas that have left the list that way, and laterFailovers the failovers that did without one.
	exclusions, laterFailovers int
}

type setup struct {
	members  int
	volatile bool
	failover spec.FailoverSpec
	history  string
	image    string
	// oldNodes means that the nodes have a version without the floor and tentative promotions, until they are upgraded.
	oldNodes bool
	// outdated is the first value of world.outdated.
	outdated bool
}

func newWorld(t *testing.T, seed uint64, b bug, s setup) *world {
	t.Helper()
	w := &world{
		rand: rand.New(rand.NewPCG(seed, 1)), bug: b, now: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC), views: []*state.View{state.New()},
		size: s.members, volatile: s.volatile, history: s.history, disks: map[string]*disk{}, acked: map[int]bool{},
		outdated: s.outdated || s.oldNodes,
	}
	w.must(t, &state.InitCluster{ID: "c", Incarnation: "i", Plan: "none", Zone: spec.ClusterZone})

	level := state.OwnLevel()
	if s.oldNodes {
		level.Fields = state.LevelWithout(state.DatabaseObservation).Fields
	}
	for i := range s.members + 1 {
		h := &host{name: fmt.Sprint("n", i), ip: fmt.Sprint("192.0.2.", i+1), heard: w.now, slots: make([]slot, s.members)}
		w.hosts = append(w.hosts, h)
		w.must(t, h.registration(level))
	}

	command := []string{"/bin/db"}
	set := spec.StatefulSet{Metadata: spec.Meta{Name: name}, Spec: spec.StatefulSetSpec{
		Replicas: &s.members, MinReady: new(spec.Duration), Failover: &s.failover, Network: spec.Network{Mode: spec.NetworkNode},
		Volumes: []spec.VolumeSpec{{Name: "data"}},
		Processes: []spec.Process{{
			Name: mainProcess, Exec: spec.Exec{Command: command}, Ports: []spec.Port{{Name: "sql", Port: 5432}},
			Replication: &spec.Replication{Rejoin: command, Follow: command, Detach: command, Promote: command, Status: command, Volatile: s.volatile},
		}},
	}}
	spec.Default(&set)
	template, problems := spec.Resolve(set.Spec, nil)
	if problems = spec.Errors(append(problems, spec.Validate(&set)...)); len(problems) > 0 {
		t.Fatal(problems)
	}
	template.Processes[0].Image = s.image
	w.must(t, &state.PutSet{Namespace: ns, Name: name, UID: w.uid(), Spec: set.Spec, Template: template, Rules: state.RulesNow})
	if !s.oldNodes {
		w.defineServices(t)
	}
	return w
}

func (h *host) registration(level state.Level) *state.RegisterNode {
	return &state.RegisterNode{Node: state.Node{Name: h.name, ID: h.name + ".1", Run: "r", Machine: h.name, HostIP: h.ip, Root: true, Level: level, ShutdownAt: h.shutdownAt}}
}

func (w *world) uid() string {
	w.uids++
	return fmt.Sprintf("%08x", w.uids)
}

func (w *world) view() *state.View                { return w.views[len(w.views)-1] }
func (w *world) set() *state.Set                  { return w.view().Set(ns, name) }
func (w *world) record() *state.Replication       { return state.ReplicationOf(w.set()) }
func (w *world) member(ordinal int) *state.Member { return w.view().Member(ns, name, ordinal) }
func (w *world) chance(p float64) bool            { return w.rand.Float64() < p }

func (w *world) inTerm() state.InTerm {
	return state.InTerm{Namespace: ns, Set: name, IfTerm: w.record().Term}
}

// hostOf returns nil if the ordinal has no member.
func (w *world) hostOf(ordinal int) *host {
	m := w.member(ordinal)
	if i := slices.IndexFunc(w.hosts, func(h *host) bool { return m != nil && h.name == m.Node }); i >= 0 {
		return w.hosts[i]
	}
	return nil
}

// diskOf returns the current directory of an ordinal, or nil.
func (w *world) diskOf(ordinal int) *disk {
	if vol := w.view().Volume(ns, spec.VolumeName("data", name, ordinal)); vol != nil {
		return w.disks[vol.UID]
	}
	return nil
}

func (w *world) violate(format string, args ...any) {
	if w.failure == "" {
		w.failure = fmt.Sprintf("at index %d: ", w.view().Index) + fmt.Sprintf(format, args...)
	}
}

func (w *world) must(t *testing.T, c state.Command) {
	t.Helper()
	if err := w.propose(c); err != nil {
		t.Fatalf("%s: %v", state.Kind(c), err)
	}
}

// propose applies a command, and checks the safety of its result.
func (w *world) propose(c state.Command) *spec.Error {
	before := w.view()
	next, res := before.Apply(before.Index+1, state.Entry{At: w.clusterTime(), Who: "test", Cmd: c})
	if res.Err != nil {
		return res.Err
	}
	w.views = append(w.views, next)
	was := state.ReplicationOf(before.Set(ns, name))
	if was == nil {
		return nil
	}
	w.plantInLog(c, was)
	switch c := c.(type) {
	case *state.ChooseOrigin:
		w.forced = w.forced || c.Forced || w.record().Initialize // the latter after all directories were abandoned
	case *state.Promote:
		w.checkPromotion(c.Ordinal)
		if c.Ordinal != was.Last {
			w.failovers++
			w.laterFailovers += min(len(was.Excluded), 1)
		}
	case *state.Report:
		w.keepFinalWrites()
		w.exclusions += max(listedExclusions(was)-listedExclusions(w.record()), 0)
	}
	w.checkHistories()
	return nil
}

// checkPromotion checks that the new primary has every acknowledged write. The log cannot know yet whether a returning
// primary is behind, so checkHistories covers that.
func (w *world) checkPromotion(ordinal int) {
	w.promoted = w.diskOf(ordinal)
	if w.promoted.behind {
		return
	}

	for write := 1; write <= w.writes; write++ {
		switch {
		case !w.acked[write] || slices.Contains(w.promoted.data, write):
		case w.forced:
			delete(w.acked, write)
		default:
			w.violate("%s was promoted without the acknowledged write %d", spec.MemberName(name, ordinal), write)
		}
	}
	w.forced = false
}

// checkHistories checks that each replica has a prefix of the primary's data, and that a primary that is behind is not accepted.
func (w *world) checkHistories() {
	v, s, r := w.view(), w.set(), w.record()
	if r.Primary == nil || !v.LastHasData(s) {
		return
	}
	if w.diskOf(r.Last).behind {
		if own := &w.hostOf(r.Last).slots[r.Last]; own.db != nil && own.process() == r.Primary.Process {
			w.violate("%s serves as the primary after it has lost data", spec.MemberName(name, r.Last))
		}
		return
	}

	for _, x := range r.Replicas {
		if v.IsReplica(s, x.Ordinal) && !isPrefix(w.diskOf(x.Ordinal).data, w.diskOf(r.Last).data) {
			w.violate("replica %s has diverged from the primary", spec.MemberName(name, x.Ordinal))
		}
	}
}

func (w *world) plan() plan.Plan {
	silent := func(node string) bool {
		return slices.ContainsFunc(w.hosts, func(h *host) bool { return h.name == node && w.now.Sub(h.heard) > time.Second })
	}
	return plan.Make(w.view(), w.clusterTime(), plan.Facts{Silent: silent, UID: w.uid})
}

// lead carries out one plan. Refusals are ordinary, because earlier commands of the plan change the View.
func (w *world) lead() {
	for _, c := range append(w.plan().Commands, w.plantInPlan()...) {
		w.checkSuccessor(c)
		w.checkShutdown(c)
		w.attempt(c)
	}
}

// pass lets time pass, and judges the nodes as a leader with the default lease does.
func (w *world) pass(d time.Duration) {
	w.now = w.now.Add(d)
	w.keepTime()
	for _, h := range w.hosts {
		w.followShutdown(h)
		if h.connected() {
			h.heard = w.now
		}
		n, silence := w.view().Node(h.name), w.now.Sub(h.heard)
		next := n.State
		switch {
		case silence == 0:
			next = spec.NodeReady
		case n.State == spec.NodeReady && silence >= 2*time.Second:
			next = spec.NodeSuspect
		case n.State == spec.NodeSuspect && silence > 12*time.Second:
			next = spec.NodeLost
		}
		if next != n.State {
			w.attempt(&state.SetNode{Name: h.name, State: next, Reason: "heartbeats", IfGeneration: n.Generation})
		}
	}
}

// round lets everything that works take one step, with a client that writes to every member.
func (w *world) round(tick time.Duration) {
	w.pass(tick)
	w.lead()
	for _, h := range w.hosts {
		w.write(h)
	}
	for _, h := range w.hosts {
		w.replicate(h, len(w.acked)+w.writes)
	}
	for _, h := range w.hosts {
		w.act(h, len(w.views)-1)
		w.report(h)
	}
}

// protected reports whether every desired member is ready, and a set of several could fail over.
func (w *world) protected() bool {
	v, s := w.view(), w.set()
	members := v.SetMembers(ns, name)
	unfit := slices.ContainsFunc(members, func(m *state.Member) bool { return !m.Ready() || s.NeedsRestart(m) })
	return !unfit && len(members) == s.Replicas() && v.PrimaryOf(s) != nil && (len(members) == 1 || w.record().Protection == state.Protected)
}

// recoverLog replaces the log as supd recover does, and unfreezes the cluster.
func (w *world) recoverLog() {
	w.views = append(w.views, w.view().Recovered(w.uid(), "test", w.now))
	w.attempt(&state.SetFrozen{})
}

// attempt proposes a command that may be refused.
func (w *world) attempt(c state.Command) {
	_ = w.propose(c) // a refusal leaves the state unchanged, which is a valid outcome of any step
}
