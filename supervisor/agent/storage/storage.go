// Package storage manages what members keep on a node's disks: volumes, run directories, rendered files and the agent's
// saved state.
//
// A [Member] does the disk work of one step. [Node.Run] releases volumes and scans for directories that the cluster has
// no record of, and [Node.RunSizes] keeps the size limits up to date. The agent calls each in a goroutine.
package storage

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/agent/render"
	"supd/supervisor/agent/uplink"
	"supd/supervisor/keeper"
	"supd/supervisor/sys/quota"
	"supd/volumes"
)

// Keeper is the part of the keeper that finds the users of directories, removes placeholders and sets quotas.
type Keeper interface {
	DirUsers(ctx context.Context, dirs []string) (map[string]keeper.DirUser, error)
	Quota(ctx context.Context, q keeper.Quota) (quota.Usage, error)
	RemovePlaceholder(ctx context.Context, path string) error
}

// Options are required, except where noted.
type Options struct {
	Node, DataDir string
	Pools         *volumes.Pools
	Views         uplink.Views
	Lease         *uplink.Lease
	Reporter      *uplink.Reporter
	Keeper        Keeper
	FetchSecret   FetchSecret
	SignMember    SignMember
	// OpenDBManager may be nil. Members then get no supd-db.
	OpenDBManager OpenDBManager
	// Copying reports whether a copy job may still write to the volume with this UID.
	Copying func(uid string) bool
	Logger  *slog.Logger
	// TrashKeep is how long the logs of a removed member stay.
	TrashKeep time.Duration
	// EnforceSizes limits each volume to its size with a project quota.
	EnforceSizes bool
}

// diskTimeout bounds one operation on a volume.
const diskTimeout = 5 * time.Minute

// Node is the storage of one node. It is safe for concurrent use.
type Node struct {
	opts         Options
	sizes        *sizes
	dbManagers   *dbManagers
	placeholders sync.RWMutex // keeps a placeholder from being removed while a member begins to use it
}

// NewNode returns the storage of a node. It does not touch the disk.
func NewNode(o Options) *Node {
	return &Node{
		opts:       o,
		sizes:      &sizes{opts: &o, volumes: map[string]*sizeRecord{}},
		dbManagers: &dbManagers{dir: filepath.Join(render.RunDir(o.DataDir), ".supd-db"), open: o.OpenDBManager},
	}
}

// Run carries out the releases of volumes until ctx ends. Each pool has its own goroutine, so a hung disk delays no other.
func (n *Node) Run(ctx context.Context) error {
	var pools sync.WaitGroup
	for _, pool := range n.opts.Pools.All() {
		t := &trash{opts: n.opts, pool: pool, sizes: n.sizes, busyUntil: map[string]time.Time{}, failures: map[string]int{}}
		pools.Go(func() { t.run(ctx) })
	}
	pools.Wait()
	return nil
}

// Usage returns how many bytes a volume of this node takes up.
func (n *Node) Usage(ctx context.Context, c *state.Cluster, vol *state.Volume) (int64, error) {
	pool := n.opts.Pools.Of(vol.StorageClass)
	if why := pool.Trouble(); why != "" && vol.StorageClass != "" { // a hung disk must not hold up the figures of the others
		return 0, errors.New(why)
	}
	return pool.Usage(ctx, ClaimOf(c, vol))
}

// Member is the storage of one member, as one step sees it.
type Member struct {
	opts         *Options
	sizes        *sizes
	dbManagers   *dbManagers
	renderer     render.Renderer
	part         reconcile.Part
	step         reconcile.Step
	placeholders *sync.RWMutex
	saving       *sync.Mutex
}

// Member returns the storage of rd's member for one step. saving guards the member's saved state, so it must be the same
// for all steps and hooks of the member.
func (n *Node) Member(rd render.Renderer, step reconcile.Step, saving *sync.Mutex) *Member {
	return &Member{
		opts: &n.opts, sizes: n.sizes, dbManagers: n.dbManagers, placeholders: &n.placeholders,
		renderer: rd, part: rd.Part, step: step, saving: saving,
	}
}
