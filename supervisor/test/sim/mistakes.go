package sim

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// mistakes is the state of the scenario World.Mistakes.
type mistakes struct {
	*World
	members int
	policy  string
	files   int
	// applied is the content of the file in the latest definition.
	applied string
	// disturbed holds the members that got a file through a start which no rollout had ordered.
	disturbed map[int]bool
}

func newMistakes(w *World) *mistakes {
	w.ops[0].hooked, w.simpleRollouts = false, true
	w.enableProbeChanges()
	w.endFaults()
	w.loaders = loaderTraits{
		startsIn: w.among(time.Second, 14*time.Second),
		loadsIn:  w.among(0, 9*time.Second),
		onSignal: []reaction{loadsFile, loadsFile, loadsFile, loadsFile, ignoresSignal, diesOfSignal}[w.rng.IntN(6)],
	}
	return &mistakes{
		World: w, members: 1 + w.rng.IntN(4), policy: []string{spec.OrderedReady, spec.Parallel}[w.rng.IntN(2)], disturbed: map[int]bool{},
	}
}

// Mistakes applies a few wrong definitions to one set while members restart, daemons restart and a host fails. It then
// applies the last good definition, and sends no further command. It checks the properties "recovery", "same result",
// "containment" and "honest status".
func (w *World) Mistakes() *Violation {
	x := newMistakes(w)
	good, hasWorked := x.definition(works, 0), w.chance(0.8)
	wrong := []effect{unready, crashes, exits, rejected}
	if hasWorked {
		x.apply(good)
		x.awaitRecovery()
	}
	if hasWorked && w.loaders.onSignal != ignoresSignal { // nothing would show that the healthy member has ignored the correction
		wrong = append(wrong, locksOut, locksOut)
	}
	for ordinal := range x.members {
		x.disturbed[ordinal] = !hasWorked
	}

	version := 0
	for range 1 + w.rng.IntN(3) {
		mistake := wrong[w.rng.IntN(len(wrong))]
		if mistake.harms() && w.chance(0.2) { // this one needs a restart
			version++
		} else if !mistake.harms() {
			version = 0
		}
		x.apply(x.definition(mistake, version))
		x.run(w.among(0, []time.Duration{15 * time.Second, 90 * time.Second}[w.rng.IntN(2)]))
		x.disturb()
	}

	lost := w.hosts[w.rng.IntN(len(w.hosts))]
	if hasWorked && len(w.hosts) > 1 && w.chance(0.3) {
		w.powerOff(lost)
		x.run(w.among(0, 20*time.Second))
	}
	x.apply(good)
	x.awaitRecovery()

	w.powerOn(lost)
	w.startDaemon(lost)
	x.awaitRecovery()
	x.checkFiles()
	return w.check.broken
}

func (x *mistakes) definition(e effect, version int) *state.PutSet {
	x.files++
	name := x.ops[0].name
	s := spec.StatefulSetSpec{
		ServiceName: name, Replicas: new(x.members), PodManagementPolicy: x.policy, OnNodeLoss: spec.Keep,
		Network:         spec.Network{Mode: spec.NetworkMember, Resolve: spec.ResolvePrivate},
		VolumeRetention: spec.VolumeRetention{WhenScaled: spec.Retain, WhenDeleted: spec.Retain},
		UpdateStrategy:  spec.UpdateStrategy{Type: spec.RollingUpdate, RollingUpdate: &spec.RollingUpdateOptions{MaxUnavailable: "1"}},
		Processes: []spec.Process{{
			Name: mainProcess, Exec: spec.Exec{Command: []string{kindLoader, strconv.Itoa(version)}},
			Files:     []spec.File{{Path: "/app.conf", Content: fmt.Sprint(e, " ", x.files)}},
			Readiness: &spec.Probe{Exec: []string{"true"}},
			Hooks:     spec.Hooks{spec.HookOnReload: {Signal: "SIGHUP"}},
		}},
	}
	return &state.PutSet{Namespace: namespace, Name: name, UID: x.uid("set"), Spec: s, Template: spec.Template{Processes: s.Processes}, Rules: state.RulesNow}
}

func (x *mistakes) set() *state.Set { return x.check.ref.Set(namespace, x.ops[0].name) }

func (x *mistakes) setMembers() []*state.Member {
	return x.check.ref.SetMembers(namespace, x.ops[0].name)
}

// apply repeats a definition until a leader has accepted it.
func (x *mistakes) apply(put *state.PutSet) {
	x.applied = put.Spec.Processes[0].Files[0].Content
	x.say("the operator applies %q", x.applied)
	for x.check.broken == nil && (x.set() == nil || x.set().Spec.Processes[0].Files[0].Content != x.applied) {
		x.submit(put)
		x.turn()
	}
}

// disturb restarts a member, a daemon or a host, or changes the leader.
func (x *mistakes) disturb() {
	switch x.rng.IntN(4) {
	case 0:
		ordinal := x.rng.IntN(x.members)
		x.disturbed[ordinal] = true
		x.submit(&state.DeleteMember{Namespace: namespace, Set: x.ops[0].name, Ordinal: ordinal})
	case 1:
		h := x.hosts[x.rng.IntN(len(x.hosts))]
		x.killDaemon(h)
		x.startDaemon(h)
	case 2:
		x.depose("an election")
	case 3:
		if x.seed%2 == 0 { // the other walks also need mistakes in quick succession
			x.run(x.among(30*time.Second, 3*time.Minute)) // the rollout has then reached its first member
			x.cutPower()
		} else if x.seed%4 == 3 {
			x.run(x.among(30*time.Second, 3*time.Minute))
			x.crashTwice(x.rng.IntN(x.members))
		}
	}
	x.run(x.among(time.Second, 10*time.Second))
}

// cutPower reboots one host. In some walks, it reboots all of them, or the operator has just asked for a restart of the set.
func (x *mistakes) cutPower() {
	switch x.seed % 8 {
	case 0:
		x.reboot(x.hosts...)
		return
	case 4:
		x.submit(&state.Restart{Namespace: namespace, Set: x.ops[0].name})
		x.run(x.among(time.Second, 30*time.Second))
	}
	x.reboot(x.hosts[x.rng.IntN(len(x.hosts))])
}

func (x *mistakes) crashTwice(ordinal int) {
	x.disturbed[ordinal] = x.disturbed[ordinal] || x.isLocked()
	for range 2 {
		if p := x.processOf(ordinal); p != nil && p.loader.serves() {
			p.crash(x.World)
		}
		x.run(x.among(time.Second, 20*time.Second))
	}
	x.run(2 * time.Minute)
}

// isLocked reports whether a file locks out the members that restart. No later file is then the cause of their outage.
func (x *mistakes) isLocked() bool {
	return slices.ContainsFunc(x.setMembers(), func(m *state.Member) bool {
		p := x.processOf(m.Ordinal)
		return p != nil && effectOf(p.loader.file) == locksOut
	})
}

func (x *mistakes) reboot(hosts ...*host) {
	isLocked := x.isLocked()
	for _, h := range hosts {
		for _, m := range x.setMembers() {
			if isLocked && m.Node == h.name {
				x.disturbed[m.Ordinal] = true
			}
		}
		x.powerOff(h)
	}

	for _, h := range hosts {
		x.powerOn(h)
		x.startDaemon(h)
	}
	x.run(time.Minute)
}

func (x *mistakes) run(d time.Duration) {
	for end := x.now + d; x.now < end && x.check.broken == nil; {
		x.turn()
		x.checkHarm()
	}
}

// checkHarm does not apply to a program that ignores the signal, because no probe can judge a file that it has not loaded.
func (x *mistakes) checkHarm() {
	if x.loaders.onSignal == ignoresSignal || !effectOf(x.applied).harms() {
		return
	}

	var harmed []string
	for ordinal := range x.members {
		if p := x.processOf(ordinal); p != nil && p.loader.loaded == x.applied && !x.disturbed[ordinal] {
			harmed = append(harmed, p.identity)
		}
	}
	if len(harmed) > 1 {
		x.check.fail("containment", "the file %q has harmed %v", x.applied, harmed)
	}
	if x.isComplete() {
		x.check.fail("honest status", "the rollout of the file %q counts as a success", x.applied)
	}
}

// isComplete is the condition on which a client ends its wait with success.
func (x *mistakes) isComplete() bool {
	s, members := x.set(), x.setMembers()
	isPending := func(m *state.Member) bool { return !x.isUpdated(m) }
	return s.Formed && s.Current == s.Revision && len(members) == x.members && !slices.ContainsFunc(members, isPending)
}

func (x *mistakes) isUpdated(m *state.Member) bool {
	return !x.set().Outdated(m) && !m.IsReloading() && x.check.ref.Settled(x.set(), m, x.check.now())
}

// awaitRecovery runs until every member whose host is up serves with the applied definition.
func (x *mistakes) awaitRecovery() {
	for deadline := x.now + 10*time.Minute; x.check.broken == nil && !x.hasRecovered(); x.turn() {
		if failed := x.set().FailedReload; failed != nil {
			x.check.fail("honest status", "the good definition is reported as failed: %s", failed.Cause)
		}
		if x.now > deadline {
			x.check.fail("recovery", "the good definition has not repaired the set: %s", x.check.missing())
		}
	}
}

func (x *mistakes) hasRecovered() bool {
	isWhole := true
	for _, m := range x.setMembers() {
		if slices.ContainsFunc(x.hosts, func(h *host) bool { return h.name == m.Node && !h.up }) {
			isWhole = false
		} else if p := x.processOf(m.Ordinal); p == nil || !p.loader.serves() || p.loader.loadAt != 0 || !x.isUpdated(m) {
			return false
		}
	}
	return !isWhole || x.isComplete()
}

// checkFiles compares each member with that of a new set.
func (x *mistakes) checkFiles() {
	for ordinal := 0; ordinal < x.members && x.check.broken == nil; ordinal++ {
		l := x.processOf(ordinal).loader
		if l.file != x.applied || (l.loaded != x.applied && x.loaders.onSignal != ignoresSignal) {
			x.check.fail("same result", "member %d has the file %q and has loaded %q, want %q", ordinal, l.file, l.loaded, x.applied)
		}
	}
}
