package meter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"supd/supervisor/api"
	"supd/supervisor/sys/durable"
)

// disk measures the file system that holds a directory.
type disk struct {
	*sampler[api.DiskStats]
	name, path, class string
}

func newDisk(name, path string) disk {
	return disk{newSampler(cheap, func(context.Context) (api.DiskStats, error) { return measureDisk(path) }), name, path, ""}
}

func newClassDisk(class StorageClass) disk {
	measure := func(context.Context) (api.DiskStats, error) {
		if err := class.Check(); err != nil { // the figures would be those of another disk
			return api.DiskStats{}, err
		}
		return measureDisk(class.Dir)
	}
	return disk{newSampler(cheap, measure), api.VolumesDisk(class.Name), class.Dir, class.Name}
}

func (d disk) stats(ctx context.Context) api.DiskStats {
	out, err := d.result(ctx)
	if err != nil {
		out.Reason = err.Error()
	}
	out.Name, out.Path = d.name, d.path
	out.StorageClass = d.class
	return out
}

func measureDisk(path string) (api.DiskStats, error) {
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) { // the volumes directory is created with the first volume
		path = filepath.Dir(path)
	}
	space, err := durable.SpaceOf(path)
	if err != nil {
		return api.DiskStats{}, fmt.Errorf("cannot get the disk usage: %w", err)
	}
	return api.DiskStats{SizeBytes: space.Total, FreeBytes: space.Free, Inodes: space.Inodes, FreeInodes: space.FreeInodes}, nil
}

// measureOwnDisks measures the disks that are dedicated to a single volume, and the volumes' quotas. statfs on a volume
// reports its quota if it has one.
func (o Options) measureOwnDisks(context.Context) (map[string]api.VolumeStats, error) {
	out := map[string]api.VolumeStats{}
	for _, v := range o.Volumes() {
		var common, own unix.Stat_t
		if unix.Stat(cmp.Or(v.ClassDir, o.VolumesDir), &common) != nil || unix.Lstat(v.Path, &own) != nil || (own.Dev == common.Dev && v.Limit == 0) {
			continue // measureVolumes reports a directory that is missing
		}

		d, err := measureDisk(v.Path)
		if err != nil {
			d.Reason = err.Error()
		}
		d.Name, d.Path = v.Name, v.Path
		var stats api.VolumeStats
		if own.Dev != common.Dev {
			stats.Disk = &d
		}
		if v.Limit > 0 && d.SizeBytes == v.Limit {
			stats.Quota = &d
		}
		out[v.key()] = stats
	}
	return out, nil
}

// measureVolumes measures one volume at a time, to limit disk load.
func (o Options) measureVolumes(ctx context.Context) (map[string]api.VolumeStats, error) {
	out := map[string]api.VolumeStats{}
	for _, v := range o.Volumes() {
		used, err := o.Usage(ctx, v.Namespace, v.Name)
		stats := api.VolumeStats{UsedBytes: used}
		if err != nil {
			stats = api.VolumeStats{Reason: err.Error()}
		}
		out[v.key()] = stats
	}
	return out, nil
}
