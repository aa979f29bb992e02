package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"

	"github.com/rogpeppe/go-internal/testscript"
)

// powercut K... kills the daemons, keepers and members with volumes of these nodes at the same time.
func cmdPowerCut(ts *testscript.TestScript, neg bool, args []string) {
	w := worldOf(ts)
	if neg || len(args) == 0 {
		ts.Fatalf("usage: powercut K...")
	}
	// A power cut is atomic. The daemons and keepers are therefore stopped first, so that none can react to another's death.
	var pids []int
	for _, k := range args {
		for _, name := range []string{"supd.pid", "keeper.pid"} {
			pid, err := readPID(filepath.Join(w.dir, "node-"+k, name))
			ts.Check(err)
			ts.Check(syscall.Kill(pid, syscall.SIGSTOP))
			pids = append(pids, pid)
		}
	}
	for _, pid := range pids {
		ts.Check(syscall.Kill(pid, syscall.SIGKILL))
	}
	ts.Check(until(eventually, func() error {
		var left error
		for _, k := range args {
			procs, err := processesOn(w.dir, "node-"+k)
			if err != nil {
				return err
			}
			for pid, cmdline := range procs {
				_ = syscall.Kill(pid, syscall.SIGKILL) // the process may have exited
				left = fmt.Errorf("%d %s is still running", pid, cmdline)
			}
		}
		return left
	}))
	w.nodes = slices.DeleteFunc(w.nodes, func(n *exec.Cmd) bool {
		if live(n.Process.Pid) {
			return false
		}
		_ = n.Wait() // the daemon was killed
		return true
	})
}

// boot K... starts the daemons of these nodes as after a reboot. They get a new boot ID, from which keepers conclude
// that no earlier process is running.
func cmdBoot(ts *testscript.TestScript, neg bool, args []string) {
	w := worldOf(ts)
	if neg || len(args) == 0 {
		ts.Fatalf("usage: boot K...")
	}
	w.boots++
	id := filepath.Join(ts.Getenv("WORK"), "boot-"+strconv.Itoa(w.boots))
	ts.Check(os.WriteFile(id, fmt.Appendf(nil, "00000000-0000-4000-8000-%012d\n", w.boots), 0o644))
	for _, k := range args {
		ts.Check(w.startNode(k, "unshare", "--mount", "--propagation", "slave", "sh", "-c",
			`mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@"`, id))
	}
}
