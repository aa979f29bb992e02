package system

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"supd/supervisor/keeper/proc"
	"supd/supervisor/test/benchtest"
)

// BenchmarkTypical measures what each node of a typicalCluster spends while nothing changes, compared with three idle etcd nodes.
func BenchmarkTypical(b *testing.B) {
	const (
		// For two minutes after a change, the voters still register store generations in the log, and a new PostgreSQL still writes.
		quietAfter = 130 * time.Second
		span       = 30 * time.Second
	)
	c := startTypical(b)
	<-time.After(quietAfter)
	ours, theirs := idleCosts{pids: c.pids("supd.pid", "keeper.pid")}, idleCosts{}
	if e := startEtcd(b); e != nil {
		theirs.pids = e.store().pids
		<-time.After(settleTime)
	}
	var entries []float64
	for range 3 {
		index, ourEnd, theirEnd := c.logIndex(), ours.begin(b), theirs.begin(b)
		<-time.After(span)
		ourEnd()
		theirEnd()
		entries = append(entries, float64(c.logIndex()-index)/span.Minutes())
	}
	etcd := func(values []float64) benchtest.Series { return benchtest.Series{Name: "etcd", Values: values} }
	benchtest.CompareIn(b, "typical", "All processes, with the probes and the database", "ms of CPU time each second", ours.all, etcd(theirs.own))
	benchtest.CompareIn(b, "typical", "Of that, daemon and keeper", "ms of CPU time each second", ours.own, etcd(theirs.own))
	benchtest.CompareIn(b, "typical", "Memory of daemon and keeper", "MiB", ours.memory, etcd(theirs.memory))
	benchtest.CompareIn(b, "typical", "Disk writes", "KiB each second", ours.written)
	benchtest.CompareIn(b, "typical", "Raft entries of the cluster", "per minute", entries)
}

// idleCosts are the measurements of the processes of three nodes, per node. Without processes they stay empty.
type idleCosts struct {
	pids                      []int
	own, all, memory, written []float64
}

// begin starts a measurement, and end records it.
func (c *idleCosts) begin(b *testing.B) (end func()) {
	before, began := usageOf(b, c.pids), time.Now()
	return func() {
		if len(c.pids) == 0 {
			return
		}
		after, nodeSeconds := usageOf(b, c.pids), typicalNodes*time.Since(began).Seconds()
		own := ms(after.own-before.own) / nodeSeconds
		c.own = append(c.own, own)
		c.all = append(c.all, own+ms(after.descendants-before.descendants)/nodeSeconds)
		c.memory = append(c.memory, after.mib/typicalNodes)
		c.written = append(c.written, (after.written-before.written)/1024/nodeSeconds)
	}
}

// processUsage is a sum over processes.
type processUsage struct {
	own         time.Duration
	descendants time.Duration // CPU time, whether they run or have exited
	written     float64       // bytes, including those of the children that have exited
	mib         float64
}

func usageOf(b *testing.B, pids []int) processUsage {
	b.Helper()
	const writeBytes = 11
	u := processUsage{own: cpuOf(b, pids)}
	for _, pid := range pids {
		u.mib += memoryOf(b, pid).pss
		u.descendants += cpuBelow(b, pid, pids)
		u.written += procField(b, pid, "io", writeBytes)
	}
	return u
}

// cpuBelow returns the CPU time of a process's descendants. It does not descend into the processes in except.
func cpuBelow(b *testing.B, pid int, except []int) time.Duration {
	b.Helper()
	const utime, cutime = 14, 16
	sum := statTime(pid, cutime)

	children, err := proc.Children(pid)
	if err != nil {
		b.Fatal(err)
	}
	for _, child := range children {
		if !slices.Contains(except, child.PID) {
			sum += statTime(child.PID, utime) + cpuBelow(b, child.PID, except)
		}
	}
	return sum
}

// statTime adds a user time in /proc/PID/stat, numbered as in proc(5), and the system time after it. It returns 0 for a process that has exited.
func statTime(pid, field int) time.Duration {
	const clockTick, firstAfterName = 10 * time.Millisecond, 3
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0
	}

	fields := strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:]))
	user, _ := strconv.Atoi(fields[field-firstAfterName]) // the kernel prints numbers
	system, _ := strconv.Atoi(fields[field+1-firstAfterName])
	return time.Duration(user+system) * clockTick
}

// procField returns the number at an index among the words of /proc/PID/FILE.
func procField(b *testing.B, pid int, file string, index int) float64 {
	b.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
	if err != nil {
		b.Fatal(err)
	}
	n, err := strconv.ParseFloat(strings.Fields(string(text))[index], 64)
	if err != nil {
		b.Fatal(err)
	}
	return n
}
