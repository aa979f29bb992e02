package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/plan"
	"supd/supervisor/spec"
)

// operated is a set as its operators know it.
type operated struct {
	name    string
	kind    string
	version int
	fixed   *spec.StatefulSetSpec // what may not change while the set lives
	hooked  bool                  // its sets have hooks
}

const namespace = "default"

// operate sends one random command, without checking that it makes sense.
func (w *World) operate() {
	if name := w.missingVolume(); name != "" && w.disks.IntN(3) == 0 {
		w.submit(&state.AbandonVolume{Namespace: namespace, Name: name, Missing: true})
		return
	}
	if name := w.lostVolume(); name != "" && w.keeperFaults.IntN(3) == 0 {
		w.submit(&state.AbandonVolume{Namespace: namespace, Name: name})
		return
	}
	if ids := slices.Sorted(maps.Keys(w.check.kept)); len(ids) > 0 && w.returns.IntN(4) == 0 {
		w.submit(&state.UnforgetNode{Node: ids[w.returns.IntN(len(ids))]})
		return
	}
	if w.probing != nil && w.probing.IntN(4) == 0 {
		o := w.ops[w.probing.IntN(len(w.ops))]
		if cur := w.check.sets[namespace+"/"+o.name]; cur != nil && !cur.deleting {
			w.submit(w.reprobe(o, cur))
			return
		}
	}

	o := w.ops[w.rng.IntN(len(w.ops))]
	ordinal := w.rng.IntN(5)
	var c state.Command
	n := w.rng.IntN(100)
	if w.check.sets[namespace+"/"+o.name] == nil && n < 60 {
		n = 0
	}
	cur := w.check.sets[namespace+"/"+o.name]
	switch {
	case w.planted.StartsBesideStale && w.chance(0.3): // what leaves stale members behind is rare otherwise
		c = &state.AbandonVolume{Namespace: namespace, Name: w.strandedVolume()}
	case n < 20 && cur != nil && w.chance(0.25):
		c = w.flip(o, cur)
	case n < 20 && cur != nil && !w.simpleRollouts && w.chance(0.6):
		if c = w.rollout(o, cur); w.chance(0.5) && !w.noVolumes {
			c = w.reshape(o, cur)
		}
	case n < 20:
		c = w.define(o, []string{kindGood, kindGood, kindGood, kindSlow, kindNever, kindLoop}[w.rng.IntN(6)])
	case n < 50:
		s := &state.ScaleSet{Namespace: namespace, Name: o.name, Replicas: w.rng.IntN(6), Silent: w.silentMembers()}
		if w.chance(0.25) {
			for i := range 5 {
				if w.chance(0.5) {
					s.AcceptUnhealthy = append(s.AcceptUnhealthy, spec.MemberName(o.name, i))
				}
			}
		}
		c = s
	case n < 55:
		r := &state.Restart{Namespace: namespace, Set: o.name}
		if w.chance(0.5) {
			r.Ordinals = []int{ordinal}
		}
		c = r
	case n < 58 && cur != nil && len(cur.gone) > 0:
		c = &state.ConfirmMembers{Namespace: namespace, Name: o.name}
	case n < 63:
		c = &state.DeleteMember{Namespace: namespace, Set: o.name, Ordinal: ordinal}
	case n < 68:
		c = w.deletion(o.name)
	case n < 80:
		at := w.deadline(w.among(-time.Second, 20*time.Second))
		c = &state.ReleaseVolume{Namespace: namespace, Name: w.volume(spec.VolumeRetained), At: at}
	case n < 88:
		name := w.volume(spec.VolumeReleasing)
		v := w.check.volumes[namespace+"/"+name]
		c = &state.UndoRelease{Namespace: namespace, Name: name, WholeSnapshot: v != nil && v.snapshot != "" && w.step%2 == 0}
	case n < 89:
		c = w.forget()
	case n < 92:
		c = &state.AbandonVolume{Namespace: namespace, Name: w.strandedVolume()}
	case n < 96:
		host := w.hosts[w.rng.IntN(len(w.hosts))].name
		switch {
		case w.chance(0.4):
			c = &state.DrainNode{Name: host}
		case w.chance(0.1):
			c = &state.LabelNode{Name: host, Set: map[string]string{"rack": fmt.Sprint(ordinal)}}
		default:
			c = &state.CordonNode{Name: host, Cordon: w.chance(0.3)}
		}
	case n < 97:
		c = &state.SetStopping{Stopping: true}
	case n < 98:
		c = &state.SetFrozen{Frozen: w.chance(0.3)}
	default:
		c = &state.SetStopping{Stopping: false}
	}
	w.submit(c)
}

// volume picks a volume, usually one in the given phase.
func (w *World) volume(phase string) string {
	var fit, all []string
	for _, k := range slices.Sorted(maps.Keys(w.check.volumes)) {
		all = append(all, strings.TrimPrefix(k, namespace+"/"))
		if w.check.volumes[k].phase == phase {
			fit = append(fit, all[len(all)-1])
		}
	}
	switch {
	case len(fit) > 0 && w.chance(0.8):
		return fit[w.rng.IntN(len(fit))]
	case len(all) > 0:
		return all[w.rng.IntN(len(all))]
	}
	return "data-none-0"
}

// submit sends an operator's command.
func (w *World) submit(c state.Command) {
	if put, ok := c.(*state.PutSet); ok {
		put.ProbeRevisions = w.probing != nil
		w.addArtifacts(put)
		addArchive(put)
		w.addRestore(put)
	}
	w.send(&message{kind: "wish " + name(c), arrive: func() { w.request("operator", c, nil) }})
}

// silentMembers names the members whose node has not answered recently, as the server does for a scale-down. It takes
// their places from the checker's record.
func (w *World) silentMembers() (out []string) {
	if w.lead == nil {
		return nil
	}
	silent := w.lead.silent(w)
	for _, id := range slices.Sorted(maps.Keys(w.check.members)) {
		if m := w.check.members[id]; silent(m.node) {
			out = append(out, spec.MemberName(m.set, m.ordinal))
		}
	}
	return out
}

// define makes a definition with defaults, as the server would send it.
func (w *World) define(o *operated, kind string) *state.PutSet {
	o.version++
	o.kind = kind
	if w.check.sets[namespace+"/"+o.name] == nil {
		o.fixed = nil
	}
	if o.fixed == nil {
		o.fixed = &spec.StatefulSetSpec{ServiceName: o.name, Network: spec.Network{Mode: spec.NetworkMember, Resolve: spec.ResolvePrivate}}
		if w.chance(0.7) && !w.noVolumes {
			o.fixed.Volumes = []spec.VolumeSpec{{Name: "data"}}
			if w.interventions != nil && w.interventions.IntN(2) == 0 {
				o.fixed.Volumes = append(o.fixed.Volumes, spec.VolumeSpec{Name: "logs", StorageClass: w.someClass()})
			}
		}
	}

	s := *o.fixed
	n := w.rng.IntN(6)
	if cur := w.check.sets[namespace+"/"+o.name]; cur != nil && w.chance(0.7) {
		n = cur.replicas
	}
	s.Replicas = &n
	s.PodManagementPolicy = []string{spec.OrderedReady, spec.OrderedReady, spec.OrderedStarted, spec.Parallel}[w.rng.IntN(4)]
	s.UpdateStrategy.Type = []string{spec.RollingUpdate, spec.RollingUpdate, spec.RollingUpdate, spec.OnDelete, spec.Recreate}[w.rng.IntN(5)]
	s.UpdateStrategy.RollingUpdate = &spec.RollingUpdateOptions{MaxUnavailable: spec.IntOrString(fmt.Sprint(1 + w.rng.IntN(2)))}
	if w.chance(0.2) {
		s.UpdateStrategy.RollingUpdate.Partition = w.rng.IntN(4)
	}
	if w.chance(0.3) {
		s.MinReady = new(spec.Duration(w.among(0, 5*time.Second)))
	}

	if w.chance(0.1) {
		s.VolumeRetention = spec.VolumeRetention{WhenScaled: spec.Delete, WhenDeleted: spec.Delete}
	} else {
		s.VolumeRetention = spec.VolumeRetention{WhenScaled: spec.Retain, WhenDeleted: spec.Retain}
	}
	s.OnNodeLoss = spec.Keep
	if w.chance(0.5) || (w.keeperFaults != nil && w.keeperFaults.IntN(4) > 0) {
		s.OnNodeLoss = spec.Fence
	}
	if !w.simpleRollouts && w.chance(0.3) {
		deadline := spec.Duration(w.among(5*time.Second, 30*time.Second))
		s.AutoRollback, s.ProgressDeadline = true, &deadline
	}

	version := o.version
	if w.chance(0.4) {
		version = max(1, version-1) // back to the last one
	}
	return w.put(o, &s, kind, version)
}

func (w *World) put(o *operated, s *spec.StatefulSetSpec, kind string, version int) *state.PutSet {
	main := spec.Process{Name: mainProcess, Exec: spec.Exec{Command: []string{kind, fmt.Sprint(version)}, Env: w.envOf(o)}}
	if kind != kindGood || version%3 != 0 {
		period := spec.Duration(100 * time.Millisecond)
		main.Readiness = &spec.Probe{Exec: []string{"true"}, Period: &period}
	}
	if o.hooked {
		main.Hooks = hooks(len(s.Volumes) > 0)
	}
	if version%4 == 2 || w.hasMayStop {
		main.MayStop = &spec.Probe{Exec: []string{"may-stop"}}
	}
	main.Backups = w.backupsOf(version)
	s.Processes = []spec.Process{main}
	w.chooseArchive(o, s, version)
	return &state.PutSet{
		Namespace: namespace, Name: o.name, UID: w.uid("set"), Spec: *s, Template: spec.Template{Processes: s.Processes},
		Silent: w.silentMembers(), Rules: state.RulesNow,
	}
}

// rollout pauses, resumes or undoes one.
func (w *World) rollout(o *operated, cur *setRecord) state.Command {
	if w.chance(0.5) {
		return &state.PauseRollout{Namespace: namespace, Name: o.name, Paused: w.chance(0.5)}
	}
	hashes := slices.Sorted(maps.Keys(cur.kinds))
	return &state.UndoRollout{Namespace: namespace, Name: o.name, Revision: hashes[w.rng.IntN(len(hashes))]}
}

// reshape adds volumes to a living set and drops others, and changes nothing else.
func (w *World) reshape(o *operated, cur *setRecord) state.Command {
	s := cur.spec
	replicas := cur.replicas
	s.Replicas = &replicas
	s.Volumes = nil
	for _, name := range []string{"data", "logs", "more"} {
		if w.chance(0.6) {
			s.Volumes = append(s.Volumes, spec.VolumeSpec{Name: name, StorageClass: w.someClass()})
		}
	}
	o.fixed.Volumes = s.Volumes
	return &state.PutSet{
		Namespace: namespace, Name: o.name, UID: w.uid("set"), Spec: s, Template: spec.Template{Processes: s.Processes},
		Silent: w.silentMembers(), Rules: state.RulesNow,
	}
}

// repair gives every living set a good template, uncordons all nodes and lets the cluster run. It does what an
// operator would do, and nothing more.
func (w *World) repair() {
	w.submit(&state.SetStopping{Stopping: false})
	w.submit(&state.SetFrozen{})
	for _, h := range w.hosts {
		w.submit(&state.CordonNode{Name: h.name, Cordon: false})
	}
	for _, k := range slices.Sorted(maps.Keys(w.check.volumes)) {
		if v := w.check.volumes[k]; w.check.forgotten[v.node] && v.phase != spec.VolumeAbandoned {
			w.submit(&state.AbandonVolume{Namespace: namespace, Name: strings.TrimPrefix(k, namespace+"/")})
		}
	}

	for _, start := range w.starts() {
		w.submit(start)
	}
	w.abandonFound()
	w.chooseAmongVolumes()
	w.bringBack()
	w.accept()
	w.changeDowntimes()

	for _, o := range w.ops {
		set := w.check.sets[namespace+"/"+o.name]
		if set == nil || set.deleting {
			continue
		}
		if set.positions() && w.withoutData(o.name) {
			w.submit(&state.Restart{Namespace: namespace, Set: o.name, Reform: true})
		}
		if !w.simpleRollouts {
			w.submit(&state.PauseRollout{Namespace: namespace, Name: o.name})
		}
		if set.good() && !set.spec.AutoRollback {
			continue
		}
		s := set.spec
		s.AutoRollback = false // what all ran last may be no better than the present
		s.UpdateStrategy = spec.UpdateStrategy{Type: spec.RollingUpdate, RollingUpdate: &spec.RollingUpdateOptions{MaxUnavailable: "1"}}
		o.version++
		c := w.put(o, &s, kindGood, o.version)
		c.Silent = nil
		w.submit(c)
	}
}

// withoutData reports whether a set has lost all its data and waits for an operator to restart it as new.
func (w *World) withoutData(set string) bool {
	return slices.ContainsFunc(w.waits, func(x plan.Wait) bool {
		return x.Set == set && x.Subject == set && x.Reason == spec.ReasonPositionWaits
	})
}

// forget returns a command that forgets a host, usually one that is away. It always leaves a majority of the hosts.
func (w *World) forget() state.Command {
	h := w.hosts[w.rng.IntN(len(w.hosts))]
	for _, other := range w.hosts {
		if n := w.check.nodes[other.name]; n != nil && n.state == spec.NodeLost && n.id == other.id && w.chance(0.8) {
			h = other
		}
	}
	if len(w.check.forgotten) >= (len(w.hosts)-1)/2 || w.check.forgotten[h.id] {
		return &state.ForgetNode{Name: "nobody", ID: "nobody.id"}
	}
	return &state.ForgetNode{Name: h.name, ID: h.id, Keep: spec.Duration(state.ForgetKeep)}
}

// missingVolume returns a volume that its node reported missing, or "". It skips sets with a position hook, which need
// an operator once their last data is gone.
func (w *World) missingVolume() string {
	if w.disks == nil {
		return ""
	}
	for _, k := range slices.Sorted(maps.Keys(w.check.volumes)) {
		v := w.check.volumes[k]
		set, _, _ := spec.SplitMember(strings.TrimPrefix(v.identity, namespace+"/"))
		if s := w.check.sets[namespace+"/"+set]; v.missing && !v.given && (s == nil || !s.positions()) {
			return strings.TrimPrefix(k, namespace+"/")
		}
	}
	return ""
}

// strandedVolume picks a volume, mostly one whose node is lost.
func (w *World) strandedVolume() string {
	for _, k := range slices.Sorted(maps.Keys(w.check.volumes)) {
		v := w.check.volumes[k]
		if n := w.check.nodes[v.node]; v.phase != spec.VolumeAbandoned && (n == nil || n.state == spec.NodeLost) && w.chance(0.7) {
			return strings.TrimPrefix(k, namespace+"/")
		}
	}
	return w.volume(spec.VolumeBound)
}

// flip changes what becomes of a live set's members on a lost node, and nothing else.
func (w *World) flip(o *operated, cur *setRecord) state.Command {
	s := cur.spec
	replicas := cur.replicas
	s.Replicas = &replicas
	s.OnNodeLoss = map[string]string{spec.Keep: spec.Fence, spec.Fence: spec.Keep}[s.OnNodeLoss]
	return &state.PutSet{
		Namespace: namespace, Name: o.name, UID: w.uid("set"), Spec: s, Template: spec.Template{Processes: s.Processes},
		Silent: w.silentMembers(), Rules: state.RulesNow,
	}
}
