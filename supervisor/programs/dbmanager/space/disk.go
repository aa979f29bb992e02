package space

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"supd/supervisor/spec"
	"supd/supervisor/sys/durable"
	"supd/supervisor/sys/quota"
)

const (
	// leastFloor holds one WAL file of PostgreSQL.
	leastFloor = 16 << 20
	zfsMagic   = 0x2fc12fc1
)

// floorOf returns the bytes that a copy must leave of the space that it has found. That is the reserve, but a copy may always take
// half of the free space. Otherwise, a small database could not repair its replica on a large disk that is nearly full.
func floorOf(found durable.Space) int64 {
	return min(spec.DiskReserve(found.Total), max(found.Free/2, leastFloor))
}

// diskID is equal for directories that share their free space.
type diskID struct {
	device  uint64
	project uint32
}

// disk is a file system, or a quota on one.
type disk struct {
	durable.Space
	id diskID
	// mayCompress means that the size of a file does not predict the space that it takes.
	mayCompress bool
}

// diskOf measures the disk on which a directory is, or would be created.
func diskOf(dir string) (disk, error) {
	d, err := measure(dir)
	if parent := filepath.Dir(dir); errors.Is(err, fs.ErrNotExist) && parent != dir {
		return diskOf(parent)
	}
	if err != nil {
		return disk{}, fmt.Errorf("cannot measure the free space in %s: %w", dir, err)
	}
	return d, nil
}

func measure(dir string) (disk, error) {
	file, err := os.Open(dir)
	if err != nil {
		return disk{}, err
	}
	defer file.Close()

	var inode unix.Stat_t
	var system unix.Statfs_t
	fd := int(file.Fd())
	if err := errors.Join(unix.Fstat(fd, &inode), unix.Fstatfs(fd, &system)); err != nil {
		return disk{}, err
	}

	d := disk{id: diskID{device: inode.Dev}, mayCompress: system.Type == unix.BTRFS_SUPER_MAGIC || system.Type == zfsMagic}
	if tag, err := quota.ReadTag(fd); err == nil { // most file systems have no projects
		d.id.project = tag.Project
	}
	d.Space, err = durable.SpaceOf(dir)
	return d, err
}

// Used estimates the space that a directory takes. It skips what it cannot read, such as lost+found.
func Used(dir string) (bytes int64) {
	entries, _ := os.ReadDir(dir) // it also returns the entries before an error
	for _, entry := range entries {
		if entry.IsDir() {
			bytes += Used(filepath.Join(dir, entry.Name()))
		} else if info, err := entry.Info(); err == nil {
			bytes += Allocated(info)
		}
	}
	return bytes
}

// Allocated returns the space that a file takes.
func Allocated(file fs.FileInfo) int64 { return file.Sys().(*syscall.Stat_t).Blocks * 512 }

// Exhausted reports whether a copy that has written so many bytes to a directory must stop.
func Exhausted(dir string, written int64) (bool, error) {
	now, err := durable.SpaceOf(dir)
	return err == nil && now.Free < floorOf(durable.Space{Total: now.Total, Free: now.Free + written}), err
}
