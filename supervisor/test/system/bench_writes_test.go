package system

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/client"
	"supd/supervisor/test/benchtest"
)

// BenchmarkWrites puts small objects (256 bytes of content) through the API of three nodes, with 1, 16 and 64 clients. Each client has its
// own connection and writes sequentially. All clients first write to the leader, and then to the followers, which forward. In alternation,
// it measures raft-wal, the supd in SUPD_BENCH_BESIDE if that is set, and three etcd nodes on this machine.
func BenchmarkWrites(b *testing.B) {
	const rounds, round = 3, 1500 * time.Millisecond
	stores := append([]store{startSupdStore(b, "wal", "", "--raft-log", "wal")}, startStores(b)...)
	for _, to := range []string{"leader", "followers"} {
		for _, clients := range []int{1, 16, 64} {
			b.Run(fmt.Sprintf("to=%s/clients=%d", to, clients), func(b *testing.B) {
				rates, slowest, cpu := seriesOf(stores), seriesOf(stores), seriesOf(stores)
				for range rounds {
					for i, s := range stores {
						took, used := writeFor(b, s, clients, to == "leader", round)
						rates[i].Values = append(rates[i].Values, float64(len(took))/round.Seconds())
						slowest[i].Values = append(slowest[i].Values, quantile(took, 99))
						cpu[i].Values = append(cpu[i].Values, 1000*ms(used)/float64(len(took)))
					}
				}
				benchtest.Compare(b, fmt.Sprintf("Writes to the %s (concurrency %d, bolt)", to, clients), "per second", rates[1].Values, rates[2:]...)
				benchtest.Compare(b, fmt.Sprintf("Writes to the %s (concurrency %d, wal)", to, clients), "per second", rates[0].Values, rates[2:]...)
				for i, s := range stores {
					b.ReportMetric(benchtest.Median(slowest[i].Values), s.name+"-p99-ms")
					b.ReportMetric(benchtest.Median(cpu[i].Values), s.name+"-cpu-µs/write")
				}
			})
		}
	}
}

// startStores starts three nodes each of supd, of the build in SUPD_BENCH_BESIDE if there is one, and of etcd if that is installed.
func startStores(b *testing.B) []store {
	stores := []store{startSupdStore(b, "supd", "")}
	if dir := beside(); dir != "" {
		stores = append(stores, startSupdStore(b, "beside", dir))
	}
	if e := startEtcd(b); e != nil {
		stores = append(stores, e.store())
	}
	return stores
}

func seriesOf(stores []store) (all []benchtest.Series) {
	for _, s := range stores {
		all = append(all, benchtest.Series{Name: s.name})
	}
	return all
}

func ms(d time.Duration) float64 { return d.Seconds() * 1000 }

// quantile returns a percentile of the durations, in ms.
func quantile(took []time.Duration, percent int) float64 {
	slices.Sort(took)
	return float64(took[len(took)*percent/100].Microseconds()) / 1000
}

// store is a cluster that receives writes. connect returns the write function of client n, which has its own connection to a node. That
// node is the leader if n is divisible by three, and a follower otherwise.
type store struct {
	name    string
	pids    []int // of the three servers
	connect func(n int) (write func(ctx context.Context, text string) error, done func())
}

// writeFor writes with the given number of clients for d. It returns the duration of each write, and the servers' CPU time.
func writeFor(b *testing.B, s store, clients int, leader bool, d time.Duration) ([]time.Duration, time.Duration) {
	b.Helper()
	var mu sync.Mutex // guards the variable all
	var all []time.Duration
	var wg sync.WaitGroup
	begin, ctx := make(chan struct{}), b.Context()
	var until time.Time
	for n := range clients {
		at := 3 * n
		if !leader {
			at += 1 + n%2
		}
		write, done := s.connect(at)
		defer done()
		filler := strings.Repeat("x", 240)
		if err := write(ctx, filler); err != nil { // connects
			b.Fatal(err)
		}
		wg.Go(func() {
			<-begin
			var took []time.Duration
			for i := 0; ; i++ {
				began := time.Now()
				if began.After(until) {
					break
				}
				if err := write(ctx, fmt.Sprintf("%s%016d", filler, began.UnixNano())); err != nil && !errors.Is(err, context.Canceled) {
					b.Errorf("%s: %v", s.name, err)
					return
				}
				took = append(took, time.Since(began))
			}
			mu.Lock()
			all = append(all, took...)
			mu.Unlock()
		})
	}
	before := cpuOf(b, s.pids)
	until = time.Now().Add(d)
	close(begin)
	wg.Wait()
	return all, cpuOf(b, s.pids) - before
}

// startSupdStore starts three nodes with the binaries in bin, or with those of this source if bin is "".
func startSupdStore(b *testing.B, name, bin string, flags ...string) store {
	b.Helper()
	c := startClusterOf(b, bin, 3, flags...)
	lead := c.leader(b)
	var pids []int
	for k := range c.apis {
		pids = append(pids, c.pid(b, k+1, "supd.pid"))
	}
	return store{name: name, pids: pids, connect: func(n int) (func(context.Context, string) error, func()) {
		api, err := client.New(c.addr((lead+n)%3+1), client.Options{RequestTimeout: 10 * time.Second})
		if err != nil {
			b.Fatal(err)
		}
		return func(ctx context.Context, text string) error {
			_, w, err := api.PutProgram(ctx, program(fmt.Sprintf("p%d", n), text), client.WriteOptions{})
			if err == nil && w.Result == client.Unchanged {
				return errors.New("a write changed nothing")
			}
			return err
		}, api.Close
	}}
}

// cpuOf returns the total CPU time that the processes have used.
func cpuOf(b *testing.B, pids []int) (sum time.Duration) {
	b.Helper()
	for _, pid := range pids {
		var used unix.Timespec
		if err := unix.ClockGettime(int32(^pid<<3|2), &used); err != nil { // the clock ID that clock_getcpuclockid(3) would return
			b.Fatalf("process %d: %v", pid, err)
		}
		sum += time.Duration(used.Nano())
	}
	return sum
}
