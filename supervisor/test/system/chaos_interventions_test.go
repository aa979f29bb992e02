package system

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// interventions are operators who stop, undelete and adopt during the storm. Each has sets that no other user touches,
// so the outcome is known. Each repeats a request until it succeeds, and must finish once the faults have ended.
type interventions struct {
	cancel context.CancelCauseFunc
	done   chan struct{}
}

// intervention is one round of such an operator, on a set of its own.
type intervention struct {
	c     *chaos
	r     *rand.Rand
	set   string
	storm <-chan struct{} // closed when the faults end
}

// startInterventions starts one goroutine for each operator. They begin no new round after storm is closed.
func (c *chaos) startInterventions(ctx context.Context, storm <-chan struct{}) *interventions {
	ctx, cancel := context.WithCancelCause(ctx)
	all := &interventions{cancel: cancel, done: make(chan struct{})}
	var wg sync.WaitGroup
	for i, operator := range []struct {
		name  string
		round func(*intervention, context.Context) error
	}{{"undeleted", (*intervention).undelete}, {"refusing", (*intervention).refuseStop}, {"adopted", (*intervention).adopt}} {
		wg.Go(func() {
			v := &intervention{c: c, r: rand.New(rand.NewPCG(c.seed, 400+uint64(i))), storm: storm}
			for n := 0; !v.calm(); n++ {
				v.set = fmt.Sprintf("%s%d", operator.name, n)
				err := errors.Join(operator.round(v, ctx), v.remove(ctx))
				if errors.Is(context.Cause(ctx), errRunEnded) {
					return
				}
				c.work.note(operator.name, err)
				if err != nil {
					c.t.Errorf("set %s: %v", v.set, err)
					return
				}
			}
		})
	}
	go func() {
		wg.Wait()
		close(all.done)
	}()
	return all
}

// errRunEnded ends the operators of a run that has failed for another reason. Their unfinished rounds prove nothing.
var errRunEnded = errors.New("the run has ended")

// abort stops the operators immediately.
func (all *interventions) abort() {
	all.cancel(errRunEnded)
	<-all.done
}

// finish gives the operators some time to finish their rounds. Those that have not finished then report why.
func (all *interventions) finish(patience time.Duration) {
	select {
	case <-all.done:
	case <-time.After(patience):
	}
	all.cancel(context.DeadlineExceeded)
	<-all.done
}

func (v *intervention) calm() bool {
	select {
	case <-v.storm:
		return true
	default:
		return false
	}
}

// insist repeats f, each time on a random host, until it succeeds or ctx ends.
func (v *intervention) insist(ctx context.Context, what string, f func(context.Context, *client.Client) error) error {
	err := errors.New("no host has answered")
	for pause(ctx, 300*time.Millisecond) {
		if api := v.c.lab.anyAPI(v.r); api != nil {
			attempt, cancel := context.WithTimeout(ctx, 5*time.Second)
			err = f(attempt, api)
			cancel()
		}
		if err == nil {
			return nil
		}
	}
	return fmt.Errorf("%s: %w", what, err)
}

// create defines the round's set and waits until it is ready.
func (v *intervention) create(ctx context.Context, replicas int, change func(*spec.StatefulSetSpec)) error {
	d := v.c.work.define(&chaosSet{name: v.set, policy: spec.Parallel, loss: spec.Fence, stops: stopsAtOnce}, replicas)
	change(&d.Spec)
	return v.insist(ctx, "create", func(ctx context.Context, api *client.Client) error {
		s, err := v.get(ctx, api)
		if spec.CodeOf(err) == spec.CodeNotFound {
			s, _, err = api.PutStatefulSet(ctx, d, client.WriteOptions{})
		}
		if err == nil && s.Status.ReadyReplicas < replicas {
			err = fmt.Errorf("%d members are ready", s.Status.ReadyReplicas)
		}
		return err
	})
}

func (v *intervention) get(ctx context.Context, api *client.Client) (*spec.StatefulSet, error) {
	s, _, err := client.Get[spec.StatefulSet](ctx, api, client.StatefulSets, spec.DefaultNS, v.set, client.ReadOptions{Consistent: true})
	return s, err
}

func (v *intervention) member(ctx context.Context, api *client.Client, ordinal int) (*spec.Member, error) {
	m, _, err := client.Get[spec.Member](ctx, api, client.Members, spec.DefaultNS, spec.MemberName(v.set, ordinal), client.ReadOptions{Consistent: true})
	return m, err
}

// awaitMember waits until a member satisfies the predicate.
func (v *intervention) awaitMember(ctx context.Context, what string, ordinal int, wanted func(*spec.Member) bool) error {
	return v.insist(ctx, what, func(ctx context.Context, api *client.Client) error {
		m, err := v.member(ctx, api, ordinal)
		if err == nil && !wanted(m) {
			err = fmt.Errorf("%s is %s (%s)", m.Metadata.Name, m.Status.Phase, m.Status.Message)
		}
		return err
	})
}

func isReady(m *spec.Member) bool { return m.Status.Ready }

// remove deletes the round's set and waits until it is gone.
func (v *intervention) remove(ctx context.Context) error {
	return v.insist(ctx, "delete", func(ctx context.Context, api *client.Client) error {
		_, err := api.Delete(ctx, client.StatefulSets, spec.DefaultNS, v.set, client.WriteOptions{})
		if spec.CodeOf(err) == spec.CodeNotFound {
			return nil
		}
		return errors.Join(err, errors.New("the set still exists"))
	})
}

// undelete stops a member, deletes and undeletes its set, and checks by the members' own records that the member did not
// run in between. Then it starts the member.
func (v *intervention) undelete(ctx context.Context) error {
	stopped := spec.MemberName(v.set, 1)
	if err := v.create(ctx, 2, func(*spec.StatefulSetSpec) {}); err != nil {
		return err
	}
	if err := v.insist(ctx, "stop", func(ctx context.Context, api *client.Client) error {
		_, err := api.Stop(ctx, client.Members, spec.DefaultNS, stopped, client.WriteOptions{AcceptUnhealthy: []string{spec.MemberName(v.set, 0)}})
		return err
	}); err != nil {
		return err
	}
	if err := v.awaitMember(ctx, "stop", 1, func(m *spec.Member) bool { return m.Status.Reason == spec.ReasonStoppedByUser }); err != nil {
		return err
	}
	since, err := bootNow()
	if err = errors.Join(err, v.remove(ctx)); err != nil {
		return err
	}
	var back *spec.Member
	if err := v.insist(ctx, "undelete", func(ctx context.Context, api *client.Client) error {
		s, err := v.get(ctx, api)
		if spec.CodeOf(err) == spec.CodeNotFound || (err == nil && s.Status.Deleting) {
			_, err = api.Undelete(ctx, spec.DefaultNS, client.UndeleteRequest{Name: v.set}, client.WriteOptions{})
		}
		if err == nil {
			back, err = v.member(ctx, api, 1)
		}
		return err
	}); err != nil {
		return err
	}
	lives, err := readLives(filepath.Join(v.c.lab.dir, "lives"))
	if err != nil {
		return err
	}
	if back.Status.Stopped == nil || slices.ContainsFunc(lives[stopped], func(l lifeRecord) bool { return l.Start > since }) {
		return fmt.Errorf("stop is lost: %s is %s, and no operator has started it", stopped, back.Status.Phase)
	}
	return v.insist(ctx, "start", func(ctx context.Context, api *client.Client) error {
		_, err := api.Start(ctx, client.Members, spec.DefaultNS, stopped, client.WriteOptions{})
		return err
	})
}

// refuseStop stops a set whose members all refuse, and deletes one member. That member must come back, unless the stop
// begins because the faults leave no member ready.
func (v *intervention) refuseStop(ctx context.Context) error {
	if err := v.create(ctx, 3, func(s *spec.StatefulSetSpec) { s.Processes[0].MayStop = &spec.Probe{Exec: []string{"/bin/false"}} }); err != nil {
		return err
	}
	if err := v.insist(ctx, "stop", func(ctx context.Context, api *client.Client) error {
		_, err := api.Stop(ctx, client.StatefulSets, spec.DefaultNS, v.set, client.WriteOptions{})
		return err
	}); err != nil {
		return err
	}
	var epoch uint64
	return v.insist(ctx, "not repaired while its stop is pending", func(ctx context.Context, api *client.Client) error {
		m, err := v.member(ctx, api, 0)
		switch {
		case err != nil:
			return err
		case m.Status.Stopped != nil && !m.Status.Stopped.Pending, epoch != 0 && m.Spec.Epoch > epoch && m.Status.Ready:
			return nil
		case epoch == 0 || (m.Spec.Epoch == epoch && m.Status.Ready):
			epoch = m.Spec.Epoch
			_, err = api.Delete(ctx, client.Members, spec.DefaultNS, m.Metadata.Name, client.WriteOptions{})
		}
		return errors.Join(err, fmt.Errorf("%s is %s (%s)", m.Metadata.Name, m.Status.Phase, m.Status.Message))
	})
}

// adopt abandons the two directories of a member whose node is Lost, and adopts one of them when the member runs on new
// ones. The member is fenced, so the operator can vouch that it has ended.
func (v *intervention) adopt(ctx context.Context) error {
	if err := v.create(ctx, chaosHosts, func(s *spec.StatefulSetSpec) { s.Volumes = []spec.VolumeSpec{{Name: "data"}, {Name: "log"}} }); err != nil {
		return err
	}
	abandoned, err := v.abandonLost(ctx)
	if err != nil || len(abandoned) == 0 {
		return err
	}
	ordinal := abandoned[0].Spec.Ordinal
	if err := v.awaitMember(ctx, "new directories", ordinal, isReady); err != nil {
		return err
	}
	var left []string
	if err := v.insist(ctx, "adopt", func(ctx context.Context, api *client.Client) error {
		inUse, err := v.volumes(ctx, api, func(vol *spec.Volume) bool {
			return vol.Spec.Ordinal == ordinal && vol.Status.Phase == spec.VolumeBound
		})
		var back []string
		if back, left = splitAdopted(abandoned, inUse); err != nil || len(back) > 0 {
			return err
		}
		for _, vol := range inUse {
			v.c.work.ledger.setParted(containerOf(&vol))
		}
		_, _, err = api.AdoptVolume(ctx, spec.DefaultNS, abandoned[0].Metadata.Name, client.WriteOptions{})
		return errors.Join(err, errors.New("the member does not have its old directories yet"))
	}); err != nil {
		return err
	}
	if len(left) > 0 {
		return fmt.Errorf("adopted apart: %s came back without %s", abandoned[0].Metadata.Name, strings.Join(left, ", "))
	}
	v.c.work.note("adopt", nil)
	return v.awaitMember(ctx, "adopted directories", ordinal, isReady)
}

// abandonLost waits until it has abandoned the directories of one member, and returns them. It returns none if the
// faults end before a node is Lost.
func (v *intervention) abandonLost(ctx context.Context) (abandoned []spec.Volume, err error) {
	err = v.insist(ctx, "abandon", func(ctx context.Context, api *client.Client) error {
		all, err := v.volumes(ctx, api, func(*spec.Volume) bool { return true })
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(all, func(vol spec.Volume) bool { return vol.Status.Phase == spec.VolumeAbandoned }); i >= 0 {
			ordinal := all[i].Spec.Ordinal
			abandoned = slices.DeleteFunc(all, func(vol spec.Volume) bool {
				return vol.Spec.Ordinal != ordinal || vol.Status.Phase != spec.VolumeAbandoned
			})
			return nil
		}
		nodes, _, err := client.List[spec.Node](ctx, api, client.Nodes, client.ReadOptions{})
		if err != nil || v.calm() {
			return err
		}
		i := slices.IndexFunc(all, func(vol spec.Volume) bool {
			return vol.Spec.Template == "data" && slices.ContainsFunc(nodes, func(n spec.Node) bool { return n.Metadata.Name == vol.Spec.Node && n.Status.State == spec.NodeLost })
		})
		if i >= 0 {
			name := all[i].Metadata.Name
			v.c.work.ledger.setParted(containerOf(&all[i]))
			_, _, err = api.AbandonVolume(ctx, spec.DefaultNS, name, client.ConfirmRequest{Confirm: name}, client.WriteOptions{IfVersion: all[i].Metadata.ResourceVersion})
		}
		return errors.Join(err, errors.New("no directory is abandoned yet"))
	})
	return abandoned, err
}

// volumes lists the directories of the round's set that match.
func (v *intervention) volumes(ctx context.Context, api *client.Client, match func(*spec.Volume) bool) ([]spec.Volume, error) {
	all, _, err := client.List[spec.Volume](ctx, api, client.Volumes, client.ReadOptions{Namespace: spec.DefaultNS, Consistent: true})
	return slices.DeleteFunc(all, func(vol spec.Volume) bool { return vol.Spec.Set != v.set || !match(&vol) }), err
}

// stopOrUndo stops or starts one of the shared sets or one of its members, or undeletes the set.
func (w *labour) stopOrUndo(ctx context.Context, api *client.Client, set, member string, r *rand.Rand) {
	resource, name := client.StatefulSets, set
	if r.IntN(2) == 0 {
		resource, name = client.Members, member
	}
	switch n := r.IntN(10); {
	case n < 3:
		_, err := api.Stop(ctx, resource, spec.DefaultNS, name, client.WriteOptions{})
		w.note("stop", err)
	case n < 6:
		w.note("start", w.startAll(ctx, api))
	default:
		_, err := api.Undelete(ctx, spec.DefaultNS, client.UndeleteRequest{Name: set}, client.WriteOptions{})
		w.note("undelete", err)
	}
}

// startAll ends the stops of the shared sets and of their members.
func (w *labour) startAll(ctx context.Context, api *client.Client) error {
	return w.ask(ctx, "start", func(ctx context.Context) error {
		members, _, err := client.List[spec.Member](ctx, api, client.Members, client.ReadOptions{Namespace: spec.DefaultNS})
		for _, m := range members {
			if stop := m.Status.Stopped; stop != nil && stop.Name == m.Metadata.Name && w.shares(m.Spec.Set) {
				_, failed := api.Start(ctx, client.Members, spec.DefaultNS, stop.Name, client.WriteOptions{})
				err = errors.Join(err, failed)
			}
		}
		sets, _, failed := client.List[spec.StatefulSet](ctx, api, client.StatefulSets, client.ReadOptions{Namespace: spec.DefaultNS})
		for _, s := range sets {
			if s.Status.Stopped != nil && w.shares(s.Metadata.Name) {
				_, failed := api.Start(ctx, client.StatefulSets, spec.DefaultNS, s.Metadata.Name, client.WriteOptions{})
				err = errors.Join(err, failed)
			}
		}
		return errors.Join(err, failed)
	})
}

// shares reports whether all users work on a set, as opposed to the operator of one intervention.
func (w *labour) shares(set string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.sets[set] != nil
}
