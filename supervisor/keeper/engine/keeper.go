package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/cgroup"
	"supd/supervisor/keeper/guard"
	"supd/supervisor/keeper/launch"
	"supd/supervisor/keeper/network"
	"supd/supervisor/keeper/proc"
	"supd/supervisor/sys/boottime"
	"supd/supervisor/sys/sdnotify"
)

// Options configure a keeper.
type Options struct {
	Dir    string // absolute; holds the socket, records, locks, epochs, notify sockets
	Cgroup string // name of the subtree below CGROUP2/supd; "" = no cgroups, unless CgroupRoot is set
	// CgroupRoot is a cgroup directory that was delegated to the keeper and contains no processes itself. The members'
	// cgroups are created below it, and nothing above it is written. "" = below CGROUP2/supd.
	CgroupRoot string
	Version    string // shown by Hello
	Logger     *slog.Logger
	LogFile    string           // the guard's log; "" = standard error under systemd, else none
	systemd    sdnotify.Manager // receives READY and WATCHDOG

	// Binary is the path where an upgrade finds the new program, Args its command line including its name. An upgrade
	// needs both.
	Binary    string
	Args      []string
	inherited *handover // the previous binary's state, after an upgrade

	clock func() time.Duration // CLOCK_BOOTTIME, except in tests
}

func (o Options) socket() string { return files{o.Dir}.socket() }

// Keeper is the server: the parent of a host's member processes. It must be alone in its process, because it reaps
// every child there is.
type Keeper struct {
	opts       Options
	log        *slog.Logger
	files      files
	journal    *journal
	foundLocks map[string][]string // see locksByMember; as at this keeper's start
	boot       string
	cgroups    *cgroups
	noCgroups  error // why cgroups is nil
	launch     *launch.Launcher
	watch      *watcher
	logs       *logWatch
	logGuard   *logGuardLink
	mountWatch *mountNSWatch
	table      *table
	code       chan *proc.CodeWatch // see newCodeWatch
	ready      chan struct{}
	busy       chan struct{} // signals work to freeMemoryWhenIdle
	// sessions are the open exec sessions. Each holds a child, a connection and a cgroup for an unbounded time.
	sessions sessions
	pid1s    pid1s
	lease    *lease
	escapes  escapeWatch
	// fencers is a semaphore for the stops that follow a lapse of the lease.
	fencers   chan struct{}
	quiescer  *quiescer
	inherited *handover // nil: nothing was handed over
	dirLock   *dirLock
	failed    chan error // fatal errors

	network       *network.Host
	forwarder     *network.Forwarder
	networksKnown atomic.Bool // see releaseAddresses

	hup       chan os.Signal
	upgrading sync.Mutex // held by an upgrade

	mu                sync.Mutex // guards what follows; nothing else is locked under it
	members           map[string]*member
	awaitingLeftovers map[*process]struct{}
	aux               uint64 // number of the latest Run
	upgrades          keeper.Upgrades
}

// New returns a keeper. It does not open or start anything.
func New(o Options) (*Keeper, error) {
	if !filepath.IsAbs(o.Dir) {
		return nil, fmt.Errorf("the keeper's directory %q must be an absolute path", o.Dir)
	}
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if o.clock == nil {
		o.clock = boottime.Now
	}
	k := &Keeper{
		opts: o, log: o.Logger, files: files{o.Dir}, ready: make(chan struct{}), busy: make(chan struct{}, 1), quiescer: newQuiescer(), inherited: o.inherited,
		fencers: make(chan struct{}, fencers), network: network.NewHost(o.Logger),
		dirLock: &dirLock{path: o.Dir}, failed: make(chan error, 3), hup: make(chan os.Signal, 1),
		members: map[string]*member{}, awaitingLeftovers: map[*process]struct{}{}, code: newCodeWatch(),
	}
	k.forwarder = network.NewForwarder(o.Dir, serviceOwner{k}, k.network, o.Logger)
	return k, nil
}

// Ready is closed when the keeper has adopted the running processes and is serving its socket.
func (k *Keeper) Ready() <-chan struct{} { return k.ready }

// Run supervises processes until ctx is canceled, and returns when all its goroutines have exited. Members keep running
// and records stay, for the next keeper to adopt. Run fails if another keeper is using the directory.
func (k *Keeper) Run(ctx context.Context) error {
	closeAll, err := k.open()
	if err != nil {
		return err
	}
	defer closeAll()

	// The loops below end after everything that needs them.
	base, stopLoops := context.WithCancel(context.WithoutCancel(ctx))
	k.logGuard.replaceEarlier()
	k.restore()
	var loops sync.WaitGroup
	for _, loop := range []func(context.Context) error{
		k.launch.Reaper.Loop, k.watch.loop,
	} {
		loops.Go(func() {
			if err := loop(base); err != nil {
				k.failed <- err
			}
		})
	}
	loops.Go(func() { k.reportToSystemd(base, k.opts.systemd) })
	loops.Go(func() { k.freeMemoryWhenIdle(base) })
	loops.Go(func() { k.journal.run(base, k.checkpointed) })
	loops.Go(func() { k.watchHostMounts(base) })
	loops.Go(func() { k.network.Run(base, linkOwner{k}) })
	k.restoreServices()
	loops.Go(func() { k.forwarder.Run(base) })
	loops.Go(func() { k.lease.loop(base, k.leaseDue) }) // keeps running during an upgrade
	k.leaseDue()
	if k.inherited != nil {
		k.resume()
	} else {
		err = k.adopt()
	}
	k.searchEscapes()
	k.lease.guard.KillEarlierGuards()
	if err == nil {
		k.releaseAddresses()
		k.task(k.endIdlePID1s)
		err = k.listen(ctx)
	}
	if terr := k.opts.systemd.Send("STOPPING=1"); terr != nil {
		k.log.Warn("failed to notify systemd", "err", terr)
	}
	k.quiescer.close()
	k.endLingeringPID1s()
	if !k.hasPipes() {
		k.logGuard.stop()
	}
	k.closeOutputs()
	stopLoops()
	loops.Wait()
	if k.cgroups != nil && k.opts.CgroupRoot == "" {
		_ = cgroup.Remove(k.cgroups.Root) // fails while members run
	}
	return err
}

// open acquires the keeper's resources; closeAll releases them.
func (k *Keeper) open() (closeAll func(), err error) {
	// An earlier keeper may have been killed between creating the directories and syncing them.
	if err := errors.Join(k.files.make(), k.files.syncDirs()); err != nil {
		return nil, err
	}
	if err := k.lockDir(); err != nil {
		return nil, err
	}

	null, err := unix.Open("/dev/null", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		k.dirLock.close()
		return nil, &os.PathError{Op: "open", Path: "/dev/null", Err: err}
	}
	closeAll = func() {
		unix.Close(null)
		k.dirLock.close()
		if k.lease != nil {
			k.lease.close()
		}
		if k.launch != nil {
			k.launch.Release()
		}
		if k.logs != nil {
			unix.Close(k.logs.fd)
		}
		if k.mountWatch != nil {
			k.mountWatch.close()
		}
	}

	if err := k.prepare(null); err != nil {
		closeAll()
		return nil, err
	}
	return closeAll, nil
}

func (k *Keeper) prepare(null int) (err error) {
	if k.boot, err = proc.BootID(); err != nil {
		return err
	}
	if k.journal, err = openJournal(k.files, k.boot, k.dirLock.superseded, k.log); err != nil {
		return err
	}
	if k.foundLocks, err = k.files.locksByMember(); err != nil {
		return err
	}
	if k.lease, err = openLease(k.files.lease(), k.boot, k.opts.clock, k.log); err != nil {
		return err
	}

	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return os.NewSyscallError("prctl", err)
	}
	if k.opts.Cgroup != "" || k.opts.CgroupRoot != "" {
		if k.cgroups, err = openCgroups(k.opts.Cgroup, k.opts.CgroupRoot); err != nil {
			k.cgroups = nil
			k.noCgroups = err
			if k.opts.CgroupRoot != "" { // a delegated cgroup must work
				return err
			}
			k.log.Warn("cgroups are unavailable, tracking members by process group instead", "err", err)
		}
	}

	if k.watch, err = newWatcher(k.task); err != nil {
		return err
	}
	if k.logs, err = newLogWatch(); err != nil {
		return err
	}
	if err := k.logs.awaitChange(k); err != nil {
		return err
	}
	if k.mountWatch, err = newMountNSWatch(); err != nil {
		k.log.Warn("cannot watch members' mounts, polling instead", "err", err)
	}
	if err := k.awaitMountChange(); err != nil {
		return err
	}

	if k.launch, err = launch.NewLauncher(null, k.quiescer.taskNow, k.onOrphanExit, k.log); err != nil {
		return err
	}
	if k.launch.NoNamespaces && os.Geteuid() == 0 {
		k.log.Warn("members share the host's hostname, hosts file and resolv.conf because the keeper lacks CAP_SYS_ADMIN, as is usual in containers")
	}
	if err := k.launch.ReserveFDs(); err != nil {
		return err
	}

	link, err := guard.NewLink(k.opts.Dir, newGuardSetup(k.opts, k.launch), k.log, k.lease.allUpdates, k.task)
	if err != nil {
		return err
	}
	k.lease.attach(link)

	k.table = newTable(time.Now())
	k.table.noMounts = k.launch.NoNamespaces
	k.logGuard = newLogGuardLink(k.opts, k.launch, k.task, k.table.setOwnFault)
	k.prepareEscapes()
	highest, err := k.files.highestEpoch()
	if err != nil {
		return err
	}
	k.table.gaveUp(highest)

	switch {
	case k.inherited != nil:
		k.table.version = k.inherited.Table + 1
		k.launch.NoCloneInto.Store(k.inherited.NoCloneInto)
	case k.cgroups != nil:
		return k.tryCloneInto()
	}
	return nil
}

// tryCloneInto tests whether a process can be forked directly into a cgroup. That fails on old kernels, in some
// sandboxes, and if the keeper's own cgroup was once killed (see mustRemakeCgroup). It must run before the reaper does.
func (k *Keeper) tryCloneInto() error {
	dir := filepath.Join(k.cgroups.Root, ".try")
	if err := errors.Join(cgroup.Remove(dir), os.Mkdir(dir, 0o755)); err != nil {
		return err
	}
	fd, err := unix.Open(dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return &os.PathError{Op: "open", Path: dir, Err: err}
	}
	defer unix.Close(fd)

	if err := cgroup.MustNotBeFrozen(dir); err != nil { // a child would never get to its exec
		k.launch.NoCloneInto.Store(true)
		k.log.Warn("cannot fork members directly into their cgroups, moving them after the fork instead", "err", err)
		return cgroup.Remove(dir)
	}
	null := uintptr(k.launch.Null)

	// A stage with nothing to do exits immediately.
	pid, err := syscall.ForkExec(launch.SelfExe, []string{"supd-keeper", "stage"}, &syscall.ProcAttr{
		Files: []uintptr{null, null, null}, Sys: &syscall.SysProcAttr{UseCgroupFD: true, CgroupFD: fd},
	})
	var ws syscall.WaitStatus
	if err == nil {
		_, err = syscall.Wait4(pid, &ws, 0, nil)
	}
	if err != nil || ws.Signaled() {
		k.launch.NoCloneInto.Store(true)
		k.log.Warn("cannot fork members directly into their cgroups, moving them after the fork instead", "err", err)
	}
	return errors.Join(cgroup.WaitEmpty(dir), cgroup.Remove(dir))
}

// task runs f in a goroutine that Run waits for. Once Run is ending, f is dropped.
func (k *Keeper) task(f func()) { k.quiescer.task(f) }

// lockDir ensures that only one keeper uses the directory.
func (k *Keeper) lockDir() error {
	if k.inherited != nil {
		return k.dirLock.take(k.inherited.take(k.inherited.DirLock))
	}
	return k.dirLock.take(-1)
}

// member finds or creates a member.
func (k *Keeper) member(name string) *member {
	k.mu.Lock()
	m := k.members[name]
	if m != nil {
		k.mu.Unlock()
		return m
	}
	m = &member{name: name, procs: map[string]*process{}}
	m.mu.Lock() // until its epoch is read
	defer m.mu.Unlock()
	k.members[name] = m
	k.mu.Unlock()
	m.givenUp, m.givenUpErr = k.files.readEpoch(name)
	return m
}

func (k *Keeper) allMembers() []*member {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Collect(maps.Values(k.members))
}

func (k *Keeper) newProcess(m *member, name string) *process {
	p := &process{keeper: k, member: m, key: key{m.name, name}, want: wantStop, remakeCgroup: true}
	p.status = keeper.Status{Member: m.name, Process: name, State: keeper.Stopped}
	m.procs[name] = p
	return p
}

func (k *Keeper) setAwaitsLeftovers(p *process, on bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if on {
		k.awaitingLeftovers[p] = struct{}{}
	} else {
		delete(k.awaitingLeftovers, p)
	}
}

// onOrphanExit rechecks all processes that wait for leftovers, because the orphan may have been the last leftover of one.
func (k *Keeper) onOrphanExit() {
	k.mu.Lock()
	waiting := slices.Collect(maps.Keys(k.awaitingLeftovers))
	k.mu.Unlock()
	for _, p := range waiting {
		p.member.mu.Lock()
		k.mu.Lock()
		_, still := k.awaitingLeftovers[p]
		k.mu.Unlock()
		if still {
			p.clearLeftovers()
		}
		p.member.mu.Unlock()
	}
}

// refuseLimits explains why a keeper without cgroups cannot apply l. It returns nil if l limits nothing.
func (k *Keeper) refuseLimits(l *keeper.Limits) error {
	what := strings.Join(l.Controllers(), ", ")
	switch {
	case what == "":
		return nil
	case os.Geteuid() != 0:
		return fmt.Errorf("cannot limit %s: resource limits require root access to cgroups: %w", what, unix.EPERM)
	case k.noCgroups != nil:
		return fmt.Errorf("cannot limit %s: cgroup v2 is unavailable on this host: %w", what, k.noCgroups)
	}
	return fmt.Errorf("cannot limit %s: the keeper was started with cgroups disabled", what)
}

// info is Client.Hello.
func (k *Keeper) info() keeper.Info {
	k.mu.Lock()
	defer k.mu.Unlock()
	i := keeper.Info{Version: k.opts.Version, Protocol: keeper.Protocol, PID: os.Getpid(), Boot: k.boot, Binary: k.opts.Binary, Upgrades: k.upgrades}
	i.Goroutines = runtime.NumGoroutine()
	if w := k.lease.current(); w.Deadline != 0 {
		i.Lease = &w
	}
	if k.cgroups != nil {
		i.Cgroup, i.Controllers = k.cgroups.Root, k.cgroups.Controllers()
	}
	return i
}
