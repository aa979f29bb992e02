package engine

import (
	"fmt"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/cgroup"
	"supd/supervisor/keeper/proc"
	"supd/supervisor/sys/xslices"
)

// codeWatchWait is how long a call waits for a concurrent check. Reading a process's maps hangs if that process does.
const codeWatchWait = 3 * time.Second

// newCodeWatch returns a channel that holds the watch while no call uses it.
func newCodeWatch() chan *proc.CodeWatch {
	c := make(chan *proc.CodeWatch, 1)
	c <- new(proc.CodeWatch)
	return c
}

// outdated is Client.Outdated. It works from the published table, and takes no member's lock.
func (k *Keeper) outdated() ([]keeper.OutdatedProcess, error) {
	var watch *proc.CodeWatch
	select {
	case watch = <-k.code:
		defer func() { k.code <- watch }()
	case <-time.After(codeWatchWait):
		return nil, fmt.Errorf("%w: an earlier check for outdated programs has not finished", keeper.ErrBusy)
	}

	table, _ := k.table.after(0, false)
	trees := make([]proc.Tree, 0, len(table.Processes))
	keys := make(map[int]key, len(table.Processes))
	for _, s := range table.Processes {
		if s.PID != 0 {
			trees = append(trees, proc.Tree{PID: s.PID, Started: s.StartedAt})
			keys[s.PID] = key{s.Member, s.Process}
		}
	}

	found := watch.Check(trees, func(t proc.Tree) []int { return k.processesOf(keys[t.PID], t.PID) }, time.Now())
	var out []keeper.OutdatedProcess
	for _, t := range trees {
		if files, known := found[t]; !known || len(files) > 0 {
			out = append(out, keeper.OutdatedProcess{Member: keys[t.PID].member, PID: t.PID, Files: files, Unknown: !known})
		}
	}
	return out, nil
}

// processesOf lists a main process and what it has started, without its probes, hooks and sessions. It asks the cgroup,
// or else follows the children.
func (k *Keeper) processesOf(id key, main int) (pids []int) {
	if k.cgroups != nil {
		if procs, err := cgroup.Procs(k.cgroups.process(id)); err == nil && len(procs) > 0 {
			return xslices.Map(procs, func(s proc.Stat) int { return s.PID })
		}
	}
	pids = []int{main}
	for i := 0; i < len(pids); i++ {
		children, _ := proc.Children(pids[i]) // a process that has exited has none
		for _, c := range children {
			pids = append(pids, c.PID)
		}
	}
	return pids
}
