package engine

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/cgroup"
	"supd/supervisor/keeper/memberlog"
	"supd/supervisor/keeper/proc"
)

const (
	pipeSize    = 256 << 10
	pipeRounds  = 16                   // splices before others get their turn
	finalRounds = 64                   // when closing: more than a pipe holds
	pipePause   = 2 * time.Millisecond // after emptying it, to batch small writes
)

func nativeUint32(b []byte) uint32 { return binary.NativeEndian.Uint32(b) }

// makePipe creates a pipe owned by the process's user, who can then reopen /dev/stdout without root. The child's end is
// open for reading too, so the keeper's death causes no SIGPIPE, and the data waits in the pipe for the next keeper.
func (o *output) makePipe(e *keeper.Exec) (child int, err error) {
	var fds [2]int
	if err := unix.Pipe2(fds[:], unix.O_CLOEXEC|unix.O_NONBLOCK); err != nil {
		return -1, os.NewSyscallError("pipe2", err)
	}
	defer unix.Close(fds[1])
	fail := func(what string, err error) (int, error) {
		unix.Close(fds[0])
		return -1, os.NewSyscallError(what, err)
	}

	if err := giveTo(fds[0], e); err != nil {
		unix.Close(fds[0])
		return -1, err
	}
	var st unix.Stat_t
	if err := unix.Fstat(fds[0], &st); err != nil {
		return fail("fstat", err)
	}
	if child, err = unix.Open("/proc/self/fd/"+strconv.Itoa(fds[1]), unix.O_RDWR|unix.O_CLOEXEC, 0); err != nil {
		return fail("open", err)
	}

	// An ordinary user has a quota of large pipes. Beyond it the pipe keeps its default size.
	_, _ = unix.FcntlInt(uintptr(fds[0]), unix.F_SETPIPE_SZ, pipeSize)
	o.pipe, o.pipeID = fds[0], proc.FileIDOf(&st)
	return child, nil
}

// findOpen opens the pipe or log that a live process writes to. The main process may have redirected its output, so all its
// descriptors are searched, and those of the other processes of its cgroup or session.
func (p *process) findOpen(id proc.FileID, flags int) (int, error) {
	if p.main == nil {
		return -1, nil
	}

	pids := []int{p.main.stat.PID}
	var others []proc.Stat
	var err error
	if dir := p.cgroup(); dir != "" {
		others, err = cgroup.Procs(dir)
	} else {
		others, err = proc.Group(p.main.stat.PID)
	}
	for _, s := range others {
		pids = append(pids, s.PID)
	}

	for _, pid := range pids {
		dir := "/proc/" + strconv.Itoa(pid) + "/fd"
		names, rerr := os.ReadDir(dir)
		if rerr != nil && !errors.Is(rerr, os.ErrNotExist) {
			err = errors.Join(err, rerr)
		}
		for _, n := range names {
			path := filepath.Join(dir, n.Name())
			if at, serr := proc.FileIDAt(path); serr != nil || at != id {
				continue
			}
			fd, oerr := openSame(path, id, flags)
			if oerr == nil {
				return fd, nil
			}
			err = errors.Join(err, &os.PathError{Op: "open", Path: path, Err: oerr})
		}
	}
	return -1, err // nil: no process has it any more
}

// openSame opens path, but only if it is the file id. The member can put another file there at any time, and
// merely opening that may have side effects.
func openSame(path string, id proc.FileID, flags int) (int, error) {
	at, err := unix.Open(path, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	defer unix.Close(at)
	var st unix.Stat_t
	if err := unix.Fstat(at, &st); err != nil {
		return -1, err
	}
	if proc.FileIDOf(&st) != id {
		return -1, unix.ESTALE
	}
	return unix.Open(proc.FDPath(at), flags|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
}

// watchPipeLocked arranges for drain to be called when the pipe has data.
func (o *output) watchPipeLocked() {
	cancel, err := o.process.keeper.watch.add(o.pipe, unix.EPOLLIN, o.drain)
	if err != nil {
		o.warn("cannot watch the output pipe, polling every 100ms instead", err)
		o.waitLocked(100 * time.Millisecond)
		return
	}
	o.unwatchPipe = cancel
}

// waitLocked empties the pipe after a pause.
func (o *output) waitLocked(d time.Duration) {
	o.drainTimer = time.AfterFunc(d, func() { o.process.keeper.task(o.drain) })
}

// drain empties the pipe into the log.
func (o *output) drain() {
	o.mu.Lock()
	if o.closed || o.pipe < 0 {
		o.mu.Unlock()
		return
	}

	o.unwatchPipe, o.drainTimer = nil, nil
	moved, empty, end := o.drainLocked(pipeRounds)
	switch {
	case end:
		o.closePipeLocked()
	case moved == 0: // nothing came in the pause
		o.watchPipeLocked()
	case empty && moved < pipeSize/2:
		o.waitLocked(pipePause)
	default:
		o.waitLocked(0)
	}

	if moved > 0 && o.file >= 0 && o.regular {
		o.scheduleLocked(memberlog.FirstCheck)
	}
	o.mu.Unlock()
	o.publish()
}

// drainLocked copies from the pipe for at most rounds splices. end means that the pipe has no writer left.
func (o *output) drainLocked(rounds int) (moved int64, empty, end bool) {
	if o.file < 0 && time.Since(o.tried) > time.Second {
		o.reopenLocked()
	}
	if o.file >= 0 && o.regular {
		o.endOfLogLocked()
	}

	for range rounds {
		n, err := o.spliceLocked()
		switch {
		case errors.Is(err, unix.EAGAIN):
			return moved, true, false
		case errors.Is(err, unix.EINTR):
		case err != nil: // of the pipe itself
			o.warn("cannot read the output pipe", err)
			return moved, true, true
		case n == 0:
			return moved, true, true
		}
		moved += n
	}
	return moved, false, false
}

// endOfLogLocked finds the end of the log, which may have been truncated.
func (o *output) endOfLogLocked() {
	var st unix.Stat_t
	if err := unix.Fstat(o.file, &st); err != nil {
		return // the splice reports it
	}
	if st.Size < o.size {
		o.onTruncatedLocked(st.Size)
	}
	o.size = st.Size
	if st.Nlink == 0 && o.movedLocked() {
		o.reopenLocked()
	}
}

// spliceLocked moves some bytes into the log, or drops them if the log refuses. It returns errors of the pipe only.
func (o *output) spliceLocked() (int64, error) {
	if o.file < 0 {
		return o.dropLocked(o.dropping)
	}
	if o.dropped > 0 && !o.markDroppedLocked() {
		return o.dropLocked(o.dropping)
	}

	var at *int64
	if o.regular {
		at = &o.size
	}
	n, err := unix.Splice(o.pipe, nil, o.file, at, pipeSize, unix.SPLICE_F_NONBLOCK|unix.SPLICE_F_MOVE)
	switch {
	case err == nil:
		o.dropping = nil
		return n, nil
	case errors.Is(err, unix.EAGAIN), errors.Is(err, unix.EINTR):
		return 0, err
	case memberlog.IsFull(err) && memberlog.DropOldest(o.path):
		return 0, unix.EINTR // now there may be room
	}
	return o.dropLocked(err)
}

// dropLocked discards the contents of the pipe, so that the process never waits for a disk.
func (o *output) dropLocked(why error) (int64, error) {
	n, err := unix.Splice(o.pipe, nil, o.process.keeper.launch.Null, nil, pipeSize, unix.SPLICE_F_NONBLOCK)
	if n > 0 {
		if o.dropped == 0 {
			o.warn("dropping output", why)
		}
		o.dropped += n
		o.dropping = why
	}
	return n, err
}

// markDroppedLocked writes a line that reports how many bytes are missing. It reports whether there was room for it.
func (o *output) markDroppedLocked() bool {
	line := fmt.Sprintf("\n[supd: %d bytes of output were dropped here: %v]\n", o.dropped, o.dropping)
	n, err := unix.Pwrite(o.file, []byte(line), o.size)
	if n < len(line) {
		if n > 0 {
			err = errors.Join(err, unix.Ftruncate(o.file, o.size))
		}
		if err != nil {
			o.dropping = err
		}
		return false
	}
	o.size += int64(n)
	o.warn("resumed writing output", fmt.Errorf("%d bytes were dropped", o.dropped))
	o.dropped, o.dropping = 0, nil
	return true
}

// reopenLocked begins a new log for a pipe whose log was removed, or could not be opened.
func (o *output) reopenLocked() {
	o.tried = time.Now()
	old := o.file
	fd, err := memberlog.Reopen(o.path, unix.O_CREAT)
	if err == nil {
		err = o.take(fd)
	}
	if err != nil {
		if old < 0 {
			o.dropping = err
		}
		return // keep writing to the old file
	}
	if old >= 0 {
		unix.Close(old)
	}
	o.warn("continuing in a new log file", nil)
}

func (o *output) closePipeLocked() {
	if o.unwatchPipe != nil {
		o.unwatchPipe()
		o.unwatchPipe = nil
	}
	if o.drainTimer != nil {
		o.drainTimer.Stop()
		o.drainTimer = nil
	}
	unix.Close(o.pipe)
	o.pipe = -1
}

// lost returns the number of dropped bytes that the log does not mention yet, and the reason.
func (o *output) lost() (bytes int64, why string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.dropping != nil {
		why = o.dropping.Error()
	}
	return o.dropped, why
}

// inheritLost takes over the previous keeper's count of dropped bytes. o may be nil.
func (o *output) inheritLost(bytes int64, why string) {
	if o == nil || bytes == 0 {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.dropped, o.dropping = bytes, errors.New(why)
}
