package durable

import (
	"io/fs"
	"syscall"
)

// maxReserve limits the part of the disk that downloads leave free for the Raft log and the members' data.
const maxReserve = 512 << 20

// Space describes a file system in bytes. Free excludes the blocks that only root may use.
type Space struct {
	Total, Free int64
	// Inodes is 0 if the file system has no fixed number of them.
	Inodes, FreeInodes uint64
}

// SpaceOf measures the file system that holds a directory.
func SpaceOf(dir string) (Space, error) {
	var st syscall.Statfs_t
	if err := syscall.Statfs(dir, &st); err != nil {
		return Space{}, &fs.PathError{Op: "statfs", Path: dir, Err: err}
	}
	unit := blockUnit(&st)
	return Space{Total: int64(st.Blocks) * unit, Free: int64(st.Bavail) * unit, Inodes: st.Files, FreeInodes: st.Ffree}, nil
}

// SpareSpace returns the free space of a file system, minus a reserve of 5% or maxReserve, whichever is less.
func SpareSpace(dir string) (int64, error) {
	space, err := SpaceOf(dir)
	return space.Free - min(space.Total/20, maxReserve), err
}
