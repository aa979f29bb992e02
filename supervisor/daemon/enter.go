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
	"supd/supervisor/node/trust"
	"supd/supervisor/pki"
	"supd/supervisor/sys/retry"
)

// enterTimeout is how long a cluster may take to admit a node. It may be electing a leader.
const enterTimeout = 20 * time.Second

// Enter exchanges the configured token for credentials, while no supd runs here. At its next start supd joins with them
// and needs no token. A refused node leaves nothing behind.
func Enter(ctx context.Context, c configs.Daemon) error {
	// A bootstrap secret may belong to a different cluster than the token.
	c.BootstrapSecret, c.SecretFile = "", ""
	undo, err := newFiles(c.DataDir)
	if err != nil {
		return err
	}

	log := slog.New(slog.DiscardHandler)
	id, err := openDataDir(c, log)
	if err := errors.Join(err, ctx.Err()); err != nil {
		return errors.Join(err, undo())
	}
	creds, err := trust.Open(trust.Options{Config: c, ID: id.ID, Logger: log})
	if err != nil {
		return errors.Join(err, undo())
	}

	j := &joiner{config: c, id: id, creds: creds, log: log}
	in, err := j.application()
	if err != nil {
		return errors.Join(err, undo())
	}

	ctx, cancel := context.WithTimeout(ctx, enterTimeout)
	defer cancel()
	for {
		w, why, err := j.askEach(ctx, in)
		switch {
		case err != nil:
			return errors.Join(fmt.Errorf("cannot join: %w", err), undo())
		case w != nil:
			return j.accept(w)
		}
		if !retry.Pause(ctx, joinMinBackoff) {
			err := fmt.Errorf("cannot join yet: %s. Nothing was changed. Run the same command again to retry", why)
			if in.unsure { // keep the identity, because a used token stays valid for the same node
				return err
			}
			return errors.Join(err, undo())
		}
	}
}

// newFiles returns a function that removes the identity, the credentials and dir itself, each only if it does not exist
// now.
func newFiles(dir string) (undo func() error, err error) {
	var made []string
	for _, path := range []string{filepath.Join(dir, "node.json"), filepath.Join(dir, "pki"), dir} {
		_, err := os.Lstat(path)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			made = append(made, path)
		case err != nil:
			return nil, fmt.Errorf("cannot use the data directory: %w", err)
		}
	}
	return func() error {
		var errs []error
		for _, path := range made {
			errs = append(errs, os.RemoveAll(path))
		}
		return errors.Join(errs...)
	}, nil
}

// Standing is a node's cluster membership, as recorded in its data directory.
type Standing struct {
	Node string // the node's name, or "" if the directory is new
	// Pin identifies the CA of the cluster that the node belongs to or was admitted to, or is "".
	Pin string
	// Member is set if the node has been part of that cluster.
	Member bool
}

// ReadMembership reads the Standing of a data directory.
func ReadMembership(dataDir string) (Standing, error) {
	id, err := identity.Read(dataDir)
	if errors.Is(err, fs.ErrNotExist) {
		return Standing{}, nil
	}
	if err != nil || id.Left {
		return Standing{}, err
	}
	s := Standing{Node: id.Name, Member: id.Member}
	_, err = os.Stat(filepath.Join(dataDir, "pki", "node.pem"))
	if errors.Is(err, fs.ErrNotExist) && !id.Member {
		return s, nil
	}
	ca, rerr := os.ReadFile(filepath.Join(dataDir, "pki", "ca.pem"))
	if err = errors.Join(err, rerr); err != nil {
		return s, fmt.Errorf("cannot determine which cluster node %s belongs to: %w", id.Name, err)
	}
	s.Pin, err = pki.PinOf(ca)
	return s, err
}
