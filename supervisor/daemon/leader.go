package daemon

import (
	"context"
	"crypto/tls"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/control"
	"supd/supervisor/spec"
)

// leader sends the agent's requests to the leader, which is this node or another.
type leader struct {
	node    string       // this node's name
	turn    atomic.Int64 // see nextNodeToAsk
	cluster *cluster
	control *control.Control
	// tlsWith returns a configuration that accepts only the node with this id. Addresses come from gossip, and another
	// node that answers at the leader's address must not grant leases.
	tlsWith func(id string) *tls.Config
	// wantSeed is called when the leader instructs this node to fetch the seed.
	wantSeed func()

	mu      sync.Mutex // guards clients
	clients map[string]*client.Client
}

// Heartbeat asks the leader for a lease.
func (l *leader) Heartbeat(ctx context.Context, h api.Heartbeat) (api.HeartbeatAnswer, error) {
	h.Index = l.cluster.store.View().Index
	h.Seed = l.cluster.holdsSeed()
	h.Digests = l.cluster.digests.latest()
	h.DiskDelay, h.DiskHung = l.cluster.store.DiskDelay()
	h.Clock = time.Now().UTC()

	var out api.HeartbeatAnswer
	began := time.Now()
	err := l.ask(ctx, func(ctx context.Context, c *client.Client) (err error) {
		if c == nil {
			out, err = l.control.Heartbeat(ctx, h)
			return err
		}
		out, err = c.Heartbeat(ctx, h)
		return err
	})
	if err != nil {
		return out, err
	}

	l.cluster.store.FollowTime(out.Now)
	sent := l.cluster.store.Now().Add(-time.Since(began))
	l.cluster.digests.setCheck(out.State)
	l.cluster.confirmations.record(sent, out, l.cluster.store.View().Index)
	l.cluster.lastReport.Store(&leaderReport{time.Now(), out.Unreachable, out.Moves})
	if out.Seed {
		l.wantSeed()
	}
	return out, nil
}

// Register records this node in the log.
func (l *leader) Register(ctx context.Context, n state.Node) error {
	in := state.Registration{Node: n, Starts: l.cluster.store.Starts()}
	err := l.ask(ctx, func(ctx context.Context, c *client.Client) error {
		if c == nil {
			if err := l.control.Admit(in); err != nil {
				return err
			}
			return l.propose(ctx, n.Name, state.Register(n))
		}
		return c.Register(ctx, in)
	})

	if err == nil {
		l.cluster.refusal.Store(nil)
		l.cluster.abstention.end()
	}

	refused, ok := errors.AsType[*spec.Error](err)
	if !ok {
		return err
	}
	switch refused.Reason {
	case state.OldCopy:
		l.cluster.store.Refuse(refused.Message)
	case state.NodeCopied:
		select {
		case l.cluster.cloneRefused <- refused.Message:
		default:
		}
	case spec.ReasonNodeMoved, spec.ReasonAddressInUse:
		l.cluster.refusal.Store(&refused.Message)
	}
	return err
}

// Report sends this node's changes to the leader.
func (l *leader) Report(ctx context.Context, r state.Report) error {
	return l.ask(ctx, func(ctx context.Context, c *client.Client) error {
		if c == nil {
			return l.propose(ctx, r.Node, &r)
		}
		return c.Report(ctx, r)
	})
}

func (l *leader) propose(ctx context.Context, node string, cmd state.Command) error {
	res, err := l.cluster.store.Propose(ctx, state.Entry{Who: "agent:" + node, Cmd: cmd})
	if err != nil {
		return err
	}
	if res.Err != nil {
		return res.Err
	}
	return nil
}

// ask calls f with the leader's client, or with nil if this node is the leader. The call is canceled when another
// node becomes the leader, because the old one may be hung.
func (l *leader) ask(ctx context.Context, f func(context.Context, *client.Client) error) error {
	changed := l.cluster.store.LeaderChanged()
	rs := l.cluster.Lead()
	if rs.Leading {
		return f(ctx, nil)
	}

	id, _ := l.cluster.store.Leader()
	addr := ""
	if id != "" {
		addr = l.cluster.apiOf(id)
	}
	if addr == "" {
		if answered, err := l.askAnotherNode(ctx, f); answered {
			return err
		}
		return &spec.Error{Code: spec.CodeNoLeader, Reason: api.ReasonNoLeader, Message: "this node is not in contact with a leader"}
	}
	c, err := l.client(id, addr)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() {
		for {
			select {
			case <-changed:
			case <-ctx.Done():
				return
			}
			changed = l.cluster.store.LeaderChanged()
			if now := l.cluster.Lead(); now.Leader != "" && now.Leader != rs.Leader {
				cancel()
				return
			}
		}
	})

	return f(ctx, c)
}

// client returns an API client for the server id at addr.
func (l *leader) client(id, addr string) (*client.Client, error) {
	id, _ = control.SplitServer(id)
	key := id + " " + addr
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.clients[key]; c != nil {
		return c, nil
	}
	c, err := client.New(addr, client.Options{TLS: l.tlsWith(id), NoRetry: true})
	if err != nil {
		return nil, err
	}
	l.clients[key] = c
	return c, nil
}

// close closes idle connections.
func (l *leader) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.clients {
		c.Close()
	}
}

// askAnotherNode is used when no leader is known. It tries one other node per call, because one of them may be the
// leader. A node that cannot write its log never learns of a new leader, and keeps its lease this way.
//
// After a success the same node is asked again. Only these errors count as answers: the leader's decision about this
// host or its lease, and that this node was forgotten, which any node may report.
func (l *leader) askAnotherNode(ctx context.Context, f func(context.Context, *client.Client) error) (answered bool, err error) {
	turn := int(l.turn.Load())
	id, addr := l.nextNodeToAsk(turn)
	if addr == "" {
		return false, nil
	}

	c, err := l.client(id, addr)
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, anotherNodeTimeout)
		defer cancel()
		if err = f(ctx, c); err == nil {
			return true, nil
		}
	}

	if control.Judged(err) {
		l.cluster.abstention.answered(id, time.Now())
		return true, err
	}
	refused, ok := errors.AsType[*spec.Error](err)
	if ok && refused.Reason == spec.ReasonNoLease {
		return true, err
	}
	l.turn.CompareAndSwap(int64(turn), int64(turn+1))
	return ok && refused.Reason == state.NodeForgotten, err
}

// nextNodeToAsk returns the id and API address of the node whose turn it is. Even turns go to voters, because the
// leader is one. Odd turns go to all nodes, because the voters may have changed.
func (l *leader) nextNodeToAsk(turn int) (id, addr string) {
	voters := l.cluster.Status().Voters
	var all, some [][2]string
	for n := range l.cluster.store.View().Nodes() {
		addr := l.cluster.apiOf(n.ID)
		if addr == "" || n.Name == l.node || n.Worker || n.Evicted() { // their answers must not count as a lease
			continue
		}
		all = append(all, [2]string{n.ID, addr})
		if slices.Contains(voters, n.Name) {
			some = append(some, [2]string{n.ID, addr})
		}
	}

	if turn%2 == 0 && len(some) > 0 {
		all = some
	}
	if len(all) == 0 {
		return "", ""
	}
	it := all[turn/2%len(all)]
	return it[0], it[1]
}

// anotherNodeTimeout bounds a request to a node that may not be the leader.
const anotherNodeTimeout = 500 * time.Millisecond

// otherAPIs are the addresses of the other nodes' APIs, the leader's first.
func (d *Daemon) otherAPIs() []string {
	var out []string
	seen := map[string]bool{"": true, d.meta.API: true}
	add := func(addr string) {
		if !seen[addr] {
			seen[addr] = true
			out = append(out, addr)
		}
	}

	if d.cluster != nil {
		add(d.cluster.Status().LeaderAPI)
		for _, n := range d.gossip.Nodes() {
			if n.Alive && n.ID != d.id.ID {
				add(n.API)
			}
		}
	}
	for n := range d.store.View().Nodes() {
		if n.ID != d.id.ID {
			add(n.API)
		}
	}
	return out
}
