package launch

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper/proc"
)

// An isolated member has its own PID, IPC and mount namespaces. Its pid 1 only holds them, and lets the kernel reap
// orphans. Programs are forked into the namespaces from outside, so they stay the keeper's children. A member with
// PrivateIPC has such a process too, but its programs stay in the host's PID namespace.

// Sharing selects which namespaces of a pid 1 the programs of its member enter.
type Sharing string

// The kinds of Sharing. Each is also the name of the directory in the labels of its pid 1s.
const (
	ShareAll Sharing = "pid1" // for Exec.Isolated
	ShareIPC Sharing = "ipc"  // for Exec.PrivateIPC
)

// SharingOf returns the kind of pid 1 that e needs, or "" if it needs none.
func (l *Launcher) SharingOf(e *Exec) Sharing {
	switch {
	case e.Isolated:
		return ShareAll
	case e.PrivateIPC && !l.NoNamespaces:
		return ShareIPC
	}
	return ""
}

// SharingIn returns the kind of the pid 1 that has this label.
func SharingIn(label string) Sharing { return Sharing(filepath.Base(filepath.Dir(label))) }

// pid1Variable is the whole environment of a pid 1. Its value is the label by which a later keeper finds the process.
const pid1Variable = "SUPD_PID1"

// The mount points of POSIX IPC objects.
const (
	SharedMemory  = "/dev/shm"
	MessageQueues = "/dev/mqueue"
)

// StartPID1 creates the namespaces of a member and returns their first process, which runs until it is killed. label is
// the path DIR/SHARING/MEMBER, where DIR is the keeper's directory. cgroup may be "".
func (l *Launcher) StartPID1(label, cgroup string) (proc.Stat, *ErrExec) {
	var p [2]int
	if err := unix.Pipe2(p[:], unix.O_CLOEXEC|unix.O_NONBLOCK); err != nil {
		return proc.Stat{}, &ErrExec{"namespace", os.NewSyscallError("pipe2", err)}
	}
	verdict := os.NewFile(uintptr(p[0]), "pid 1")
	defer verdict.Close()

	c := &Child{Exited: func(unix.WaitStatus) {}} // its member's processes die with it, and their exits are reported
	err := l.forkPID1(label, cgroup, p[1], c)
	unix.Close(p[1])
	if err != nil {
		return proc.Stat{}, &ErrExec{"namespace", fmt.Errorf("cannot isolate the member: %w", namespaceError(err))}
	}
	defer unix.Close(c.PIDFD)
	if ex := stageVerdict(verdict, c); ex != nil {
		return proc.Stat{}, ex
	}

	s, err := proc.Read(c.PID)
	if err == nil && cgroup != "" && l.NoCloneInto.Load() {
		err = os.WriteFile(filepath.Join(cgroup, "cgroup.procs"), []byte(strconv.Itoa(c.PID)), 0)
	}
	if err != nil {
		return proc.Stat{}, &ErrExec{"namespace", errors.Join(err, proc.SignalFD(c.PIDFD, unix.SIGKILL))}
	}
	return s, nil
}

func (l *Launcher) forkPID1(label, cgroup string, verdict int, c *Child) error {
	settings, err := readIPCSettings()
	if err != nil {
		return err
	}
	attr := &syscall.ProcAttr{
		Dir: "/", Env: []string{pid1Variable + "=" + label}, Files: l.files(Program{Out: l.Null}, l.Null, verdict),
		Sys: &syscall.SysProcAttr{Setsid: true, Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWIPC | unix.CLONE_NEWNS},
	}
	if cgroup != "" && !l.NoCloneInto.Load() {
		dir, err := unix.Open(cgroup, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		if err != nil {
			return &os.PathError{Op: "open", Path: cgroup, Err: err}
		}
		defer unix.Close(dir)
		attr.Sys.UseCgroupFD, attr.Sys.CgroupFD = true, dir
	}
	return l.ForkSelf(append([]string{"supd-keeper", "pid1"}, settings...), attr, c)
}

// PID1 runs in the child of StartPID1. Its arguments are the host's IPC settings. It returns only if it fails.
func PID1(settings []string) int {
	label := os.Getenv(pid1Variable)
	if os.Getpid() != 1 || label == "" {
		fmt.Fprintln(os.Stderr, "supd-keeper: the pid1 command is internal and can only be started by a keeper")
		return 2
	}

	unix.CloseOnExec(stageErrorFD)
	signal.Ignore() // with SIGCHLD ignored the kernel reaps the children, also after exec
	err := mountOwn(label)
	if err == nil {
		err = writeIPCSettings(settings)
	}
	if err == nil && SharingIn(label) == ShareAll {
		err = scatterPIDs()
	}
	if err != nil {
		return reportFailure(&ErrExec{"namespace", fmt.Errorf("cannot isolate the member: %w", err)})
	}

	// sleep needs a tenth of this program's memory. The label in its name identifies the member in ps.
	_ = syscall.Exec("/bin/sleep", []string{filepath.Join(label, "sleep"), "2147483647"}, os.Environ()) // on failure this program stays
	unix.Close(stageErrorFD)
	for {
		_ = unix.Pause() // always EINTR
	}
}

// mountOwn gives the new namespaces their /proc, message queues and shared memory. Host mounts still propagate in.
func mountOwn(label string) error {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return &os.PathError{Op: "set mount propagation on", Path: "/", Err: err}
	}
	if SharingIn(label) == ShareAll {
		if err := unix.Mount("proc", "/proc", "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""); err != nil {
			return &os.PathError{Op: "mount", Path: "/proc", Err: err}
		}
	}

	err := unix.Mount("mqueue", MessageQueues, "mqueue", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "")
	if err != nil && !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.ENODEV) { // the host has no queues to hide then
		return &os.PathError{Op: "mount", Path: MessageQueues, Err: err}
	}

	if covers(SharedMemory, label) { // the node keeps its data there
		return nil
	}
	if err := unix.Mount("shm", SharedMemory, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=1777"); err != nil && !errors.Is(err, unix.ENOENT) {
		return &os.PathError{Op: "mount", Path: SharedMemory, Err: err}
	}
	return nil
}

// scatterPIDs lets the namespace count from a random pid. If every start counted from 2, the number in a stale pid file
// would often be that of a live process.
func scatterPIDs() error {
	b, err := os.ReadFile("/proc/sys/kernel/pid_max")
	if err != nil {
		return err
	}
	limit, err := strconv.Atoi(strings.TrimSpace(string(b)))
	if err != nil {
		return fmt.Errorf("cannot read pid_max: %w", err)
	}
	err = os.WriteFile("/proc/sys/kernel/ns_last_pid", []byte(strconv.Itoa(rand.IntN(limit))), 0)
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, os.ErrPermission) {
		return nil // a kernel without CONFIG_CHECKPOINT_RESTORE, or a sandbox: the member is still isolated
	}
	return err
}

// FindPID1s returns the live processes of StartPID1, whichever keeper has started them, by label.
func FindPID1s() (map[string]proc.Stat, error) {
	pids, err := proc.PIDs()
	if err != nil {
		return nil, err
	}

	found := map[string]proc.Stat{}
	for _, pid := range pids { // a process that cannot be read has exited
		dir := "/proc/" + strconv.Itoa(pid)
		if status, err := os.ReadFile(dir + "/status"); err != nil || !rootsPID1(string(status), pid) {
			continue
		}
		s, err := proc.Read(pid)
		env, envErr := os.ReadFile(dir + "/environ")
		if err != nil || envErr != nil {
			continue
		}
		if label, ok := strings.CutPrefix(string(env), pid1Variable+"="); ok {
			found[strings.TrimSuffix(label, "\x00")] = s
		}
	}
	return found, nil
}

// rootsPID1 reports whether /proc/PID/status describes the first process of a pid namespace right below this one,
// started by root. Any user can give a process the environment of one.
func rootsPID1(status string, pid int) bool {
	return strings.Contains(status, "\nUid:\t0\t0\t") && strings.Contains(status, "\nNSpid:\t"+strconv.Itoa(pid)+"\t1\n")
}

// JoinPID1 sets up the program to start in the namespaces of a pid 1, and done releases them. It fails with ESRCH or
// ENOENT if that process has exited or is exiting.
func (n *Program) JoinPID1(s proc.Stat, sharing Sharing) (done func(), err error) {
	pidfd, err := proc.Open(s)
	if err != nil {
		return nil, err
	}
	defer unix.Close(pidfd)
	kinds := joinable
	if sharing == ShareIPC {
		kinds = []namespace{ipcNamespace, mountNamespace}
	}
	own, err := openNamespaces(Live{s.PID, func() bool { return proc.HasExited(pidfd) }}, kinds)
	if err != nil {
		return nil, err
	}
	n.Join = append(n.Join, own...)
	return func() { CloseNamespaces(own) }, nil
}
