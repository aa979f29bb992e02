package system

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	redigo "github.com/gomodule/redigo/redis"
	"golang.org/x/sync/errgroup"

	"supd/supervisor/test/benchtest"
)

// BenchmarkRedisRate compares the rate and the latency of SET on a set with failover with those of the same servers under systemd.
// The clients stay connected between their runs, because redis-benchmark would take longer to connect than a run lasts.
func BenchmarkRedisRate(b *testing.B) {
	r := newRedisBench(b)
	r.must(1, "supctl secret create cache --from-literal password=bench")
	r.must(1, "supctl apply -f /root/configs/examples/"+servedRedis.definition())
	r.requireSameDurability()

	r.measureRate(50, 500*time.Millisecond)
	r.measureRate(5000, time.Second)
}

// measureRate adds rows to the table "redis-rate".
func (r *redisBench) measureRate(clients int, span time.Duration) {
	_, supd := r.awaitSet()
	_, peer := r.awaitPeers()
	conns := map[endpoint][]redigo.Conn{}
	for _, at := range []endpoint{supd, peer} {
		conns[at] = r.connect(at, clients)
		r.burst(conns[at], span) // the server allocates its keys and buffers
	}

	latencies := map[endpoint][]float64{}
	runs := r.alternateRuns(supd, peer, func(at endpoint) float64 {
		rate, latency := r.burst(conns[at], span)
		latencies[at] = append(latencies[at], latency)
		return rate
	})

	row := func(what string, ours, theirs []float64) {
		benchtest.Row(r.b, "redis-rate", fmt.Sprintf(what, clients),
			benchtest.Short(benchtest.Median(ours)), benchtest.Short(benchtest.Median(theirs)), benchtest.Interval(ours, theirs))
	}
	row("Writes per second with %d clients", runs.ours, runs.theirs)
	runs.reportShares(r.b, "redis-rate")
	row("99th percentile with %d clients, ms", latencies[supd], latencies[peer])
}

func (r *redisBench) connect(at endpoint, clients int) (conns []redigo.Conn) {
	for range clients {
		conn, err := r.dial(at, time.Minute)
		r.check(err)
		r.b.Cleanup(func() { conn.Close() })
		conns = append(conns, conn)
	}
	return conns
}

// burst lets each client send one write after another. It returns the writes per second, and their 99th percentile in milliseconds.
func (r *redisBench) burst(conns []redigo.Conn, span time.Duration) (rate, latency float64) {
	value, waits := strings.Repeat("x", 100), make([][]time.Duration, len(conns))
	var clients errgroup.Group
	runtime.GC() // a collection during the run would count as latency

	began := time.Now()
	for i, conn := range conns {
		clients.Go(func() error {
			for sent := time.Now(); sent.Sub(began) < span; sent = time.Now() {
				if _, err := conn.Do("SET", i, value); err != nil {
					return err
				}
				waits[i] = append(waits[i], time.Since(sent))
			}
			return nil
		})
	}
	r.check(clients.Wait())
	took := time.Since(began)

	all := slices.Concat(waits...)
	slices.Sort(all)
	return float64(len(all)) / took.Seconds(), 1000 * all[len(all)*99/100].Seconds()
}
