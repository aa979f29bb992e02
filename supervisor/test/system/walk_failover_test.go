package system

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

const walkFailoverSet = "elect"

// defineFailover returns a set with failover whose members write their own rows, as those of the other sets do.
func (u *walkUsers) defineFailover() *spec.StatefulSet {
	d := u.define(&walkSet{name: walkFailoverSet, replicas: 3, volumes: []string{"data"}})
	p, nothing := &d.Spec.Processes[0], []string{"true"}
	d.Spec.Failover, p.Backups, p.Ports = &spec.FailoverSpec{}, nil, []spec.Port{{Name: "unused"}}
	p.Readiness = &spec.Probe{Exec: nothing, Period: new(spec.Duration(time.Second))}
	p.Replication = &spec.Replication{
		Rejoin: nothing, Follow: nothing, Detach: nothing, Promote: nothing, Status: []string{"echo", "position=1 replicas=2 streaming=true"},
	}
	return d
}

// requestPrimary does not wait, so that the step's failure can interrupt the election.
func (u *walkUsers) requestPrimary(at int, d walkAction) {
	args := []string{d.do, walkFailoverSet}
	if d.pick%2 == 1 {
		args = append(args, "--to", spec.MemberName(walkFailoverSet, d.pick%3))
	}
	u.try(at, args...)
}

// changePrimaries ends a long walk. The set is created only now, because it would need a forced failover after some steps of the schedule.
func (w *walk) changePrimaries(hosts bool) {
	if w.t.Failed() || w.length <= walkLength {
		return
	}
	verbs := []string{"switchover", "failover"}
	w.must("a set with failover", w.users.typed(1, w.users.defineFailover(), "apply", "-f", "-"))
	primary := w.awaitPrimary()
	for _, verb := range verbs {
		w.must(verb, w.insist(verb, walkFailoverSet, "--wait", "--timeout", "1m"))
		before := primary
		if primary = w.awaitPrimary(); primary == before {
			w.fail("%s is still the primary after a %s", primary, verb)
		}
	}
	r := rand.New(rand.NewPCG(w.seed, 11))
	action := func() []walkAction { return []walkAction{{verbs[r.IntN(len(verbs))], r.IntN(100)}} }
	for left := 1 + w.length/(5*time.Minute); left > 0 && !w.t.Failed(); {
		s := aWalkStep(r, hosts)
		if s.lease > 0 || slices.ContainsFunc(s.down, func(part string) bool {
			return slices.Contains([]string{partStores, partMachine, partDisk, partPool}, part)
		}) {
			continue
		}
		left--
		s.first, s.while = action(), action()
		w.t.Logf("with failover: %v", s)
		w.must("step", w.step(s))
		w.awaitPrimary()
	}
}

// awaitPrimary waits until the cluster is healthy and a failover is possible, and returns the primary.
func (w *walk) awaitPrimary() (primary string) {
	w.must("the set with failover", w.heal())
	w.must("a possible failover", waittest.Retry(walkHeal, func() error {
		set, err := w.set(walkFailoverSet)
		if err != nil {
			return err
		}
		r := set.Status.Replication
		if primary = r.Primary; !r.Possible || !r.PrimaryReady || r.Requested {
			return fmt.Errorf("the state of replication is %+v", *r)
		}
		return nil
	}))
	return primary
}
