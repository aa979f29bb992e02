package daemon

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"supd/configs"
	"supd/supervisor/node/identity"
	"supd/supervisor/sys/durable"
	"supd/supervisor/sys/retry"
)

// openDataDir creates or opens the data directory, and returns the identity of its node. It refuses a copy of another
// node's directory, a node that has left and has no token, and a new node that the others could not reach.
func openDataDir(c configs.Daemon, log *slog.Logger) (*identity.Node, error) {
	// The mode lets the members' users reach their directories.
	if err := durable.MkdirAll(c.DataDir, 0o711); err != nil {
		return nil, fmt.Errorf("cannot use the data directory: %w", err)
	}
	id, err := identity.Open(c.DataDir, c.Name)
	if err != nil {
		return nil, err
	}

	if id.Copy != "" {
		return nil, errCopied(id.ID, id.Copy)
	}
	if id.Left {
		if id, err = replaceIdentity(c, id.ID, log); err != nil {
			return nil, err
		}
	}

	if !id.Member {
		if err := checkReach(c, c.Join); err != nil {
			return nil, err
		}
	}
	return id, nil
}

// replaceIdentity gives a node that has left a new id, so that it can join with its token. The old state is moved
// aside, not removed.
func replaceIdentity(c configs.Daemon, old string, log *slog.Logger) (*identity.Node, error) {
	if !hasToken(c) {
		return nil, fmt.Errorf("cannot start: %w", errLeft)
	}

	aside := filepath.Join(c.DataDir, "left-"+old)
	if err := os.MkdirAll(aside, 0o700); err != nil {
		return nil, fmt.Errorf("cannot move the old state of node %s aside: %w", old, err)
	}
	for _, name := range []string{"raft", "pki", "node.json"} { // node.json last, so that all steps are repeated after a crash
		err := os.Rename(filepath.Join(c.DataDir, name), filepath.Join(aside, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("cannot move the old state of node %s aside: %w", old, err)
		}
	}

	id, err := identity.Open(c.DataDir, c.Name)
	if err != nil {
		return nil, err
	}
	log.Info("created a new identity for a node that left its cluster", "was", old, "id", id.ID, "aside", aside)
	return id, nil
}

// errLeft stops the daemon of a node that has left its cluster.
var errLeft = errors.New("this node has left its cluster. Its data directory is unchanged, but supd will not start without a new join token. " +
	"To join a cluster again, run: supd join TOKEN")

// untilLeft returns errLeft once the log shows that this node has left, and records that in node.json.
func (d *Daemon) untilLeft(ctx context.Context) error {
	for {
		changed := d.store.Changed()
		if f := d.store.View().Cluster.Forgot(d.id.ID); f != nil && f.Left {
			d.id.Left = true
			if err := d.id.Save(); err != nil {
				return err
			}
			return refuse(errLeft)
		}
		select {
		case <-changed:
			retry.Pause(ctx, 50*time.Millisecond) // every write changes the View, so do not wake for each
		case <-ctx.Done():
			return nil
		}
	}
}

// errCopied stops the daemon on the second host that claims a node's identity. That daemon has started no members,
// because only the registered host gets a lease.
func errCopied(id, why string) error {
	return errors.New("the cluster rejected this host, so it will not start any members: " + why + ". " +
		"To add this host as a separate node, give it a new name and an empty data directory, " +
		"then join the cluster. To replace the other host instead, power that host off, run supd recover --moved --confirm " + id + " here, " +
		"start supd, and follow the instructions in supctl status")
}

// untilCopied returns errCopied once the leader reports that another host has this identity. It records that in node.json,
// so that the copy cannot take over while the original is briefly away.
func (d *Daemon) untilCopied(ctx context.Context) error {
	select {
	case why := <-d.cluster.cloneRefused:
		d.id.Copy = why
		return errors.Join(refuse(errCopied(d.id.ID, why)), d.id.Save())
	case <-ctx.Done():
		return nil
	}
}
