package daemon

import (
	"errors"
	"path/filepath"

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
