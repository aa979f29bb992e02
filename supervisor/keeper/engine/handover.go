package engine

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/sys/build"
)

// handoverVersion is the version of the state that a keeper hands to its successor. Raise it for a new field that an
// older reader could not safely ignore. A keeper reads all versions from 1 up to its own.
const handoverVersion = 1

// handoverEnv is the variable that passes the state's descriptor to the new binary, which unsets it immediately.
const handoverEnv = "SUPD_KEEPER_HANDOVER"

// handover is a keeper's in-memory state, as it is passed on in an upgrade. Descriptors keep their numbers over exec.
type handover struct {
	Version     int             `json:"version"`
	From        string          `json:"from"` // build
	Protocol    int             `json:"protocol"`
	Dir         string          `json:"dir"`
	Boot        string          `json:"boot"`
	Cgroup      string          `json:"cgroup,omitempty"` // directory
	Binary      string          `json:"binary,omitempty"`
	Table       uint64          `json:"table"`
	Aux         uint64          `json:"aux,omitempty"`
	NoCloneInto bool            `json:"noCloneInto,omitempty"`
	Upgrades    keeper.Upgrades `json:"upgrades"`
	DirLock     int             `json:"dirLock"`
	Socket      int             `json:"socket"`
	Lease       *handedLease    `json:"lease,omitempty"`
	Members     []handedMember  `json:"members,omitempty"`
	Conns       []handedConn    `json:"conns,omitempty"`
	Keep        []int           `json:"keep,omitempty"` // all descriptors named above; only these stay open

	left map[int]struct{} // the part of Keep that is not yet taken
}

type handedMember struct {
	Name      string            `json:"name"`
	Runs      map[string]uint64 `json:"runs,omitempty"`
	Processes []handedProcess   `json:"processes,omitempty"`
}

// handedProcess is a process's in-memory state. Deadlines are passed as remaining durations, because the clock may be
// set meanwhile.
type handedProcess struct {
	Start             keeper.Start   `json:"start"`
	Want              want           `json:"want"`
	RecordErr         string         `json:"bad,omitempty"` // why the record cannot be read
	Status            keeper.Status  `json:"status"`
	Why               string         `json:"why,omitempty"`
	Trouble           string         `json:"trouble,omitempty"`
	Streak            int            `json:"streak,omitempty"`
	Pause             time.Duration  `json:"pause,omitempty"`
	UnitAllowsRestart bool           `json:"unitAllowsRestart,omitempty"`
	RemakeCgroup      bool           `json:"killed,omitempty"`
	RestartAfterStop  bool           `json:"again,omitempty"`
	KillIn            *time.Duration `json:"killIn,omitempty"`
	StartIn           *time.Duration `json:"startIn,omitempty"`
	KillMaxIn         *time.Duration `json:"killMaxIn,omitempty"`
	Notify            *handedNotify  `json:"ear,omitempty"`
	Output            *handedOutput  `json:"output,omitempty"`
	PID               int            `json:"pid,omitempty"` // the latest main process, alive or not
	Ticks             uint64         `json:"ticks,omitempty"`
	LastOwn           bool           `json:"lastOwn,omitempty"`
	Pidfd             int            `json:"pidfd,omitempty"` // the live main process
	Own               bool           `json:"own,omitempty"`   // which is the keeper's child
	Signalled         []int          `json:"signalled,omitempty"`
	Grace             int            `json:"grace,omitempty"`
	Fence             *handedFence   `json:"fence,omitempty"`
	AdoptedCgroup     string         `json:"place,omitempty"`
	Secrets           execSecrets    `json:"secrets,omitzero"`
}

// handedNotify is a process's sd_notify socket.
type handedNotify struct {
	FD        int           `json:"fd"`
	Name      string        `json:"name"`
	Warned    bool          `json:"told,omitempty"`
	Watching  bool          `json:"watching,omitempty"` // for pings
	PingedAgo time.Duration `json:"pingedAgo,omitempty"`
	Extend    time.Duration `json:"extend,omitempty"`
}

// handedOutput is a process's output. The log is reopened; the pipe stays open with its content.
type handedOutput struct {
	outputNote
	Pipe     int    `json:"pipe,omitempty"`
	Dropped  int64  `json:"dropped,omitempty"` // bytes not yet mentioned in the log
	Dropping string `json:"dropping,omitempty"`
}

// handedConn is a client's connection. Unread holds what was read from it and not answered.
type handedConn struct {
	FD      int        `json:"fd"`
	Unread  []byte     `json:"unread,omitempty"`
	Files   []int      `json:"files,omitempty"`   // descriptors that came with Unread
	Upgrade bool       `json:"upgrade,omitempty"` // it waits for this upgrade
	Run     *handedRun `json:"run,omitempty"`     // it waits for this Run

	conn *conn
	run  *activeRun
}

// handedRun is a Run that has not exited, or whose exit was not handled yet.
type handedRun struct {
	Member    string           `json:"member"`
	Process   string           `json:"process"`
	Dir       string           `json:"dir,omitempty"`
	Lock      string           `json:"lock,omitempty"`
	Number    uint64           `json:"number,omitempty"`
	Left      time.Duration    `json:"left"`
	PID       int              `json:"pid"`
	Pidfd     int              `json:"pidfd"`
	Ended     *unix.WaitStatus `json:"ended,omitempty"`
	Output    int              `json:"output"`
	Got       []byte           `json:"got,omitempty"`
	Truncated bool             `json:"truncated,omitempty"`
	Most      int              `json:"most"`
	Fence     *handedFence     `json:"fence,omitempty"`
	Log       string           `json:"log,omitempty"`
	Grace     time.Duration    `json:"grace,omitempty"`
	Renewal   time.Duration    `json:"renewal,omitempty"`
}

// handOver describes the keeper and conns. The keeper must be quiesced.
func (k *Keeper) handOver(conns []*handedConn) (*handover, error) {
	h := &handover{
		Version: handoverVersion, From: k.opts.Version, Protocol: keeper.Protocol, Dir: k.opts.Dir, Boot: k.boot,
		Cgroup: k.info().Cgroup, Binary: k.opts.Binary, NoCloneInto: k.launch.NoCloneInto.Load(), Lease: k.lease.handOver(),
	}

	k.mu.Lock()
	h.Aux, h.Upgrades = k.aux, k.upgrades
	names := slices.Sorted(maps.Keys(k.members))
	k.mu.Unlock()
	for _, n := range names {
		if m := k.member(n).handOver(h); len(m.Processes) > 0 || len(m.Runs) > 0 {
			h.Members = append(h.Members, m)
		}
	}
	k.table.mu.Lock()
	h.Table = k.table.version
	k.table.mu.Unlock()

	h.DirLock = h.keep(k.dirLock.lockFD())
	fd, err := rawFD(k.dirLock.listener())
	if err != nil {
		return nil, err
	}
	h.Socket = h.keep(fd)

	for _, c := range conns {
		if err := c.handOver(h); err != nil {
			return nil, err
		}
		h.Conns = append(h.Conns, *c)
	}
	return h, nil
}

// keep adds a descriptor to those that stay open over exec.
func (h *handover) keep(fd int) int {
	h.Keep = append(h.Keep, fd)
	return fd
}

func rawFD(c syscall.Conn) (int, error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return -1, err
	}
	n := -1
	err = raw.Control(func(fd uintptr) { n = int(fd) })
	return n, err
}

func (m *member) handOver(h *handover) handedMember {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := handedMember{Name: m.name, Runs: maps.Clone(m.runs)}
	for _, p := range m.procs {
		out.Processes = append(out.Processes, p.handOver(h))
	}
	return out
}

func (p *process) handOver(h *handover) handedProcess {
	out := handedProcess{
		Start: p.start.unpack(), Want: p.want, Status: p.status, Why: p.why, Trouble: p.trouble,
		Streak: p.streak.streak, Pause: p.streak.pause, RemakeCgroup: p.remakeCgroup, RestartAfterStop: p.restartAfterStop,
		UnitAllowsRestart: p.unitAllowsRestart,
		KillIn:            untilTime(p.killAt), StartIn: untilTime(p.status.NextStart),
		PID: p.last.PID, Ticks: p.last.Ticks, LastOwn: p.lastOwn, Grace: int(p.grace.get()), AdoptedCgroup: p.adoptedCgroup,
		Secrets: p.secrets, Signalled: p.signalled,
	}
	out.KillMaxIn = untilTime(p.killMax)
	out.Fence = p.keeper.lease.handProcess(p)

	if e := p.notify; e != nil {
		out.Notify = &handedNotify{
			FD: h.keep(e.fd), Name: e.name, Warned: e.warned, Watching: e.watchdog != nil,
			PingedAgo: time.Since(e.pinged), Extend: e.extend,
		}
	}
	if o := p.output; o != nil {
		out.Output = &handedOutput{outputNote: *o.note()}
		if fd := o.pipeFD(); fd >= 0 {
			out.Output.Pipe = h.keep(fd)
		}
		out.Output.Dropped, out.Output.Dropping = o.lost()
	}
	if p.recordErr != nil {
		out.RecordErr = p.recordErr.Error()
	}

	switch {
	case p.main == nil:
	case p.main.own != nil:
		out.Own = true // openPidfds sets Pidfd
	default:
		out.Pidfd = h.keep(p.main.pidfd)
	}
	return out
}

// openPidfds adds pidfds of the keeper's own children, which an earlier version needs. The reaper must be held. The
// caller must call closeAll, unless it execs.
func (h *handover) openPidfds() (closeAll func(), err error) {
	before := len(h.Keep)
	closeAll = func() {
		for _, fd := range h.Keep[before:] {
			unix.Close(fd)
		}
	}
	for _, m := range h.Members {
		for i := range m.Processes {
			if p := &m.Processes[i]; p.Own {
				if p.Pidfd, err = unix.PidfdOpen(p.PID, 0); err != nil {
					return closeAll, fmt.Errorf("cannot open process %d of %s: %w", p.PID, m.Name, err)
				}
				h.keep(p.Pidfd)
			}
		}
	}
	return closeAll, nil
}

func untilTime(t time.Time) *time.Duration {
	if t.IsZero() {
		return nil
	}
	d := time.Until(t)
	return &d
}

func timeIn(d *time.Duration) time.Time {
	if d == nil {
		return time.Time{}
	}
	return time.Now().Add(*d)
}

func (c *handedConn) handOver(h *handover) error {
	fd, err := rawFD(c.conn)
	if err != nil {
		return err
	}
	c.FD, c.Files = h.keep(fd), c.conn.in.files
	for _, fd := range c.Files {
		h.keep(fd)
	}

	b := c.run
	if b == nil {
		return nil
	}
	out, err := rawFD(b.output)
	if err != nil {
		return err
	}
	c.Run = &handedRun{
		Member: b.key.member, Process: b.key.process, Dir: b.dir, Lock: b.lock, Number: b.number,
		Left: b.limit.left(), PID: b.child.PID, Pidfd: h.keep(b.child.PIDFD), Output: h.keep(out),
		Got: b.have.data, Truncated: b.have.truncated, Most: b.maxOutput, Fence: b.keeper.lease.handRun(b.fence),
		Log: b.log, Grace: b.grace, Renewal: b.limit.renewal,
	}

	select {
	case ws := <-b.exited:
		b.exited <- ws
		c.Run.Ended = &ws
	default:
	}
	return nil
}

// takeHandover reads the state that the previous binary left in this process. It returns nil after a fresh start.
func takeHandover() (*handover, error) {
	s := os.Getenv(handoverEnv)
	if s == "" {
		return nil, nil
	}
	if err := os.Unsetenv(handoverEnv); err != nil {
		return nil, err
	}

	fd, err := strconv.Atoi(s)
	if err != nil || fd < 3 {
		return nil, fmt.Errorf("%s=%q is not a valid file descriptor", handoverEnv, s)
	}
	f := os.NewFile(uintptr(fd), "handover")
	defer f.Close()
	h, err := readHandover(f)
	if err != nil {
		return nil, err
	}

	h.left = map[int]struct{}{}
	for _, fd := range h.Keep {
		h.left[fd] = struct{}{}
	}
	return h, nil
}

func readHandover(r io.ReaderAt) (*handover, error) {
	b, err := io.ReadAll(io.NewSectionReader(r, 0, 1<<40))
	if err != nil {
		return nil, err
	}
	var v struct{ Version int }
	if err := json.Unmarshal(b, &v); err != nil {
		return nil, fmt.Errorf("the keeper state is corrupt: %w", err)
	}
	if v.Version < 1 || v.Version > handoverVersion {
		return nil, fmt.Errorf("the keeper state has version %d, but this supd-keeper (%s) supports only up to version %d",
			v.Version, build.Version(), handoverVersion)
	}
	h := new(handover)
	if err := json.Unmarshal(b, h); err != nil {
		return nil, fmt.Errorf("cannot parse the keeper state: %w", err)
	}
	return h, nil
}

// check returns why this binary could not continue from the state, or nil.
func (h *handover) check() error {
	f := files{h.Dir}
	errs := []error{f.checkVersions(f.records()), f.checkVersions(f.epochs())}
	if h.Cgroup != "" {
		errs = append(errs, unix.Access(filepath.Join(h.Cgroup, "cgroup.procs"), unix.W_OK))
	}
	return errors.Join(errs...)
}

// checkVersions refuses files that a newer keeper has written. It ignores damaged ones, which no version can read.
func (f files) checkVersions(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		var v struct{ Version int }
		if readFirstLine(path, &v) == nil && v.Version > recordVersion {
			return checkVersion(path, v.Version, recordVersion)
		}
	}
	return nil
}

// take passes the ownership of a descriptor to the caller.
func (h *handover) take(fd int) int {
	delete(h.left, fd)
	return fd
}

// done closes the descriptors that were not taken.
func (h *handover) done() {
	if h == nil {
		return
	}
	for fd := range h.left {
		unix.Close(fd)
	}
	h.left = nil
}

func (h *handover) conns() []handedConn {
	if h == nil {
		return nil
	}
	return h.Conns
}

// takeFile passes a descriptor to use as a file, and then closes it. use must duplicate it, as package net does.
func (h *handover) takeFile(fd int, use func(*os.File) error) error {
	f := os.NewFile(uintptr(h.take(fd)), "handed over")
	if f == nil {
		return fmt.Errorf("invalid file descriptor %d", fd)
	}
	return errors.Join(use(f), f.Close())
}

// listener returns the socket that was handed over, with the clients that have queued on it, or nil.
func (k *Keeper) listener() (*net.UnixListener, error) {
	if k.inherited == nil {
		return nil, nil
	}
	var l *net.UnixListener
	err := k.inherited.takeFile(k.inherited.Socket, func(f *os.File) error {
		opened, err := net.FileListener(f)
		if err != nil {
			return err
		}
		l, _ = opened.(*net.UnixListener)
		if l == nil {
			return errors.Join(errors.New("the inherited listener is not a Unix socket"), opened.Close())
		}
		l.SetUnlinkOnClose(false)
		return nil
	})
	return l, err
}
