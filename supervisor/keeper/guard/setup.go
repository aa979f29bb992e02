package guard

import (
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper/cgroup"
	"supd/supervisor/keeper/launch"
	"supd/supervisor/keeper/memberlog"
	"supd/supervisor/keeper/proc"
	"supd/supervisor/sys/logqueue"
)

// Setup describes how the guard and the log guard are started.
type Setup struct {
	Launch  *launch.Launcher
	Cgroup  string // "" = the keeper's own
	Stderr  int    // descriptor of standard error
	LogFile string // used instead of standard error; "" = none
}

// Fork starts a guard with the keeper's own priority and OOM score. It gets files as descriptors 3 and up.
func (s Setup) Fork(args []string, files []int, c *launch.Child) error {
	if s.LogFile != "" {
		args = append(slices.Clip(args), s.LogFile)
	}
	attr := &syscall.ProcAttr{
		Dir: "/", Env: []string{"GOMAXPROCS=1", "GOGC=20"},
		Files: []uintptr{uintptr(s.Launch.Null), uintptr(s.Launch.Null), uintptr(s.Stderr)},
		Sys:   &syscall.SysProcAttr{Setsid: true},
	}
	for _, fd := range files {
		attr.Files = append(attr.Files, uintptr(fd))
	}

	if s.Cgroup != "" && !s.Launch.NoCloneInto.Load() {
		if err := cgroup.Make(s.Cgroup); err != nil {
			return err
		}
		dir, err := unix.Open(s.Cgroup, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		if err != nil {
			return &os.PathError{Op: "open", Path: s.Cgroup, Err: err}
		}
		defer unix.Close(dir)
		attr.Sys.UseCgroupFD = true
		attr.Sys.CgroupFD = dir
	}
	return s.Launch.ForkSelf(args, attr, c)
}

// Logger returns the logger of a guard whose arguments are DIR [LOGFILE].
func Logger(args []string, stderr io.Writer) *slog.Logger {
	if len(args) > 1 {
		f, err := os.OpenFile(args[1], os.O_WRONLY|os.O_APPEND|os.O_CREATE, memberlog.Mode)
		if err == nil { // the guard also works without its log
			stderr = f
		}
	}
	return slog.New(slog.NewTextHandler(logqueue.New(stderr), nil)).With("guard", args[0])
}

// Others finds the guards whose command line begins with name, excluding the PID but.
func Others(name []string, but int) ([]proc.Stat, error) {
	pids, err := proc.PIDs()
	if err != nil {
		return nil, err
	}

	var found []proc.Stat
	for _, pid := range pids {
		if pid == but {
			continue
		}
		var st syscall.Stat_t
		if err := syscall.Stat(filepath.Join("/proc", strconv.Itoa(pid)), &st); err != nil || int(st.Uid) != os.Geteuid() {
			continue // any user can choose such a command line
		}
		if args := proc.Arguments(pid); len(args) < len(name) || !slices.Equal(args[:len(name)], name) {
			continue
		}
		if s, err := proc.Read(pid); err == nil && !s.Dead() {
			found = append(found, s)
		}
	}
	return found, nil
}
