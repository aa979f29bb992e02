package sim

import (
	"maps"
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// abandonTogether abandons all directories of one member on a node that is away, as supctl volume abandon does.
func (w *World) abandonTogether() {
	identity := ""
	for _, k := range slices.Sorted(maps.Keys(w.check.volumes)) {
		if v := w.check.volumes[k]; v.phase == spec.VolumeBound && w.check.away(v.node) && (identity == "" || identity == v.identity) {
			identity = v.identity
			w.submit(&state.AbandonVolume{Namespace: namespace, Name: strings.TrimPrefix(k, namespace+"/")})
		}
	}
}

// adopt names one abandoned or set-aside directory on a node that answers.
func (w *World) adopt() {
	var names []string
	for _, k := range slices.Sorted(maps.Keys(w.check.volumes)) {
		if v := w.check.volumes[k]; v.adoptable() && !w.check.away(v.node) {
			names = append(names, strings.TrimPrefix(k, namespace+"/"))
		}
	}
	if len(names) > 0 {
		w.submit(&state.AdoptVolume{Namespace: namespace, Name: names[w.interventions.IntN(len(names))], Together: true})
	}
}

func (v *volumeRecord) adoptable() bool {
	return v.phase == spec.VolumeAbandoned || (v.phase == spec.VolumeRetained && v.aside)
}

// abandonFound does without the directories that an adoption has displaced, where a member waits for that choice.
func (w *World) abandonFound() {
	for v := range w.check.ref.Volumes(namespace) {
		if v.Phase == spec.VolumeFound {
			w.submit(&state.AbandonVolume{Namespace: namespace, Name: v.Name()})
		}
	}
}

// chooseAmongVolumes follows the advice for a member whose adopted volumes are on different nodes.
func (w *World) chooseAmongVolumes() {
	for v := range w.check.ref.Volumes(namespace) {
		s := w.check.ref.Set(namespace, v.Set)
		isAwaited := s != nil && s.Wants(v.Ordinal) && w.check.ref.Member(namespace, v.Set, v.Ordinal) == nil
		if isAwaited && v.Phase == spec.VolumeRetained && w.check.hasVolumesApart(key(namespace, v.Set, v.Ordinal)) {
			w.submit(&state.ReleaseVolume{Namespace: namespace, Name: v.Name(), At: w.check.now()})
			return
		}
	}
}

// adoption is an operator's choice of a directory on a node, at an index of the log.
type adoption struct {
	node  string
	index uint64
}

// takeAdopt notes which directory an operator wants for an ordinal. A running member is stopped for it.
func (c *checker) takeAdopt(x *state.AdoptVolume) {
	v := c.volumes[x.Namespace+"/"+x.Name]
	if v == nil {
		return // it was adopted before
	}
	if !v.adoptable() || c.away(v.node) {
		c.fail("adoption", "%s is adopted while it is %s on %s", x.Name, v.phase, v.node)
	}

	c.adopting[v.identity] = adoption{node: v.node, index: c.ref.Index}
	m := c.members[v.identity]
	now := c.ref.MemberNamed(namespace, strings.TrimPrefix(v.identity, namespace+"/"))
	if m != nil && now != nil && now.Why == state.WhyVolumeAdopted {
		m.desired = now.Desired
	}
	c.followAdoption(v.identity)
}

// followAdoptions looks for adoptions that a report of a stop has completed.
func (c *checker) followAdoptions(x *state.Report) {
	for _, r := range x.Members {
		if id := key(r.Namespace, r.Set, r.Ordinal); r.Seen.Phase == spec.MemberStopped && c.adopting[id].node != "" {
			c.followAdoption(id)
		}
	}
}

// followAdoption reads from the View which directories an ordinal has now, and judges the exchange by what is on the
// hosts. Which directories an adoption takes along is the state's choice, so the checker cannot predict it.
func (c *checker) followAdoption(id string) {
	set, ordinal, _ := spec.SplitMember(strings.TrimPrefix(id, namespace+"/"))
	now := map[string]*state.Volume{}
	for v := range c.ref.SetVolumes(namespace, set) {
		if v.Ordinal == ordinal {
			now[v.UID] = v
		}
	}

	var adopted []*volumeRecord
	renamed := map[string]*volumeRecord{}
	for _, k := range slices.Sorted(maps.Keys(c.volumes)) {
		v := c.volumes[k]
		if v.identity != id || (now[v.uid] != nil && v.given == now[v.uid].GivenUp() && v.aside == now[v.uid].Aside) {
			continue
		}
		delete(c.volumes, k)
		c.unhome(v.uid)
		if now[v.uid] == nil {
			c.checkUnused(v)
			continue
		}
		if v.exchange(now[v.uid], c.ref.Index); now[v.uid].Current() {
			adopted = append(adopted, v)
		}
		renamed[namespace+"/"+now[v.uid].Name()] = v
	}
	maps.Copy(c.volumes, renamed)

	if len(adopted) > 0 {
		c.checkAdopted(id, adopted)
		c.moveToAdopted(id, c.ref.Member(namespace, set, ordinal), adopted[0])
	}
	if !slices.ContainsFunc(slices.Collect(maps.Values(now)), func(v *state.Volume) bool { return v.Taken }) {
		delete(c.adopting, id) // a later exchange has another cause, such as a move
	}
}

// exchange records that a directory was adopted or has made way.
func (v *volumeRecord) exchange(now *state.Volume, index uint64) {
	v.given = now.GivenUp()
	v.gaveAt = index
	v.aside = now.Aside
	switch {
	case v.aside: // it stays in the trash
	case v.given:
		v.phase = spec.VolumeAbandoned
	case now.Phase == spec.VolumeRetained:
		v.phase = spec.VolumeRetained
	default:
		v.phase = spec.VolumeBound
	}
}

// directory returns a volume's directory on its host, or nil.
func (c *checker) directory(v *volumeRecord) *dir {
	for _, h := range c.world.hosts {
		if d := h.dirs[v.uid]; d != nil {
			return d
		}
	}
	return nil
}

// checkUnused checks that an adoption drops no record of a directory whose node has reported it (S3).
func (c *checker) checkUnused(v *volumeRecord) {
	if v.made {
		c.fail("S3", "an adoption has dropped the record of the directory %s of %s", v.uid, v.identity)
	}
}

// checkAdopted checks that directories come only from the node that the operator chose, and that none is left behind
// that was last written together with one of them.
func (c *checker) checkAdopted(id string, adopted []*volumeRecord) {
	s := c.setOf(id)
	for _, v := range adopted {
		c.rehome(c.hostID(v.node), v)
		if v.node != c.adopting[id].node {
			c.fail("adoption", "%s gets the directory %s on %s, although the operator chose one on %s", id, v.uid, v.node, c.adopting[id].node)
		}

		d := c.directory(v)
		if s == nil || d == nil {
			continue
		}
		bringsData := d.used && named(s.spec.Volumes, d.template) && v.phase == spec.VolumeBound
		if !bringsData {
			continue
		}

		for _, k := range slices.Sorted(maps.Keys(c.volumes)) {
			other := c.volumes[k]
			own := c.volumes[claim(k)]
			od := c.directory(other)
			if other.identity != id || other.phase != spec.VolumeAbandoned || od == nil {
				continue
			}
			writtenTogether := od.claim == d.claim && named(s.spec.Volumes, od.template)
			leftBehind := own == nil || own.node != v.node
			abandonedMeanwhile := c.adopting[id].index < other.gaveAt && other.gaveAt < c.ref.Index // the operator's later choice holds
			if writtenTogether && leftBehind && !abandonedMeanwhile {
				c.fail("adoption", "%s gets its old %s without the %s that was written with it", id, d.template, od.template)
			}
		}
	}
}

// moveToAdopted checks that a member gets adopted directories only while it does not run, and that it then has all its
// directories on its node.
func (c *checker) moveToAdopted(id string, now *state.Member, v *volumeRecord) {
	m := c.members[id]
	switch {
	case m == nil:
	case now == nil: // only its reservation existed, and is made again
		if m.epoch != 0 {
			c.fail("S1", "an adoption has dropped the record of %s, which has run", id)
		}
		c.setOf(id).keepStop(m)
		delete(c.members, id)
	case v.phase == spec.VolumeBound:
		c.gone(id, "gets other directories")
		m.node, m.fresh = v.node, false
		for _, k := range slices.Sorted(maps.Keys(c.volumes)) {
			if other := c.volumes[k]; other.identity == id && other.phase == spec.VolumeBound && other.node != m.node {
				c.fail("adoption", "%s moves to %s, and its %s stays on %s", id, m.node, k, other.node)
			}
		}
	}
}
