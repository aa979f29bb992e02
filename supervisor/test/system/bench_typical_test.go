package system

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"supd/supervisor/sys/unixsock"
	"supd/supervisor/test/benchtest"
)

const typicalSets = `
statefulset "app" {
  replicas = 30
  volume "data" {}
  process "main" {
    command = ["sleep", "100000"]
    readiness { exec = ["true"] }
  }
}
statefulset "pg" {
  replicas = 3
  failover {}
  volume "data" { mount_path = "/var/lib/postgresql/data" }
  process "postgres" {
    image = "postgres"
    env   = { POSTGRES_PASSWORD = "bench" }
  }
}`

// BenchmarkTypical measures what each of three nodes spends while nothing changes. The cluster has 30 members with pool
// addresses, volumes and probes, and one PostgreSQL with failover. Its metrics are read as often as Prometheus reads them.
func BenchmarkTypical(b *testing.B) {
	const nodes, scrapeInterval, scrapes = 3, 15 * time.Second, 2
	if _, err := os.Stat("/usr/lib/postgresql"); err != nil || os.Geteuid() != 0 {
		b.Skip("NOT measured: it needs root and the package postgresql")
	}
	c := startClusterOf(b, inOwnNetwork(b), nodes, "--address-plan", "pool")
	if err := os.Chmod(filepath.Dir(c.dir), 0o711); err != nil { // for the user postgres
		b.Fatal(err)
	}
	apply := exec.Command("go", "run", "supd/cmd/supctl", "--addr", c.ready, "apply", "-f", "-", "--wait", "--timeout", "5m")
	apply.Stdin = strings.NewReader(typicalSets)
	if out, err := apply.CombinedOutput(); err != nil {
		b.Fatalf("%v: %s", err, out)
	}
	<-time.After(2 * settleTime)

	var own, commands, resident, written, entries []float64
	for range 3 {
		before, began := c.usage(b), time.Now()
		for range scrapes {
			<-time.After(scrapeInterval)
			for k := 1; k <= nodes; k++ {
				c.scrape(b, k)
			}
		}
		after, nodeSeconds := c.usage(b), nodes*time.Since(began).Seconds()
		own, commands = append(own, ms(after.own-before.own)/nodeSeconds), append(commands, ms(after.commands-before.commands)/nodeSeconds)
		resident, written = append(resident, after.mib/nodes), append(written, (after.written-before.written)/1024/nodeSeconds)
		entries = append(entries, float64(after.index-before.index)/time.Since(began).Minutes())
	}
	benchtest.Compare(b, "Idle node in a typical cluster: daemon and keeper", "ms of CPU time each second", own)
	benchtest.Compare(b, "Idle node in a typical cluster: probes and replication commands", "ms of CPU time each second", commands)
	benchtest.Compare(b, "Idle node in a typical cluster: memory of daemon and keeper", "MiB", resident)
	benchtest.Compare(b, "Idle node in a typical cluster: disk writes", "KiB each second", written)
	benchtest.Compare(b, "Idle typical cluster: Raft entries", "per minute", entries)
}

// clusterUsage is the sum over all daemons and keepers.
type clusterUsage struct {
	own      time.Duration
	commands time.Duration // of their children that have exited
	written  float64       // bytes, including those of the same children
	mib      float64
	index    uint64
}

func (c *cluster) usage(b *testing.B) (u clusterUsage) {
	b.Helper()
	const clockTick, cutime, cstime, writeBytes = 10 * time.Millisecond, 15, 16, 11
	for k := range c.apis {
		for _, name := range []string{"supd.pid", "keeper.pid"} {
			pid := c.pid(b, k+1, name)
			u.own, u.mib = u.own+cpuOf(b, []int{pid}), u.mib+memoryOf(b, pid).pss
			u.commands += time.Duration(procField(b, pid, "stat", cutime)+procField(b, pid, "stat", cstime)) * clockTick
			u.written += procField(b, pid, "io", writeBytes)
		}
	}
	st, err := c.apis[0].Cluster(b.Context())
	if err != nil {
		b.Fatal(err)
	}
	u.index = st.Index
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

// scrape reads the metrics of node k.
func (c *cluster) scrape(b *testing.B, k int) {
	b.Helper()
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return unixsock.Dial(ctx, strings.TrimPrefix(c.addr(k), "unix://"))
	}}
	resp, err := (&http.Client{Transport: transport, Timeout: time.Minute}).Get("http://localhost/v1/metrics")
	if err != nil {
		b.Fatal(err)
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil || resp.StatusCode != http.StatusOK {
		b.Fatalf("the metrics of node %d: %s, %v", k, resp.Status, err)
	}
}
