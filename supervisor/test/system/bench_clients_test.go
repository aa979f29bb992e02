package system

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"supd/supervisor/test/benchtest"
	"supd/supervisor/test/manualtest"
	"supd/supervisor/test/waittest"
)

// BenchmarkClients measures how long real drivers on a host outside the cluster cannot write when the primary's host dies.
// Each driver uses all paths of the manual at the same time. Patroni behind HAProxy follows on the same hosts.
func BenchmarkClients(b *testing.B) {
	useDatabaseImage(b)
	lab := newDatabaseLab(b, "clients in a failover")
	installNode(b, lab.Layer()+"/root/hosts/shared")
	(&failoverBench{b: b, lab: lab}).bootWithOutsideHost("dnsmasq-base", "libatomic1", "pgbouncer")

	b.Run("supd", func(b *testing.B) { (&failoverBench{b: b, lab: lab}).measureSupdClients() })
	b.Run("Patroni", func(b *testing.B) { (&failoverBench{b: b, lab: lab}).measurePatroniClients() })
}

// installNode copies this machine's Node.js, because Debian's is too old for the drivers, and installs those beside it.
func installNode(b *testing.B, dir string) {
	b.Helper()
	if err := exec.Command("node", "-e", "process.exit(parseInt(process.versions.node) >= 26 ? 0 : 1)").Run(); err != nil {
		b.Skipf("NOT measured: Node.js 26 from nodejs.org is required: %v", err)
	}

	const script = `cp "$(node -p process.execPath)" "$1/node"
npm install --prefix "$1" --ignore-scripts --no-audit --no-fund ioredis@6.2.0 mysql2@3.27.0 pg@8.23.1`
	install := exec.Command("sh", "-ec", script, "sh", dir)
	if out, err := install.CombinedOutput(); err != nil {
		b.Fatalf("%s: %v: %s", install, err, out)
	}
}

// benchDriver is a driver of drivers.sh.
type benchDriver struct {
	name    string
	example servedExample
	row     string // its row in the manual's table of settings
}

var benchDrivers = []benchDriver{
	{"psql", servedPostgres, "libpq"},
	{"psql-waiting", servedPostgres, "libpq"},
	{"node-postgres", servedPostgres, "node-postgres"},
	{"PgBouncer", servedPostgres, "PgBouncer"},
	{"mysql2", servedMariaDB, "mysql2"},
	{"ioredis", servedRedis, "ioredis"},
}

// quickLoginRetry is the one setting that the manual recommends for PgBouncer on every path.
const quickLoginRetry = "server_login_retry = 1"

var codeSpan = regexp.MustCompile("`([^`]+)`")

// recommended returns the settings that the manual gives for a client without a service.
func (d benchDriver) recommended(b *testing.B) (settings []string) {
	b.Helper()
	_, row, _ := strings.Cut(manualtest.Page(b, connectGuide), "\n| "+d.row+" | ")
	cell, _, _ := strings.Cut(row, " |")
	for _, span := range codeSpan.FindAllStringSubmatch(cell, -1) {
		settings = append(settings, span[1])
	}
	if len(settings) == 0 {
		b.Fatalf("%s has no settings for %s", connectGuide, d.row)
	}
	return settings
}

// clientCase is a row of the table "clients", with one measurement in seconds for each round.
type clientCase struct {
	benchDriver
	path     string
	settings []string
	label    string // describes the settings

	delays []float64 // from the promotion to the next commit
	gaps   []float64 // between the commits before and after the failure
}

// casesOn returns the cases of a driver on a path that needs no timeouts.
func (d benchDriver) casesOn(path string) []*clientCase {
	cases := []*clientCase{{benchDriver: d, path: path, label: "default"}}
	if d.name == "PgBouncer" {
		cases = append(cases, &clientCase{benchDriver: d, path: path, settings: []string{quickLoginRetry}, label: "`" + quickLoginRetry + "`"})
	}
	return cases
}

const createWrites = "CREATE TABLE writes (n int)"

func (f *failoverBench) measureSupdClients() {
	examples := []servedExample{servedPostgres, servedMariaDB, servedRedis}
	f.serve(examples...)
	f.must(1, fmt.Sprintf("supctl exec %s -- psql -c '%s'", f.primaryOf(servedPostgres), createWrites))
	f.must(1, fmt.Sprintf("supctl exec %s -- mariadb app -e '%s'", f.primaryOf(servedMariaDB), createWrites))

	f.save(outsideHost, "/etc/dnsmasq.conf", f.manualBlock(repository+"/configs/docs/concepts/network.md", "rebind-domain-ok"))
	f.save(outsideHost, "/etc/resolv.conf", "nameserver 127.0.0.1\n")
	f.must(outsideHost, "dnsmasq --no-resolv")

	var cases []*clientCase
	for _, d := range benchDrivers {
		cases = slices.Concat(cases, d.casesOn(byAddress), d.casesOn(byNodePort), d.casesOn(byHAProxy))
		cases = append(cases, &clientCase{benchDriver: d, path: byName, settings: d.recommended(f.b), label: "recommended"})
	}

	rounds := benchRounds(f.b)
	for round := range rounds {
		failure := hostFailure{host: round%3 + 1, settle: 10*time.Second + time.Second*time.Duration(round)/time.Duration(rounds)}
		failure.endpoints, failure.survivors = map[servedExample]map[string]endpoint{}, map[servedExample][]endpoint{}
		for _, e := range examples {
			failure.survivors[e] = f.movePrimary(e, failure.host)
			failure.endpoints[e] = f.endpoints(e, hostAfter(failure.host))
		}
		f.awaitExamples(examples)
		f.measureFailure(failure, cases)
		f.recreateExamples(examples)
	}
	f.reportClients("supd", cases)
}

// recreateExamples prepares the next round, because a set waits longer after each failover.
func (f *failoverBench) recreateExamples(examples []servedExample) {
	f.awaitExamples(examples)
	for _, e := range examples {
		f.must(1, recreateSet(e.set, e.definition()))
	}
	f.awaitExamples(examples)
}

// movePrimary makes the member on a host the primary, and returns the endpoints of the other members.
func (f *failoverBench) movePrimary(e servedExample, host int) (others []endpoint) {
	for ordinal := range 3 {
		member := e.set + "-" + strconv.Itoa(ordinal)
		switch {
		case f.get("member "+member, ".spec.node")[0] != "h"+strconv.Itoa(host):
			others = append(others, endpoint{f.addressOfMember(member), e.port})
		case member != f.primaryOf(e):
			f.must(1, fmt.Sprintf("supctl switchover %s --to %s --wait --timeout 5m", e.set, member))
		}
	}
	return others
}

func (f *failoverBench) addressOfMember(member string) string {
	return f.get("member "+member, ".spec.ip")[0]
}

// patroniProxy has the checks and the timing of Patroni's own template for HAProxy.
const patroniProxy = `listen patroni
  bind 127.0.0.1:5000
  mode tcp
  retries 2
  timeout connect 4s
  timeout check 5s
  timeout client 30m
  timeout server 30m
  option httpchk
  http-check expect status 200
  default-server inter 3s fall 3 rise 2 on-marked-down shutdown-sessions check port 8008
  server h1 10.77.0.1:5432
  server h2 10.77.0.2:5432
  server h3 10.77.0.3:5432
`

func (f *failoverBench) measurePatroniClients() {
	f.must(1, `for set in $(supctl get sts -o 'jsonpath={.items[*].metadata.name}'); do supctl stop "$set" || exit; done`)
	for host := 1; host <= 3; host++ {
		f.lab.Unpack(host, "patroni", "python3-etcd")
	}
	for host := 1; host <= 3; host++ {
		f.must(host, fmt.Sprintf("systemctl -q disable --now supd && sh /root/hosts/shared/patroni.sh %d", host))
	}
	patroni := failoverSystem{name: "Patroni", primary: f.patroniPrimary}
	f.must(f.await(patroni), fmt.Sprintf("psql -h /tmp -U postgres -c '%s'", createWrites))
	f.startHAProxy("patroni", patroniProxy)

	var cases []*clientCase
	for _, d := range benchDrivers {
		if d.example == servedPostgres {
			cases = append(cases, d.casesOn(byHAProxy)...)
		}
	}

	// Patroni checks its servers every ten seconds, so the rounds are spread evenly over that period.
	rounds := benchRounds(f.b)
	for round := range rounds {
		host := f.await(patroni)
		survivors := []endpoint{{addressOfHost(hostAfter(host)), 5432}, {addressOfHost(hostAfter(hostAfter(host))), 5432}}
		f.measureFailure(hostFailure{
			host: host, settle: 2*time.Second + 10*time.Second*time.Duration(round)/time.Duration(rounds),
			endpoints: map[servedExample]map[string]endpoint{servedPostgres: {byHAProxy: {"127.0.0.1", 5000}}},
			survivors: map[servedExample][]endpoint{servedPostgres: survivors},
		}, cases)
	}
	f.reportClients("Patroni", cases)
}

// hostFailure is one round.
type hostFailure struct {
	host      int           // has all primaries
	settle    time.Duration // how long the clients write before the failure
	endpoints map[servedExample]map[string]endpoint
	survivors map[servedExample][]endpoint // the members on the other hosts
}

// clientPatience is how long a client can stay out before it counts as hanging.
const clientPatience = 2 * time.Minute

// measureFailure unplugs a host under new clients, adds a measurement to each case, and boots the host again.
func (f *failoverBench) measureFailure(failure hostFailure, cases []*clientCase) {
	var clients []*driverClient
	for _, c := range cases {
		clients = append(clients, f.startClient(c.name, failure.endpoints[c.example][c.path], c.settings...))
	}
	// The observers write directly to the replicas. Their first commit marks the promotion, in the same way for every system.
	observers := map[servedExample][]*driverClient{}
	for e, members := range failure.survivors {
		for _, at := range members {
			observers[e] = append(observers[e], f.startClient(e.observer, at))
		}
	}
	if err := awaitCommits(clients, time.Now(), clientPatience); err != nil {
		f.b.Fatalf("before the failure: %v", err)
	}
	pause(f.b.Context(), failure.settle)

	host := strconv.Itoa(failure.host)
	f.do("cut", host)
	failed := time.Now().Add(time.Second) // the last commits may still be on their way through a pipe, and no failover is this fast
	if err := awaitCommits(clients, failed, clientPatience); err != nil {
		f.b.Log(err)
	}

	f.b.Logf("h%s has failed at a load average of %s", host, loadAverage(f.b))
	for i, c := range cases {
		delay, gap := math.Inf(1), math.Inf(1)
		promoted := f.awaitPromotion(observers[c.example], failed)
		if before, after := clients[i].commitsAround(failed); !after.IsZero() {
			delay, gap = after.Sub(promoted).Seconds(), after.Sub(before).Seconds()
		}
		c.delays, c.gaps = append(c.delays, delay), append(c.gaps, gap)
		f.b.Logf("%s, %s, %s: %.1f s after the promotion, gap %.1f s", c.name, c.path, c.label, delay, gap)
	}

	for _, group := range observers {
		clients = append(clients, group...)
	}
	for _, c := range clients {
		c.stop()
	}
	f.do("boot", host)
}

// awaitPromotion returns the time of the observers' first commit.
func (f *failoverBench) awaitPromotion(observers []*driverClient, failed time.Time) (promoted time.Time) {
	err := waittest.RetryOften(clientPatience, func() error {
		for _, c := range observers {
			before, after := c.commitsAround(failed)
			if !before.IsZero() {
				f.b.Fatalf("%s has committed before the failure, so the failed host did not have the primary", c)
			}
			promoted = cmp.Or(promoted, after)
		}
		if promoted.IsZero() {
			return fmt.Errorf("no replica was promoted: %v", observers)
		}
		return nil
	})
	if err != nil {
		f.b.Fatal(err)
	}
	return promoted
}

func (f *failoverBench) reportClients(system string, cases []*clientCase) {
	for _, c := range cases {
		benchtest.Row(f.b, "clients", c.name, system+", "+c.path, c.label, medianAndMax(c.delays), medianAndMax(c.gaps))
	}
}

func medianAndMax(seconds []float64) string {
	return fmt.Sprintf("%s (%s)", formatSeconds(benchtest.Median(seconds)), formatSeconds(slices.Max(seconds)))
}

func formatSeconds(seconds float64) string {
	if math.IsInf(seconds, 1) {
		return "hangs"
	}
	if math.Abs(seconds) < 0.05 { // a client can commit just before the observers, which would print as -0.0
		seconds = 0
	}
	return fmt.Sprintf("%.1f", seconds)
}

// loadAverage returns this machine's load over the last minute.
func loadAverage(b *testing.B) string {
	b.Helper()
	text, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		b.Fatal(err)
	}
	load, _, _ := strings.Cut(string(text), " ")
	return load
}
