package trust

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/pki"
)

const (
	// rotationRetry is the pause between two attempts at a phase.
	rotationRetry = time.Second
	// stepTimeout bounds one request to one node, and one proposal.
	stepTimeout = 5 * time.Second
)

// followRotations drives the log's rotation while this node leads, until ctx ends. On every node it saves the lineage,
// and closes idle connections that show a replaced certificate.
func (c *Credentials) followRotations(ctx context.Context) error {
	var last lastError
	pin, switched := c.pki.Pin(), c.pki.Switched()
	for {
		pkiChanged, viewChanged := c.pki.Changed(), c.store.Changed()
		if p, s := c.pki.Pin(), c.pki.Switched(); p != pin || s != switched {
			pin, switched = p, s
			c.renewed()
		}

		v := c.store.View()
		var again <-chan time.Time
		var err error
		if v.Cluster.Rotation != nil {
			err, again = c.drivePhase(ctx, v), time.After(rotationRetry)
		} else if v.Cluster.Lineage != "" && c.holdsCAOf(&v.Cluster) {
			err = c.pki.SaveLineage([]byte(v.Cluster.Lineage))
		}
		if last.isNew(ctx, err) {
			c.log.Warn("CA rotation is blocked", "err", err)
		}

		select {
		case <-pkiChanged:
		case <-viewChanged:
		case <-again:
		case <-ctx.Done():
			return nil
		}
		debounce(ctx)
	}
}

// drivePhase makes all nodes complete the current phase, and then begins the next. It does nothing unless this node is
// the leader.
func (c *Credentials) drivePhase(ctx context.Context, v *state.View) error {
	if _, leads := c.store.Leading(); !leads {
		c.rotationWaits.Store(nil)
		return nil
	}

	r := v.Cluster.Rotation
	c.beginning.Lock() // RotateCA saves the seed after its entry
	seed := c.pki.SeedOf(r.CA)
	c.beginning.Unlock()
	if seed.IsZero() {
		why := fmt.Sprintf("node %s: this node is the leader but did not receive the new secret. "+
			"Run supctl cluster rotate-ca again, or choose another leader with: supctl cluster transfer-leader", c.opts.Config.Name)
		c.rotationWaits.Store(&[]string{why})
		return errors.New(why)
	}

	// The next phase begins only when every node that is not evicted has completed this one.
	nodes := slices.DeleteFunc(slices.Collect(v.Nodes()), (*state.Node).Evicted)
	waits := make([]string, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() {
			if err := c.driveNode(ctx, n, r, seed); err != nil {
				waits[i] = fmt.Sprintf("node %s: %v", n.Name, err)
			}
		})
	}
	wg.Wait()

	waits = slices.DeleteFunc(waits, func(w string) bool { return w == "" })
	c.rotationWaits.Store(&waits)
	if len(waits) > 0 {
		return errors.New(waits[0])
	}
	return c.propose(ctx, &state.AdvanceRotation{CA: r.CA, Completed: r.Phase})
}

// driveNode makes one node complete the current phase. The leader calls the node, at its address in the log, so a holder
// of old credentials has no route by which to ask for new ones.
func (c *Credentials) driveNode(ctx context.Context, n *state.Node, r *state.Rotation, seed pki.Seed) error {
	send := c.RotationStep
	if n.ID != c.opts.ID {
		api, err := client.New(n.API, client.Options{TLS: c.TLSWith(n.ID), NoRetry: true, RequestTimeout: stepTimeout})
		if err != nil {
			return err
		}
		defer api.Close()
		send = func(in client.RotationStep) (client.RotationNeeds, error) { return api.NodeRotationStep(ctx, in) }
	}

	var none client.RotationNeeds
	step := client.RotationStep{CA: r.CA, Phase: r.Phase, GossipKeys: firstGossipKeys(seed)}
	needs, err := send(step)
	if err != nil || needs == none {
		return err
	}

	if needs.Seed {
		if n.Worker {
			return errors.New("the node requested the cluster's secret, but it is a worker, and workers are not allowed to have the secret")
		}
		step.Seed = seed.Text()
	}
	if needs.Request != "" {
		if step.Certificate, err = c.signRequest(seed, n, needs.Request); err != nil {
			return err
		}
	}

	if needs, err = send(step); err == nil && needs != none {
		err = errors.New("the node did not accept its new certificate. Check that its clock is correct")
	}
	return err
}

// propose puts a command into the log in this node's name.
func (c *Credentials) propose(ctx context.Context, cmd state.Command) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	res, err := c.store.Propose(ctx, state.Entry{Who: "node:" + c.opts.Config.Name, Cmd: cmd})
	if err != nil {
		return err
	}
	if res.Err != nil {
		return res.Err
	}
	return nil
}
