package system

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"supd/supervisor/spec"
	"supd/supervisor/test/benchtest"
	"supd/supervisor/test/labtest"
	"supd/supervisor/test/waittest"
)

// BenchmarkFailover measures the gap in writes when a PostgreSQL primary fails. supd runs first, and then
// Patroni with etcd on the same hosts. Each has its default timing first, and then its fastest.
//
// SUPD_BENCH_ROWS is a regular expression that selects rows by "EVENT: SYSTEM", such as "frozen: supd".
func BenchmarkFailover(b *testing.B) {
	f := newPatroniBench(b, supdDisk, patroniDisk)
	f.createPostgres("", "")
	w := startDatabaseWriter(&database{lab: f.lab, name: "shared/gaps"}, outsideHost)
	defer func() { w.stop() }() // each start replaces that function
	supd := f.supd()
	f.sql(supd, padNumbers)
	f.measure(w, supd, switchedOver, hostShutsDown, replicaShutsDown, powerFails, hostDies, processKilled, processesHang, diskFreezes, diskFills)

	f.must(1, "supctl apply -f /root/configs/examples/postgres-ha/service.hcl")
	f.applyPostgres(`after = "3s"`, "")
	supd.name = "supd with `after = \"3s\"`, through a service"
	w.stop()
	w.start(&database{lab: f.lab, name: "shared/service-gaps"})
	f.measure(w, supd, hostDies)
	w.stop()

	f.startPatroni("")
	w.start(&database{lab: f.lab, name: "shared/gaps"})
	patroni := f.patroni()
	patroni.afterFullDisk = f.reinstallPatroni
	f.sql(patroni, padNumbers)
	f.measure(w, patroni, hostShutsDown, powerFails, hostDies, processKilled, diskFreezes, diskFills)
	f.must(1, patronictl+" edit-config bench --force -s ttl=20 -s loop_wait=1 -s retry_timeout=3")
	patroni.name, patroni.period = "Patroni, fastest timing", time.Second
	f.measure(w, patroni, hostDies)
}

// benchDisk holds both a system's database and its Raft log.
type benchDisk struct{ name, dir string }

var (
	supdDisk    = benchDisk{"supd", stateDir}
	patroniDisk = benchDisk{"patroni", "/var/lib/bench-patroni"}
)

// newPatroniBench boots a cluster and an outside host with Debian 13.
func newPatroniBench(b *testing.B, disks ...benchDisk) *failoverBench {
	b.Setenv("LAB_RELEASE", "trixie")
	b.Setenv("LAB_PACKAGES", "etcd-server,patroni,pgbouncer,postgresql,python3-etcd")
	f := &failoverBench{b: b, lab: newDatabaseLab(b, "PostgreSQL beside Patroni")}
	for _, disk := range disks {
		for host := 1; host <= 3; host++ {
			f.do("disk", strconv.Itoa(host), disk.name, disk.dir, "12G")
		}
	}

	f.do("up")
	f.do("new", strconv.Itoa(outsideHost), "installed")
	for host := 1; host <= 3; host++ { // as in the production guide
		f.must(host, "localedef -i en_US -f UTF-8 en_US.UTF-8")
	}
	return f
}

const (
	// benchExample is the example with failover, after applyPostgres has changed it.
	benchExample  = "postgres-ha/bench.hcl"
	createNumbers = `psql -c "CREATE TABLE numbers (n bigint PRIMARY KEY); CREATE ROLE app LOGIN PASSWORD 'app'; GRANT ALL ON numbers TO app"`
	// padNumbers makes every fifth row need a new block.
	padNumbers = "ALTER TABLE numbers ADD filler text DEFAULT repeat('x', 1500)"

	// gapLimit is how long the benchmark waits for a system that may never fail over.
	gapLimit = time.Minute
)

func (f *failoverBench) createPostgres(failover, process string) {
	f.must(1, "supctl secret create pg --from-literal password=bench")
	f.applyPostgres(failover, process)
	f.must(1, "supctl exec "+f.primaryOf(servedPostgres)+" -- "+createNumbers)
}

// applyPostgres applies the example with more settings in its failover block and its process.
func (f *failoverBench) applyPostgres(failover, process string) {
	example, err := os.ReadFile(repository + "/configs/examples/" + servedPostgres.definition())
	if err != nil {
		f.b.Fatal(err)
	}
	changes := strings.NewReplacer("failover {}", "failover { "+failover+" }", `process "postgres" {`, "process \"postgres\" {\n"+process)
	f.save(1, "/root/configs/examples/"+benchExample, changes.Replace(string(example)))
	f.must(1, "sync && supctl apply -f /root/configs/examples/"+benchExample+" --wait --timeout 5m")
}

func (f *failoverBench) supd() failoverSystem {
	return failoverSystem{
		name: "supd", primary: f.supdPrimary, pid: ownMemberPID, reset: recreateSet("pg", benchExample),
		settle: 10 * time.Second, period: time.Second, disk: supdDisk,
		switchover: func(int) string { return "supctl switchover pg --wait" },
	}
}

// startPatroni replaces supd. Like supd, Patroni lets any one replica acknowledge a commit. parameters are as for patroni.sh.
func (f *failoverBench) startPatroni(parameters string) {
	f.must(1, "supctl stop pg --wait")
	f.installPatroni(parameters)
}

func (f *failoverBench) installPatroni(parameters string) {
	for host := 1; host <= 3; host++ {
		f.must(host, fmt.Sprintf("systemctl -q disable --now supd && sh /root/hosts/shared/patroni.sh %d quorum '%s'", host, parameters))
	}
	f.must(f.await(f.patroni()), "PGHOST=/tmp PGUSER=postgres "+createNumbers)
}

// reinstallPatroni starts over with an empty cluster. An etcd member can stay down after its disk was full, which would
// handicap the later rounds.
func (f *failoverBench) reinstallPatroni() {
	f.onAllHosts("systemctl stop bench-patroni", "systemctl stop bench-etcd") // Patroni needs etcd's quorum to stop quickly
	f.onAllHosts("cd " + patroniDisk.dir + " && rm -r data etcd")

	f.installPatroni("")
	f.sql(f.patroni(), padNumbers)
}

func (f *failoverBench) patroni() failoverSystem {
	return failoverSystem{
		name: "Patroni, default timing", primary: f.patroniPrimary, pid: "head -n 1 /var/lib/bench-patroni/data/postmaster.pid",
		settle: 2 * time.Second, period: 10 * time.Second, disk: patroniDisk,
		switchover: func(from int) string {
			return fmt.Sprintf("%s switchover bench --leader h%d --force", patronictl, from)
		},
	}
}

const patronictl = "patronictl -c /etc/bench-patroni.yml"

type failoverBench struct {
	b   *testing.B
	lab *labtest.Lab
}

// failoverSystem manages PostgreSQL on three hosts.
type failoverSystem struct {
	name string
	disk benchDisk
	port int // 0 for the default
	// primary returns the primary's node, or an error unless all members are up and a failover is possible.
	primary    func() (string, error)
	switchover func(from int) string
	// pid is a command that prints the PID of the server on its host.
	pid string
	// reset is a command to run after a failover, or "".
	reset string
	// afterFullDisk repairs what a full disk may have damaged, or is nil.
	afterFullDisk func()
	// settle is how long a recovered system needs to count as stable, and period is how often it checks the servers.
	// The rounds are spread evenly over one period.
	settle, period time.Duration
}

func (f *failoverBench) do(args ...string) {
	f.b.Helper()
	if err := f.lab.Do(args...); err != nil {
		f.b.Fatal(err)
	}
}

func (f *failoverBench) sh(host int, command string) ([]byte, error) {
	out, err := f.lab.Command(host, "sh", "-c", command).Output()
	if err != nil {
		err = fmt.Errorf("h%d# %s: %w: %s%s", host, command, err, out, errorOutput(err))
	}
	return out, err
}

func (f *failoverBench) must(host int, command string) {
	f.b.Helper()
	if _, err := f.sh(host, command); err != nil {
		f.b.Fatal(err)
	}
}

func (f *failoverBench) supdPrimary() (string, error) {
	var set spec.StatefulSet
	out, err := f.sh(1, "supctl wait sts/pg --for=ready --timeout 10s >&2 && supctl get sts pg -o json")
	if err == nil {
		err = json.Unmarshal(out, &set)
	}
	if err != nil {
		return "", err
	}
	return set.Status.Replication.Node, nil
}

func (f *failoverBench) patroniPrimary() (string, error) {
	var members []struct{ Member, Role, State string }
	out, err := f.sh(1, patronictl+" list bench -f json")
	if err == nil {
		err = json.Unmarshal(out, &members)
	}
	if err != nil {
		return "", err
	}
	roles := map[string][]string{}
	for _, m := range members {
		if m.State == "running" || m.State == "streaming" {
			roles[m.Role] = append(roles[m.Role], m.Member)
		}
	}
	synchronous := len(roles["Quorum Standby"]) == 2 || (len(roles["Sync Standby"]) == 1 && len(roles["Replica"]) == 1)
	if len(roles["Leader"]) != 1 || !synchronous {
		return "", fmt.Errorf("the members are %+v", members)
	}
	return roles["Leader"][0], nil
}

// await returns the primary's host once the system has recovered.
func (f *failoverBench) await(s failoverSystem) (host int) {
	f.b.Helper()
	err := waittest.RetryOften(waittest.Patience, func() error {
		node, err := s.primary()
		if err != nil {
			pause(f.b.Context(), time.Second)
			return err
		}
		host, err = strconv.Atoi(strings.TrimPrefix(node, "h"))
		return err
	})
	if err != nil {
		f.b.Fatalf("%s has not recovered: %v", s.name, err)
	}
	return host
}

// failoverEvent interrupts the primary on a host. It returns a function that repairs the system afterward.
type failoverEvent struct {
	name  string
	cause func(f *failoverBench, s failoverSystem, host int) (repair func())
}

var (
	hostShutsDown = failoverEvent{"The primary's host shuts down", func(f *failoverBench, _ failoverSystem, host int) func() {
		f.do("off", strconv.Itoa(host))
		return func() { f.do("boot", strconv.Itoa(host)) }
	}}
	replicaShutsDown = failoverEvent{"A replica's host shuts down", func(f *failoverBench, s failoverSystem, host int) func() {
		return hostShutsDown.cause(f, s, hostAfter(host))
	}}
	powerFails = failoverEvent{"All hosts lose power, and boot immediately", func(f *failoverBench, _ failoverSystem, _ int) func() {
		for _, verb := range []string{"cut", "boot"} {
			for host := 1; host <= 3; host++ {
				f.do(verb, strconv.Itoa(host))
			}
		}
		return func() {}
	}}
	hostDies = failoverEvent{"The primary's host dies", func(f *failoverBench, s failoverSystem, host int) func() {
		f.do("cut", strconv.Itoa(host))
		return func() {
			f.do("boot", strconv.Itoa(host))
			f.reset(s)
		}
	}}
	processKilled = failoverEvent{"The primary's process is killed", func(f *failoverBench, s failoverSystem, host int) func() {
		f.must(host, "kill -KILL $("+s.pid+")")
		return func() {}
	}}
	processesHang = failoverEvent{"The primary's processes hang", func(f *failoverBench, s failoverSystem, host int) func() {
		f.must(host, `server=$(`+s.pid+`) && kill -STOP "$server" && for child in $(cat /proc/"$server"/task/*/children); do kill -STOP "$child" || true; done`)
		return func() { f.reset(s) } // the system kills the former primary
	}}
	diskFreezes = failoverEvent{"The primary's disk is frozen", func(f *failoverBench, s failoverSystem, host int) func() {
		f.do("hang", strconv.Itoa(host), s.disk.name)
		return func() {
			f.do("resume", strconv.Itoa(host))
			f.reset(s)
		}
	}}
	diskFills = failoverEvent{"The primary's disk is full", func(f *failoverBench, s failoverSystem, host int) func() {
		f.sql(s, "TRUNCATE numbers") // an earlier outage can leave empty blocks in the table
		filler := s.disk.dir + "/.filler"
		for range 2 { // a sync frees the blocks of deleted files, and those that were only reserved
			f.must(host, "sync -f "+s.disk.dir+"; "+strings.ReplaceAll(fillPool, poolFiller, filler))
		}
		return func() {
			f.must(host, "rm "+filler)
			if s.afterFullDisk != nil {
				s.afterFullDisk()
			}
			f.reset(s)
		}
	}}
	switchedOver = failoverEvent{"Switchover", func(f *failoverBench, s failoverSystem, host int) func() {
		f.must(host, s.switchover(host))
		return func() {}
	}}
)

func (f *failoverBench) reset(s failoverSystem) {
	if f.await(s); s.reset != "" {
		f.must(1, s.reset)
	}
}

// measure adds a row for each event to the table "failover".
func (f *failoverBench) measure(w *databaseWriter, s failoverSystem, events ...failoverEvent) {
	rounds := benchRounds(f.b)
	selected, err := regexp.Compile(os.Getenv("SUPD_BENCH_ROWS"))
	if err != nil {
		f.b.Fatalf("SUPD_BENCH_ROWS must be a regular expression: %v", err)
	}

	for _, event := range events {
		if !selected.MatchString(event.name + ": " + s.name) {
			continue
		}

		var gaps []float64
		for round := range rounds {
			f.await(s)
			pause(f.b.Context(), s.settle+s.period*time.Duration(round)/time.Duration(rounds))
			gaps = append(gaps, f.gap(w, s, event))
		}
		benchtest.Row(f.b, "failover", event.name, s.name, formatGap(benchtest.Median(gaps)), formatGap(slices.Max(gaps)))
	}
	f.await(s)
}

func formatGap(seconds float64) string {
	if math.IsInf(seconds, 1) {
		return fmt.Sprintf("over %.0f", gapLimit.Seconds())
	}
	return fmt.Sprintf("%.1f", seconds)
}

// gap causes an event, and returns the longest pause between two commits in seconds. The gap is infinite if writes do not resume within gapLimit.
func (f *failoverBench) gap(w *databaseWriter, s failoverSystem, event failoverEvent) float64 {
	host := f.await(s)
	w.awaitMore(f.b)
	began, before := time.Now(), w.all()
	repair := event.cause(f, s, host)
	struck, enough := time.Now(), len(w.all())+20

	// A full disk still takes a row now and then, so that outage lasts until another host commits. Each has its own million of numbers.
	isFromAnotherHost := func(n int) bool { return math.Abs(float64(n-before[len(before)-1])) > 500_000 }
	gap := math.Inf(1)
	for math.IsInf(gap, 1) && time.Since(struck) < gapLimit && pause(f.b.Context(), 100*time.Millisecond) {
		isFull := event.name == diskFills.name
		switch acked := w.all(); {
		case isFull && slices.ContainsFunc(acked[len(before):], isFromAnotherHost):
			gap = time.Since(struck).Seconds()
		case !isFull && len(acked) >= enough:
			gap = w.longestGap(began).Seconds()
		}
	}

	f.b.Logf("%s, %s (h%d): %s s", s.name, event.name, host, formatGap(gap))
	repair()
	return gap
}
