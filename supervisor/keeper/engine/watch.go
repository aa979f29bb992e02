package engine

import (
	"context"
	"errors"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// watcher waits for any number of descriptors, such as pidfds and cgroup.events, in one goroutine. It occupies no
// thread: its epoll is nested in the runtime's.
type watcher struct {
	epoll *os.File
	run   func(func()) // runs the callbacks

	mu   sync.Mutex // guards what follows
	next int32
	by   map[int32]watched
}

type watched struct {
	fd       int
	callback func()
}

func newWatcher(run func(func())) (*watcher, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("epoll_create1", err)
	}
	if err := unix.SetNonblock(fd, true); err != nil { // else the runtime wouldn't poll it
		unix.Close(fd)
		return nil, os.NewSyscallError("fcntl", err)
	}
	return &watcher{epoll: os.NewFile(uintptr(fd), "epoll"), run: run, by: map[int32]watched{}}, nil
}

// add calls f once when one of events occurs on fd. The caller must cancel before closing fd; cancel may be called at
// any time, and repeatedly.
func (w *watcher) add(fd int, events uint32, f func()) (cancel func(), err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.next++
	id := w.next
	ev := unix.EpollEvent{Events: events | unix.EPOLLONESHOT, Fd: id}
	if err := w.ctl(unix.EPOLL_CTL_ADD, fd, &ev); err != nil {
		return nil, err
	}
	w.by[id] = watched{fd, f}
	return func() { w.take(id) }, nil
}

func (w *watcher) ctl(op, fd int, ev *unix.EpollEvent) error {
	raw, err := w.epoll.SyscallConn()
	if err != nil {
		return err
	}
	var cerr error
	if err := raw.Control(func(ep uintptr) { cerr = unix.EpollCtl(int(ep), op, fd, ev) }); err != nil {
		return err
	}
	return os.NewSyscallError("epoll_ctl", cerr)
}

// take removes an entry; its fd is still open then.
func (w *watcher) take(id int32) func() {
	w.mu.Lock()
	defer w.mu.Unlock()
	e, ok := w.by[id]
	if !ok {
		return nil
	}
	delete(w.by, id)
	// An error means that the watcher was closed, so no more events will arrive.
	_ = w.ctl(unix.EPOLL_CTL_DEL, e.fd, nil)
	return e.callback
}

// loop dispatches events until ctx is canceled, and closes the watcher.
func (w *watcher) loop(ctx context.Context) error {
	stop := context.AfterFunc(ctx, func() { w.epoll.Close() })
	defer stop()
	raw, err := w.epoll.SyscallConn()
	if err != nil {
		return err
	}

	events := make([]unix.EpollEvent, 64)
	var werr error
	err = raw.Read(func(ep uintptr) bool {
		for { // read all: the runtime reports only new events
			n, err := unix.EpollWait(int(ep), events, 0)
			if err == unix.EINTR {
				continue
			}
			if err != nil {
				werr = os.NewSyscallError("epoll_wait", err)
				return true
			}
			if n == 0 {
				return false
			}
			for _, e := range events[:n] {
				if f := w.take(e.Fd); f != nil {
					w.run(f)
				}
			}
		}
	})
	if ctx.Err() != nil || errors.Is(err, os.ErrClosed) {
		return nil
	}
	return errors.Join(err, werr)
}
