package engine

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/guard"
	"supd/supervisor/keeper/launch"
	"supd/supervisor/sys/build"
	"supd/supervisor/sys/logqueue"
	"supd/supervisor/sys/sdnotify"
)

const usage = `supd-keeper supervises the member processes on one host. It is started and controlled by supd.

Usage:
  supd-keeper run --dir DIR [--cgroup NAME | --cgroup-root DIR] [--log-file FILE]
  supd-keeper halt --dir DIR [--cgroup NAME | --cgroup-root DIR] [--member NAMESPACE/NAME]
  supd-keeper check-state FILE
  supd-keeper version

Commands:
  run          Supervise members until SIGTERM or SIGINT. Members keep running after the keeper
               exits, and the next keeper on DIR adopts them.
  halt         Stop all members recorded in DIR, whether or not a keeper is running. Each set stops
               from its highest ordinal to its lowest. Stop supd first, or it restarts the members.
               With --member, stop only that member.
  check-state  Check that this binary can take over the keeper state in FILE.
  version      Print the version and the protocol version.

On SIGHUP, the keeper upgrades in place to the binary on disk and keeps its PID and its children.
It first runs check-state with the new binary. If that fails, the old version keeps running.

The exit status is 0 on success, 1 on failure (including when another keeper is using DIR), and 2
for a usage error.
`

// Main runs the supd-keeper command and returns its exit status. args does not include the program name.
func Main(args []string, stdout, stderr io.Writer) int {
	if len(args) == 0 {
		fmt.Fprint(stderr, usage)
		return 2
	}
	switch args[0] {
	case "stage": // its configuration comes through a descriptor
		return launch.Stage()
	case "pid1": // holds the namespaces of a member
		return launch.PID1(args[1:])
	case launch.SleepCommand: // stands in for a program that an image lacks
		return launch.Sleep(args[1:], stderr)
	case "guard": // only a keeper starts it
		if len(args) > 2 && args[1] == logGuardFlag {
			return logGuardMain(args[2:], stderr)
		}
		return guard.Main(args[1:], stderr, savedLease)
	case "run":
		return runMain(args[1:], stderr)
	case "halt":
		return haltMain(args[1:], stderr)
	case "check-state":
		return checkMain(args[1:], stderr)
	case "version":
		fmt.Fprintf(stdout, "supd-keeper %s protocol %d\n", build.Version(), keeper.Protocol)
		return 0
	case "help", "-h", "--help":
		fmt.Fprint(stdout, usage)
		return 0
	}
	fmt.Fprintf(stderr, "supd-keeper: unknown command %q\n%s", args[0], usage)
	return 2
}

func checkMain(args []string, stderr io.Writer) int {
	if len(args) != 1 {
		fmt.Fprint(stderr, usage)
		return 2
	}
	if err := checkStateMain(args[0]); err != nil {
		fmt.Fprintln(stderr, err)
		return 1
	}
	return 0
}

func runMain(args []string, stderr io.Writer) int {
	var o Options
	var logFile string
	fs := flag.NewFlagSet("supd-keeper run", flag.ContinueOnError)
	fs.StringVar(&logFile, "log-file", "", "append the keeper's own log to this file (default: standard error)")
	if code := o.parse(fs, args, stderr); code != 0 {
		return code
	}
	return exitStatus(runKeeper(o, logFile, stderr), stderr)
}

func haltMain(args []string, stderr io.Writer) int {
	var o Options
	h := halt{}
	fs := flag.NewFlagSet("supd-keeper halt", flag.ContinueOnError)
	fs.DurationVar(&h.inOrder, "in-order", haltInOrder,
		"time limit for stopping members in order, after which the remaining members are stopped in parallel")
	fs.StringVar(&h.only, "member", "", "stop only this member, such as default/db-0")
	if code := o.parse(fs, args, stderr); code != 0 {
		return code
	}
	return exitStatus(runHalt(h, o, stderr), stderr)
}

// parse adds the flags that run and halt share, and parses args. It returns 0, or the status to exit with.
func (o *Options) parse(fs *flag.FlagSet, args []string, stderr io.Writer) int {
	fs.SetOutput(stderr)
	fs.StringVar(&o.Dir, "dir", "", "directory for the socket, process records, locks and epochs")
	fs.StringVar(&o.Cgroup, "cgroup", "", "name of the cgroup for members, under CGROUP2/supd (default: use process groups only)")
	fs.StringVar(&o.CgroupRoot, "cgroup-root", "",
		"create member cgroups under this delegated cgroup, which must contain no processes (alternative to --cgroup)")
	if err := fs.Parse(args); err != nil {
		return 2
	}
	if o.Dir == "" || fs.NArg() > 0 {
		fmt.Fprint(stderr, usage)
		return 2
	}
	return 0
}

func exitStatus(err error, stderr io.Writer) int {
	if err != nil {
		fmt.Fprintln(stderr, "supd-keeper:", err)
		return 1
	}
	return 0
}

func runKeeper(o Options, logFile string, stderr io.Writer) (err error) {
	out := stderr
	if logFile != "" {
		f, err := openOwnLog(logFile, ownLogMax)
		if err != nil {
			return err
		}
		defer f.Close()
		out = f
	}

	if o.inherited, err = takeHandover(); err != nil {
		return fmt.Errorf("cannot restore the keeper's state after the upgrade: %w. "+
			"The next keeper to start will adopt the members from their records", err)
	}
	if o.inherited != nil {
		o.Binary = o.inherited.Binary
	} else if o.Binary, err = startedFrom(); err != nil {
		return err
	}
	o.Args = os.Args
	o.LogFile = logFile
	if logFile != "" {
		if o.LogFile, err = filepath.Abs(logFile); err != nil {
			return err
		}
	}
	if err := o.prepare(out); err != nil {
		return err
	}
	o.systemd = sdnotify.FromEnv()

	k, err := New(o)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGTERM, unix.SIGINT)
	defer stop()
	err = k.Run(ctx)
	if err == nil {
		o.Logger.Info("keeper stopped, members keep running")
	}
	return err
}

func runHalt(h halt, o Options, stderr io.Writer) error {
	if err := o.prepare(stderr); err != nil {
		return err
	}
	h.opts = o
	h.log = o.Logger
	h.notify = sdnotify.FromEnv().Send
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGTERM, unix.SIGINT)
	defer stop()
	return h.run(ctx)
}

// prepare cleans this process for use as a keeper, and sets the options that have no flag.
func (o *Options) prepare(log io.Writer) (err error) {
	if err := cleanProcess(); err != nil {
		return err
	}
	if o.Dir, err = filepath.Abs(o.Dir); err != nil {
		return err
	}
	o.Version = build.Version()
	o.Logger = slog.New(slog.NewTextHandler(logqueue.New(log), nil))
	return nil
}

// cleanProcess drops what the keeper has inherited and members must not inherit: open descriptors, ignored signals and
// blocked signals.
func cleanProcess() error {
	if err := unblockSignals(); err != nil { // first: it may exec, and handed-over descriptors must survive that
		return err
	}

	if err := launch.InheritNothing(); err != nil {
		return err
	}
	unix.Close(keeper.LockFD) // open only if a member started this keeper
	unix.Close(keeper.TetherFD)

	// exec resets a handled signal to its default, but leaves an ignored one ignored, so handle those. Handle SIGPIPE
	// so that a vanished log reader does not kill the keeper, and SIGHUP in case it arrives before listen runs.
	discard := make(chan os.Signal, 1)
	for s := unix.Signal(1); s < 65; s++ {
		switch s {
		case unix.SIGKILL, unix.SIGSTOP, unix.SIGCHLD, unix.SIGTERM, unix.SIGINT:
			continue
		case unix.SIGPIPE, unix.SIGHUP:
			signal.Notify(discard, s)
		default:
			if signal.Ignored(s) {
				signal.Notify(discard, s)
			}
		}
	}
	return defaultSignals()
}

// defaultSignals resets the signals that package signal does not reach:
//   - job control signals, which the runtime leaves as it found them;
//   - the C library's thread signals, which its posix_spawn leaves ignored in the child (GNU make uses it).
func defaultSignals() error {
	var byDefault [4]uint64 // the kernel's struct sigaction: handler, flags, restorer, mask
	for _, s := range []unix.Signal{unix.SIGCONT, unix.SIGTSTP, unix.SIGTTIN, unix.SIGTTOU, 32, 33, 34} {
		_, _, errno := unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(s), uintptr(unsafe.Pointer(&byDefault)), 0, 8, 0, 0)
		if errno != 0 {
			return os.NewSyscallError("rt_sigaction", errno)
		}
	}
	return nil
}

// unblockSignals re-executes the binary if it was started with blocked signals: the runtime keeps the mask it found.
func unblockSignals() error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var none, old unix.Sigset_t
	if err := unix.PthreadSigmask(unix.SIG_SETMASK, &none, &old); err != nil {
		return os.NewSyscallError("rt_sigprocmask", err)
	}
	if old == none {
		return nil
	}
	return errors.Join(errors.New("cannot unblock signals"), syscall.Exec(launch.SelfExe, os.Args, os.Environ()))
}
