package system

import (
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/test/buildtest"
	"supd/supervisor/test/waittest"
)

const calendarDay = 24 * time.Hour

const filesSet = `statefulset "files" {
  min_ready = "0s"
  tls {}
  volume "data" { mount_path = "/data" }
  process "main" { command = ["sleep", "infinity"] }
}`

const cacheSet = `statefulset "cache" {
  replicas  = 3
  min_ready = "0s"
  failover {}
  volume "data" { mount_path = "/data" }
  process "redis" {
    image = "redis"
    env   = [{ name = "PROGRAM_PASSWORD", value = "only-for-this-test" }]
  }
}`

// TestLongWrongClocks shifts the wall clocks of real daemons and keepers.
func TestLongWrongClocks(t *testing.T) {
	waittest.Long(t)
	if _, err := exec.LookPath("redis-server"); err != nil || runtime.GOARCH != "amd64" || os.Geteuid() != 0 {
		t.Skip("this test needs root, redis-server and amd64")
	}
	t.Parallel()
	bin := openDir(t)
	if err := buildtest.CopyShiftable(bin); err != nil {
		t.Fatal(err)
	}

	t.Run("failover", func(t *testing.T) { startShiftable(t, bin).failOverAfterAFastClock() })
	t.Run("deletion", func(t *testing.T) { startShiftable(t, bin).undeleteAfterSteps() })
	t.Run("leftovers", func(t *testing.T) { startShiftable(t, bin).expireLogsButNoAccount() })
	t.Run("versions", func(t *testing.T) { shiftable{startRolling(t, buildEarlier(t, "de65b335")), bin}.mixVersions() })
}

// shiftable is a cluster of three nodes with their own clocks.
type shiftable struct {
	*rolling
	programs string
}

func startShiftable(t *testing.T, bin string) shiftable {
	t.Helper()
	s := shiftable{&rolling{T: t, bin: bin, dir: openDir(t)}, bin}
	s.start()
	return s
}

func (s shiftable) on(k int) console {
	return console{s.T, s.programs, "unix://" + filepath.Join(s.dir, nodeName(k+1), "supd.sock")}
}

func (s shiftable) shift(by time.Duration, nodes ...int) {
	for _, k := range nodes {
		s.require(os.WriteFile(filepath.Join(s.dir, nodeName(k+1), buildtest.ShiftFile), []byte(by.String()), 0o644))
	}
}

func (s shiftable) require(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s shiftable) apply(definition string) {
	file := filepath.Join(s.TempDir(), "set.hcl")
	s.require(os.WriteFile(file, []byte(definition), 0o644))
	s.on(0).run("apply --wait -f", file)
}

func (s shiftable) nodeOf(member string) int {
	return slices.Index([]string{nodeName(1), nodeName(2), nodeName(3)}, s.on(0).field("member "+member, ".spec.node"))
}

func (s shiftable) lead(k int) {
	waittest.Until(s, nodeName(k+1)+" leads", func() error {
		if st, err := s.apis[k].Cluster(s.Context()); err != nil || st.Leader == nodeName(k+1) {
			return err
		}
		_, err := s.apis[k].TransferLeader(s.Context(), nodeName(k+1), client.WriteOptions{})
		return fmt.Errorf("the transfer was requested (error %v)", err)
	})
}

// awaitProblem waits until node k lists a problem whose title begins with want.
func (s shiftable) awaitProblem(k int, want string) {
	s.Helper()
	waittest.Until(s, want, func() error {
		problems, err := s.apis[k].Problems(s.Context(), "")
		if err != nil {
			return err
		}
		for _, p := range problems.Items {
			if strings.HasPrefix(p.Title, want) {
				return nil
			}
		}
		return fmt.Errorf("got the problems %+v", problems.Items)
	})
}

// expectLogTime writes an entry, and checks how far it is ahead of the machine's clock.
func (s shiftable) expectLogTime(ahead time.Duration) {
	s.Helper()
	s.on(0).insist("node label node-1", fmt.Sprint("written=", time.Now().UnixMilli()))
	s.statesEqual()
	st, err := s.apis[0].Cluster(s.Context())
	s.require(err)
	if got := time.Until(*st.LastEntryAt); (got - ahead).Abs() > 10*time.Minute {
		s.Errorf("the log's time is %s ahead, want %s", got, ahead)
	}
}

func (s shiftable) failOverAfterAFastClock() {
	s.apply(cacheSet)
	primary, replica := s.nodeOf("cache-0"), s.nodeOf("cache-1")
	c := s.on(replica)

	s.shift(2*time.Hour, replica)
	s.awaitProblem(primary, "the clock of "+nodeName(replica+1)+" is 2 h ahead")
	c.run("restart --wait cache-1")
	started, err := time.Parse(time.RFC3339, c.field("member cache-1", ".status.startedAt"))
	if err != nil || time.Until(started) < time.Hour {
		s.Fatalf("the replica has started at %s (error %v), want a time in the future", started, err)
	}
	s.shift(0, replica)
	s.require(s.restart(replica)) // the new agent finds a process from the future, and must probe it
	c.awaitOutput("Protected", "get sts cache -o jsonpath={.status.replication.protection}")

	server, err := strconv.Atoi(c.field("member cache-0", ".status.processes[0].pid"))
	s.require(err)
	for _, pid := range []int{s.dev.pid(s, primary+1, "supd.pid"), s.dev.pid(s, primary+1, "keeper.pid"), server} {
		s.require(syscall.Kill(pid, syscall.SIGSTOP))
		defer func() { _ = syscall.Kill(pid, syscall.SIGCONT) }() // the process may have exited
	}
	began := time.Now()
	waittest.Until(s, "a replica is promoted", func() error {
		if now := c.primaryOf("cache"); now == "" || now == "cache-0" {
			return fmt.Errorf("the primary is %q", now)
		}
		return nil
	})
	took := time.Since(began)
	s.Logf("the failover took %s", took.Round(100*time.Millisecond))
	if took > longestSilence {
		s.Errorf("the failover took more than %s", longestSilence)
	}
}

func (s shiftable) undeleteAfterSteps() {
	c := s.on(0)
	s.apply(filesSet)
	c.inMember("files-0", "echo kept >/data/file")
	c.run("delete sts files --wait")
	c.run("volume release data-files-0")

	s.Log("the leader's clock is 100 days ahead")
	s.lead(1)
	s.shift(100*calendarDay, 1)
	s.awaitProblem(0, "the clock of node-2 is 100 days ahead")
	c.insist("node label node-1 written=meanwhile")
	s.shift(0, 1)
	s.expectLogTime(0)

	s.Log("a host starts with a fast clock, and becomes the leader")
	s.shift(20*time.Hour, 2)
	s.require(s.restart(2))
	s.lead(2)
	s.expectLogTime(0)

	s.Log("the cluster is off for a year")
	s.dev.end(s)
	s.shift(365*calendarDay, 0, 1, 2)
	s.dev = startDevOf(s.T, s.bin, 0, s.dir)
	s.expectLogTime(365 * calendarDay)
	c.run("volume undo-release data-files-0")
	c.run("undelete sts/files")
	c.awaitHealthy("files")
	c.expectInMember("files-0", "cat /data/file", "kept")

	s.Log("that date was wrong")
	s.shift(0, 0, 1, 2)
	s.awaitProblem(0, "the cluster's time is 365 days ahead of all hosts")
}

func (s shiftable) expireLogsButNoAccount() {
	c, account := s.on(0), filepath.Join(s.TempDir(), "account")
	c.run("auth create lasting --role viewer --certificate --out", account)
	cert, err := tls.LoadX509KeyPair(account+".pem", account+".key")
	s.require(err)
	if end := cert.Leaf.NotAfter; end.Year() != 9999 {
		s.Errorf("the certificate of an account that never expires ends at %s", end)
	}

	s.apply(filesSet)
	k := s.nodeOf("files-0")
	dir := filepath.Join(s.dir, nodeName(k+1))
	config, err := os.ReadFile(filepath.Join(dir, "supd.yaml"))
	s.require(err)
	s.require(os.WriteFile(filepath.Join(dir, "supd.yaml"), []byte(strings.Replace(string(config), "trash_keep: 24h0m0s", "trash_keep: 1s", 1)), 0o600))
	s.require(s.restart(k))

	logs := filepath.Join(dir, "logs", "default", "files-0")
	c.run("delete sts files --wait")
	s.expectIdle()
	if _, err := os.Stat(logs); err != nil {
		s.Errorf("the logs of a member with a retained volume are gone: %v", err)
	}

	s.shift(2*time.Hour, 0, 1, 2)
	c.awaitOutput("ClockStepped", "events -A")
	c.run("volume release data-files-0 --now --confirm data-files-0")
	waittest.Until(s, "the logs are deleted", func() error {
		if _, err := os.Stat(logs); !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("%s still exists (error %v)", logs, err)
		}
		return nil
	})
}

func (s shiftable) mixVersions() {
	s.install(s.programs)
	s.require(s.switchPrograms(0))
	s.require(s.switchPrograms(1))
	s.shift(2*time.Hour, 1)
	s.apply(filesSet)
	for _, leader := range []int{0, 2} {
		s.lead(leader)
		s.on(0).run("restart --wait files")
		s.statesEqual()
		s.expectIdle()
	}

	s.require(s.switchPrograms(2))
	s.lead(1)
	s.statesEqual()
	s.expectIdle()
}

// expectIdle waits until the log has not grown for several comparisons of the clocks.
func (s shiftable) expectIdle() {
	var index uint64
	var since time.Time
	waittest.Until(s, "the log is idle", func() error {
		st, err := s.apis[0].Cluster(s.Context())
		if err != nil {
			return err
		}
		if st.Index != index {
			index, since = st.Index, time.Now()
		}
		if time.Since(since) < 5*time.Second {
			return fmt.Errorf("the log has grown to index %d", index)
		}
		return nil
	})
}
