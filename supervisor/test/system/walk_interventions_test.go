package system

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// An intervention is something that an operator begins before a step's failure and finishes after it. Its outcome is
// known, so the step has no other actions.
const (
	interveneStop        = "stop"
	interveneRefusedStop = "refused-stop"
	interveneUndelete    = "undelete"
	interveneAdopt       = "adopt"
	interveneOlderCopy   = "older-copy" // only on hosts
)

// withIntervention adds an intervention to one step in three. Steps that lose the log or a machine get none.
func withIntervention(r *rand.Rand, s walkStep, hosts bool) walkStep {
	kinds := []string{interveneStop, interveneRefusedStop, interveneUndelete, interveneAdopt}
	if hosts {
		kinds = append(kinds, interveneOlderCopy)
	}
	d := walkAction{kinds[r.IntN(len(kinds))], r.IntN(100)}
	plain := []string{partSupd, partKeeper, partMembers, partLink, partHost}
	if r.IntN(3) > 0 || slices.ContainsFunc(s.down, func(part string) bool { return !slices.Contains(plain, part) }) {
		return s
	}
	s.intervention, s.first, s.while = d, nil, nil
	if d.do == interveneAdopt { // the operator must be able to confirm that the member has stopped
		s.down, s.back = []string{partSupd, partKeeper, partMembers}, []string{partKeeper, partSupd}
		s.lease, s.lasts, s.while = 0, 2, []walkAction{{"abandon", 0}}
	}
	return s
}

// intervene runs a step with its intervention, if it has one.
func (w *walk) intervene(s walkStep) error {
	pick := s.intervention.pick
	switch s.intervention.do {
	case interveneStop:
		return w.stopAcross(s, w.users.sets[pick%2].name, pick%4)
	case interveneRefusedStop:
		return w.refuseStopAcross(s, pick%3)
	case interveneUndelete:
		return w.undeleteAcross(s, w.users.sets[pick%2].name, pick%3)
	case interveneAdopt:
		return w.adoptAfter(s, pick)
	case interveneOlderCopy:
		return w.copyAcross(s, pick)
	}
	return w.step(s)
}

// insist repeats a command until it succeeds: a stop is refused while a member is not steady, and every command while
// there is no leader.
func (w *walk) insist(args ...string) error {
	return waittest.Retry(walkHeal, func() error {
		err := w.users.supctl(1, args...)
		if err != nil {
			<-time.After(time.Second)
		}
		return err
	})
}

func memberNames(set string) []string { return []string{set + "-0", set + "-1", set + "-2"} }

// stopAcross stops a member, or the whole set if ordinal is 3, and checks that the step's failure does not start it.
func (w *walk) stopAcross(s walkStep, set string, ordinal int) error {
	name, stopped := set, memberNames(set)
	if ordinal < len(stopped) {
		name, stopped = stopped[ordinal], stopped[ordinal:ordinal+1]
	}
	if err := w.insist("stop", name); err != nil {
		return err
	}
	if err := w.step(s); err != nil {
		return err
	}
	w.expectOnlyStopped(set, stopped)
	return w.insist("start", name, "--wait=false")
}

// undeleteAcross stops a member and deletes its set. After the step's failure it undeletes the set, which cancels the
// deletion if the failure has held that up.
func (w *walk) undeleteAcross(s walkStep, set string, ordinal int) error {
	member := memberNames(set)[ordinal]
	if err := w.insist("stop", member); err != nil {
		return err
	}
	if err := w.insist("delete", "sts", set, "--wait=false", "--ignore-not-found"); err != nil {
		return err
	}
	if err := w.step(s); err != nil {
		return err
	}
	err := waittest.Retry(walkHeal, func() error { // an undelete whose answer was lost cannot be repeated
		if now, err := w.set(set); err == nil && !now.Status.Deleting {
			return nil
		}
		return w.users.supctl(1, "undelete", "sts/"+set)
	})
	if err != nil {
		return err
	}
	w.expectOnlyStopped(set, []string{member})
	return w.insist("start", member, "--wait=false")
}

// expectOnlyStopped waits until the other members of a set run, and checks that the stopped ones do not.
func (w *walk) expectOnlyStopped(set string, stopped []string) {
	err := waittest.Retry(walkHeal, func() error {
		for _, name := range memberNames(set) {
			m, err := w.member(name)
			switch runs := len(w.lives()[name]) > 0; {
			case err != nil:
				return err
			case !slices.Contains(stopped, name) && (!runs || !m.Status.Healthy):
				return fmt.Errorf("%s is %s (%s)", name, m.Status.Phase, m.Status.Message)
			case slices.Contains(stopped, name) && (runs || m.Status.Stopped == nil):
				w.fail("stop is lost: %s is %s, and no operator has started it", name, m.Status.Phase)
			}
		}
		return nil
	})
	if err != nil {
		w.fail("not healed: while %v are stopped: %v%s", stopped, err, w.explain())
	}
}

// refuseStopAcross stops a set whose members all refuse, and checks that the set is repaired while the stop is pending.
// The stop may begin only if no member is ready, as after the loss of a node that had them all.
func (w *walk) refuseStopAcross(s walkStep, ordinal int) error {
	set := w.users.sets[0]
	refusing := w.users.define(set)
	refusing.Spec.Processes[0].MayStop = &spec.Probe{Exec: []string{"/bin/false"}}
	if err := w.users.typed(1, refusing, "apply", "-f", "-"); err != nil {
		return err
	}
	if err := w.insist("stop", set.name, "--wait=false"); err != nil {
		return err
	}
	deleted, err := w.member(memberNames(set.name)[ordinal])
	if err != nil {
		return err
	}
	if err := errors.Join(w.users.supctl(1, "delete", "member", deleted.Metadata.Name, "--wait=false"), w.step(s)); err != nil {
		return err
	}
	err = waittest.Retry(walkHeal, func() error {
		now, err := w.set(set.name)
		if err != nil || (now.Status.Stopped != nil && !now.Status.Stopped.Pending) {
			return err
		}
		for _, name := range memberNames(set.name) {
			m, err := w.member(name)
			if err != nil {
				return err
			}
			if !m.Status.Ready || len(w.lives()[name]) == 0 || (name == deleted.Metadata.Name && m.Spec.Epoch == deleted.Spec.Epoch) {
				return fmt.Errorf("%s is %s (%s)", name, m.Status.Phase, m.Status.Message)
			}
		}
		return nil
	})
	if err != nil {
		w.fail("not repaired: while the stop of %s is pending, %v%s", set.name, err, w.explain())
	}
	return w.insist("start", set.name, "--wait=false")
}

// adoptAfter lets the step abandon the directories of a member that has several, and then adopts one of them. The
// member must get them all back.
func (w *walk) adoptAfter(s walkStep, pick int) error {
	if len(w.users.sets[1].volumes) < 2 {
		w.users.remake(1, 1)
	}
	if err := w.heal(); err != nil {
		return err
	}
	before := w.users.volumes(1, func(v *spec.Volume) bool { return v.Status.Phase == spec.VolumeBound })
	if err := errors.Join(w.step(s), w.heal()); err != nil {
		return err
	}
	abandoned := w.users.volumes(1, func(v *spec.Volume) bool {
		return v.Status.Phase == spec.VolumeAbandoned && slices.ContainsFunc(before, func(b spec.Volume) bool { return b.Metadata.UID == v.Metadata.UID })
	})
	if len(abandoned) == 0 {
		return nil // the node had no member with directories
	}
	member := spec.MemberName(abandoned[0].Spec.Set, abandoned[0].Spec.Ordinal)
	inUse := func(v *spec.Volume) bool { return v.Status.Phase == spec.VolumeBound && v.Status.Member == member }
	for _, v := range w.users.volumes(1, inUse) {
		w.books.give(containerOf(&v), givenUp)
	}
	if err := w.insist("volume", "adopt", abandoned[pick%len(abandoned)].Metadata.Name); err != nil {
		return err
	}
	return waittest.Retry(walkHeal, func() error {
		back, left := splitAdopted(abandoned, w.users.volumes(1, inUse))
		switch {
		case len(back) == 0:
			return errors.New(member + " does not have its old directories yet")
		case len(left) > 0:
			w.fail("adopted apart: %s has %s back, but not %s", member, strings.Join(back, ", "), strings.Join(left, ", "))
		}
		for n := 1; n <= 3; n++ { // the last rows in the replaced directories must not count as written after the adoption
			w.readBooks(n)
		}
		for _, container := range back {
			w.books.give(container, givenNothing)
		}
		return nil
	})
}

// splitAdopted returns the containers of those abandoned directories that are in use again, and of the others.
func splitAdopted(abandoned, inUse []spec.Volume) (back, left []string) {
	for _, old := range abandoned {
		if slices.ContainsFunc(inUse, func(v spec.Volume) bool { return v.Metadata.UID == old.Metadata.UID }) {
			back = append(back, containerOf(&old))
		} else {
			left = append(left, containerOf(&old))
		}
	}
	return back, left
}

func (w *walk) set(name string) (s *spec.StatefulSet, err error) {
	err = w.ask(1, func(ctx context.Context, api *client.Client) (err error) {
		s, _, err = client.Get[spec.StatefulSet](ctx, api, client.StatefulSets, spec.DefaultNS, name, client.ReadOptions{Consistent: true})
		return err
	})
	return s, err
}

func (w *walk) member(name string) (m *spec.Member, err error) {
	err = w.ask(1, func(ctx context.Context, api *client.Client) (err error) {
		m, _, err = client.Get[spec.Member](ctx, api, client.Members, spec.DefaultNS, name, client.ReadOptions{Consistent: true})
		return err
	})
	return m, err
}
