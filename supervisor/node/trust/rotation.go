package trust

import (
	"cmp"
	"fmt"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/pki"
	"supd/supervisor/spec"
)

// CAStatus describes the cluster's CA. Only the leader knows what a rotation waits for.
func (c *Credentials) CAStatus() (client.CAStatus, error) {
	cluster := c.store.View().Cluster
	out := client.CAStatus{Certificate: cmp.Or(cluster.CA, string(c.pki.CA()))}
	if r := cluster.Rotation; r != nil {
		out.Phase = r.Phase
		if waits := c.rotationWaits.Load(); waits != nil {
			out.Waits = *waits
		}
	}
	var err error
	out.Pin, err = pki.PinOf([]byte(out.Certificate))
	return out, err
}

// RotateCA begins a rotation on the leader, unless the requested rotation is in progress or complete. propose puts the
// command into the log.
func (c *Credentials) RotateCA(in client.RotateCARequest, propose func(state.Command) error) error {
	c.beginning.Lock()
	defer c.beginning.Unlock()

	seed := pki.NewSeed()
	if in.Secret != "" {
		var err error
		if seed, err = pki.SeedFrom(in.Secret); err != nil {
			return spec.Errorf(spec.CodeInvalid, "%v", err)
		}
	}
	next, err := seed.CA()
	if err != nil {
		return err
	}

	cluster := c.store.View().Cluster
	if begin, err := c.mustBegin(&cluster, in, next); err != nil || !begin {
		return err
	}
	lineage, err := c.lineageTo(seed, next, &cluster)
	if err != nil {
		return err
	}

	cmd := &state.BeginRotation{IfCA: cluster.CA, CA: string(next.Certificate()), Lineage: string(lineage)}
	if err := propose(cmd); err != nil {
		return err
	}
	if r := c.store.View().Cluster.Rotation; r == nil || r.CA != cmd.CA {
		return nil // a dry run
	}
	return c.pki.Prepare(pki.Next{CA: cmd.CA, Lineage: cmd.Lineage, GossipKeys: firstGossipKeys(seed), Seed: seed.Text()})
}

// lineageTo returns the cluster's lineage with next at its end. After a recovery that has lost the seed, the current CA
// cannot endorse next. The nodes still follow, because they learn of next from the log.
func (c *Credentials) lineageTo(seed pki.Seed, next *pki.CA, cluster *state.Cluster) ([]byte, error) {
	if !c.HasSeed() && cluster.Recovered != "" {
		return next.Supplant([]byte(cmp.Or(cluster.Lineage, string(c.pki.CA())))), nil
	}
	old, err := c.authority()
	if err != nil {
		return nil, err
	}
	lineage, err := old.Endorse(next, []byte(cluster.Lineage))
	if err != nil || !passesKeyOn(c.store.View()) {
		return lineage, err
	}
	return seed.Inherit(c.pki.Seed(), lineage)
}

// passesKeyOn reports whether a rotation adds the secrets key to the lineage. A node that is too old for secrets would then
// rewrite its copy after every entry, so the key is dropped in that case, but never while it is needed for a stored value.
func passesKeyOn(v *state.View) bool {
	for range v.Secrets("") {
		return true
	}
	return v.Knows(&state.PutSecret{})
}

// mustBegin reports whether a request needs a new rotation, to next.
func (c *Credentials) mustBegin(cluster *state.Cluster, in client.RotateCARequest, next *pki.CA) (bool, error) {
	r := cluster.Rotation
	underWay := r != nil && (r.Phase != state.RotationPrepare || !c.pki.SeedOf(r.CA).IsZero())
	switch pin := c.pki.Pin(); {
	case !c.pki.HasHad(in.From):
		return false, spec.Errorf(spec.CodeInvalid, "cannot rotate the CA: \"from\" must be the pin of the current CA (%s)", pin)
	case underWay && in.Secret != "" && r.CA != string(next.Certificate()):
		return false, cluster.CheckNoRotation("switch to this secret")
	case underWay, r == nil && next.Pin() == pin, r == nil && in.From != pin && in.Secret == "":
		return false, nil
	case c.pki.HasHad(next.Pin()):
		return false, spec.Errorf(spec.CodeRefused,
			"cannot switch to this secret because the cluster has used it before. To generate a new secret, run: supd secret")
	case in.From != pin:
		return false, spec.Errorf(spec.CodeConflict, "cannot rotate the CA: another user has rotated it in the meantime. Run the command again")
	}
	return true, nil
}

func firstGossipKeys(seed pki.Seed) string { return seed.GossipKeys(0, time.Time{}).Text() }

// RotationStep completes a phase of the rotation on this node, or returns what it needs for that. It acts only on its
// own copy of the log, regardless of the caller.
func (c *Credentials) RotationStep(in client.RotationStep) (client.RotationNeeds, error) {
	var none client.RotationNeeds
	c.stepping.Lock()
	defer c.stepping.Unlock()

	r := c.store.View().Cluster.Rotation
	if r == nil || r.CA != in.CA || r.Phase != in.Phase {
		return none, spec.Errorf(spec.CodeConflict, "the node's Raft log has not reached this phase of the CA rotation yet")
	}
	if string(c.pki.CA()) == r.CA {
		return none, nil
	}

	err := c.pki.Prepare(pki.Next{CA: r.CA, Lineage: r.Lineage, GossipKeys: in.GossipKeys, Seed: in.Seed, Certificate: in.Certificate})
	if err != nil {
		return none, err
	}
	request, err := c.pki.NextRequest(c.opts.ID, time.Now(), hostsOf(c.opts.Config)...)
	needs := client.RotationNeeds{Request: string(request), Seed: c.HasSeed() && c.pki.SeedOf(r.CA).IsZero()}
	if err != nil || needs != none {
		return needs, err
	}

	switch r.Phase {
	case state.RotationSwitch:
		err = c.pki.Switch(r.CA)
	case state.RotationRetire:
		err = c.pki.Retire(r.CA)
	}
	if err != nil {
		return none, fmt.Errorf("cannot complete phase %s: %w", r.Phase, err)
	}
	return none, nil
}

// holdsCAOf reports whether this node's CA matches the View's. They differ at the end of a rotation, and while the node
// replays entries from before one.
func (c *Credentials) holdsCAOf(cluster *state.Cluster) bool {
	return cluster.CA == "" || cluster.CA == string(c.pki.CA())
}
