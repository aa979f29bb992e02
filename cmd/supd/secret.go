package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"supd/supervisor/pki"
	"supd/supervisor/sys/durable"
)

func (a *app) secretCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "secret",
		Short: "Generate a bootstrap secret for a new cluster",
		Long: `Print a new random bootstrap secret. Nodes need a shared secret to form a cluster together
(bootstrap_expect > 1). Save the secret in a file that only root can read, copy the file
securely to each of these nodes, and set bootstrap_secret_file to its path.

Keep the secret private. Anyone who has it can impersonate any node of the cluster.`,
		Example: "  (umask 077; supd secret > /etc/supd/secret)",
		Args:    noArgs,
		RunE: func(*cobra.Command, []string) error {
			_, err := fmt.Fprintln(a.stdout, pki.NewSecret())
			return err
		},
	}
}

// devSecret creates the secret of the cluster in dir, unless it exists, and returns its path.
func devSecret(dir string) (path string, err error) {
	path = filepath.Join(dir, "secret")
	if _, err = os.Stat(path); err == nil {
		return path, nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("cannot use %s: %w", dir, err)
	}
	if err := durable.WriteFile(path, []byte(pki.NewSecret()+"\n"), 0o600); err != nil {
		return "", fmt.Errorf("cannot create the cluster's secret: %w", err)
	}
	return path, nil
}
