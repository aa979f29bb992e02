package system

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// labour is the users' workload during the faults. They scale, update and delete sets, and release directories. Each user is a goroutine
// that runs until its context ends.
type labour struct {
	lab    *lab
	ledger *ledger

	mu     sync.Mutex // guards the fields below
	sets   map[string]*chaosSet
	counts map[string]int // by action and result, such as "scale ok"
}

// chaosSet is the latest desired state of a set.
type chaosSet struct {
	name       string
	policy     string
	volume     bool
	loss       string
	stops      string
	worker     bool
	most       int
	generation int
	broken     bool // the current template cannot run
}

func newLabour(l *lab) *labour {
	w := &labour{lab: l, ledger: newLedger(), sets: map[string]*chaosSet{}, counts: map[string]int{}}
	for _, s := range []*chaosSet{
		{name: "keep", policy: spec.OrderedReady, volume: true, stops: stopsSlowly, most: 4},
		{name: "many", policy: spec.Parallel, volume: true, stops: stopsAtOnce, worker: true, most: 6},
		{name: "fence", policy: spec.Parallel, stops: stopsAtOnce, most: 5},
		{name: "slow", policy: spec.OrderedReady, stops: stopsNever, worker: true, most: 3},
		{name: "bound", policy: spec.Parallel, volume: true, loss: spec.Fence, stops: stopsSlowly, most: 3},
	} {
		w.sets[s.name] = s
	}
	return w
}

// define returns the set's definition.
func (w *labour) define(s *chaosSet, replicas int) *spec.StatefulSet {
	d := &spec.StatefulSet{
		APIVersion: spec.APIVersion, Kind: spec.KindStatefulSet,
		Metadata: spec.Meta{Namespace: spec.DefaultNS, Name: s.name},
	}
	d.Spec.Replicas, d.Spec.PodManagementPolicy, d.Spec.OnNodeLoss = &replicas, s.policy, s.loss
	d.Spec.MinReady = new(spec.Duration)
	if s.volume {
		d.Spec.Volumes = []spec.VolumeSpec{{Name: "data"}}
	}
	role := "start"
	if s.broken {
		role = "fail"
	}
	timeout := spec.Duration(800 * time.Millisecond)
	p := spec.Process{Name: "main", Exec: spec.Exec{
		Command: []string{w.lab.exe, chaosMark, w.lab.id + "/${member.name}", role, "0"},
		Env: spec.Env{
			{Name: "CHAOS_LAB", Value: w.lab.dir}, {Name: "CHAOS_KIND", Value: s.stops}, {Name: "GENERATION", Value: fmt.Sprint(s.generation)},
		},
	}}
	if s.worker {
		p.Env = append(p.Env, spec.EnvVar{Name: "CHAOS_WORKER", Value: "1"})
	}
	p.Stop.Timeout = &timeout
	d.Spec.Processes = []spec.Process{p}
	d.Spec.Network.Resolve = spec.ResolveHost
	spec.Default(d)
	return d
}

// fixTemplates gives every set a new template that works.
func (w *labour) fixTemplates() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, s := range w.sets {
		s.broken = false
		s.generation++
	}
}

// applyAll applies all sets with at least the given number of replicas. It never scales down, because supd refuses that while a member is
// unhealthy.
func (w *labour) applyAll(ctx context.Context, api *client.Client, replicas int) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(w.sets)) {
		n := replicas
		err := w.ask(ctx, "get set "+name, func(ctx context.Context) error {
			now, _, err := client.Get[spec.StatefulSet](ctx, api, client.StatefulSets, spec.DefaultNS, name, client.ReadOptions{Consistent: true})
			if err == nil && now.Spec.Replicas != nil {
				n = max(n, *now.Spec.Replicas)
			}
			return err
		})
		if err != nil && spec.CodeOf(err) != spec.CodeNotFound {
			return err
		}
		if err := w.ask(ctx, "put set "+name, func(ctx context.Context) error {
			_, _, err := api.PutStatefulSet(ctx, w.define(w.sets[name], n), client.WriteOptions{})
			return err
		}); err != nil {
			return err
		}
	}
	return nil
}

// note counts the result of an action.
func (w *labour) note(what string, err error) {
	how := "ok"
	if err != nil {
		how = string(spec.CodeOf(err))
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.counts[what+" "+how]++
}

// tally lists how often each action had each result.
func (w *labour) tally() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	var out []string
	for _, k := range slices.Sorted(maps.Keys(w.counts)) {
		out = append(out, fmt.Sprintf("%s %d", k, w.counts[k]))
	}
	return strings.Join(out, ", ")
}

// user performs random actions until ctx ends.
func (w *labour) user(ctx context.Context, r *rand.Rand) {
	for pause(ctx, 100*time.Millisecond+time.Duration(r.Int64N(int64(1500*time.Millisecond)))) {
		api := w.lab.anyAPI(r)
		if api == nil {
			continue
		}
		s := w.pick(r)
		member := fmt.Sprintf("%s-%d", s.name, r.IntN(s.most))
		switch n := r.IntN(100); {
		case n < 10:
			w.stopOrUndo(ctx, api, s.name, member, r)
		case n < 35:
			w.scale(ctx, api, s, r)
		case n < 50:
			w.roll(ctx, api, s, r)
		case n < 62:
			_, err := api.Delete(ctx, client.Members, spec.DefaultNS, member, client.WriteOptions{})
			w.note("delete-member", err)
		case n < 70:
			_, err := api.RestartMember(ctx, spec.DefaultNS, member, client.WriteOptions{})
			w.note("restart-member", err)
		case n < 75:
			_, err := api.RestartSet(ctx, spec.DefaultNS, s.name, client.RestartRequest{}, client.WriteOptions{})
			w.note("restart", err)
		case n < 80:
			_, err := api.Delete(ctx, client.StatefulSets, spec.DefaultNS, s.name, client.WriteOptions{})
			w.note("delete-set", err)
		case n < 85:
			_, err := api.Cordon(ctx, fmt.Sprintf("h%d", 1+r.IntN(chaosHosts)), client.WriteOptions{})
			w.note("cordon", err)
		case n < 90:
			_, err := api.Drain(ctx, fmt.Sprintf("h%d", 1+r.IntN(chaosHosts)), client.WriteOptions{})
			w.note("drain", err)
		case n < 92:
			_, err := api.Freeze(ctx, client.WriteOptions{})
			w.note("freeze", err)
		case n < 94:
			_, err := api.TransferLeader(ctx, "", client.WriteOptions{})
			w.note("transfer-leader", err)
		default:
			w.note("at-ease", w.atEase(ctx, api))
		}
	}
}

// atEase unfreezes the cluster and uncordons every node.
func (w *labour) atEase(ctx context.Context, api *client.Client) error {
	err := w.ask(ctx, "unfreeze", func(ctx context.Context) error {
		_, err := api.Unfreeze(ctx, client.WriteOptions{})
		return err
	})
	for _, h := range w.lab.hosts {
		err = errors.Join(err, w.ask(ctx, "uncordon "+h.name, func(ctx context.Context) error {
			_, err := api.Uncordon(ctx, h.name, client.WriteOptions{})
			return err
		}))
	}
	return err
}

// ask makes one API call with its own timeout, and logs the call if it is slow.
func (w *labour) ask(ctx context.Context, what string, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	began := time.Now()
	err := f(ctx)
	if took := time.Since(began); took > 2*time.Second {
		w.lab.t.Logf("%s took %.1fs (%v)", what, took.Seconds(), err)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

func (w *labour) pick(r *rand.Rand) *chaosSet {
	w.mu.Lock()
	defer w.mu.Unlock()
	names := slices.Sorted(maps.Keys(w.sets))
	return w.sets[names[r.IntN(len(names))]]
}

// scale requests a random number of replicas. After a refusal, it sometimes retries and accepts the unhealthy members.
func (w *labour) scale(ctx context.Context, api *client.Client, s *chaosSet, r *rand.Rand) {
	n := r.IntN(s.most + 1)
	_, _, err := api.Scale(ctx, spec.DefaultNS, s.name, client.ScaleRequest{Replicas: &n}, client.WriteOptions{})
	w.note("scale", err)
	if spec.CodeOf(err) != spec.CodeRefused || r.IntN(2) == 0 {
		return
	}
	ms, _, err := client.List[spec.Member](ctx, api, client.Members, client.ReadOptions{Namespace: spec.DefaultNS})
	if err != nil {
		return
	}
	var sick []string
	for _, m := range ms {
		if m.Spec.Set == s.name && !m.Status.Healthy {
			sick = append(sick, m.Metadata.Name)
		}
	}
	_, _, err = api.Scale(ctx, spec.DefaultNS, s.name, client.ScaleRequest{Replicas: &n, AcceptUnhealthy: sick}, client.WriteOptions{})
	w.note("scale-accepting", err)
}

// roll applies a new template, which is sometimes one that cannot run. This also recreates a set that was deleted.
func (w *labour) roll(ctx context.Context, api *client.Client, s *chaosSet, r *rand.Rand) {
	n := 1 + r.IntN(s.most)
	w.mu.Lock()
	s.generation++
	s.broken = r.IntN(5) == 0
	d := w.define(s, n)
	w.mu.Unlock()
	if old, _, err := client.Get[spec.StatefulSet](ctx, api, client.StatefulSets, spec.DefaultNS, s.name, client.ReadOptions{}); err == nil {
		d.Spec.Replicas = old.Spec.Replicas
	}
	_, _, err := api.PutStatefulSet(ctx, d, client.WriteOptions{})
	w.note("roll", err)
}

// keeperOfVolumes is the only user who releases directories, undoes releases, and moves and rebuilds members. That keeps the ledger
// accurate.
func (w *labour) keeperOfVolumes(ctx context.Context, r *rand.Rand) {
	for pause(ctx, 300*time.Millisecond+time.Duration(r.Int64N(int64(2*time.Second)))) {
		api := w.lab.anyAPI(r)
		if api == nil {
			continue
		}
		vs, _, err := client.List[spec.Volume](ctx, api, client.Volumes, client.ReadOptions{Namespace: spec.DefaultNS})
		vs = slices.DeleteFunc(vs, func(v spec.Volume) bool { return !w.shares(v.Spec.Set) })
		if err != nil || len(vs) == 0 {
			continue
		}
		v := vs[r.IntN(len(vs))]
		at := containerOf(&v)
		// Require this version, because another volume may have taken the name by now.
		o := client.WriteOptions{IfVersion: v.Metadata.ResourceVersion}
		switch phase := v.Status.Phase; {
		case phase == spec.VolumeBound && r.IntN(4) > 0:
			w.move(ctx, api, &v, r)
		case phase == spec.VolumeReleasing:
			back, _, err := api.UndoRelease(ctx, spec.DefaultNS, v.Metadata.Name, client.WriteOptions{})
			w.note("undo-release", err)
			if err == nil {
				w.ledger.setReleased(containerOf(back), false)
			}
		default: // the release of a volume that is in use must be refused
			for _, old := range vs { // the member may have moved to this directory from one of those, and not run since
				if phase == spec.VolumeRetained && old.Status.Phase == spec.VolumeAbandoned && claimOf(old.Metadata.Name) == claimOf(at) {
					w.ledger.setParted(containerOf(&old))
				}
			}
			was := w.ledger.isReleased(at)
			w.ledger.setReleased(at, true)
			req := client.ReleaseRequest{}
			if r.IntN(4) == 0 {
				req = client.ReleaseRequest{Now: true, Confirm: v.Metadata.Name}
			}
			_, _, err := api.ReleaseVolume(ctx, spec.DefaultNS, v.Metadata.Name, req, o)
			w.note("release-"+strings.ToLower(v.Status.Phase), err)
			if err == nil && (phase == spec.VolumeBound || phase == spec.VolumeCopying) {
				w.lab.t.Errorf("the release of %s was accepted while it was in use", at)
			}
			if c := spec.CodeOf(err); err != nil && (c == spec.CodeRefused || c == spec.CodeConflict || c == spec.CodeNotFound || c == spec.CodeInvalid) {
				w.ledger.setReleased(at, was)
				continue
			}
			w.ledger.setParted(at)
		}
	}
}

// move moves or rebuilds the member of a volume, and sometimes cancels that a moment later.
func (w *labour) move(ctx context.Context, api *client.Client, v *spec.Volume, r *rand.Rand) {
	member, to := spec.MemberName(v.Spec.Set, v.Spec.Ordinal), ""
	if r.IntN(2) == 0 {
		to = w.lab.hosts[r.IntN(chaosHosts)].name
	}
	if r.IntN(4) == 0 {
		w.note("rebuild", w.rebuild(ctx, api, v, client.RebuildRequest{To: to, Confirm: member}))
	} else {
		w.ledger.setMoved(claimOf(v.Metadata.Name))
		_, _, err := api.MoveMember(ctx, spec.DefaultNS, member, client.MoveRequest{To: to}, client.WriteOptions{})
		w.note("move", err)
	}
	if r.IntN(3) == 0 && pause(ctx, time.Duration(r.IntN(400))*time.Millisecond) {
		_, _, err := api.CancelMove(ctx, spec.DefaultNS, member, client.WriteOptions{})
		w.note("cancel-move", err)
	}
}

// rebuild marks every directory that the volume's member has had as abandoned, because a move may be switching between them.
func (w *labour) rebuild(ctx context.Context, api *client.Client, v *spec.Volume, req client.RebuildRequest) error {
	all, _, err := client.List[spec.Volume](ctx, api, client.Volumes, client.ReadOptions{Namespace: spec.DefaultNS, Consistent: true})
	if err != nil {
		return err
	}
	for _, other := range all {
		if claimOf(other.Metadata.Name) == claimOf(v.Metadata.Name) {
			w.ledger.setParted(containerOf(&other))
		}
	}
	_, _, err = api.RebuildMember(ctx, spec.DefaultNS, req.Confirm, req, client.WriteOptions{})
	return err
}

// containerOf returns the name of a volume's directory on disk, NAME.UID8.
func containerOf(v *spec.Volume) string {
	return claimOf(v.Metadata.Name) + "." + v.Metadata.UID[:8] // a volume that has passed its name to a newer one is already called NAME.UID8
}
