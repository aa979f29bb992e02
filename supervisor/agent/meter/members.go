package meter

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"supd/supervisor/api"
	"supd/supervisor/keeper"
	"supd/supervisor/keeper/cgroup"
	"supd/supervisor/keeper/proc"
)

// keeperTimeout limits the requests to the keeper.
const keeperTimeout = 5 * time.Second

// members measures the keeper's processes. It reads /proc and the cgroups directly, so it works with any keeper version.
type members struct {
	keeper Keeper
	cpu    map[string]cpuCounter // by member
}

func (m *members) measure(ctx context.Context) (map[string]api.MemberStats, error) {
	ctx, cancel := context.WithTimeout(ctx, keeperTimeout)
	defer cancel()
	cgroups, started, err := m.askKeeper(ctx)
	if err != nil {
		return nil, fmt.Errorf("the keeper on the member's node is not responding: %w", err)
	}

	out, counters := map[string]api.MemberStats{}, map[string]cpuCounter{}
	for member, pids := range started {
		u, ok := cgroupUsage(cgroups, member)
		if !ok {
			u = treeUsage(pids)
		}
		c := m.cpu[member].add(u.cpu, time.Now())
		counters[member] = c
		out[member] = api.MemberStats{CPUMilli: c.milli, CPUSeconds: c.total.Seconds(), MemoryBytes: u.private + u.shared}
	}
	m.cpu = counters
	m.checkPrograms(ctx, out)
	return out, nil
}

// checkPrograms marks the members that run an outdated program or library.
func (m *members) checkPrograms(ctx context.Context, all map[string]api.MemberStats) {
	processes, err := m.keeper.Outdated(ctx)
	outdated, unknown := map[string]bool{}, map[string]bool{}
	for _, p := range processes {
		if p.Unknown {
			unknown[p.Member] = true
		} else {
			outdated[p.Member] = true
		}
	}
	for member, stats := range all {
		stats.ProgramOutdated, stats.ProgramUnknown = outdated[member], err != nil || (unknown[member] && !outdated[member])
		all[member] = stats
	}
}

// askKeeper returns the directory of the members' cgroups, or "", and the pids that were started for each member. A
// member that waits for a restart has none.
func (m *members) askKeeper(ctx context.Context) (cgroups string, started map[string][]int, err error) {
	info, err := m.keeper.Hello(ctx)
	if err != nil {
		return "", nil, err
	}
	table, err := m.keeper.List(ctx, 0)
	started = map[string][]int{}
	for _, p := range table.Processes {
		if p.Gone() {
			continue
		}
		pids := started[p.Member]
		if p.PID != 0 && p.State != keeper.Backoff {
			pids = append(pids, p.PID)
		}
		started[p.Member] = pids
	}
	return info.Cgroup, started, err
}

// usage adds up processes. Memory is not taken from the cgroup, which counts it only for members with a limit.
type usage struct {
	cpu     time.Duration
	private int64
	// shared is the largest share of one process in files and shared memory. A sum would count a database's buffers
	// once for each connection.
	shared int64
}

// cgroupUsage measures a member with its probes and hooks, and reports whether it has a cgroup.
func cgroupUsage(cgroups, member string) (u usage, ok bool) {
	if cgroups == "" {
		return u, false
	}
	dir := filepath.Join(cgroups, keeper.FileName(member))
	stat, statErr := os.ReadFile(filepath.Join(dir, "cpu.stat"))
	microseconds, numberErr := numberAfter(string(stat), "usage_usec")
	procs, procsErr := cgroup.ProcsBelow(dir)
	if statErr != nil || numberErr != nil || procsErr != nil {
		return u, false
	}
	u.cpu = time.Duration(microseconds) * time.Microsecond
	for _, p := range procs {
		u.addProcess(p.PID)
	}
	return u, true
}

// treeUsage measures processes and their descendants.
func treeUsage(pids []int) (u usage) {
	for i := 0; i < len(pids); i++ {
		u.cpu += cpuTime(pids[i])
		u.addProcess(pids[i])
		children, _ := proc.Children(pids[i]) // a process that has exited has none
		for _, c := range children {
			pids = append(pids, c.PID)
		}
	}
	return u
}

func procFile(pid int, name string) string { return "/proc/" + strconv.Itoa(pid) + "/" + name }

// addProcess adds a process's memory. A process that has exited adds nothing.
func (u *usage) addProcess(pid int) {
	statm, err := os.ReadFile(procFile(pid, "statm"))
	if err != nil {
		return
	}
	var size, resident, shared int64
	if _, err := fmt.Sscan(string(statm), &size, &resident, &shared); err != nil {
		return
	}
	page := int64(os.Getpagesize())
	u.private += (resident - shared) * page
	u.shared = max(u.shared, shared*page)
}

// cpuTime returns the CPU time of a process and the children that it has reaped, or 0 if it has exited.
func cpuTime(pid int) (sum time.Duration) {
	const utime, cstime = 11, 14 // fields after the name, which may hold anything
	stat, err := os.ReadFile(procFile(pid, "stat"))
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if err != nil || len(fields) <= cstime {
		return 0
	}
	for _, f := range fields[utime : cstime+1] {
		if ticks, err := strconv.ParseInt(f, 10, 64); err == nil {
			sum += time.Duration(ticks) * tick
		}
	}
	return sum
}
