package daemon

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"supd/netid"
	"supd/netid/gossip"
	"supd/raftstore"
	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/control"
	"supd/supervisor/node/identity"
	"supd/supervisor/node/trust"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// formation makes a node that has a certificate part of a cluster. One goroutine uses it.
type formation struct {
	id         *identity.Node
	expect     int // bootstrap_expect
	store      store
	gossip     *gossip.Gossip
	creds      *trust.Credentials
	loopback   *loopbackLock
	meta       func() gossip.Node // what this node gossips about itself now
	setWaiting func(why string)   // publishes what the node waits for
	log        *slog.Logger

	// refusal is the cluster's reason not to add this node, as of refusedAt.
	refusal   string
	refusedAt time.Time
}

// run makes this node part of a cluster. Then, until ctx ends, it gossips the cluster's id and holds its loopback
// addresses.
func (f *formation) run(ctx context.Context) error {
	if err := f.form(ctx); err != nil {
		return err
	}

	for announced := ""; ; {
		changed, pin := f.store.Changed(), f.creds.Files().Pin()
		if id := f.store.View().Cluster.ID; id != "" && id+pin != announced {
			if err := f.gossip.UpdateMeta(f.meta()); err != nil {
				f.log.Warn("failed to announce the cluster ID to other nodes", "err", err)
			} else {
				announced = id + pin
				f.log.Info("node is part of a cluster", "cluster", id, "pin", pin)
			}
		}

		f.loopback.acquire(ctx, f.store.View().Cluster)
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// form waits until this node has Raft state, because it formed a cluster or a leader added it. Failures, such as a full
// disk, are logged and retried.
func (f *formation) form(ctx context.Context) error {
	logged := ""
	for {
		gossipChanged, viewChanged := f.gossip.Changed(), f.store.Changed()
		done, waits, err := f.step(ctx)
		if err != nil {
			waits = err.Error()
		}
		f.setWaiting(waits)

		if waits != logged {
			logged = waits
			if err != nil {
				f.log.Error("failed to form or join a cluster, will retry", "err", err)
			} else if waits != "" {
				f.log.Info("waiting", "reason", waits)
			}
		}

		if done {
			return nil
		}
		select {
		case <-gossipChanged:
		case <-viewChanged:
		case <-time.After(time.Second):
		case <-ctx.Done():
			return nil
		}
	}
}

// step performs the next step. done means that this node has Raft state and that node.json records this.
func (f *formation) step(ctx context.Context) (done bool, waits string, err error) {
	hasState, err := f.store.CheckState()
	if err != nil { // a node that is recorded as a member cannot start with an empty store
		return false, "", err
	}
	if hasState {
		if !f.id.Member {
			f.id.Member = true
			if err := f.id.Save(); err != nil {
				f.id.Member = false
				return false, "", err
			}
		}
		return true, "", nil
	}

	if f.id.Store > 0 {
		// The node has been part of a cluster, and must never form another.
		return false, "to rejoin the cluster with an empty Raft store", nil
	}
	if f.id.Alone {
		return f.bootstrap(ctx, []control.Server{{ID: f.id.ID, Addr: f.meta().Raft, Voter: true}})
	}

	// The ballot is saved before gossip announces it, so that a restart cannot take it back.
	next := control.Form(f.id.ID, f.expect, f.id.Ballot, peers{f.gossip}.Peers())
	if next.Ballot != f.id.Ballot {
		old := f.id.Ballot
		f.id.Ballot = next.Ballot
		if err := f.id.Save(); err != nil {
			f.id.Ballot = old
			return false, "", err
		}
		if err := f.gossip.UpdateMeta(f.meta()); err != nil {
			return false, "", err
		}
	}

	if next.Found {
		if why := f.whyNotIn(ctx); why != "" {
			next.Waits += ", but the cluster has not accepted this node: " + why
		}
	}
	if len(next.Servers) == 0 {
		return false, next.Waits, nil
	}
	return f.bootstrap(ctx, next.Servers)
}

// admissionCheckEvery is how often a waiting node asks why it has not been added.
const admissionCheckEvery = 10 * time.Second

// whyNotIn asks the cluster that gossip has found why it does not add this node. Without an answer it returns the last
// reason.
func (f *formation) whyNotIn(ctx context.Context) string {
	if time.Since(f.refusedAt) < admissionCheckEvery {
		return f.refusal
	}

	var why string
	err := f.creds.AskNodes(ctx, func(ctx context.Context, c *client.Client) (err error) {
		why, err = c.Admission(ctx)
		if e, ok := errors.AsType[*spec.Error](err); ok && (e.Reason == api.ReasonUnauthenticated || e.Reason == state.NodeForgotten) {
			why, err = e.Message, nil // the cluster does not recognize this node at all
		}
		return err
	})
	if err != nil {
		f.log.Debug("cannot get this node's admission status from any other node", "err", err)
		return f.refusal
	}

	f.refusal = why
	if why != "" { // without a refusal, ask again at the next step
		f.refusedAt = time.Now()
	}
	return why
}

// bootstrap creates the initial Raft membership of a new cluster.
func (f *formation) bootstrap(ctx context.Context, servers []control.Server) (done bool, waits string, err error) {
	first := xslices.Map(servers, func(s control.Server) raftstore.Server {
		return raftstore.Server{ID: s.ID, Addr: s.Addr, Voter: s.Voter}
	})
	if err := f.store.Bootstrap(ctx, first); err != nil && !f.store.HasState() {
		return false, "", err
	}
	f.log.Info("cluster formed", "nodes", len(servers))
	return f.step(ctx)
}

// initCluster returns the first command of a new cluster.
func (d *Daemon) initCluster(ctx context.Context) (*state.InitCluster, error) {
	c := &state.InitCluster{
		ID:          identity.Random(),
		Incarnation: identity.Random(),
		Plan:        d.opts.Config.AddressPlan,
		Zone:        d.opts.Config.Zone,
		CA:          string(d.creds.CA()),
	}
	c.Restricted = true
	if c.Plan != spec.PlanLoopback {
		return c, nil
	}
	hold, err := netid.AllocateLoopback(ctx, netid.LoopbackOptions{ClusterID: c.ID})
	if err != nil {
		return nil, err
	}
	d.loopback.replace(hold)
	c.PlanCIDR = hold.Prefix.String()
	return c, nil
}
