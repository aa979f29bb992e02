package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/launch"
)

// A mount point is a file or directory of the host. If the host removes or replaces it, Linux drops the mount from the
// member's mount namespace (mount_namespaces(7)). If the host renames it, the mount moves with it. So the keeper
// watches every component of each mount point's path, and remounts immediately.

const (
	// missingFileGrace is how long a missing file is left alone, since many programs remove a file before they rewrite
	// it. A missing directory is created immediately: if the host created it first, a member could write there before
	// the mount is restored.
	missingFileGrace = time.Second
	// mountRetry is the pause after a failed repair, and the polling interval where inotify is not available.
	mountRetry = 10 * time.Second
	// hostMountsPause is the least time between two repairs caused by changes of the host's mounts.
	hostMountsPause = time.Second
	// repairsAtOnce is how many mount namespaces are checked concurrently.
	repairsAtOnce = 16
)

// nameIn is one component of a mount point's path; dir is the inotify watch of its directory.
type nameIn struct {
	dir  int32
	name string
}

// mountNSState is what is known of a live main process's mounts.
type mountNSState struct {
	queued atomic.Bool // a repair waits for a slot

	// The member's lock guards the rest.
	repairing, again bool      // a repair is in progress; another must follow it
	missing          time.Time // when a file was first seen missing
	unwatched        bool      // the warning about missing watches was logged
	trouble          string    // the last message published
	failed           bool      // that message is about a failed repair
}

// mountNSWatch reports when the host changes a component of a member's mount point.
type mountNSWatch struct {
	fd    int          // inotify; -1: none, mount namespaces are polled
	table *os.File     // the host's table of mounts; nil: it cannot be watched
	slots keeper.Slots // for repairs: one change of the host can concern all members

	mu  sync.Mutex // guards what follows
	by  map[nameIn]map[*mainProc]*process
	use map[int32]int // how many names of a directory are watched for
	// By path: the processes that have a mount there, and the mount points that are being recreated.
	mounts map[string]map[*mainProc]*process
	points map[string]*awaitedPoint
}

func newMountNSWatch() (*mountNSWatch, error) {
	w := &mountNSWatch{
		fd:     -1,
		slots:  make(keeper.Slots, repairsAtOnce),
		by:     map[nameIn]map[*mainProc]*process{},
		use:    map[int32]int{},
		mounts: map[string]map[*mainProc]*process{},
		points: map[string]*awaitedPoint{},
	}
	if os.Geteuid() != 0 { // without root no member has mounts
		return w, nil
	}
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err == nil {
		w.fd = fd
	}
	const path = "/proc/thread-self/mountinfo"
	table, terr := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if terr == nil {
		w.table = os.NewFile(uintptr(table), path)
	}
	return w, errors.Join(os.NewSyscallError("inotify_init1", err), terr)
}

func (w *mountNSWatch) close() {
	if w.fd >= 0 {
		unix.Close(w.fd)
	}
	if w.table != nil {
		w.table.Close()
	}
}

// all returns the processes that have watches.
func (w *mountNSWatch) all() map[*mainProc]*process {
	w.mu.Lock()
	defer w.mu.Unlock()
	found := map[*mainProc]*process{}
	for _, some := range w.by {
		maps.Copy(found, some)
	}
	return found
}

// add arranges for p's mounts to be repaired when name changes in dir.
func (w *mountNSWatch) add(p *process, m *mainProc, dir int, name string) error {
	if w.fd < 0 {
		return unix.EMFILE
	}
	w.mu.Lock() // held over the system call, so that forget cannot remove the watch meanwhile
	defer w.mu.Unlock()
	wd, err := unix.InotifyAddWatch(w.fd, launch.MountNSFDPath(dir), unix.IN_CREATE|unix.IN_DELETE|unix.IN_MOVED_FROM|unix.IN_MOVED_TO|unix.IN_ONLYDIR)
	if err != nil {
		return os.NewSyscallError("inotify_add_watch", err)
	}
	at := nameIn{int32(wd), name}
	if w.by[at] == nil {
		w.by[at] = map[*mainProc]*process{}
		w.use[at.dir]++
	}
	w.by[at][m] = p
	return nil
}

// addMounts records a process's mount points.
func (w *mountNSWatch) addMounts(p *process, m *mainProc, points []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, path := range points {
		if w.mounts[path] == nil {
			w.mounts[path] = map[*mainProc]*process{}
		}
		w.mounts[path][m] = p
	}
}

// forget removes all watches of a process that has exited.
func (w *mountNSWatch) forget(m *mainProc) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for path, all := range w.mounts {
		if delete(all, m); len(all) == 0 {
			delete(w.mounts, path)
		}
	}

	for at, all := range w.by {
		if _, ok := all[m]; !ok {
			continue
		}
		if delete(all, m); len(all) > 0 {
			continue
		}
		delete(w.by, at)
		w.use[at.dir]--
		if w.use[at.dir] == 0 {
			delete(w.use, at.dir)
			_, _ = unix.InotifyRmWatch(w.fd, uint32(at.dir)) // fails if the directory has gone
		}
	}
}

// read returns the processes whose mount namespaces may have changed.
func (w *mountNSWatch) read() map[*mainProc]*process {
	events, overflow := readInotify(w.fd)
	if overflow {
		return w.all()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	found := map[*mainProc]*process{}
	for _, at := range events {
		maps.Copy(found, w.by[at])
	}
	return found
}

// readInotify returns the events that wait at a non-blocking descriptor, and whether the kernel has dropped some.
func readInotify(fd int) (events []nameIn, overflow bool) {
	buf := make([]byte, 16<<10)
	for {
		n, err := unix.Read(fd, buf)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil || n <= 0 {
			return events, overflow
		}
		for b := buf[:n]; len(b) >= unix.SizeofInotifyEvent; {
			end := min(len(b), unix.SizeofInotifyEvent+int(nativeUint32(b[12:])))
			overflow = overflow || nativeUint32(b[4:])&unix.IN_Q_OVERFLOW != 0
			events = append(events, nameIn{int32(nativeUint32(b)), strings.TrimRight(string(b[unix.SizeofInotifyEvent:end]), "\x00")})
			b = b[end:]
		}
	}
}

// watchHostMounts repairs all mount namespaces whenever the host's mounts change, until ctx ends: a host mount
// propagates to members and may cover theirs. It cannot use the watcher, whose nested epoll polls twice, while
// mountinfo reports each change only once.
func (k *Keeper) watchHostMounts(ctx context.Context) {
	if k.mountWatch.table == nil {
		return
	}

	raw, err := k.mountWatch.table.SyscallConn()
	if err == nil {
		defer context.AfterFunc(ctx, func() { k.mountWatch.table.Close() })()
		err = raw.Read(func(uintptr) bool {
			k.repairMountNamespaces(k.mountWatch.all())
			select {
			case <-ctx.Done():
				return true
			case <-time.After(hostMountsPause):
				return false // wait for the next change
			}
		})
	}
	if err != nil && ctx.Err() == nil {
		k.log.Error("can no longer watch the host's mounts", "err", err)
	}
}

// repairMountNamespaces queues one repair for each mount namespace that has none queued. The host may change faster
// than mount namespaces are repaired.
func (k *Keeper) repairMountNamespaces(all map[*mainProc]*process) {
	for m, p := range all {
		if !m.mountNS.queued.Swap(true) {
			k.task(func() { p.repairMounts(m) })
		}
	}
}

// awaitMountChange registers for the next inotify events, and again after each batch.
func (k *Keeper) awaitMountChange() error {
	if k.mountWatch.fd < 0 {
		return nil
	}
	_, err := k.watch.add(k.mountWatch.fd, unix.EPOLLIN, func() {
		k.repairMountNamespaces(k.mountWatch.read())
		if err := k.awaitMountChange(); err != nil {
			k.log.Error("can no longer watch members' mounts", "err", err)
		}
	})
	return err
}

// watchMounts begins to watch and repair the main process's mounts, if it has any on the host's files. The member's lock is
// held.
func (p *process) watchMounts() {
	if m := p.main; m != nil && launch.NeedsMountNS(&p.start.Exec) && p.start.Root.IsZero() {
		p.keeper.task(func() { p.repairMounts(m) })
	}
}

// repairMounts restores the mounts that a live process has lost through changes on the host. It takes the member's lock
// itself, but releases it while mounting, which may hang.
func (p *process) repairMounts(m *mainProc) {
	defer p.keeper.mountWatch.slots.Take(context.Background())()
	m.mountNS.queued.Store(false)
	p.member.mu.Lock()
	v := &m.mountNS
	if p.main != m || v.repairing {
		v.again = true
		p.member.mu.Unlock()
		return
	}
	v.repairing, v.again = true, false
	remount := launch.Remount{
		Launcher:  p.keeper.launch,
		GraceOver: !v.missing.IsZero() && time.Since(v.missing) >= missingFileGrace,
		Watch:     func(dir int, name string) error { return p.keeper.mountWatch.add(p, m, dir, name) },
		NewPoint: func(path string) (*launch.NewPoint, error) {
			return p.keeper.mountWatch.newPoint(path, p.keeper.reveal)
		},
	}
	p.keeper.mountWatch.addMounts(p, m, launch.MountPoints(&p.start.Exec))
	err := remount.Enter(&p.start.Exec, p.keeper.live(m))
	p.member.mu.Unlock()
	if err == nil {
		err = remount.Run()
	}
	for _, n := range remount.Made {
		if p.keeper.mountWatch.markMounted(n, m) {
			p.keeper.reveal(n)
		}
	}

	p.member.mu.Lock()
	defer p.member.mu.Unlock()
	if p.main != m || p.keeper.hasExited(m) {
		p.keeper.mountWatch.forget(m)
		return
	}
	if errors.Is(err, launch.ErrMountHung) { // a retry would hang too, and the stuck thread still uses remount
		p.reportMounts(&launch.Remount{}, err)
		return
	}
	p.reportMounts(&remount, err)
	v.repairing = false
	if !remount.Missing {
		v.missing = time.Time{}
	} else if v.missing.IsZero() {
		v.missing = time.Now()
	}
	switch {
	case v.again:
		p.watchMounts()
	case remount.Missing:
		p.repairLater(m, missingFileGrace)
	case err != nil || remount.Unwatched != nil:
		p.repairLater(m, mountRetry)
	}
}

func (p *process) repairLater(m *mainProc, in time.Duration) {
	time.AfterFunc(in, func() { p.keeper.task(func() { p.repairMounts(m) }) })
}

// reportMounts logs and publishes what was restored and what failed. The member's lock is held.
func (p *process) reportMounts(remount *launch.Remount, err error) {
	about := []any{"member", p.key.member, "process", p.key.process}
	v := &p.main.mountNS
	if remount.Unwatched != nil && !v.unwatched {
		v.unwatched = true
		p.keeper.log.Warn("cannot watch a member's mounts, polling instead", append(about, "err", remount.Unwatched)...)
	}
	for _, path := range remount.Restored {
		p.keeper.log.Warn("restored a member's mount after its mount point was removed or replaced on the host", append(about, "path", path)...)
	}

	var trouble string
	if dirs := remount.RestoredDirs; len(dirs) > 0 {
		trouble = fmt.Sprintf("the keeper remounted %s after the mount point was removed or replaced on the host. "+
			"Any data written there in the meantime went to the underlying directory on the host", strings.Join(dirs, ", "))
	}
	if err != nil {
		trouble = "cannot restore a mount that was lost after a change on the host: " + err.Error()
		p.keeper.log.Error("failed to restore a member's mounts", append(about, "err", err)...)
	}

	showsEarlierFailure := v.failed && v.trouble != "" && v.trouble == p.trouble
	if trouble == "" && !showsEarlierFailure {
		return
	}
	v.failed = err != nil
	v.trouble = trouble
	p.trouble = trouble
	p.publish()
}
