package system

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/test/benchtest"
	"supd/supervisor/test/waittest"
)

// BenchmarkLeaderEnds stops the leading supd 9 times, and measures the time until another node accepts a write, in alternation with three
// etcd nodes. The leader receives either SIGKILL, or SIGTERM as in a restart.
func BenchmarkLeaderEnds(b *testing.B) {
	const times = 9
	c, e := startCluster(b, 3), startEtcd(b)
	for how, sig := range map[string]syscall.Signal{"killed": syscall.SIGKILL, "restarted": syscall.SIGTERM} {
		b.Run(how, func(b *testing.B) {
			var ours, theirs []time.Duration
			for range times {
				ours = append(ours, c.leaderEnds(b, sig))
				if e != nil {
					theirs = append(theirs, e.leaderEnds(b, sig))
				}
				logRound(b, ours, theirs)
			}
			reportGaps(b, fmt.Sprintf("Time to the next write after the leader is %s", how), ours, theirs)
		})
	}
}

// reportGaps reports the times without writes.
func reportGaps(b *testing.B, what string, ours, theirs []time.Duration) {
	benchtest.Compare(b, what, "s", seconds(ours), benchtest.Series{Name: "etcd", Values: seconds(theirs)})
}

func seconds(took []time.Duration) (out []float64) {
	for _, d := range took {
		out = append(out, d.Seconds())
	}
	return out
}

// logRound logs the latest gaps as progress, because the benchmark takes minutes.
func logRound(b *testing.B, ours, theirs []time.Duration) {
	line := fmt.Sprintf("supd %.3f s", ours[len(ours)-1].Seconds())
	if theirs != nil {
		line += fmt.Sprintf(", etcd %.3f s", theirs[len(theirs)-1].Seconds())
	}
	b.Log(line)
}

// nextWrite retries a write until it is accepted, and returns the time since began.
func nextWrite(b *testing.B, began time.Time, write func(ctx context.Context, text string) error) time.Duration {
	b.Helper()
	for {
		// Keep each attempt short, so that a request that waits for the dead leader does not hide that there is a new one.
		ctx, cancel := context.WithTimeout(b.Context(), 300*time.Millisecond)
		err := write(ctx, strconv.FormatInt(time.Now().UnixNano(), 10))
		cancel()
		took := time.Since(began)
		if err == nil {
			return took
		}
		if took > 30*time.Second {
			b.Fatal(err)
		}
		<-time.After(5 * time.Millisecond) // leave some CPU time to the servers
	}
}

// leaderEnds signals the leader, waits for a write through another node, and then restarts the old leader.
func (c *cluster) leaderEnds(b *testing.B, sig syscall.Signal) time.Duration {
	b.Helper()
	lead := c.leader(b)
	pid := c.pid(b, lead+1, "supd.pid")
	if pid <= 1 {
		b.Fatalf("node-%d has no pid", lead+1)
	}
	other := c.apis[(lead+1)%3]
	began := time.Now()
	if err := syscall.Kill(pid, sig); err != nil {
		b.Fatal(err)
	}
	took := nextWrite(b, began, func(ctx context.Context, text string) error {
		_, _, err := other.PutProgram(ctx, program("p", text), client.WriteOptions{})
		return err
	})
	waittest.Until(b, "the daemon has exited", func() error {
		if alive(pid) {
			return fmt.Errorf("process %d is still running", pid)
		}
		return nil
	})
	back := exec.Command(filepath.Join(c.bin, "supd"), "run", "--config", filepath.Join(c.dir, nodeName(lead+1), "supd.yaml"))
	if err := back.Start(); err != nil {
		b.Fatal(err)
	}
	go func() { _ = back.Wait() }() // a later round or supd dev stops the daemon
	c.wellAgain(b)
	return took
}

// leaderEnds is the equivalent of cluster.leaderEnds for etcd.
func (e *etcdCluster) leaderEnds(b *testing.B, sig syscall.Signal) time.Duration {
	b.Helper()
	lead := e.leader()
	write, done := e.client((lead+1)%3, "p")
	defer done()
	if err := write(b.Context(), "before"); err != nil { // connects
		b.Fatal(err)
	}
	began := time.Now()
	e.signal(lead, sig)
	took := nextWrite(b, began, write)
	_ = e.cmds[lead].Wait() // "signal: killed"
	e.start(lead)
	again, closed := e.client(lead, "p")
	defer closed()
	waittest.Until(b, "the stopped etcd node is back", func() error { return again(b.Context(), "after") })
	return took
}

// BenchmarkElectionsUnderLoad saturates all CPUs for twenty seconds beside three idle nodes, and counts the elections in that time.
// Ideally there are none.
func BenchmarkElectionsUnderLoad(b *testing.B) {
	const load = 20 * time.Second
	c := startCluster(b, 3)
	c.wellAgain(b)
	term := func() uint64 {
		st, err := c.apis[0].Cluster(b.Context())
		if err != nil {
			b.Fatal(err)
		}
		return st.Term
	}
	before := term()
	burnCPUs(b, load)
	elections := term() - before
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(elections), "elections")
	b.Logf("%d elections in %s with %d burners on %d CPUs", elections, load, 4*runtime.NumCPU(), runtime.NumCPU())
}

// burnCPUs runs four busy processes for each CPU.
func burnCPUs(b *testing.B, load time.Duration) {
	ctx, cancel := context.WithTimeout(b.Context(), load)
	defer cancel()
	var wg sync.WaitGroup
	for range 4 * runtime.NumCPU() {
		wg.Go(func() { // use a separate process, so that the scheduler treats the load as unrelated
			_ = exec.CommandContext(ctx, "/bin/sh", "-c", "while :; do :; done").Run() // runs until it is killed
		})
	}
	wg.Wait()
}
