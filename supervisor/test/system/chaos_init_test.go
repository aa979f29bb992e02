package system

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// initMark is the first argument of a simulated host's init process.
const initMark = "supd-chaos-init"

// chaosMachine is the configuration of a simulated host's init process.
type chaosMachine struct {
	Name      string   `json:"name"`
	BootID    string   `json:"bootID"`    // file that replaces the kernel's boot ID
	MachineID string   `json:"machineID"` // file that replaces /etc/machine-id
	Disk      string   `json:"disk"`      // image of the host's disk
	Data      string   `json:"data"`      // the disk's mount point
	Supd      []string `json:"supd"`      // the daemon's command
	Keeper    []string `json:"keeper"`    // the keeper's command if the init runs it, as systemd would; empty if supd starts it
	Log       string   `json:"log"`       // file for the daemons' output
	Clock     string   `json:"clock"`     // file with the offset of CLOCK_REALTIME
}

// chaosInit does the work of a real host's init. It mounts the disk, restarts the daemons when they exit, and reaps orphans. It reads
// "start WHAT" and "leave WHAT" from its standard input, and writes "run WHAT PID" and "end WHAT STATUS" to its standard output. Its input
// closes when the test exits for any reason, and it then kills every process of the host.
func chaosInit(told string) int {
	var m chaosMachine
	err := json.Unmarshal([]byte(told), &m)
	if err == nil {
		err = m.mount()
	}
	if err == nil {
		err = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
	}
	if err != nil {
		fmt.Println("failed", strings.ReplaceAll(err.Error(), "\n", "; "))
		return 1
	}
	i := &initProcess{machine: m, wanted: map[string]bool{}, pids: map[string]int{}}
	fmt.Println("ready", os.Getpid())
	go i.reap()
	in := bufio.NewScanner(os.Stdin)
	for in.Scan() {
		verb, what, _ := strings.Cut(in.Text(), " ")
		i.want(what, verb == "start")
	}
	if err := os.WriteFile("/sys/fs/cgroup/cgroup.kill", []byte("1"), 0); err != nil { // this kills the init too
		fmt.Fprintln(os.Stderr, err)
	}
	return 1
}

// mount gives the host its own disk, /run, cgroups, boot ID and machine ID.
func (m *chaosMachine) mount() error {
	steps := []struct {
		source, target, kind, data string
		flags                      uintptr
	}{
		{"tmpfs", "/run", "tmpfs", "mode=0755", 0},
		{"cgroup2", "/sys/fs/cgroup", "cgroup2", "", 0},
		{m.BootID, "/proc/sys/kernel/random/boot_id", "", "", unix.MS_BIND},
		{m.MachineID, "/etc/machine-id", "", "", unix.MS_BIND},
	}
	// A cgroup v1 hierarchy, if there is one, contains further mounts.
	for unix.Unmount("/sys/fs/cgroup", unix.MNT_DETACH) == nil {
	}
	for _, s := range steps {
		if s.target == "/etc/machine-id" {
			if _, err := os.Stat(s.target); err != nil {
				continue // this machine has none
			}
		}
		if err := unix.Mount(s.source, s.target, s.kind, s.flags, s.data); err != nil {
			return fmt.Errorf("cannot mount %s on %s: %w", s.source, s.target, err)
		}
	}
	out, err := exec.Command("mount", "-o", "loop,errors=remount-ro", m.Disk, m.Data).CombinedOutput()
	if err != nil {
		return fmt.Errorf("cannot mount the disk: %w: %s", err, out)
	}
	if err := os.Mkdir("/run/supd", 0o755); err != nil {
		return err
	}
	return unix.Sethostname([]byte(m.Name))
}

// initProcess starts the requested daemons and reaps exited processes. Its goroutines are reap, which runs until the process exits, and
// one for each daemon that is waiting to be restarted.
type initProcess struct {
	machine chaosMachine

	mu     sync.Mutex // guards the fields below
	wanted map[string]bool
	pids   map[string]int
}

// initPause is the delay before supd is restarted. A keeper is restarted immediately, as systemd does.
const initPause = 300 * time.Millisecond

func (i *initProcess) want(what string, yes bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.wanted[what] = yes
	i.startLocked(what)
}

func (i *initProcess) startLocked(what string) {
	if !i.wanted[what] || i.pids[what] != 0 {
		return
	}
	command := i.machine.Supd
	if what == "keeper" {
		command = i.machine.Keeper
	}
	if len(command) == 0 {
		return
	}
	log, err := os.OpenFile(i.machine.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		fmt.Println("failed", err)
		return
	}
	defer log.Close()
	null, err := os.Open(os.DevNull)
	if err != nil {
		fmt.Println("failed", err)
		return
	}
	defer null.Close()
	p, err := os.StartProcess(command[0], append([]string{filepath.Base(command[0])}, command[1:]...), &os.ProcAttr{
		Dir: "/", Env: append(withoutSupd(os.Environ()), clockVariable+"="+i.machine.Clock), Files: []*os.File{null, log, log}, Sys: &syscall.SysProcAttr{Setsid: true},
	})
	if err != nil {
		fmt.Println("failed", err)
		return
	}
	i.pids[what] = p.Pid
	fmt.Println("run", what, p.Pid)
}

// reap waits for all children, including adopted orphans.
func (i *initProcess) reap() {
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, 0, nil)
		if errors.Is(err, syscall.ECHILD) {
			<-time.After(20 * time.Millisecond)
			continue
		}
		if err != nil {
			continue // interrupted
		}
		i.mu.Lock()
		for what, p := range i.pids {
			if p != pid {
				continue
			}
			i.pids[what] = 0
			how := "exit status " + fmt.Sprint(status.ExitStatus())
			if status.Signaled() {
				how = status.Signal().String()
			}
			fmt.Println("end", what, how)
			pause := initPause
			if what == "keeper" {
				pause = 0
			}
			time.AfterFunc(pause, func() {
				i.mu.Lock()
				defer i.mu.Unlock()
				i.startLocked(what)
			})
		}
		i.mu.Unlock()
	}
}
