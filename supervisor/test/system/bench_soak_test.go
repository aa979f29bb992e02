package system

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/sys/unixsock"
	"supd/supervisor/sys/xslices"
	"supd/supervisor/test/benchtest"
)

// BenchmarkSoak changes a typicalCluster for SUPD_SOAK_FOR (1h), and reads its resources after each round. It fails if
// one of them is still growing at the end.
func BenchmarkSoak(b *testing.B) {
	length, err := time.ParseDuration(cmp.Or(os.Getenv("SUPD_SOAK_FOR"), "1h"))
	if err != nil {
		b.Fatalf("SUPD_SOAK_FOR: %v", err)
	}
	c := startTypical(b)
	resources := c.resources()
	readings, rounds := make([][]float64, len(resources)), 0
	for end := time.Now().Add(length); rounds < soakParts || time.Now().Before(end); {
		rounds++
		c.soakRound(rounds)
		<-time.After(5 * time.Second) // let the last steps finish, and unused memory be returned
		line := fmt.Sprintf("round %d, log index %d:", rounds, c.logIndex())
		for i, r := range resources {
			readings[i] = append(readings[i], r.read())
			line += " " + benchtest.Short(readings[i][rounds-1])
		}
		b.Log(line)
	}
	for i, r := range resources {
		parts := partMedians(readings[i])
		benchtest.Row(b, "soak", append([]string{r.name}, xslices.Map(parts, benchtest.Short)...)...)
		if !levelsOff(parts) {
			b.Errorf("%s: still growing after %d rounds", r.name, rounds)
		}
	}
	benchtest.Row(b, "soak", append([]string{"Rounds completed"}, xslices.Map(partEnds(rounds), strconv.Itoa)...)...)
}

// soakParts is the number of parts into which the rounds are divided.
const soakParts = 4

// partEnds returns the number of rounds at the end of each part.
func partEnds(rounds int) (ends []int) {
	for i := 1; i <= soakParts; i++ {
		ends = append(ends, i*rounds/soakParts)
	}
	return ends
}

func partMedians(readings []float64) (medians []float64) {
	from := 0
	for _, end := range partEnds(len(readings)) {
		medians, from = append(medians, benchtest.Median(readings[from:end])), end
	}
	return medians
}

// levelsOff reports whether the last part is within a tenth of the earlier ones. Steady growth from zero would add 40%.
func levelsOff(parts []float64) bool {
	last := len(parts) - 1
	return parts[last] <= 1.1*slices.Max(parts[:last])
}

// soakRound rolls out the 30 members, moves one of them, and switches PostgreSQL over.
func (c typicalCluster) soakRound(round int) {
	c.rollOut(round)
	c.supctl("move", fmt.Sprintf("app-%d", round%30), "--wait", "--timeout", "10m")
	c.supctl("switchover", "pg", "--wait")
	c.rollOut(round) // waits for the old primary
	for _, old := range regexp.MustCompile(`(?m)^data-\S+\.\w{8}\b`).FindAllString(c.supctl("get", "volumes"), -1) {
		c.supctl("volume", "release", old, "--now", "--confirm", old)
	}
}

// resource is something that could leak. read returns its sum over all nodes.
type resource struct {
	name string
	read func() float64
}

func (c typicalCluster) resources() []resource {
	ofProcesses := func(file string, read func(pid int) float64) func() float64 {
		return c.sum(func(k int) float64 { return read(c.pid(c.b, k, file)) })
	}
	memory := func(pid int) float64 { return memoryOf(c.b, pid).anonymous }
	return []resource{
		{"Memory of the daemons, MiB", ofProcesses("supd.pid", memory)},
		{"Memory of the keepers, MiB", ofProcesses("keeper.pid", memory)},
		{"File descriptors of the daemons", ofProcesses("supd.pid", c.descriptors)},
		{"File descriptors of the keepers", ofProcesses("keeper.pid", c.descriptors)},
		{"Goroutines of the daemons", c.sum(c.daemonGoroutines)},
		{"Goroutines of the keepers", c.sum(func(k int) float64 { return float64(c.keeperInfo(k).Goroutines) })},
		{"Cgroups", c.sum(func(k int) float64 { dirs, _ := c.treeSize(c.keeperInfo(k).Cgroup); return dirs })},
		{"Network interfaces", func() float64 {
			return float64(strings.Count(c.read("/proc", strconv.Itoa(c.cmd.Process.Pid), "net/dev"), ":"))
		}},
		{"Raft logs and snapshots, MiB", c.sum(func(k int) float64 { _, mib := c.treeSize(filepath.Join(c.dir, nodeName(k), "raft")); return mib })},
		{"Other files, except members' data and logs, MiB", c.sum(func(k int) float64 {
			_, mib := c.treeSize(filepath.Join(c.dir, nodeName(k)), "raft", "data", "logs", "supd.log", "keeper.log")
			return mib
		})},
	}
}

func (c typicalCluster) sum(ofNode func(k int) float64) func() float64 {
	return func() (sum float64) {
		for k := 1; k <= typicalNodes; k++ {
			sum += ofNode(k)
		}
		return sum
	}
}

func (c typicalCluster) descriptors(pid int) float64 {
	open, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	if err != nil {
		c.b.Fatal(err)
	}
	return float64(len(open))
}

func (c typicalCluster) daemonGoroutines(k int) (n float64) {
	metrics, err := getThrough(func(ctx context.Context) (net.Conn, error) {
		return unixsock.Dial(ctx, strings.TrimPrefix(c.addr(k), "unix://"))
	}, "/v1/metrics")
	if err == nil {
		_, value, _ := strings.Cut(metrics, fmt.Sprintf("\ngo_goroutines{node=%q} ", nodeName(k)))
		_, err = fmt.Sscan(value, &n)
	}
	if err != nil {
		c.b.Fatalf("the goroutines of node %d: %v", k, err)
	}
	return n
}

func (c typicalCluster) keeperInfo(k int) keeper.Info {
	client := keeper.Dial(filepath.Join(c.dir, nodeName(k), "keeper", "keeper.sock"))
	defer client.Close()
	info, err := client.Hello(c.b.Context())
	if err != nil {
		c.b.Fatal(err)
	}
	return info
}

// treeSize returns the number of directories and the disk space below root, without the entries that have one of the names.
func (c typicalCluster) treeSize(root string, without ...string) (dirs, mib float64) {
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		var st syscall.Stat_t
		if err == nil {
			err = syscall.Lstat(path, &st)
		}
		switch {
		case errors.Is(err, fs.ErrNotExist) && path != root: // removed meanwhile
			return nil
		case err != nil:
			return err
		case slices.Contains(without, d.Name()) && d.IsDir():
			return fs.SkipDir
		case slices.Contains(without, d.Name()):
			return nil
		case d.IsDir():
			dirs++
		}
		mib += float64(st.Blocks) * 512 / (1 << 20)
		return nil
	})
	if err != nil {
		c.b.Fatal(err)
	}
	return dirs, mib
}
