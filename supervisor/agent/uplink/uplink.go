// Package uplink connects a node's agent to the leader. A [Lease] registers the node, sends heartbeats and passes the
// lease on to the keeper. A [Reporter] sends what the node observes. A [KeeperContact] tracks whether the keeper
// is responding, which each heartbeat reports to the leader.
//
// The package starts no goroutines except for a registration, which [Lease.Run] waits for. The agent calls
// each Run method in a goroutine.
package uplink

import (
	"context"
	"log/slog"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/keeper"
)

// Views provides the latest View. The channel from Changed is closed when a newer View is published.
type Views interface {
	View() *state.View
	Changed() <-chan struct{}
}

// Leader reaches the leading node, this one or another. Register and Report return nil when their entry is committed; a
// *spec.Error of code Conflict or NotFound means that the log refused it.
type Leader interface {
	Heartbeat(context.Context, api.Heartbeat) (api.HeartbeatAnswer, error)
	Register(context.Context, state.Node) error
	Report(context.Context, state.Report) error
}

// Keeper is the part of the keeper that holds the lease.
type Keeper interface {
	Hello(ctx context.Context) (keeper.Info, error)
	Renew(ctx context.Context, deadline, length time.Duration) error
}

// Options are all required. Except for Wake, the agent's options of the same names describe them.
type Options struct {
	Node      string
	Self      func() state.Node
	Start     string
	Views     Views
	Leader    Leader
	Keeper    Keeper
	DataDir   string
	Heartbeat time.Duration
	Clock     func() time.Duration
	Logger    *slog.Logger
	// Wake is called when the result of Lease.Fresh may have changed. It must not block.
	Wake func()
}
