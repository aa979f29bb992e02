package memberlog

import (
	"encoding/binary"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
)

// Log shippers identify a file by its inode number, and ext4 gives a freed number to the next new file. A shipper would
// then resume the new log at the offset of a deleted one. So the numbers of recent logs are kept in an extended
// attribute of the directory, and a new log avoids them.
//
// A member must start even if that fails, so the functions in this file ignore errors.
const (
	rememberedInodes = 32
	inodeSize        = 8
)

// recentInodes are the inode numbers of a process's last logs, the oldest first.
type recentInodes []uint64

func inodesAttribute(path string) string { return "user.supd.inodes." + filepath.Base(path) }

func readRecentInodes(path string) (recent recentInodes) {
	b := make([]byte, rememberedInodes*inodeSize)
	n, err := unix.Getxattr(filepath.Dir(path), inodesAttribute(path), b)
	if err != nil {
		return nil
	}
	for b = b[:n]; len(b) >= inodeSize; b = b[inodeSize:] {
		recent = append(recent, binary.LittleEndian.Uint64(b))
	}
	return recent
}

// occupy reserves the free recent inode numbers with unnamed files, until release is called.
func (recent recentInodes) occupy(dir string) (release func()) {
	var held []int
	for range recent {
		fd, err := unix.Open(dir, unix.O_TMPFILE|unix.O_WRONLY|unix.O_CLOEXEC, 0o600)
		if err != nil {
			break
		}
		var st unix.Stat_t
		if unix.Fstat(fd, &st) != nil || !slices.Contains(recent, st.Ino) {
			_ = unix.Close(fd) // this number is the next to be given out
			break
		}
		held = append(held, fd)
	}
	return func() {
		for _, fd := range held {
			_ = unix.Close(fd)
		}
	}
}

// remember adds the number of the open log at path.
func (recent recentInodes) remember(path string, fd int) {
	var st unix.Stat_t
	if unix.Fstat(fd, &st) != nil || slices.Contains(recent, st.Ino) {
		return
	}
	var b []byte
	for _, inode := range recent[max(0, len(recent)+1-rememberedInodes):] {
		b = binary.LittleEndian.AppendUint64(b, inode)
	}
	_ = unix.Setxattr(filepath.Dir(path), inodesAttribute(path), binary.LittleEndian.AppendUint64(b, st.Ino), 0)
}
