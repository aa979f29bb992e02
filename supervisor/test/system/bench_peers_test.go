package system

import (
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/spec"
	"supd/supervisor/test/benchtest"
)

// peerRounds is how many times each supervisor is measured.
const peerRounds = 3

// supervisorKind is a way to run members.
type supervisorKind struct {
	name    string
	prepare func(*testing.B, int) contender
}

// plainSupd and withPool are supd with loopback addresses and with pool addresses.
var (
	plainSupd = supervisorKind{"supd without a pool", underSupd}
	withPool  = supervisorKind{"supd with a pool", underSupdWithPool}
	peerKinds = []supervisorKind{{"Go baseline", underNothing}, {"full baseline", underKernel}, {"runit", underRunit}, {"s6", underS6}, {"systemd", underSystemd}}
)

// byTurns runs measure for each kind in turn, and returns a series for each. The first two kinds are supd.
func byTurns(b *testing.B, all []supervisorKind, members int, measure func(*testing.B, string, contender) float64) (series []benchtest.Series) {
	series = make([]benchtest.Series, len(all))
	for range peerRounds {
		for i, s := range all {
			b.Run(s.name, func(b *testing.B) {
				b.ReportMetric(0, "ns/op")
				value := measure(b, s.name, s.prepare(b, members))
				b.Log(benchtest.Short(value))
				series[i] = benchtest.Series{Name: s.name, Values: append(series[i].Values, value)}
			})
		}
	}
	if len(series[0].Values) == 0 || len(series[1].Values) == 0 || b.Failed() {
		b.Skip("there is nothing to compare")
	}
	return series
}

// startAll returns the seconds from the command to the first instruction of the last member.
func (c contender) startAll(b *testing.B, members int) float64 {
	unix.Sync() // flush what the preparation has written
	began := time.Now()
	c.start()
	c.witness.await(b, members)
	return time.Since(began).Seconds()
}

// BenchmarkThousand measures the start of a thousand members, and what they cost afterwards.
func BenchmarkThousand(b *testing.B) {
	const members = 1000
	var keeper, supd []float64
	idle := map[string][]float64{}
	took := byTurns(b, append([]supervisorKind{plainSupd, withPool}, peerKinds...), members, func(b *testing.B, kind string, c contender) float64 {
		if c.keeper == 0 {
			return c.startAll(b, members)
		}
		empty := memoryOf(b, c.keeper)
		took := c.startAll(b, members)
		<-time.After(settleTime)
		if kind == plainSupd.name {
			keeper, supd = append(keeper, (memoryOf(b, c.keeper).anonymous-empty.anonymous)*1024/members), append(supd, memoryOf(b, c.supd).pss)
		}
		idle[kind] = append(idle[kind], cpuDuring(b, []int{c.supd, c.keeper}, 15*time.Second)) // long enough for the slow checks
		return took
	})
	benchtest.Compare(b, fmt.Sprintf("Time to start %d members", members), "s", took[0].Values, took[2:]...)
	benchtest.Compare(b, fmt.Sprintf("Time to start %d members with pool addresses", members), "s", took[1].Values, took[0])
	benchtest.Compare(b, fmt.Sprintf("Keeper memory per member with %d members", members), "KiB", keeper)
	benchtest.Compare(b, fmt.Sprintf("Daemon memory with %d members", members), "MiB", supd)
	benchtest.Compare(b, fmt.Sprintf("Idle daemon and keeper with %d members that have pool addresses", members), "ms of CPU time each second",
		idle[withPool.name], benchtest.Series{Name: plainSupd.name, Values: idle[plainSupd.name]})
}

// BenchmarkPoolGrowth compares the time per member of starting 3000 and 1000 members with pool addresses.
func BenchmarkPoolGrowth(b *testing.B) {
	measure := func(what string, annotations ...string) {
		each := map[int][]float64{}
		for _, members := range []int{1000, 3000} {
			b.Run(strconv.Itoa(members), func(b *testing.B) {
				each[members] = []float64{1000 * underCluster(b, startPool(b, 1), members, false, annotations...).startAll(b, members) / float64(members)}
			})
		}
		if len(each) == 2 {
			benchtest.CompareIn(b, "pool", what, "ms per member", each[3000], benchtest.Series{Name: "1000 members", Values: each[1000]})
		}
	}
	measure("Time to start 3000 members with pool addresses")
	measure("The same without `SUP_PEERS`", spec.AnnotationOmitPeers)
}

// BenchmarkCrash measures the time from SIGKILL to the first instruction of the replacement process. Each process has run for more than a
// second, because runit delays the restart of younger ones.
func BenchmarkCrash(b *testing.B) {
	const members, enough = 20, 2 * time.Second
	took := byTurns(b, append([]supervisorKind{plainSupd, {"supd with mounts", underSupdWithMounts}}, peerKinds...), members, func(b *testing.B, _ string, c contender) float64 {
		c.start()
		pids := c.witness.await(b, members)
		<-time.After(1500 * time.Millisecond)
		var took []float64
		for until := time.Now().Add(enough); len(pids) > 0 && time.Now().Before(until); pids = pids[1:] {
			<-time.After(30 * time.Millisecond) // let the supervisor finish the previous restart
			began := time.Now()
			if err := unix.Kill(pids[0], unix.SIGKILL); err != nil {
				b.Fatal(err)
			}
			c.witness.await(b, 1)
			took = append(took, ms(time.Since(began)))
		}
		return benchtest.Median(took)
	})
	benchtest.Compare(b, "Time to restart a killed member", "ms", took[0].Values, took[2:]...)
	benchtest.Compare(b, "Time to restart a killed member with a pool address and a mounted volume", "ms", took[1].Values, took[2:]...)
}

// witness receives a connection from its program at each start, so the benchmarks need not rely on a supervisor's reports.
type witness struct {
	listener *net.UnixListener
	program  string
}

// newWitness listens in dir, as it is seen by processes whose root directory is root.
func newWitness(b *testing.B, root, dir string) witness {
	socket := filepath.Join(dir, "witness")
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(root, socket)})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { l.Close() })
	return witness{l, benchtest.Caller(b, socket)}
}

// await returns the pids of the next n starts.
func (w witness) await(b *testing.B, n int) (pids []int) {
	for range n {
		pid, err := w.next()
		if err != nil || pid <= 1 {
			b.Fatalf("after %d of %d starts: pid %d, %v", len(pids), n, pid, err)
		}
		pids = append(pids, pid)
	}
	return pids
}

func (w witness) next() (pid int, err error) {
	if err := w.listener.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		return 0, err
	}
	c, err := w.listener.AcceptUnix()
	if err != nil {
		return 0, err
	}
	defer c.Close()
	raw, err := c.SyscallConn()
	if err != nil {
		return 0, err
	}
	var peer *unix.Ucred
	closed := raw.Control(func(fd uintptr) { peer, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	if err := errors.Join(closed, err); err != nil {
		return 0, err
	}
	return int(peer.Pid), nil
}
