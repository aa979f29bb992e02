package memberlog

import (
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// DefaultMax is the default size limit of one start's log. The logs of earlier starts share a second budget of that
// size.
const DefaultMax = 32 << 20

// MinMax is the lowest limit: with less, too little would be left between two checks.
const MinMax = 64 << 10

// How often a growing log is checked.
const (
	FirstCheck     = 20 * time.Millisecond
	slowestCheck   = 2 * time.Second
	UnwatchedCheck = 10 * time.Second // for a quiet log that inotify cannot watch
)

// NextCheck returns the delay before the next check. It doubles the previous delay, was, during which the log grew by
// grown bytes, but caps it so that at most an eighth of the limit is written at that rate.
func NextCheck(was time.Duration, grown, limit int64) time.Duration {
	d := min(max(2*was, FirstCheck), slowestCheck)
	if grown > 0 {
		d = min(d, time.Duration(float64(was)*float64(limit/8)/float64(grown)))
	}
	return max(d, FirstCheck)
}

// PunchTo returns the log's new head, a multiple of block. An eighth of the limit is freed at a time.
func PunchTo(head, size, limit, block int64) int64 {
	if size-head <= limit {
		return head
	}
	return max(head, (size-limit*7/8)/block*block)
}

// ErrNoHoles means that the file system cannot free blocks inside a file.
var ErrNoHoles = errors.New("the file system does not support hole punching")

// Punch frees the blocks before head. The file's size and offsets stay.
func Punch(fd int, head int64) error {
	err := unix.Fallocate(fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 0, head)
	switch {
	case errors.Is(err, unix.EOPNOTSUPP), errors.Is(err, unix.ENOSYS):
		return ErrNoHoles
	case err != nil:
		return os.NewSyscallError("fallocate", err)
	}
	return nil
}

// FoldSize is how much of the hole at a log's head is removed at a time, so that the log never reaches the largest file
// size: 2 TiB on ext3, 16 TiB on ext4. It is a multiple of every block size.
const FoldSize = 1 << 40

// Fold removes the first FoldSize bytes of a file, which must be a hole. All offsets shrink by as much.
func Fold(fd int) error {
	return os.NewSyscallError("fallocate", unix.Fallocate(fd, unix.FALLOC_FL_COLLAPSE_RANGE, 0, FoldSize))
}

// FirstData returns the first offset, starting at at, that is not in a hole.
func FirstData(fd int, at int64) (int64, error) {
	d, err := unix.Seek(fd, at, unix.SEEK_DATA)
	switch {
	case errors.Is(err, unix.EINVAL): // the file system has no holes
		return at, nil
	case errors.Is(err, unix.ENXIO): // nothing but a hole up to the end
		var st unix.Stat_t
		if err := unix.Fstat(fd, &st); err != nil {
			return at, os.NewSyscallError("fstat", err)
		}
		return max(at, st.Size), nil
	case err != nil:
		return at, os.NewSyscallError("lseek", err)
	}
	return d, nil
}

// TrimKept keeps the logs of earlier starts within limit together, removing the oldest first. The latest of them is
// only punched, where that is possible.
func TrimKept(path string, limit int64) error {
	var sum int64
	for n := 1; n <= Kept; n++ {
		var st unix.Stat_t
		err := unix.Lstat(KeptPath(path, n), &st)
		if errors.Is(err, unix.ENOENT) {
			continue
		}
		if err != nil {
			return &os.PathError{Op: "stat", Path: KeptPath(path, n), Err: err}
		}

		sum += min(st.Size, st.Blocks*512)
		switch {
		case sum <= limit:
			continue
		case n == 1: // it grew faster than it was checked
			err = punchKept(KeptPath(path, n), &st, limit)
			sum = limit
		default:
			err = removeLog(KeptPath(path, n))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func punchKept(path string, st *unix.Stat_t, limit int64) error {
	fd, err := Reopen(path, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err = Punch(fd, PunchTo(0, st.Size, limit, BlockSize(st))); errors.Is(err, ErrNoHoles) {
		return nil // --previous shows this log, so keep it even if it is too long
	}
	return err
}

func BlockSize(st *unix.Stat_t) int64 { return max(int64(st.Blksize), 4096) }

// DropOldest removes the oldest log of an earlier start to make room, and reports whether there was one.
func DropOldest(path string) bool {
	for n := Kept; n >= 1; n-- {
		if _, err := os.Lstat(KeptPath(path, n)); err == nil {
			return removeLog(KeptPath(path, n)) == nil
		}
	}
	return false
}

func removeLog(path string) error {
	return errors.Join(os.Remove(path), removeIfExists(indexPath(path)))
}
