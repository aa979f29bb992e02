package sim

import (
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// Outages lets all members of a set fail for an outside cause, first while a wrong change is stuck, and then during a good
// rollout. The wrong change must not spread ("containment"), and the good one must finish without a command ("recovery").
func (w *World) Outages() *Violation {
	x := newMistakes(w)
	x.members = 3 + w.rng.IntN(3)
	w.loaders.onSignal = loadsFile
	w.loaders.needsQuorum = x.policy == spec.Parallel && w.chance(0.7)

	good := x.definition(works, 0)
	x.apply(good)
	x.awaitRecovery()
	x.run(2 * time.Minute)

	if w.seed%5 == 1 { // the outage begins just after the rollout
		x.apply(x.definition(unready, 1))
		x.run(w.among(5*time.Second, 25*time.Second))
		x.loseDependency(unready, w.among(45*time.Second, 4*time.Minute))
	} else {
		wrong := []effect{unready, unready, crashes, exits, rejected}
		x.apply(x.definition(wrong[w.rng.IntN(len(wrong))], w.rng.IntN(2)))
	}
	x.run(w.among(90*time.Second, 3*time.Minute))
	for range 1 + w.rng.IntN(2) {
		x.disturbAll()
	}
	x.apply(good)
	x.awaitRecovery()
	x.run(2 * time.Minute)

	if w.chance(0.6) { // the package of the new version has replaced the old one
		w.loaders.uninstalled = "0"
	}
	x.apply(x.definition(works, 2))
	x.run(w.among(0, 40*time.Second))
	x.disturbAll()
	// A revision that lacks its quorum looks like a wrong one, so the rule leaves this case to the operator.
	if w.loaders.needsQuorum && w.loaders.uninstalled != "" {
		x.deleteOutdated()
	}
	x.awaitRecovery()
	x.checkFiles()
	return w.check.broken
}

// disturbAll takes away the members' dependency for a while, or lets all of them restart.
func (x *mistakes) disturbAll() {
	switch x.rng.IntN(4) {
	case 0:
		outage := []effect{unready, crashes}[x.rng.IntN(2)]
		x.loseDependency(outage, x.among(10*time.Second, 4*time.Minute))
	case 1:
		x.say("all hosts lose power")
		x.reboot(x.hosts...)
	case 2:
		x.say("all members crash")
		for ordinal := range x.members {
			if p := x.processOf(ordinal); p != nil && p.loader.serves() {
				p.crash(x.World)
			}
		}
	case 3:
		x.say("the operator restarts the set")
		x.submit(&state.Restart{Namespace: namespace, Set: x.ops[0].name})
	}
	x.run(x.among(30*time.Second, 3*time.Minute))
}

func (x *mistakes) deleteOutdated() {
	for _, m := range x.setMembers() {
		if x.set().Outdated(m) {
			x.submit(&state.DeleteMember{Namespace: namespace, Set: m.Set, Ordinal: m.Ordinal})
		}
	}
}

func (x *mistakes) loseDependency(e effect, d time.Duration) {
	x.say("the dependency fails, with the effect %q", e)
	x.loaders.outage = e
	x.run(d)
	x.loaders.outage = ""
}
