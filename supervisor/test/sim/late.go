package sim

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// lateCommand returns the command of a program that dies after life on the given ordinals, or on all if none is given.
func lateCommand(version int, life time.Duration, ordinals ...int) []string {
	out := []string{kindLate, strconv.Itoa(version), life.String()}
	for _, o := range ordinals {
		out = append(out, strconv.Itoa(o))
	}
	return out
}

// lifeOf returns how long such a program lives on an ordinal, or 0 if it does not die.
func lifeOf(command []string, ordinal int) time.Duration {
	if len(command) > 3 && !slices.Contains(command[3:], strconv.Itoa(ordinal)) {
		return 0
	}
	life, err := time.ParseDuration(command[2])
	if err != nil {
		panic(fmt.Sprintf("sim: the command %q names no time", command))
	}
	return max(life, time.Nanosecond)
}

// Late rolls out a revision whose program dies late, with default settings, and then replaces it by an undo or a good
// revision, which must need no other help. No serving member is restarted while a budget of others is on trial. So the
// revision may cost one budget of members, plus one for each trial that passed before the first death.
func (w *World) Late() *Violation {
	o := w.ops[0]
	o.hooked = false
	w.simpleRollouts = true
	w.noVolumes = w.chance(0.5)
	w.endFaults()
	s := spec.StatefulSetSpec{
		ServiceName: o.name, Network: spec.Network{Mode: spec.NetworkMember, Resolve: spec.ResolvePrivate}, OnNodeLoss: spec.Keep,
		VolumeRetention: spec.VolumeRetention{WhenScaled: spec.Retain, WhenDeleted: spec.Retain},
	}
	if !w.noVolumes {
		s.Volumes = []spec.VolumeSpec{{Name: "data"}}
	}
	o.fixed = &s
	members := 1 + w.rng.IntN(5)
	edit := func(kind string) *state.PutSet {
		next := *o.fixed
		next.Replicas = &members
		next.PodManagementPolicy = []string{spec.OrderedReady, spec.OrderedStarted, spec.Parallel}[w.rng.IntN(3)]
		next.UpdateStrategy = spec.UpdateStrategy{
			Type: spec.RollingUpdate, RollingUpdate: &spec.RollingUpdateOptions{MaxUnavailable: spec.IntOrString(strconv.Itoa(1 + w.rng.IntN(2)))},
		}
		o.version++
		return w.put(o, &next, kind, o.version)
	}
	if !w.reach(edit(kindGood)) {
		return w.check.broken
	}

	bad := edit(kindLate)
	life := w.among(0, time.Minute)
	var where []int
	if w.chance(0.5) {
		where = []int{w.rng.IntN(members)}
	}
	bad.Spec.Processes[0].Command = lateCommand(o.version, life, where...)
	bad.Template = spec.Template{Processes: bad.Spec.Processes}
	w.say("a revision whose program dies after %s on %v (on all if empty)", life, where)
	w.submit(bad)
	set := w.check.sets[namespace+"/"+o.name]
	before := set.hash
	cost := map[int]bool{}
	for range 1200 { // five minutes
		w.turn()
		for _, m := range w.check.setMembers(namespace + "/" + o.name) {
			if m.epoch != 0 && m.revision != before && lifeOf(bad.Spec.Processes[0].Command, m.ordinal) > 0 {
				cost[m.ordinal] = true
			}
		}
		if w.check.broken != nil {
			return w.check.broken
		}
	}
	trials := 1 + int(life/spec.DefaultMinReady.D())
	if len(cost) > set.budget()*trials {
		w.check.fail("trial", "a revision whose program dies after %s has taken %d members, with a budget of %d", life, len(cost), set.budget())
		return w.check.broken
	}
	if set.current == before && w.chance(0.5) {
		w.reach(&state.UndoRollout{Namespace: namespace, Name: o.name, Revision: before, UID: w.uid("undo")})
	} else {
		w.reach(edit(kindGood))
	}
	return w.check.broken
}

// reach sends a command, and runs turns until the cluster is in the desired state.
func (w *World) reach(c state.Command) bool {
	w.submit(c)
	for round := 0; round < settling || !w.check.arrived(); round++ {
		w.turn()
		if round > recoveryRounds {
			w.check.fail("S7", "the desired state is not reached %d rounds after %s: %s", round, name(c), w.check.missing())
		}
		if w.check.broken != nil {
			return false
		}
	}
	return true
}
