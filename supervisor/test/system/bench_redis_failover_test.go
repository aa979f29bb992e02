package system

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"supd/supervisor/test/benchtest"
)

// redisSystem is supd or Sentinel. host is always that of the primary.
type redisSystem struct {
	await      func() (host int, primary endpoint)
	entry      func(host int) endpoint
	switchOver func(host int)
	// results has a value of each measurement for each round.
	results map[string][]float64
}

// The measurements of a change of primary.
const (
	redisGap      = "gap in writes, s"
	redisLongest  = "longest gap until all replicas are back, s"
	redisLost     = "acknowledged writes lost"
	redisCopies   = "full copies"
	redisRecovery = "time until all replicas are back, s"
	redisControl  = "longest gap just before (control), s"
)

func (s *redisSystem) note(what string, value float64) {
	s.results[what] = append(s.results[what], value)
}

// BenchmarkRedisFailover compares supd with Sentinel when a host shuts down or dies. That host has the primaries of both.
func BenchmarkRedisFailover(b *testing.B) {
	r := newRedisBench(b)
	supd, sentinel := r.startWithSentinel()
	r.measureReboots("Shutdown", "off", supd, sentinel)
	r.measureReboots("Dead host", "cut", supd, sentinel)
}

// measureReboots takes the verb of lab.sh that ends the host.
func (r *redisBench) measureReboots(event, verb string, supd, sentinel *redisSystem) {
	systems, rounds := []*redisSystem{supd, sentinel}, benchRounds(r.b)
	clear(supd.results)
	clear(sentinel.results)

	for round := range rounds {
		if round > 0 {
			r.recreateExamples([]servedExample{servedRedis})
		}
		host, _ := sentinel.await()
		supd.await()
		r.movePrimary(servedRedis, host)
		supd.await()

		// Both systems check once a second, so the rounds are spread over that time.
		writers := []*redisWriter{r.startWriter(supd.entry(host)), r.startWriter(sentinel.entry(host))}
		pause(r.b.Context(), 3*time.Second+time.Second*time.Duration(round)/time.Duration(rounds))
		for i, s := range systems {
			s.note(redisControl, writers[i].gap())
		}

		r.do(verb, strconv.Itoa(host))
		for i, s := range systems {
			s.note(redisGap, writers[i].gap())
		}

		r.do("boot", strconv.Itoa(host))
		for i, s := range systems {
			_, primary := s.await()
			s.note(redisLost, writers[i].finish(primary))
		}
	}
	r.compare(event, supd, sentinel, redisGap, redisLost, redisControl)
}

// BenchmarkRedisSwitchover alternates between supctl switchover and SENTINEL FAILOVER. Each of the six servers has SUPD_BENCH_REDIS_MIB
// of data in memory, which is 2048 by default.
func BenchmarkRedisSwitchover(b *testing.B) {
	mib, err := strconv.Atoi(cmp.Or(os.Getenv("SUPD_BENCH_REDIS_MIB"), "2048"))
	if err != nil {
		b.Fatalf("SUPD_BENCH_REDIS_MIB must be a number: %v", err)
	}
	r := newRedisBench(b)
	supd, sentinel := r.startWithSentinel()
	r.fill(supd, mib)
	r.fill(sentinel, mib)

	for range benchRounds(b) {
		sentinel.await() // its snapshots would take CPU time from supd
		r.measureSwitch(supd)
		r.measureSwitch(sentinel)
	}
	r.compare(fmt.Sprintf("Switchover with %d MiB", mib), supd, sentinel, redisGap, redisLost, redisCopies, redisRecovery, redisLongest, redisControl)
}

func (r *redisBench) startWithSentinel() (supd, sentinel *redisSystem) {
	r.awaitPeers()
	r.startPeers("sentinel")
	r.must(1, "supctl cluster address-pool 10.77.0.128/25")
	r.createWithAddress(servedRedis)
	r.requireSameDurability()

	supd = &redisSystem{
		await:      r.awaitSet,
		entry:      func(host int) endpoint { return r.endpoints(servedRedis, host)[byAddress] },
		switchOver: func(int) { r.must(1, "supctl switchover cache") },
		results:    map[string][]float64{},
	}
	survivor := func(host int) endpoint { return endpoint{addressOfHost(hostAfter(host)), sentinelPort} }
	sentinel = &redisSystem{
		await: r.awaitSentinels,
		entry: survivor,
		switchOver: func(host int) {
			_, err := r.ask(survivor(host), "SENTINEL", "FAILOVER", "bench")
			r.check(err)
		},
		results: map[string][]float64{},
	}
	return supd, sentinel
}

// fillMiB adds 64 values that take 16 KiB each. They are mostly zeros, so that six servers can share one disk.
const fillMiB = `for i = 1, 64 do
	local key = ARGV[1] .. ':' .. i
	redis.call('SETRANGE', key, 16320, redis.sha1hex(key))
end`

func (r *redisBench) fill(s *redisSystem, mib int) {
	_, primary := s.await()
	for n := range mib {
		r.poll(func() error { // the primary refuses writes while its replicas lag
			_, err := r.ask(primary, "EVAL", fillMiB, 0, n)
			return err
		})
	}
}

func (r *redisBench) measureSwitch(s *redisSystem) {
	host, former := s.await()
	before, err := r.info(former)
	r.check(err)
	_, err = r.ask(former, "CONFIG", "RESETSTAT") // it may be the next round's new primary
	r.check(err)

	w := r.startWriter(s.entry(host))
	pause(r.b.Context(), time.Second)
	s.note(redisControl, w.gap())

	began := time.Now()
	s.switchOver(host)
	r.poll(func() error { return r.leadsToAnother(w.entry, before["run_id"]) })
	s.note(redisGap, w.gap())

	_, primary := s.await()
	s.note(redisRecovery, time.Since(began).Seconds())
	s.note(redisLongest, w.gap())
	s.note(redisLost, w.finish(primary))

	after, err := r.info(primary)
	r.check(err)
	copies, err := strconv.ParseFloat(after["sync_full"], 64)
	r.check(err)
	s.note(redisCopies, copies)
}

// leadsToAnother fails while a service or a Sentinel leads to the server with that ID.
func (r *redisBench) leadsToAnother(entry endpoint, runID string) error {
	primary, err := redisPrimaryAt(entry, r.ask)
	if err != nil {
		return err
	}
	seen, err := r.info(primary)
	if seen["run_id"] == runID {
		return fmt.Errorf("%v still leads to the former primary", entry)
	}
	return err
}

// compare adds rows to the table "redis-failover", with the median and the greatest value.
func (r *redisBench) compare(event string, supd, sentinel *redisSystem, measurements ...string) {
	format := func(values []float64) string {
		return fmt.Sprintf("%g (%g)", math.Round(100*benchtest.Median(values))/100, math.Round(100*slices.Max(values))/100)
	}
	for _, what := range measurements {
		ours, theirs := supd.results[what], sentinel.results[what]
		r.b.Logf("%s: supd %.2f, Sentinel %.2f", what, ours, theirs)
		benchtest.Row(r.b, "redis-failover", event+": "+what, format(ours), format(theirs))
	}
}
