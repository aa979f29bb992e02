package proc

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"supd/supervisor/sys/boottime"
)

// BootID returns the host's current boot ID.
func BootID() (string, error) {
	if id := bootID.Load(); id != nil {
		return *id, nil
	}
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", err
	}
	id := strings.TrimSpace(string(b))
	bootID.Store(&id)
	return id, nil
}

// bootID caches the result of BootID, which cannot change while a process runs.
var bootID atomic.Pointer[string]

// Stat identifies a process by pid and start time, which together are never reused.
type Stat struct {
	PID     int
	state   byte
	Parent  int
	Group   int
	Session int
	Ticks   uint64 // start time since boot
	kernel  bool   // a kernel thread
	threads int    // 0 if the main thread disappeared during the read
}

// Dead reports whether the process has exited and is waiting to be reaped. The state is only that of the main thread, which
// ends before the process if it calls pthread_exit, and for a moment if another thread calls exec.
func (s Stat) Dead() bool { return s.LostMainThread() && s.threads <= 1 }

// LostMainThread reports whether the main thread has ended. Other threads may remain.
func (s Stat) LostMainThread() bool { return s.state == 'Z' || s.state == 'X' }

// ticksPerSecond is the unit of start times in /proc, on every architecture that Go supports.
const ticksPerSecond = 100

// Age returns how long ago the process was started. Setting the wall clock does not affect it.
func (s Stat) Age() time.Duration {
	return max(boottime.Now()-time.Duration(s.Ticks)*(time.Second/ticksPerSecond), 0)
}

// Read looks a process up.
func Read(pid int) (Stat, error) {
	s, err := readStat(pid)
	if errors.Is(err, unix.ESRCH) || (err == nil && s.threads == 0) { // a thread that calls exec may have taken over the pid
		return readStat(pid)
	}
	return s, err
}

func readStat(pid int) (Stat, error) {
	b, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if err != nil {
		return Stat{}, err
	}
	i := bytes.LastIndexByte(b, ')') // the name before it may contain any character
	f := strings.Fields(string(b[i+1:]))
	if i < 0 || len(f) < 20 {
		return Stat{}, fmt.Errorf("cannot parse the status of process %d", pid)
	}
	s := Stat{PID: pid, state: f[0][0]}
	var errs [6]error
	s.threads, errs[5] = strconv.Atoi(f[17])
	s.Parent, errs[4] = strconv.Atoi(f[1])
	s.Group, errs[0] = strconv.Atoi(f[2])
	s.Session, errs[1] = strconv.Atoi(f[3])
	s.Ticks, errs[2] = strconv.ParseUint(f[19], 10, 64)
	flags, err := strconv.ParseUint(f[6], 10, 64)
	s.kernel, errs[3] = flags&kernelThread != 0, err
	return s, errors.Join(errs[:]...)
}

const (
	kernelThread = 0x00200000      // PF_KTHREAD among a process's flags
	execWait     = 2 * time.Second // how long an exec can take on a busy host
)

// Arguments returns a live process's command line, or nil if there is no such process. The command line is briefly
// empty during exec. Arguments waits for it, so that the caller does not fail to recognize a known process.
func Arguments(pid int) []string {
	for end := time.Now().Add(execWait); ; time.Sleep(100 * time.Microsecond) {
		line, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/cmdline")
		if err != nil {
			return nil
		}
		if len(line) > 0 {
			return strings.Split(strings.TrimSuffix(string(line), "\x00"), "\x00")
		}
		if s, err := Read(pid); err != nil || s.LostMainThread() || s.kernel || time.Now().After(end) {
			return nil
		}
	}
}

// PIDs lists the processes that this one can see.
func PIDs() ([]int, error) {
	d, err := os.Open("/proc")
	if err != nil {
		return nil, err
	}
	defer d.Close()
	names, err := d.Readdirnames(-1)
	if err != nil {
		return nil, err
	}
	var pids []int
	for _, n := range names {
		if pid, err := strconv.Atoi(n); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids, nil
}

// FileID identifies a file.
type FileID struct{ Dev, Ino uint64 }

// FileIDOf is the identity of the file that st describes.
func FileIDOf(st *unix.Stat_t) FileID { return FileID{uint64(st.Dev), st.Ino} }

// FileIDAt is the identity of the file at path.
func FileIDAt(path string) (FileID, error) {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return FileID{}, &os.PathError{Op: "stat", Path: path, Err: err}
	}
	return FileIDOf(&st), nil
}

// Group returns the live processes of a group or session, except its leader.
func Group(pgid int) ([]Stat, error) {
	pids, err := PIDs()
	if err != nil {
		return nil, err
	}
	var found []Stat
	for _, pid := range pids {
		s, err := Read(pid)
		if err != nil || s.Dead() {
			continue
		}
		if pid != pgid && (s.Group == pgid || s.Session == pgid) {
			found = append(found, s)
		}
	}
	return found, nil
}

// KillGroupOfReaped kills the group and session of a reaped leader, including processes that they fork meanwhile.
func KillGroupOfReaped(leader int) error {
	killed := map[int]bool{}
	for before := -1; before < len(killed) && !errors.Is(unix.Kill(-leader, 0), unix.ESRCH); {
		before = len(killed)
		procs, err := Group(leader)
		if err != nil {
			return err
		}
		if _, err := Read(leader); err == nil {
			return nil // the pid was reused, so the whole group had gone
		}

		// The list misses the children of a process that has forked and exited while it was read. This signal cannot.
		_ = unix.Kill(-leader, unix.SIGKILL) // the group may just have gone, and the loop reports any other failure
		for _, s := range procs {
			if err := Signal(s, unix.SIGKILL); err != nil {
				return err
			}
			killed[s.PID] = true
		}
	}
	return nil
}

// Children returns the live children of a process. On a kernel without CONFIG_PROC_CHILDREN it finds none.
func Children(parent int) ([]Stat, error) {
	files, err := filepath.Glob("/proc/" + strconv.Itoa(parent) + "/task/*/children")
	if err != nil {
		return nil, err
	}
	return childrenIn(files, nil)
}

// Orphans lists the live children that a process has inherited, which Linux gives to its first thread. own identifies
// the children that it forked itself.
func Orphans(parent int, own func(pid int) bool) ([]Stat, error) {
	return childrenIn([]string{fmt.Sprintf("/proc/%d/task/%[1]d/children", parent)}, own)
}

func childrenIn(files []string, skip func(pid int) bool) (all []Stat, err error) {
	for _, f := range files {
		b, err := os.ReadFile(f)
		if err != nil { // the thread has exited
			continue
		}
		for word := range strings.FieldsSeq(string(b)) {
			pid, err := strconv.Atoi(word)
			if err != nil {
				return nil, err
			}
			if skip != nil && skip(pid) {
				continue
			}
			if s, err := Read(pid); err == nil && !s.Dead() {
				all = append(all, s)
			}
		}
	}
	return all, nil
}

// Open opens a pidfd for s. It fails if the process has exited, even if its PID was reused.
func Open(s Stat) (int, error) {
	fd, err := unix.PidfdOpen(s.PID, 0)
	if err != nil {
		return -1, err
	}
	now, err := Read(s.PID)
	if err == nil && (now.Ticks != s.Ticks || now.Dead()) {
		err = unix.ESRCH
	}
	if err != nil {
		unix.Close(fd)
		return -1, err
	}
	return fd, nil
}

// Signal signals s, and never a later process with its PID. It is not an error if the process has exited.
func Signal(s Stat, sig unix.Signal) error {
	fd, err := Open(s)
	if err != nil {
		if errors.Is(err, unix.ESRCH) || errors.Is(err, os.ErrNotExist) {
			return nil
		}
		return err
	}
	defer unix.Close(fd)
	return SignalFD(fd, sig)
}

// SignalFD signals the process behind a pidfd. It is not an error if the process has exited.
func SignalFD(pidfd int, sig unix.Signal) error {
	err := unix.PidfdSendSignal(pidfd, sig, nil, 0)
	if errors.Is(err, unix.ESRCH) {
		return nil
	}
	return err
}

// HasExited reports whether the process behind a pidfd has exited.
func HasExited(pidfd int) bool { return WaitExited(pidfd, 0) }

// WaitExited is HasExited, but waits for up to the given number of milliseconds.
func WaitExited(pidfd, milliseconds int) bool {
	p := []unix.PollFd{{Fd: int32(pidfd), Events: unix.POLLIN}}
	for {
		n, err := unix.Poll(p, milliseconds)
		if err == unix.EINTR {
			continue
		}
		return err == nil && n == 1
	}
}

// List formats the first five PIDs for a message, as "PID 7" or "PIDs 7, 8".
func List(procs []Stat) string {
	var pids []string
	for _, p := range procs[:min(len(procs), 5)] {
		pids = append(pids, strconv.Itoa(p.PID))
	}
	switch {
	case len(procs) == 1:
		return "PID " + pids[0]
	case len(procs) > len(pids):
		pids = append(pids, "...")
	}
	return "PIDs " + strings.Join(pids, ", ")
}

// ParseSignal reads SIGTERM, TERM, RTMIN+3 or 15. "" is SIGTERM.
func ParseSignal(name string) (unix.Signal, error) {
	const rtmin, rtmax = 34, 64 // as the C library counts
	if name == "" {
		return unix.SIGTERM, nil
	}
	n := strings.TrimPrefix(strings.ToUpper(name), "SIG")
	if s := unix.SignalNum("SIG" + n); s != 0 {
		return s, nil
	}
	num, base := n, 0
	if rest, ok := strings.CutPrefix(n, "RTMIN"); ok {
		num, base = strings.TrimPrefix(rest, "+"), rtmin
		num = cmp.Or(num, "0")
	}
	i, err := strconv.Atoi(num)
	if err != nil || i < 0 || base+i < 1 || base+i > rtmax {
		return 0, fmt.Errorf("unknown signal %q", name)
	}
	return unix.Signal(base + i), nil
}

// SignalName is the reverse of ParseSignal.
func SignalName(s unix.Signal) string {
	if n := unix.SignalName(s); n != "" {
		return n
	}
	return strconv.Itoa(int(s))
}

// FileIDOfFD is the identity of an open file.
func FileIDOfFD(fd int) (FileID, error) {
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return FileID{}, os.NewSyscallError("fstat", err)
	}
	return FileIDOf(&st), nil
}

// pidfdInfo is the first version of the kernel's struct pidfd_info.
type pidfdInfo struct {
	mask, cgroup uint64
	ids          [11]uint32
	exit         int32
}

const (
	pidfdGetInfo  = 0xC040FF0B // _IOWR(0xFF, 11, 64 bytes)
	pidfdInfoExit = 1 << 3
	exitWait      = 100 // milliseconds
)

// AwaitExit returns the exit status of a process that is not the caller's child, and whether it is known. Linux 6.15
// and later report it once the parent has reaped the process; AwaitExit waits a moment for that.
func AwaitExit(pidfd int) (unix.WaitStatus, bool) {
	for range 2 {
		info := pidfdInfo{mask: pidfdInfoExit}
		_, _, e := unix.Syscall(unix.SYS_IOCTL, uintptr(pidfd), pidfdGetInfo, uintptr(unsafe.Pointer(&info)))
		if e != 0 && e != unix.ESRCH {
			return 0, false
		}
		if e == 0 && info.mask&pidfdInfoExit != 0 {
			return unix.WaitStatus(info.exit), true
		}
		// Wait for the hang-up, which means reaped. Whatever poll returns, the second try decides.
		_, _ = unix.Poll([]unix.PollFd{{Fd: int32(pidfd)}}, exitWait)
	}
	return 0, false
}

// FDPath returns a path to one of this process's descriptors.
func FDPath(fd int) string { return "/proc/self/fd/" + strconv.Itoa(fd) }
