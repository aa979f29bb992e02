package system

import (
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/test/benchtest"
)

// peerRounds is how often each supervisor has its turn.
const peerRounds = 3

// byTurns runs measure for supd and each of its peers in turn, and returns a series of each, supd's first.
func byTurns(b *testing.B, members int, measure func(*testing.B, contender) float64) (series []benchtest.Series) {
	all := []struct {
		name    string
		prepare func(*testing.B, int) contender
	}{{"supd", underSupd}, {"Go baseline", underNothing}, {"full baseline", underKernel}, {"runit", underRunit}, {"s6", underS6}, {"systemd", underSystemd}}
	series = make([]benchtest.Series, len(all))
	for range peerRounds {
		for i, s := range all {
			b.Run(s.name, func(b *testing.B) {
				b.ReportMetric(0, "ns/op")
				value := measure(b, s.prepare(b, members))
				b.Log(benchtest.Short(value))
				series[i] = benchtest.Series{Name: s.name, Values: append(series[i].Values, value)}
			})
		}
	}
	if len(series[0].Values) == 0 || b.Failed() {
		b.Skip("there is nothing to compare")
	}
	return series
}

// BenchmarkThousand measures from the command to the first instruction of the last of a thousand members.
func BenchmarkThousand(b *testing.B) {
	const members = 1000
	var keeper, supd, idle []float64
	took := byTurns(b, members, func(b *testing.B, c contender) float64 {
		var empty memory
		if c.keeper != 0 {
			empty = memoryOf(b, c.keeper)
		}
		unix.Sync() // what the preparation has written
		began := time.Now()
		c.start()
		c.witness.await(b, members)
		took := time.Since(began)
		if c.keeper != 0 {
			<-time.After(settleTime)
			idle = append(idle, idleCPU(b, []int{c.supd}))
			keeper, supd = append(keeper, (memoryOf(b, c.keeper).anonymous-empty.anonymous)*1024/members), append(supd, memoryOf(b, c.supd).pss)
		}
		return took.Seconds()
	})
	benchtest.Compare(b, fmt.Sprintf("Time to start %d members", members), "s", took[0].Values, took[1:]...)
	benchtest.Compare(b, fmt.Sprintf("Keeper memory per member with %d members", members), "KiB", keeper)
	benchtest.Compare(b, fmt.Sprintf("Daemon memory with %d members", members), "MiB", supd)
	benchtest.Compare(b, fmt.Sprintf("Idle daemon with %d members", members), "ms of CPU time each second", idle)
}

// BenchmarkCrash measures from kill -9 to the first instruction of the process that follows. Each has lived for more
// than a second: runit makes others wait for one.
func BenchmarkCrash(b *testing.B) {
	const members, enough = 20, 2 * time.Second
	took := byTurns(b, members, func(b *testing.B, c contender) float64 {
		c.start()
		pids := c.witness.await(b, members)
		<-time.After(1500 * time.Millisecond)
		var took []float64
		for until := time.Now().Add(enough); len(pids) > 0 && time.Now().Before(until); pids = pids[1:] {
			<-time.After(30 * time.Millisecond) // the supervisor is done with the last one
			began := time.Now()
			if err := unix.Kill(pids[0], unix.SIGKILL); err != nil {
				b.Fatal(err)
			}
			c.witness.await(b, 1)
			took = append(took, ms(time.Since(began)))
		}
		return benchtest.Median(took)
	})
	benchtest.Compare(b, "Time to restart a killed member", "ms", took[0].Values, took[1:]...)
}

// witness is called by its program at each start, so no supervisor's own word is needed.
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
