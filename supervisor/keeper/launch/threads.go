package launch

import (
	"errors"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
)

// When a thread exits, Linux gives its children to the first thread, whose children the keeper searches for orphans at
// every exit. With thousands of members there, that would be most of the cost of a stop. So a thread that has forked
// undoes its setup where possible, and is reused for the next fork.

// idleThreads is how many threads are kept. It exceeds the number of starts that supd requests concurrently.
const idleThreads = 32

// setup runs on a thread that it may change, and reports whether the thread is as it was, apart from no_new_privs.
type setup func() (undone bool)

// threadPool has the threads that wait for a setup. Any may have no_new_privs set, which cannot be undone.
type threadPool struct {
	closing sync.RWMutex // guards home
	home    []namespace  // the keeper's own; empty if it cannot create any

	mu     sync.Mutex // guards what follows
	idle   []chan setup
	closed bool
}

// undoable are the namespaces that a thread can leave again, in the order of leaving.
var undoable = []namespace{netNamespace, utsNamespace, ipcNamespace, mountNamespace}

func newThreadPool() (*threadPool, error) {
	p := new(threadPool)
	if !mayMount() {
		return p, nil
	}
	for _, n := range undoable {
		path := "/proc/thread-self/ns/" + n.name
		fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
		if errors.Is(err, unix.ENOENT) { // the kernel has no such namespaces
			continue
		}
		if err != nil {
			p.close()
			return nil, &os.PathError{Op: "open", Path: path, Err: err}
		}
		n.fd = fd
		p.home = append(p.home, n)
	}
	return p, nil
}

// close ends the idle threads, and the others after their setups.
func (p *threadPool) close() {
	p.mu.Lock()
	for _, next := range p.idle {
		close(next)
	}
	p.idle, p.closed = nil, true
	p.mu.Unlock()
	p.closing.Lock()
	defer p.closing.Unlock()
	CloseNamespaces(p.home)
	p.home = nil
}

// run calls f, which joins these namespaces and sets up e, on a dedicated thread. It does not wait for f.
func (p *threadPool) run(e *Exec, join []namespace, f func()) {
	changed := namespaceFlags(e)
	for _, n := range join {
		changed |= n.flag
	}
	reusable := e.NoNewPrivs && e.Nice == nil && !e.SetCapabilities && changed&unix.CLONE_NEWPID == 0
	if !reusable {
		go onSpareThread(f) // ends with f
		return
	}
	p.borrow(changed, f)
}

// borrow calls f, which changes only these namespaces, on a pooled thread. It does not wait for f.
func (p *threadPool) borrow(changed int, f func()) {
	p.start(func() bool { return p.undoing(changed, f) })
}

// start hands s to an idle thread, or to a new one.
func (p *threadPool) start(s setup) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if last := len(p.idle) - 1; last >= 0 {
		p.idle[last] <- s
		p.idle = p.idle[:last]
		return
	}
	go onSpareThread(func() { // ends with close, or with a setup that is not undone
		next := make(chan setup, 1)
		for s != nil && s() && p.rest(next) {
			s = <-next
		}
	})
}

// rest adds a thread to the idle ones, and reports whether there was room.
func (p *threadPool) rest(next chan setup) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || len(p.idle) == idleThreads {
		return false
	}
	p.idle = append(p.idle, next)
	return true
}

// undoing calls f, and then restores the thread's umask, root directory and the changed namespaces. It reports whether
// it could.
func (p *threadPool) undoing(changed int, f func()) bool {
	root, err := unix.Open("/", unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err == nil {
		defer unix.Close(root)
		err = unix.Unshare(unix.CLONE_FS) // or reading the umask would change that of other threads
	}
	if err != nil {
		f()
		return false
	}
	umask := unix.Umask(0)
	unix.Umask(umask)
	f()
	unix.Umask(umask)
	if p.goHome(changed) != nil || unix.Fchdir(root) != nil {
		return false
	}
	return changed&unix.CLONE_NEWNS == 0 || unix.Chroot(".") == nil // setns has undone a chroot of the keeper's
}

func (p *threadPool) goHome(changed int) error {
	p.closing.RLock()
	defer p.closing.RUnlock()
	for _, n := range undoable {
		if changed&n.flag == 0 {
			continue
		}
		i := slices.IndexFunc(p.home, func(h namespace) bool { return h.flag == n.flag })
		if i < 0 {
			return unix.ENOENT
		}
		if err := unix.Setns(p.home[i].fd, n.flag); err != nil {
			return err
		}
	}
	return nil
}
