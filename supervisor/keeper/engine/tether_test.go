package engine_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/test/waittest"
)

// closeAndExec closes all inherited descriptors, as many daemons do, and then becomes the program in its arguments.
func closeAndExec() int {
	unix.Close(keeper.LockFD)
	unix.Close(keeper.TetherFD)
	fmt.Fprintln(os.Stderr, syscall.Exec(os.Args[1], os.Args[1:], os.Environ()))
	return 1
}

// withoutDescriptors is a fenced start of a script that has neither the lock nor the tether. The script can start a
// process that is marked with word by running $IDLE.
func (r *fixture) withoutDescriptors(t *testing.T, member, script, word string) keeper.Start {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	s := r.fenced(member, script)
	s.Argv = append([]string{self}, s.Argv...)
	s.Env = append(s.Env, "KEEPER_TEST_CHILD=closer", "IDLE=env KEEPER_TEST_CHILD=stamp "+self+" "+word,
		"SUP_NAMESPACE=default", "SUP_MEMBER="+member, "SUP_EPOCH=1")
	t.Cleanup(func() {
		for _, pid := range copies(t, word) {
			_ = unix.Kill(pid, unix.SIGKILL) // it may have ended meanwhile
		}
	})
	return s
}

var queuedFiles = regexp.MustCompile(`scm_fds:\s*(\d+)`)

// awaitTethered waits until a keeper or guard holds the tether's ends for that many process groups.
func awaitTethered(t *testing.T, pid, groups int) {
	t.Helper()
	eventually(t, fmt.Sprintf("process %d has tethered %d groups", pid, groups), func() bool {
		files, err := filepath.Glob(fmt.Sprintf("/proc/%d/fdinfo/*", pid))
		if err != nil {
			t.Fatal(err)
		}
		held := 0
		for _, f := range files {
			info, _ := os.ReadFile(f) // the descriptor may have been closed
			if m := queuedFiles.FindSubmatch(info); m != nil {
				n, _ := strconv.Atoi(string(m[1])) // it matched as digits
				held += n
			}
		}
		return held >= groups
	})
}

func onlyGuard(t *testing.T, r *fixture) (pid int) {
	t.Helper()
	eventually(t, "there is one guard", func() bool {
		all := guards(t, r)
		if len(all) == 1 {
			pid = all[0]
		}
		return len(all) == 1
	})
	return pid
}

func mustSignal(t *testing.T, pid int, sig unix.Signal) {
	t.Helper()
	if err := unix.Kill(pid, sig); err != nil {
		t.Fatal(err)
	}
}

// killOrders are the orders in which a keeper and its guard can die. Each first freezes the one that dies last, so that
// only the kernel can end the fenced processes.
var killOrders = map[string]func(t *testing.T, r *fixture, guard int){
	"keeper first": func(t *testing.T, r *fixture, guard int) {
		mustSignal(t, guard, unix.SIGSTOP)
		r.crash()
		mustSignal(t, guard, unix.SIGKILL)
	},
	"guard first": func(t *testing.T, r *fixture, guard int) {
		mustSignal(t, r.cmd.Process.Pid, unix.SIGSTOP)
		mustSignal(t, guard, unix.SIGKILL)
		eventually(t, "the guard is dead", func() bool { return !alive(guard) })
		r.crash()
	},
}

// The kernel ends a fenced program that has closed its descriptors, and processes that have left its group.
func TestTetherCannotBeDropped(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	for _, c := range []struct {
		name, script, order string
		groups              int
	}{
		{"closes its descriptors", `$IDLE & exec $IDLE`, "keeper first", 1},
		{"closes its descriptors", `$IDLE & exec $IDLE`, "guard first", 1},
		{"child in a new session", `setsid $IDLE & exec $IDLE`, "keeper first", 2},
		{"daemon", `(setsid $IDLE &); exec $IDLE`, "guard first", 2},
	} {
		t.Run(c.name+"/"+c.order, func(t *testing.T) {
			t.Parallel()
			both(t, func(t *testing.T, r *fixture) {
				word := uniqueWord()
				r.good(t)
				r.mustStart(r.withoutDescriptors(t, "a", c.script, word))
				unfenced := r.mustStart(r.shell("k", "exec sleep 1000")).PID
				eventually(t, "its processes run", func() bool { return len(copies(t, word)) == 2 })
				guard := onlyGuard(t, r)
				awaitTethered(t, r.cmd.Process.Pid, c.groups)
				awaitTethered(t, guard, c.groups)
				killOrders[c.order](t, r, guard)
				eventually(t, "all of its processes are dead", func() bool { return len(copies(t, word)) == 0 })
				r.up()
				if !alive(unfenced) {
					t.Error("the process that is not fenced is dead")
				}
			})
		})
	}
}

func TestInitStepIsTethered(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		word := uniqueWord()
		r.good(t)
		step := keeper.Run{Member: "a", Process: "main", Epoch: 1, Fence: true, Exec: r.withoutDescriptors(t, "a", `setsid $IDLE & exec $IDLE`, word).Exec}
		ended := make(chan error, 1)
		go func() {
			_, err := r.Run(t.Context(), step)
			ended <- err
		}()
		eventually(t, "the step runs", func() bool { return len(copies(t, word)) == 2 })
		awaitTethered(t, r.cmd.Process.Pid, 2)
		killOrders["guard first"](t, r, onlyGuard(t, r))
		if err := <-ended; err == nil {
			t.Error("the step succeeded")
		}
		eventually(t, "all of its processes are dead", func() bool { return len(copies(t, word)) == 0 })
		r.up()
	})
}

// A daemon stays tethered when its keeper is upgraded or replaced, although only the first keeper is its parent.
func TestTetherSurvivesTheKeeper(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		word := uniqueWord()
		r.good(t)
		r.mustStart(r.withoutDescriptors(t, "a", `(setsid $IDLE &); exec $IDLE`, word))
		eventually(t, "its processes run", func() bool { return len(copies(t, word)) == 2 })
		awaitTethered(t, r.cmd.Process.Pid, 2)
		r.mustUpgrade()
		r.crash()
		r.up()
		guard := onlyGuard(t, r)
		awaitTethered(t, guard, 2)
		if got := copies(t, word); len(got) != 2 {
			t.Fatalf("processes %v run after the keeper was replaced, want two", got)
		}
		killOrders["keeper first"](t, r, guard)
		eventually(t, "all of its processes are dead", func() bool { return len(copies(t, word)) == 0 })
		r.up()
	})
}

// A guard without a keeper tethers a process that leaves the group later.
func TestGuardAloneFollowsEscapes(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		word, fifo := uniqueWord(), filepath.Join(t.TempDir(), "go")
		if err := unix.Mkfifo(fifo, 0o600); err != nil {
			t.Fatal(err)
		}
		r.good(t)
		r.mustStart(r.withoutDescriptors(t, "a", `read line <`+fifo+`; setsid $IDLE & wait`, word))
		guard := onlyGuard(t, r)
		r.crash()
		if err := os.WriteFile(fifo, []byte("\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the child runs", func() bool { return len(copies(t, word)) == 1 })
		awaitTethered(t, guard, 2)
		mustSignal(t, guard, unix.SIGKILL)
		eventually(t, "the child is dead", func() bool { return len(copies(t, word)) == 0 })
		r.up()
	})
}

// A fenced process counts as stopped only when its daemon is dead too, because it may then start on another node.
func TestStopEndsEscapedProcesses(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		word, neighbour := uniqueWord(), uniqueWord()
		r.good(t)
		r.mustStart(r.withoutDescriptors(t, "a", `(setsid $IDLE &); exec $IDLE`, word))
		r.mustStart(r.withoutDescriptors(t, "b", `(setsid $IDLE &); exec $IDLE`, neighbour))
		eventually(t, "their processes run", func() bool { return len(copies(t, word))+len(copies(t, neighbour)) == 4 })
		if err := r.Stop(t.Context(), "a", "main"); err != nil {
			t.Fatal(err)
		}
		r.seeState("a", keeper.Stopped)
		if left := copies(t, word); len(left) > 0 {
			t.Errorf("processes %v outlive the stop", left)
		}
		if got := copies(t, neighbour); len(got) != 2 {
			t.Errorf("the other member has processes %v, want two", got)
		}
	})
}
