package trust

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/pki"
)

// rotateGossipAfter is the age at which the leader rotates the gossip key.
const rotateGossipAfter = 30 * 24 * time.Hour

// Intervals of the gossip key loop.
const (
	gossipKeysCheck = time.Minute
	gossipKeysRetry = time.Second
	// aloneAfter is how long a node must see no peers in gossip before it checks over TLS for a missed rotation.
	aloneAfter = 10 * time.Second
)

// keepGossipKeys keeps the gossip keys at the log's generation and, on the leader, rotates them. It ends with ctx.
func (c *Credentials) keepGossipKeys(ctx context.Context) error {
	k := gossipKeyLoop{creds: c, heard: time.Now()}
	var last lastError
	for {
		pkiChanged := c.pki.Changed()
		viewChanged := c.store.Changed()
		gossipChanged := c.cluster.Gossip.Changed()
		wait, err := k.step(ctx, time.Now())
		if last.isNew(ctx, err) {
			c.log.Warn("failed to update the gossip keys, will retry", "err", err)
		}
		select {
		case <-pkiChanged:
		case <-viewChanged:
			debounce(ctx)
		case <-gossipChanged:
		case <-time.After(wait):
		case <-ctx.Done():
			return nil
		}
	}
}

// gossipKeyLoop is the state of keepGossipKeys.
type gossipKeyLoop struct {
	creds *Credentials
	used  string    // the key ring that gossip is using
	of    string    // the keys that the ring was built from
	seen  time.Time // when this node first saw those keys
	heard time.Time // when this node last saw a peer, or checked for a missed rotation
	tried time.Time // when the keys were last requested
}

func (k *gossipKeyLoop) step(ctx context.Context, now time.Time) (wait time.Duration, err error) {
	c := k.creds
	held := c.pki.GossipKeys()
	want, since := c.wantedGeneration()

	wait = gossipKeysCheck
	switch {
	case c.HasSeed():
		if held.IsZero() || held.Generation < want {
			err = c.pki.SaveGossipKeys(c.pki.Seed().GossipKeys(want, since))
		}
	case c.pki.Certificate() == nil: // not admitted yet
	case held.IsZero() || held.Generation < want:
		if rest := k.tried.Add(gossipKeysRetry).Sub(now); rest > 0 {
			wait = rest
			break
		}
		k.tried = now
		err = c.fetchGossipKeys(ctx)
		wait = gossipKeysRetry
	}

	alone := k.askIfAlone(ctx, now)
	ring, err2 := k.use(now)
	return min(wait, alone, ring), errors.Join(err, err2, c.rotateIfDue(ctx))
}

// use hands the saved keys to gossip, in the order that applies now.
func (k *gossipKeyLoop) use(now time.Time) (wait time.Duration, err error) {
	held := k.creds.pki.GossipKeys()
	if held.IsZero() {
		return gossipKeysCheck, nil
	}
	if of := held.Text(); of != k.of {
		k.of, k.seen = of, now
	}

	ring, wait := held.Ring(k.seen, now, cmp.Or(k.creds.opts.GossipKeyPause, pki.RotationPause))
	ring = k.creds.pki.WithNextGossipKey(ring)
	wait = cmp.Or(wait, gossipKeysCheck)

	if used := fmt.Sprintf("%x", ring); used != k.used {
		if err := k.creds.cluster.Gossip.SetKeys(ring...); err != nil {
			return gossipKeysRetry, err
		}
		if k.used != "" {
			k.creds.log.Info("gossip keys changed", "generation", held.Generation)
		}
		k.used = used
	}
	return wait, nil
}

// askIfAlone fetches the keys by TLS when the cluster has other nodes and gossip has seen none for aloneAfter: they may
// have rotated the key while this node was away. It returns when to check again.
func (k *gossipKeyLoop) askIfAlone(ctx context.Context, now time.Time) time.Duration {
	c := k.creds
	rotating := c.store.View().Cluster.Rotation != nil // another node may answer with keys of the other CA
	known := rotating || c.pki.Certificate() == nil || len(c.otherAPIs()) == 0
	for _, n := range c.cluster.Gossip.Nodes() {
		known = known || (n.Alive && n.ID != c.opts.ID)
	}
	if known {
		k.heard = now
		return gossipKeysCheck
	}
	if rest := k.heard.Add(aloneAfter).Sub(now); rest > 0 {
		return rest
	}
	k.heard = now
	if err := c.fetchGossipKeys(ctx); err != nil {
		c.log.Debug("failed to fetch the gossip keys", "err", err)
	}
	return aloneAfter
}

// fetchGossipKeys gets the keys from another node, the leader first.
func (c *Credentials) fetchGossipKeys(ctx context.Context) error {
	err := c.AskNodes(ctx, func(ctx context.Context, api *client.Client) error {
		text, err := api.GossipKeys(ctx)
		if err != nil {
			return err
		}
		keys, err := pki.ParseGossipKeys(text)
		if err != nil {
			return err
		}
		if want, _ := c.wantedGeneration(); keys.Generation < want {
			return fmt.Errorf("the other node has key generation %d, but generation %d is required", keys.Generation, want)
		}
		return c.pki.SaveGossipKeys(keys)
	})
	if err != nil {
		return fmt.Errorf("cannot fetch the gossip keys: %w", err)
	}
	return nil
}

// rotateIfDue rotates the gossip key if it is due and this node is the leader.
func (c *Credentials) rotateIfDue(ctx context.Context) error {
	cluster := c.store.View().Cluster
	if _, leads := c.store.Leading(); !leads || !rotationDue(cluster, c.store.Now()) {
		return nil
	}
	return c.propose(ctx, &state.RotateGossipKey{IfGeneration: cluster.GossipKey})
}

// wantedGeneration returns the log's generation of gossip keys and when it began. Each CA counts its own, from 0.
func (c *Credentials) wantedGeneration() (uint64, time.Time) {
	cluster := c.store.View().Cluster
	if !c.holdsCAOf(&cluster) {
		return 0, time.Time{}
	}
	return cluster.GossipKey, cluster.GossipKeyAt
}

// rotationDue reports whether the gossip key is due for rotation.
func rotationDue(c state.Cluster, now time.Time) bool {
	since := c.GossipKeyAt
	if since.IsZero() {
		since = c.CreatedAt
	}
	return c.ID != "" && c.Rotation == nil && !since.IsZero() && now.Sub(since) >= rotateGossipAfter
}
