package trust

import (
	"context"
	"fmt"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/pki"
	"supd/supervisor/spec"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/wake"
)

// seedRetry is the pause between two attempts to get the cluster's secret.
const seedRetry = time.Second

// fetchSeeds fetches the seed after each WantSeed, until ctx ends. A node keeps the seed when it loses its vote:
// deleting it would not make it secret again.
func (c *Credentials) fetchSeeds(ctx context.Context) error {
	for {
		select {
		case <-c.seedWanted:
		case <-ctx.Done():
			return nil
		}
		if c.HasSeed() {
			continue
		}
		if err := c.fetchSeed(ctx); err != nil {
			c.log.Warn("cannot get the cluster's secret, so this node cannot vote or recover the cluster yet", "err", err)
			if !retry.Pause(ctx, seedRetry) {
				return nil
			}
			continue
		}
		c.log.Info("received the cluster's secret, this node is now eligible to vote")
	}
}

func (c *Credentials) fetchSeed(ctx context.Context) error {
	return c.cluster.AskLeader(ctx, func(ctx context.Context, api *client.Client) error {
		if api == nil {
			return fmt.Errorf("this node is the leader itself, so it cannot fetch the cluster's secret from the leader")
		}
		text, err := api.Seed(ctx)
		if err != nil {
			return err
		}
		seed, err := pki.ParseSeed(text)
		if err != nil {
			return err
		}
		return c.pki.SaveSeed(seed) // refuses the seed of another CA
	})
}

// WantSeed makes Run fetch the seed from the leader. It does not block.
func (c *Credentials) WantSeed() { wake.Up(c.seedWanted) }

// HasSeed reports whether this node holds the cluster's seed.
func (c *Credentials) HasSeed() bool { return !c.pki.Seed().IsZero() }

// NoSecret is the advice for a leader without the seed. That happens only after a recovery on a node that never had it.
const NoSecret = "the leader does not have the cluster's secret, so hosts cannot join and certificates cannot be renewed. " +
	"If you have the file DATA/pki/seed from another node, copy it to the leader (mode 0600) and restart supd there. " +
	"Otherwise, remove the lost nodes (supctl node forget), create a new secret (supctl cluster rotate-ca), and then recreate all accounts. " +
	"The new secret cannot decrypt the values of stored secrets, so you must also set them again"

// errNoSecret refuses what only a leader with the seed can do.
func errNoSecret() error {
	return &spec.Error{Code: spec.CodeRefused, Reason: reasonNoSeed, Message: NoSecret}
}

const reasonNoSeed = "NoSeed"

// NewCluster generates a seed unless the node has one, and signs the node's certificate with it.
func (c *Credentials) NewCluster() error {
	seed := c.pki.Seed()
	if seed.IsZero() {
		seed = pki.NewSeed()
	}
	if err := c.pki.SaveSeed(seed); err != nil {
		return err
	}
	return c.pki.Sign(c.opts.ID, c.validity(time.Now()), hostsOf(c.opts.Config)...)
}

// howToShareASecret is the advice for new nodes without a bootstrap secret.
const howToShareASecret = "Generate one with `supd secret > FILE`, copy FILE securely to each node (mode 0600), " +
	"set bootstrap_secret_file to its path, and restart supd on each node"

// makesSeed reports whether a starting node generates a seed, which it does only to form a cluster alone. expect is
// bootstrap_expect. An error means that the node cannot start.
func makesSeed(hasCA bool, expect int) (bool, error) {
	if !hasCA && expect > 1 {
		return false, fmt.Errorf("cannot start: bootstrap_expect is %d, so the nodes need a shared bootstrap secret. %s",
			expect, howToShareASecret)
	}
	return !hasCA && expect == 1, nil
}
