package system

import (
	"context"
	"fmt"
	"sync"
	"time"

	redigo "github.com/gomodule/redigo/redis"
)

// redisWriter adds a number to a Redis set every five milliseconds, without WAIT. It reconnects after any error.
type redisWriter struct {
	bench *redisBench
	key   string
	// entry is a service or a Sentinel. The writer asks a Sentinel before each write, so no client could follow it sooner.
	entry endpoint
	conns map[endpoint]redigo.Conn
	stop  func()

	mu        sync.Mutex // guards the fields below
	numbers   []int
	times     []time.Time
	lastError error
}

// startWriter returns when the first writes are acknowledged.
func (r *redisBench) startWriter(entry endpoint) *redisWriter {
	ctx, cancel := context.WithCancel(r.b.Context())
	w := &redisWriter{bench: r, key: fmt.Sprint("numbers:", time.Now().UnixNano()), entry: entry, conns: map[endpoint]redigo.Conn{}}

	var running sync.WaitGroup
	running.Go(func() {
		for n := 0; pause(ctx, 5*time.Millisecond); n++ {
			w.record(n, w.write(n))
		}
		for _, conn := range w.conns {
			conn.Close()
		}
	})
	w.stop = func() {
		cancel()
		running.Wait()
	}
	r.b.Cleanup(w.stop)

	w.awaitMore()
	return w
}

func (w *redisWriter) write(n int) error {
	primary, err := redisPrimaryAt(w.entry, w.do)
	if err != nil {
		return err
	}
	_, err = w.do(primary, "SADD", w.key, n)
	return err
}

// redisPrimaryAt returns where the client of a service or a Sentinel writes.
func redisPrimaryAt(entry endpoint, ask func(endpoint, string, ...any) (any, error)) (endpoint, error) {
	if entry.port != sentinelPort {
		return entry, nil
	}
	address, err := redigo.Strings(ask(entry, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "bench"))
	if err != nil {
		return endpoint{}, err
	}
	return endpoint{address[0], redisPeerPort}, nil
}

func (w *redisWriter) do(at endpoint, command string, args ...any) (any, error) {
	if w.conns[at] == nil {
		conn, err := w.bench.dial(at, 500*time.Millisecond)
		if err != nil {
			return nil, err
		}
		w.conns[at] = conn
	}

	reply, err := w.conns[at].Do(command, args...)
	if err != nil {
		w.conns[at].Close()
		delete(w.conns, at)
	}
	return reply, err
}

func (w *redisWriter) record(n int, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lastError = err
	if err == nil {
		w.numbers, w.times = append(w.numbers, n), append(w.times, time.Now())
	}
}

// awaitMore waits for twenty further acknowledgements.
func (w *redisWriter) awaitMore() {
	const enough = 20
	since := time.Now()
	w.bench.poll(func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if len(w.times) < enough || w.times[len(w.times)-enough].Before(since) {
			return fmt.Errorf("cannot write through %v: %v", w.entry, w.lastError)
		}
		return nil
	})
}

// gap waits until writes work, and returns the longest pause so far in seconds.
func (w *redisWriter) gap() float64 {
	w.awaitMore()
	w.mu.Lock()
	defer w.mu.Unlock()
	return longestGapIn(w.times, time.Time{}).Seconds()
}

// finish stops the writer, and counts the acknowledged writes that the primary lacks.
func (w *redisWriter) finish(primary endpoint) (lost float64) {
	w.stop()
	found, err := redigo.Ints(w.bench.ask(primary, "SMISMEMBER", redigo.Args{w.key}.AddFlat(w.numbers)...))
	w.bench.check(err)
	for _, isMember := range found {
		lost += float64(1 - isMember)
	}
	return lost
}
