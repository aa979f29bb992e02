package daemon

import (
	"context"
	"errors"
	"path/filepath"
	"time"

	"supd/configs"
	"supd/raftstore/state"
	"supd/supervisor/agent/meter"
	"supd/supervisor/agent/storage"
	"supd/supervisor/sys/xslices"
	"supd/volumes"
)

// OpenPools opens the volumes of the node with this configuration. It sets the options that locate them.
func OpenPools(c configs.Daemon, o volumes.Options) (*volumes.Pools, error) {
	o.Dir = filepath.Join(c.DataDir, volumes.PoolName)
	o.Home = c.DataDir
	o.Made = func() ([]string, error) { return storage.MadeVolumes(c.DataDir) }
	return volumes.OpenPools(o, c.StorageClasses)
}

// poolTrouble describes the pools that this node cannot use, or is "".
func (d *Daemon) poolTrouble() string {
	troubles := xslices.Map(d.pools.All(), (*volumes.Pool).Trouble)
	if len(d.opts.Config.StorageClasses) > 0 && !d.store.View().Supports(state.StorageClasses) {
		troubles = append(troubles, "storage_classes has no effect until all nodes are upgraded, so new volumes are created in the data directory")
	}
	return joinClauses(troubles...)
}

func (d *Daemon) classesToMeasure() []meter.StorageClass {
	names, _ := d.pools.Classes()
	return xslices.Map(names, func(name string) meter.StorageClass {
		check := func() error {
			pool := d.pools.Of(name)
			_, err := pool.Space()
			if why := pool.Trouble(); why != "" { // a hung disk still reports its space
				return errors.New(why)
			}
			return err
		}
		return meter.StorageClass{Name: name, Dir: d.opts.Config.StorageClasses[name], Check: check}
	})
}

// firstWriteWait is how long a start waits for the test writes to data disks, while the node's lease runs out.
const firstWriteWait = 500 * time.Millisecond

// hungDiskWait is how long a shutdown waits for work on data disks. It leaves the agent time to announce the shutdown, and
// the next daemon time to renew the node's lease.
const hungDiskWait = 1500 * time.Millisecond

// runOnDisks runs a part that uses the disks of storage classes, and leaves it behind if it does not end soon after ctx.
// A thread that waits for a hung disk keeps all files of its process open, even after SIGKILL. So the next daemon gets the
// ports and the Raft store only if this one proceeds to close them.
func (d *Daemon) runOnDisks(ctx context.Context, run func(context.Context) error) error {
	if len(d.opts.Config.StorageClasses) == 0 {
		return run(ctx)
	}

	done := make(chan error, 1)
	go func() { done <- run(ctx) }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}

	select {
	case err := <-done:
		return err
	case <-time.After(hungDiskWait):
		d.log.Warn("stopping without waiting for unfinished work, because a disk may be hung")
		return d.pools.HoldHung(hungDiskWait / 2)
	}
}
