package engine

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/cgroup"
)

// cgroups is the members' cgroup tree. ROOT/MEMBER/PROCESS holds a process and all it forks, ROOT/MEMBER/PROCESS/aux/N
// a Run or a session. A nil *cgroups means that the keeper works without cgroups.
type cgroups struct {
	*cgroup.Tree
	removals atomic.Uint64
}

func openCgroups(name, root string) (*cgroups, error) {
	t, err := cgroup.Open(keeper.FileName(name), root)
	if err != nil {
		return nil, err
	}
	return &cgroups{Tree: t}, nil
}

func (c *cgroups) member(name string) string { return filepath.Join(c.Root, keeper.FileName(name)) }

func (c *cgroups) process(k key) string {
	return filepath.Join(c.member(k.member), keeper.FileName(k.process))
}

func (c *cgroups) aux(k key, n uint64) string {
	return filepath.Join(c.process(k), "aux", strconv.FormatUint(n, 10))
}

// destroyCgroup kills the processes in a cgroup and removes it, if it exists.
func destroyCgroup(dir string) error {
	full, err := cgroup.Populated(dir)
	if err == nil && full {
		err = errors.Join(cgroup.Kill(dir), cgroup.WaitEmpty(dir))
	}
	if err == nil {
		err = cgroup.Remove(dir)
	}
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// flushEvery is how many members' cgroups are removed between two flushes.
const flushEvery = 64

// noteRemoval keeps removals cheap. On each removal Linux walks the list of all cgroups that have used CPU since their
// statistics were last read. Reading the root's statistics empties that list.
func (c *cgroups) noteRemoval() {
	if c.removals.Add(1)%flushEvery == 0 {
		_, _ = os.ReadFile(filepath.Join(c.Root, "cpu.stat")) // if it fails, removals are only slower
	}
}

// limitRun writes an init step's limits to the cgroup of its process, which has not started yet. They cannot be set on
// the step's own cgroup below it, because a cgroup that delegates controllers cannot contain processes. Both cgroups
// are removed when the step exits. A Run.Cgroup takes the place of the process's cgroup.
func (k *Keeper) limitRun(key key, run *keeper.Run) error {
	if run.Cgroup != "" && k.cgroups != nil {
		_ = os.Remove(k.cgroups.process(key)) // a keeper that died may have left it behind, with other limits
	}

	switch err := run.Limits.Check(); {
	case err != nil || run.Limits == nil:
		return err
	case run.Epoch == 0 && run.Cgroup == "":
		return errors.New("only init steps and backups can have their own resource limits")
	case k.cgroups == nil:
		return k.refuseLimits(run.Limits)
	}

	dir := k.cgroups.process(key)
	if err := cgroup.Make(dir); err != nil {
		return err
	}
	err := k.cgroups.Limit(dir, run.Limits)
	if err != nil {
		m := k.member(key.member)
		m.mu.Lock()
		defer m.mu.Unlock()
		_, _ = os.Remove(dir), os.Remove(filepath.Dir(dir)) // unless they are in use
	}
	return err
}

// outOfMemory reports whether the OOM killer killed the main process. text is also set if it killed only other
// processes in the cgroup.
func outOfMemory(e cgroup.MemoryEvents, x keeper.Exit, l *keeper.Limits, weKilled bool) (oom bool, text string) {
	if e.Kills == 0 || weKilled {
		return false, ""
	}
	whose := "the host has no free memory"
	if e.Limit > 0 && l != nil && l.MemoryMax > 0 {
		whose = fmt.Sprintf("the memory limit is %d bytes", l.MemoryMax)
	}
	if x.Unknown || x.Signal == unix.SignalName(unix.SIGKILL) {
		return true, "out of memory: " + whose
	}
	return false, fmt.Sprintf("out of memory: the kernel killed %d of the member's processes (%s)", e.Kills, whose)
}
