package engine

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper/memberlog"
	"supd/supervisor/keeper/proc"
)

// logGone is the status message while the log is missing from its path.
const logGone = "the log file was removed or moved, so new output cannot be shown until the process restarts"

// check indexes the log's length, enforces its limit, and notices if it was truncated, moved or removed.
func (o *output) check() {
	o.reopenIdle()
	o.mu.Lock()
	if !o.closed && o.file >= 0 && o.regular {
		o.timer = nil
		now := time.Now()
		o.scheduleCheckLocked(now, o.checkLocked(now))
	}
	o.mu.Unlock()
	o.publish()
}

// checkLocked does one check and returns how many bytes were written since the last.
func (o *output) checkLocked(now time.Time) (grown int64) {
	var st unix.Stat_t
	if err := unix.Fstat(o.file, &st); err != nil {
		o.problem = "cannot check the log file: " + err.Error()
		return 0
	}

	if st.Size < o.size {
		o.onTruncatedLocked(st.Size)
	}
	o.size = st.Size
	grown = o.size - o.seen
	o.seen = o.size
	if o.movedLocked() && o.pipe >= 0 {
		o.reopenLocked()
		return grown
	}

	if !o.gone && o.index.Due(now, o.size, grown > 0) {
		if err := o.index.Note(now, o.size, o.head); err != nil && !memberlog.IsFull(err) {
			o.warn("cannot write the timestamp index of the member's log", err)
		}
	}

	o.problem = o.boundLocked(&st)
	if !o.trimmed {
		o.trimmed = true
		if err := memberlog.TrimKept(o.path, o.limit); err != nil {
			o.warn("cannot trim the logs from earlier runs of the process", err)
		}
	}
	return grown
}

// movedLocked reports whether the log can no longer be found by its name.
func (o *output) movedLocked() bool {
	at, err := proc.FileIDAt(o.path)
	removed := errors.Is(err, os.ErrNotExist)
	replaced := err == nil && at != o.fileID
	if !o.gone && (removed || replaced) {
		o.gone = true
		o.warn(logGone, nil)
	}
	return o.gone
}

// boundLocked frees the oldest blocks of a log that is over its limit. It returns a problem for the status, or "".
func (o *output) boundLocked(st *unix.Stat_t) string {
	if o.head == 0 && st.Blocks*512 < st.Size { // an earlier keeper has punched it
		if d, err := memberlog.FirstData(o.file, 0); err == nil {
			o.head = d / o.block * o.block
		}
	}

	to := memberlog.PunchTo(o.head, o.size, o.limit, o.block)
	if to == o.head || o.noHoles {
		return o.emptyLocked()
	}
	err := memberlog.Punch(o.file, to)
	if err == nil { // some file systems only write zeros
		if d, derr := memberlog.FirstData(o.file, 0); derr != nil || d < to {
			err = errors.Join(memberlog.ErrNoHoles, derr)
		}
	}

	switch {
	case errors.Is(err, memberlog.ErrNoHoles):
		o.noHoles = true
		o.warn("the member's log will be truncated whenever it reaches its size limit", err)
		return o.emptyLocked()
	case err != nil:
		return "cannot enforce the log size limit: " + err.Error()
	}
	o.head = to
	return o.foldLocked()
}

// foldLocked keeps the offsets in a log low. It returns a problem for the status, or "".
func (o *output) foldLocked() string {
	if o.head < memberlog.FoldSize {
		return ""
	}
	if err := memberlog.Fold(o.file); err != nil {
		o.warn("truncating the log before it exceeds the file system's maximum file size", err)
		return o.truncateLocked()
	}
	o.size -= memberlog.FoldSize
	o.seen -= memberlog.FoldSize
	o.head -= memberlog.FoldSize
	o.forgetTimesLocked()
	return ""
}

// forgetTimesLocked resets the time index after its offsets have become invalid.
func (o *output) forgetTimesLocked() {
	if err := o.index.Reset(); err != nil {
		o.warn("cannot remove the timestamp index of the member's log", err)
	}
}

func (o *output) truncateLocked() string {
	if err := unix.Ftruncate(o.file, 0); err != nil {
		return "cannot truncate the log file: " + err.Error()
	}
	o.size = 0
	o.seen = 0
	o.head = 0
	o.forgetTimesLocked()
	return ""
}

// emptyLocked truncates a full log on a file system without hole punching, so that it does not fill the disk.
func (o *output) emptyLocked() string {
	if !o.noHoles {
		return ""
	}
	const news = "the member's log is truncated whenever it reaches its size limit, because its file system does not support hole punching"
	if o.size-o.head <= o.limit {
		return news
	}
	return cmp.Or(o.truncateLocked(), news)
}

// onTruncatedLocked starts over after another process has truncated the log.
func (o *output) onTruncatedLocked(size int64) {
	o.warn("the member's log was truncated, possibly by a program that opened /dev/stdout with >. "+
		"To prevent this, set the output field to pipe", fmt.Errorf("size dropped from %d to %d bytes", o.size, size))
	o.size = size
	o.seen = size
	o.head = 0
	o.forgetTimesLocked()
}

func (o *output) warn(what string, err error) {
	o.process.keeper.log.Warn("problem with a member's log", "member", o.process.key.member, "process", o.process.key.process,
		"log", o.path, "what", what, "err", err)
}

// scheduleCheckLocked plans the next check: by timer while the log grows, by inotify once it is quiet.
func (o *output) scheduleCheckLocked(now time.Time, grown int64) {
	if o.closed {
		return
	}
	took := max(now.Sub(o.checked), time.Millisecond)
	o.checked = now
	if grown == 0 && o.pause >= time.Second/2 {
		if o.pipe >= 0 { // drain schedules a check when data arrives
			o.pause = memberlog.FirstCheck
			return
		}
		if !o.watchLocked() {
			o.scheduleLocked(memberlog.UnwatchedCheck)
		}
		return
	}
	o.pause = memberlog.NextCheck(took, grown, o.limit)
	o.scheduleLocked(o.pause)
}

func (o *output) scheduleLocked(d time.Duration) {
	if o.timer == nil && !o.closed {
		o.timer = time.AfterFunc(d, func() { o.process.keeper.task(o.check) })
	}
}

// watchLocked watches for the next write, truncation or removal. It reports whether it could.
func (o *output) watchLocked() bool {
	if !o.process.keeper.logs.add(o) {
		return false
	}
	// The log may have changed just before the watch began.
	var st unix.Stat_t
	if err := unix.Fstat(o.file, &st); err != nil || st.Size != o.size || (st.Nlink == 0 && !o.gone) {
		o.unwatchLocked()
		o.pause = memberlog.FirstCheck
		o.scheduleLocked(memberlog.FirstCheck)
	} else if !o.gone { // every fork would copy the descriptor
		unix.Close(o.file)
		o.file, o.idle = -1, true
	}
	return true
}

// reopenIdle reopens the log of an idle output. A log that was moved or removed is found among the open files of the
// process, so its size limit still applies.
func (o *output) reopenIdle() {
	o.mu.Lock()
	idle, id := o.idle && !o.closed, o.fileID
	o.mu.Unlock()
	if !idle {
		return
	}

	const flags = unix.O_WRONLY | unix.O_APPEND
	fd, err := openSame(o.path, id, flags)
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ESTALE) {
		o.process.member.mu.Lock()
		fd, err = o.process.findOpen(id, flags)
		o.process.member.mu.Unlock()
	}

	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case fd >= 0 && o.closed:
		unix.Close(fd)
	case fd >= 0:
		o.file = fd
		o.idle = false
	case err == nil: // nothing writes to it any more
		o.movedLocked()
	default:
		o.problem = "cannot open the log file: " + err.Error()
		o.timer = nil
		o.scheduleLocked(memberlog.UnwatchedCheck)
	}
}

func (o *output) unwatchLocked() {
	if o.watched != 0 {
		o.process.keeper.logs.remove(o.watched)
		o.watched = 0
	}
}

// woken is called when a quiet log has changed.
func (o *output) woken(wd int32) {
	o.mu.Lock()
	if o.watched != wd || o.closed {
		o.mu.Unlock()
		return
	}
	o.watched = 0
	o.pause = memberlog.FirstCheck
	o.checked = time.Now().Add(-memberlog.FirstCheck)
	o.mu.Unlock()
	o.check()
}

// logWatch reports the first change of each quiet log, by one-shot inotify. Growing logs are not watched.
type logWatch struct {
	fd int

	mu sync.Mutex // guards by
	by map[int32]*output
}

func newLogWatch() (*logWatch, error) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return nil, os.NewSyscallError("inotify_init1", err)
	}
	return &logWatch{fd: fd, by: map[int32]*output{}}, nil
}

// add watches a log; the caller holds o.mu. It returns false if the host has no watches left.
func (w *logWatch) add(o *output) bool {
	const events = unix.IN_MODIFY | unix.IN_ATTRIB | unix.IN_MOVE_SELF | unix.IN_ONESHOT
	w.mu.Lock()
	defer w.mu.Unlock()
	wd, err := unix.InotifyAddWatch(w.fd, "/proc/self/fd/"+strconv.Itoa(o.file), events)
	if err != nil {
		return false
	}
	w.by[int32(wd)], o.watched = o, int32(wd)
	return true
}

func (w *logWatch) remove(wd int32) {
	w.mu.Lock()
	delete(w.by, wd)
	w.mu.Unlock()
	_, _ = unix.InotifyRmWatch(w.fd, uint32(wd)) // fails if the watch has just fired
}

// awaitChange registers for the next events, and again after each batch.
func (w *logWatch) awaitChange(k *Keeper) error {
	_, err := k.watch.add(w.fd, unix.EPOLLIN, func() {
		events, _ := readInotify(w.fd)
		for _, e := range events {
			wd := e.dir
			w.mu.Lock()
			o := w.by[wd]
			delete(w.by, wd)
			w.mu.Unlock()
			if o != nil {
				o.woken(wd)
			}
		}
		if err := w.awaitChange(k); err != nil {
			k.log.Error("can no longer watch idle member logs for new output", "err", err)
		}
	})
	return err
}
