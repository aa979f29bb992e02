package system

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/benchtest"
	"supd/supervisor/test/waittest"
)

// The benchmarks of this package start the real binaries, and have a fixed size regardless of -benchtime. They log their results, and
// assert no figure. SUPD_BENCH_BESIDE names a directory with another build of supd and supd-keeper, which some benchmarks measure in
// alternation with this one.

// beside returns the directory of the build to compare with, or "" if there is none.
func beside() string { return os.Getenv("SUPD_BENCH_BESIDE") }

// cluster is a supd dev and a client for each of its nodes.
type cluster struct {
	*devProcess
	bin  string // the directory of its supd
	apis []*client.Client
}

func startCluster(b *testing.B, nodes int) *cluster {
	b.Helper()
	return startClusterOf(b, "", nodes)
}

// startClusterOf starts a cluster with the binaries in bin, or with those of this source if bin is "".
func startClusterOf(b *testing.B, bin string, nodes int, flags ...string) *cluster {
	b.Helper()
	if bin == "" {
		var err error
		if bin, err = binaries(); err != nil {
			b.Fatal(err)
		}
	}
	c := &cluster{devProcess: startDevOf(b, bin, 0, b.TempDir(), append(flags, "--nodes", fmt.Sprint(nodes))...), bin: bin}
	for k := 1; k <= nodes; k++ {
		c.apis = append(c.apis, dial(b, c.addr(k)))
	}
	return c
}

func (c *cluster) addr(k int) string {
	return "unix://" + filepath.Join(c.dir, nodeName(k), "supd.sock")
}

// leader returns the index of the leading node.
func (c *cluster) leader(b *testing.B) (lead int) {
	b.Helper()
	waittest.Until(b, "a leader", func() error {
		st, err := c.apis[0].Cluster(b.Context())
		if err != nil {
			return err
		}
		for lead = range c.apis {
			if nodeName(lead+1) == st.Leader {
				return nil
			}
		}
		return fmt.Errorf("the leader is %q", st.Leader)
	})
	return lead
}

func (c *cluster) wellAgain(b *testing.B) {
	b.Helper()
	waittest.Until(b, "all nodes are ready again", func() error {
		for _, api := range c.apis {
			if err := api.Ready(b.Context()); err != nil {
				return err
			}
		}
		return nil
	})
}

// program returns a small object for benchmarks to write.
func program(name, text string) *spec.Program {
	return &spec.Program{
		APIVersion: spec.APIVersion, Kind: spec.KindProgram,
		Metadata: spec.Meta{Namespace: spec.DefaultNS, Name: name},
		Spec:     spec.ProgramSpec{Command: []string{"/bin/echo", text}},
	}
}

// BenchmarkOrdered starts and deletes a set of ordered members, each of which is ready immediately.
func BenchmarkOrdered(b *testing.B) {
	const members, rounds = 100, 3
	for _, c := range []struct {
		nodes int
		log   string
	}{{1, "bolt"}, {3, "bolt"}, {3, "wal"}} {
		b.Run(fmt.Sprintf("nodes=%d/%s", c.nodes, c.log), func(b *testing.B) {
			f := fleet{b: b, cluster: startClusterOf(b, "", c.nodes, "--raft-log", c.log), sets: 1, program: benchtest.Waiter(b), policy: spec.OrderedReady}
			var up, down []float64
			for range rounds {
				began := time.Now()
				f.change(1, members, "first", 0)
				up, began = append(up, ms(time.Since(began))/members), time.Now()
				f.delete()
				down = append(down, ms(time.Since(began))/members)
			}
			benchtest.Compare(b, fmt.Sprintf("Ordered start of %d members (%d-node cluster, %s)", members, c.nodes, c.log), "ms per member", up)
			benchtest.Compare(b, fmt.Sprintf("Ordered stop of %d members (%d-node cluster, %s)", members, c.nodes, c.log), "ms per member", down)
		})
	}
}

// BenchmarkIdle reports the CPU time of idle nodes, for three nodes in comparison with etcd, and for larger clusters.
func BenchmarkIdle(b *testing.B) {
	var etcd []benchtest.Series
	b.Run("nodes=3", func(b *testing.B) {
		stores := startStores(b)
		<-time.After(settleTime)
		used := seriesOf(stores)
		for range 3 {
			for i, s := range stores {
				used[i].Values = append(used[i].Values, idleCPU(b, s.pids)/3)
			}
		}
		benchtest.Compare(b, "Idle node in a 3-node cluster", "ms of CPU time each second", used[0].Values, used[1:]...)
		if last := used[len(used)-1]; last.Name == "etcd" {
			etcd = []benchtest.Series{{Name: "a node of three etcd", Values: last.Values}}
		}
	})
	for _, nodes := range []int{5, 15, 50} {
		b.Run(fmt.Sprintf("nodes=%d", nodes), func(b *testing.B) {
			c := startCluster(b, nodes)
			var pids []int
			for k := range nodes {
				pids = append(pids, c.pid(b, k+1, "supd.pid"))
			}
			<-time.After(settleTime)
			lead := c.leader(b)
			leader := []int{pids[lead]}
			others := slices.Delete(pids, lead, lead+1)
			var used, leads []float64
			for range 3 {
				used, leads = append(used, idleCPU(b, others)/float64(len(others))), append(leads, idleCPU(b, leader))
			}
			benchtest.Compare(b, fmt.Sprintf("Idle follower in a %d-node cluster", nodes), "ms of CPU time each second", used, etcd...)
			benchtest.Compare(b, fmt.Sprintf("Idle leader in a %d-node cluster", nodes), "ms of CPU time each second", leads, etcd...)
		})
	}
}

// BenchmarkFifty starts a cluster of fifty nodes twenty times. A start that fails ends the benchmark. Every fourth cluster
// then competes with busy processes for five seconds.
func BenchmarkFifty(b *testing.B) {
	const nodes = 50
	var took, atStart, underLoad []float64
	for i := range 20 {
		began := time.Now()
		p := startDev(b, b.TempDir(), "--nodes", strconv.Itoa(nodes))
		took, atStart = append(took, time.Since(began).Seconds()), append(atStart, p.gossipDeaths(b, nodes))
		if i%4 == 0 {
			burnCPUs(b, 5*time.Second)
			<-time.After(5 * time.Second) // until suspicions have expired
			underLoad = append(underLoad, p.gossipDeaths(b, nodes)-atStart[i])
		}
		p.end(b)
	}
	benchtest.Compare(b, "Time to form a 50-node cluster on one host, 20 times", "s", took)
	benchtest.Compare(b, "False reports of a dead node while that cluster forms", "on all nodes together", atStart)
	benchtest.Compare(b, "False reports of a dead node in that cluster, with four busy processes per core for 5 s", "on all nodes together", underLoad)
}

// gossipDeaths counts how often the nodes have logged that gossip declared another one dead.
func (p *devProcess) gossipDeaths(b *testing.B, nodes int) float64 {
	count := 0
	for k := 1; k <= nodes; k++ {
		log, err := os.ReadFile(filepath.Join(p.dir, nodeName(k), "supd.log"))
		if err != nil {
			b.Fatal(err)
		}
		count += strings.Count(string(log), "node left or became unreachable")
	}
	return float64(count)
}

// settleTime is long enough for the work after a change to finish: members become steady, nodes compare their states, and unused memory is
// returned.
const settleTime = 15 * time.Second

// idleCPU measures the CPU time of processes over the next five seconds, in ms per second.
func idleCPU(b *testing.B, pids []int) float64 { return cpuDuring(b, pids, 5*time.Second) }

// cpuDuring is like idleCPU, but measures over the given span.
func cpuDuring(b *testing.B, pids []int, span time.Duration) float64 {
	before := cpuOf(b, pids)
	<-time.After(span)
	return ms(cpuOf(b, pids)-before) / span.Seconds()
}

// memory is a process's memory use in MiB.
type memory struct{ pss, anonymous float64 }

func memoryOf(b *testing.B, pid int) (m memory) {
	b.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/smaps_rollup", pid))
	if err != nil {
		b.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		var word string
		var kib float64
		if n, _ := fmt.Sscan(line, &word, &kib); n != 2 {
			continue // the header line
		}
		switch word {
		case "Pss:":
			m.pss = kib / 1024
		case "Pss_Anon:":
			m.anonymous = kib / 1024
		}
	}
	return m
}
