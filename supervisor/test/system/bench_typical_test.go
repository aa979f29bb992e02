package system

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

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
	const row = "Idle node in a typical cluster: "
	etcd := func(values []float64) benchtest.Series { return benchtest.Series{Name: "etcd", Values: values} }
	benchtest.Compare(b, row+"daemon and keeper", "ms of CPU time each second", ours.own, etcd(theirs.own))
	benchtest.Compare(b, row+"the processes of probes and replication commands", "ms of CPU time each second", ours.children, etcd(theirs.own))
	benchtest.Compare(b, row+"memory of daemon and keeper", "MiB", ours.memory, etcd(theirs.memory))
	benchtest.Compare(b, row+"disk writes", "KiB each second", ours.written)
	benchtest.Compare(b, "Raft entries of the idle typical cluster", "per minute", entries)
}

// idleCosts are the measurements of the processes of three nodes, per node. Without processes they stay empty.
type idleCosts struct {
	pids                           []int
	own, children, memory, written []float64
}

// begin starts a measurement, and end records it.
func (c *idleCosts) begin(b *testing.B) (end func()) {
	before, began := usageOf(b, c.pids), time.Now()
	return func() {
		if len(c.pids) == 0 {
			return
		}
		after, nodeSeconds := usageOf(b, c.pids), typicalNodes*time.Since(began).Seconds()
		c.own, c.children = append(c.own, ms(after.own-before.own)/nodeSeconds), append(c.children, ms(after.children-before.children)/nodeSeconds)
		c.memory, c.written = append(c.memory, after.mib/typicalNodes), append(c.written, (after.written-before.written)/1024/nodeSeconds)
	}
}

// processUsage is a sum over processes.
type processUsage struct {
	own      time.Duration
	children time.Duration // CPU time of the children that have exited
	written  float64       // bytes, including those of the same children
	mib      float64
}

func usageOf(b *testing.B, pids []int) processUsage {
	b.Helper()
	const clockTick, cutime, cstime, writeBytes = 10 * time.Millisecond, 15, 16, 11
	u := processUsage{own: cpuOf(b, pids)}
	for _, pid := range pids {
		u.mib += memoryOf(b, pid).pss
		u.children += time.Duration(procField(b, pid, "stat", cutime)+procField(b, pid, "stat", cstime)) * clockTick
		u.written += procField(b, pid, "io", writeBytes)
	}
	return u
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
