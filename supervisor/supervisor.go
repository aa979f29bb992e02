// Package supervisor is the entry point to the daemon. Package daemon has the implementation, and DESIGN.md lists the
// other parts.
package supervisor

import (
	"context"
	"log/slog"

	"supd/configs"
	"supd/supervisor/daemon"
	"supd/supervisor/node/standin"
	"supd/volumes"
)

type (
	// Daemon is one supd.
	Daemon = daemon.Daemon
	// Options configure a Daemon.
	Options = daemon.Options
	// Standing is a node's cluster membership, as recorded in its data directory.
	Standing = daemon.Standing
)

// KeeperName is the program name under which supd acts as a keeper.
const KeeperName = daemon.KeeperName

// New opens the data directory, restores the state and binds all addresses. It starts nothing.
func New(o Options) (*Daemon, error) { return daemon.New(o) }

// IsRefusal reports whether an error of New or Run is permanent, so that restarting the daemon is useless.
func IsRefusal(err error) bool { return daemon.IsRefusal(err) }

// Enter exchanges the configured token for credentials, while no supd runs on this host.
func Enter(ctx context.Context, c configs.Daemon) error { return daemon.Enter(ctx, c) }

// ReadMembership reads the Standing of a data directory.
func ReadMembership(dataDir string) (Standing, error) { return daemon.ReadMembership(dataDir) }

// APIAddress adds the default API port to an address that has no port.
func APIAddress(addr string) string { return daemon.APIAddress(addr) }

// OpenPools opens the volumes of the node with this configuration, for an import.
func OpenPools(c configs.Daemon) (*volumes.Pools, error) {
	return daemon.OpenPools(c, volumes.Options{})
}

// NewStandIn returns the stand-in for the daemon with this configuration. The caller must run it.
func NewStandIn(c configs.Daemon, log *slog.Logger) (*standin.StandIn, error) {
	return daemon.NewStandIn(c, log)
}

// ServeDNS serves DNS in place of a stopped daemon until ctx ends. It calls ready with the addresses once they are bound.
func ServeDNS(ctx context.Context, c configs.Daemon, log *slog.Logger, ready func(addresses []string)) error {
	return daemon.ServeDNS(ctx, c, log, ready)
}
