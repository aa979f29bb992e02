package system

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"supd/supervisor/test/benchtest"
)

// BenchmarkForwarding compares the throughput of a service with that of a direct connection and of HAProxy, from a host
// outside the cluster. The loads only read, because a disk would hide the cost of the path.
func BenchmarkForwarding(b *testing.B) {
	useDatabaseImage(b)
	f := &failoverBench{b: b, lab: newDatabaseLab(b, "the throughput of services")}
	f.bootWithOutsideHost()
	f.serve(servedPostgres, servedRedis)
	f.must(1, "supctl exec "+f.primaryOf(servedPostgres)+" -- pgbench --initialize --quiet postgres")

	f.measureThroughput(throughputLoad{
		name: "pgbench with 8 clients", example: servedPostgres,
		command: "PGPASSWORD=bench pgbench -h %s -p %d -U postgres --select-only --no-vacuum --client 8 --time 3 postgres",
		rate:    regexp.MustCompile(`tps = ([0-9.]+)`),
	})
	f.measureThroughput(throughputLoad{
		name: "Redis GET with 16 clients", example: servedRedis,
		command: "redis-benchmark -h %s -p %d -a bench -t get -c 16 -n 100000 --csv",
		rate:    regexp.MustCompile(`"GET","([0-9.]+)"`),
	})
}

// throughputLoad is a program that measures requests per second.
type throughputLoad struct {
	name    string
	example servedExample
	command string         // a format for the host and the port
	rate    *regexp.Regexp // finds the result in the output
}

// measureThroughput adds a row for the address and one for another node's port to the table "forwarding".
func (f *failoverBench) measureThroughput(load throughputLoad) {
	const direct = "direct"
	e := load.example
	host, err := strconv.Atoi(strings.TrimPrefix(f.get("sts "+e.set, ".status.replication.node")[0], "h"))
	if err != nil {
		f.b.Fatal(err)
	}
	endpoints := f.endpoints(e, hostAfter(host))
	endpoints[direct] = endpoint{f.addressOfMember(f.primaryOf(e)), e.port}

	paths := []string{direct, byAddress, byNodePort, byHAProxy}
	f.runOnce(load, endpoints[direct]) // fills the caches

	// Each round begins with another path, so that a drift in the machine's speed favors none.
	rates := map[string][]float64{}
	for round := range benchRounds(f.b) {
		for i := range paths {
			path := paths[(round+i)%len(paths)]
			rates[path] = append(rates[path], f.runOnce(load, endpoints[path]))
		}
	}

	f.b.Logf("%s at a load average of %s: %v", load.name, loadAverage(f.b), rates)
	peers := []benchtest.Series{{Name: direct, Values: rates[direct]}, {Name: byHAProxy, Values: rates[byHAProxy]}}
	for _, path := range []string{byAddress, byNodePort} {
		benchtest.CompareIn(f.b, "forwarding", load.name+", "+path, "per second", rates[path], peers...)
	}
}

func (f *failoverBench) runOnce(load throughputLoad, at endpoint) float64 {
	f.b.Helper()
	out, err := f.sh(outsideHost, "timeout 120 env "+fmt.Sprintf(load.command, at.host, at.port))
	found := load.rate.FindSubmatch(out)
	if err != nil || found == nil {
		f.b.Fatalf("%s has no result: %v: %s", load.name, err, out)
	}

	rate, err := strconv.ParseFloat(string(found[1]), 64)
	if err != nil {
		f.b.Fatal(err)
	}
	return rate
}
