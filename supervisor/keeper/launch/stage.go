package launch

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper/proc"
	"supd/supervisor/keeper/seccomp"
	"supd/supervisor/sys/argv"
)

// stageConfig is what the keeper hands its stage, through a memory file.
type stageConfig struct {
	Exec
	Args   argv.List `json:"argv"`             // replaces Exec.Argv
	Lock   bool      `json:"lock,omitempty"`   // LockFD is the lock, to be inherited
	Tether bool      `json:"tether,omitempty"` // TetherFD likewise
	Cgroup string    `json:"cgroup,omitempty"` // to be entered
	Self   bool      `json:"self,omitempty"`   // the program is this binary
	Held   int       `json:"held,omitempty"`   // the length of Program.Held
	// Only for a program in an image: it runs in a cgroup of the keeper's, and stageConsoleFD is its terminal.
	HasCgroup bool `json:"hasCgroup,omitempty"`
	Console   bool `json:"console,omitempty"`
}

// maxConfig bounds a stageConfig; an environment of that size could not be exec'ed anyway.
const maxConfig = 8 << 20

// stageSteps run in this order. Steps that need root come before the change of user. chdir comes after it, so that it
// fails if the user may not enter the directory.
var stageSteps = []struct {
	name string
	do   func(*stageConfig) error
}{
	{"cgroup", stageCgroup},
	{"mount", func(*stageConfig) error { return os.Chdir("/proc") }}, // for MountNSFDPath
	{"mount", onExec(stageMounts)},
	{"mount", stageOwnCgroup},
	{"terminal", stageConsole},
	{"descriptors", stageLeaveHost},
	{"hostname", onExec(stageHostname)},
	{"nice", onExec(stageNice)},
	{"rlimit", stageRlimits},
	{"no_new_privs", onExec(stageNoNewPrivs)},
	{"seccomp", onExec(stageSeccomp)}, // the filter allows the calls of all later steps
	{"capabilities", onExec(stageBounding)},
	{"capabilities", onExec(stageKeepCaps)},
	{"user", onExec(stageUser)},
	{"capabilities", onExec(stageAmbient)},
	{"capabilities", onExec(stageImageRoot)},
	{"umask", onExec(stageUmask)},
	{"signals", onExec(stageSignals)},
	{"chdir", stageDir},
	{"descriptors", stageDescriptors},
}

func onExec(f func(*Exec) error) func(*stageConfig) error {
	return func(c *stageConfig) error { return f(&c.Exec) }
}

// Stage runs in the child, already in its own namespaces, between the keeper's fork and the program. It does the
// remaining setup and execs the program. It reports a failure through a pipe that a successful exec closes.
func Stage() int {
	debug.SetGCPercent(-1)
	runtime.LockOSThread() // user and no_new_privs are per thread, and this thread calls exec
	unix.CloseOnExec(stageErrorFD)
	step, err := runStage()
	return reportFailure(&ErrExec{step, err})
}

// reportFailure reports the child's failure to the keeper, and returns the child's exit status.
func reportFailure(ex *ErrExec) int {
	b, err := json.Marshal(ex.Report())
	if err == nil {
		_, err = unix.Write(stageErrorFD, append(b, '\n'))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "supd-keeper stage:", ex)
	}
	return 127
}

func runStage() (string, error) {
	var c stageConfig
	b, err := io.ReadAll(io.NewSectionReader(os.NewFile(stageConfigFD, "config"), 0, maxConfig))
	if err != nil {
		return "stage", err
	}
	if err := json.Unmarshal(b, &c); err != nil {
		return "stage", err
	}
	c.Argv = c.Args

	for _, s := range stageSteps {
		if err := s.do(&c); err != nil {
			return s.name, err
		}
	}

	replaceMissingSleep(&c)
	path, err := lookPath(&c.Exec, c.Env)
	if c.Self {
		path, err = SelfExe, nil
	}
	if err != nil {
		return "exec", err
	}
	return "exec", execError(&c.Exec, path, syscall.Exec(path, c.Argv, c.Env))
}

func stageCgroup(c *stageConfig) error {
	if c.Cgroup == "" {
		return nil
	}
	f, err := os.OpenFile(filepath.Join(c.Cgroup, "cgroup.procs"), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString("0")
	return errors.Join(err, f.Close())
}

func stageHostname(c *Exec) error {
	if c.Hostname == "" {
		return nil
	}
	return unix.Sethostname([]byte(c.Hostname))
}

func stageNice(c *Exec) error {
	if c.Nice == nil {
		return nil
	}
	return os.NewSyscallError("setpriority", unix.Setpriority(unix.PRIO_PROCESS, 0, *c.Nice))
}

// rlimits are the names that Exec.Rlimits may use.
var rlimits = map[string]int{
	"as": unix.RLIMIT_AS, "core": unix.RLIMIT_CORE, "cpu": unix.RLIMIT_CPU, "data": unix.RLIMIT_DATA,
	"fsize": unix.RLIMIT_FSIZE, "locks": unix.RLIMIT_LOCKS, "memlock": unix.RLIMIT_MEMLOCK,
	"msgqueue": unix.RLIMIT_MSGQUEUE, "nice": unix.RLIMIT_NICE, "nofile": unix.RLIMIT_NOFILE,
	"nproc": unix.RLIMIT_NPROC, "rss": unix.RLIMIT_RSS, "rtprio": unix.RLIMIT_RTPRIO, "rttime": unix.RLIMIT_RTTIME,
	"sigpending": unix.RLIMIT_SIGPENDING, "stack": unix.RLIMIT_STACK,
}

// RlimitNames returns the valid names for Exec.Rlimits, sorted.
func RlimitNames() []string { return slices.Sorted(maps.Keys(rlimits)) }

func stageRlimits(c *stageConfig) error {
	for _, n := range slices.Sorted(maps.Keys(c.Rlimits)) {
		v := c.Rlimits[n]
		// Use package syscall, so that its Exec does not restore the original descriptor limit.
		if err := syscall.Setrlimit(rlimits[n], &syscall.Rlimit{Cur: v, Max: v}); err != nil {
			return fmt.Errorf("cannot set %s to %d: %w", n, v, err)
		}
	}
	return nil
}

// stageUser changes this thread's user only: it is the one that becomes the program.
func stageUser(c *Exec) error {
	cred := credential(c)
	if cred == nil {
		return nil
	}

	var groups unsafe.Pointer
	if len(cred.Groups) > 0 {
		groups = unsafe.Pointer(&cred.Groups[0])
	}
	if _, _, e := syscall.RawSyscall(unix.SYS_SETGROUPS, uintptr(len(cred.Groups)), uintptr(groups), 0); e != 0 {
		return fmt.Errorf("cannot set the supplementary groups %v: %w", cred.Groups, e)
	}

	gid, uid := uintptr(cred.Gid), uintptr(cred.Uid)
	if _, _, e := syscall.RawSyscall(unix.SYS_SETRESGID, gid, gid, gid); e != 0 {
		return fmt.Errorf("cannot switch to group %d: %w", cred.Gid, e)
	}
	if _, _, e := syscall.RawSyscall(unix.SYS_SETRESUID, uid, uid, uid); e != 0 {
		return fmt.Errorf("cannot switch to user %d: %w", cred.Uid, e)
	}
	return nil
}

func stageUmask(c *Exec) error {
	if c.Umask >= 0 {
		unix.Umask(c.Umask)
	}
	return nil
}

func stageDir(c *stageConfig) error {
	dir := workDir(&c.Exec)
	chdir := os.Chdir
	if inImage(&c.Exec) {
		chdir = chdirInImage
	}

	err := chdir(dir)
	if errors.Is(err, unix.EACCES) {
		if why := identityOf(&c.Exec).blockedDir(dir+"/.", 0); why != "" {
			return fmt.Errorf("%s: %s: %w", dir, why, unix.EACCES)
		}
	}
	return err
}

func stageSignals(c *Exec) error {
	if c.IgnoreSIGPIPE {
		signal.Ignore(unix.SIGPIPE)
	}
	return nil
}

func stageNoNewPrivs(c *Exec) error {
	if !c.NoNewPrivs {
		return nil
	}
	return os.NewSyscallError("prctl", unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
}

func stageSeccomp(c *Exec) error {
	if !c.Seccomp {
		return nil
	}
	return seccomp.Install()
}

func stageDescriptors(c *stageConfig) error {
	if err := InheritNothing(); err != nil {
		return err
	}

	var keep []int
	if c.Lock {
		keep = append(keep, LockFD)
	}
	if c.Lock && c.Tether {
		keep = append(keep, TetherFD)
	}
	for i := range c.Held {
		keep = append(keep, proc.ToolFD+i)
	}

	for _, fd := range keep {
		if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETFD, 0); err != nil {
			return os.NewSyscallError("fcntl", err)
		}
	}
	return nil
}

// Check returns an error for an invalid Exec. It has no side effects.
func Check(e *Exec) error {
	if len(e.Argv) == 0 || e.Argv[0] == "" {
		return errors.New("no command was specified")
	}
	if e.Dir != "" && !filepath.IsAbs(e.Dir) {
		return fmt.Errorf("working directory %q must be an absolute path", e.Dir)
	}
	args := strings.ReplaceAll(strings.Join(e.Argv, " "), argMark, "")
	if slices.ContainsFunc(slices.Concat(e.Env, []string{args, e.Dir, e.Hostname}), func(s string) bool { return strings.IndexByte(s, 0) >= 0 }) {
		return errors.New("an argument or environment variable contains a NUL byte")
	}

	for n := range e.Rlimits {
		if _, ok := rlimits[n]; !ok {
			return fmt.Errorf("unknown rlimit %q", n)
		}
	}
	if _, err := capabilitySet(e.Capabilities); err != nil {
		return err
	}
	if err := errors.Join(checkMountNS(e), checkRoot(e)); err != nil {
		return err
	}
	for _, s := range e.Secrets {
		if s.Name == "" || strings.ContainsAny(s.Name, "=\x00") || !filepath.IsAbs(s.File) {
			return fmt.Errorf("secret %q from file %q needs a valid variable name and an absolute path", s.Name, s.File)
		}
	}
	return nil
}

func checkMountNS(e *Exec) error {
	for _, m := range e.Mounts {
		if !filepath.IsAbs(m.Source) || !filepath.IsAbs(m.Target) || (m.Beneath != "" && !filepath.IsAbs(m.Beneath)) {
			return fmt.Errorf("the mount of %q on %q must use absolute paths", m.Source, m.Target)
		}
	}
	for _, p := range e.ReadOnlyPaths {
		if !filepath.IsAbs(p) {
			return fmt.Errorf("read-only path %q must be absolute", p)
		}
	}
	return nil
}
