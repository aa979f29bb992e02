package system

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"supd/supervisor/test/manualtest"
)

const connectGuide = repository + "/configs/docs/guides/connect.md"

// servedExample is an example with failover, and the ports of its service.hcl.
type servedExample struct {
	set, dir       string
	port, nodePort int
	// observer is the driver that finds out when a member begins to accept writes.
	observer string
}

var (
	servedPostgres = servedExample{set: "pg", dir: "postgres-ha", port: 5432, nodePort: 30432, observer: "psql"}
	servedMariaDB  = servedExample{set: "maria", dir: "mariadb-ha", port: 3306, nodePort: 30306, observer: "mysql2"}
	servedRedis    = servedExample{set: "cache", dir: "redis-ha", port: 6379, nodePort: 30379, observer: "ioredis"}
)

func (e servedExample) definition() string { return e.dir + "/" + e.set + ".hcl" }

func (e servedExample) primaryName() string { return "primary." + e.set + ".default.svc.cluster.local" }

// endpoint is where a client connects.
type endpoint struct {
	host string
	port int
}

// The paths from a client to the primary, as the tables name them.
const (
	byAddress  = "address"
	byNodePort = "node port"
	byHAProxy  = "HAProxy"
	byName     = "DNS name"
)

// benchRounds returns SUPD_BENCH_ROUNDS, or ten.
func benchRounds(b *testing.B) int {
	b.Helper()
	text := os.Getenv("SUPD_BENCH_ROUNDS")
	if text == "" {
		return 10
	}
	rounds, err := strconv.Atoi(text)
	if err != nil || rounds < 1 {
		b.Fatalf("SUPD_BENCH_ROUNDS must be a positive number, got %q", text)
	}
	return rounds
}

// bootWithOutsideHost starts a cluster with an address pool, and a host outside it that has these packages and HAProxy.
func (f *failoverBench) bootWithOutsideHost(packages ...string) {
	f.do("up", "dns=0.0.0.0:7953")
	f.do("new", strconv.Itoa(outsideHost), "installed")
	f.lab.Unpack(outsideHost, append(packages, "haproxy")...)
	f.must(1, "supctl cluster address-pool 10.77.0.128/25")
}

// serve creates the examples with their services, to which it adds an address. On the outside host, it starts HAProxy
// with the manual's configuration.
func (f *failoverBench) serve(examples ...servedExample) {
	recipe := inLab.Replace(f.manualBlock(connectGuide, "resolvers supd"))
	config, listen, _ := strings.Cut(recipe, "\n\n")

	for _, e := range examples {
		f.createWithAddress(e)
		config += "\n" + strings.NewReplacer("pg", e.set, "5432", strconv.Itoa(e.port)).Replace(listen)
	}
	f.awaitExamples(examples)
	f.startHAProxy("supd", config)
}

func (f *failoverBench) createWithAddress(e servedExample) {
	f.must(1, fmt.Sprintf(`cd /root/configs/examples && supctl secret create %s --from-literal password=bench && supctl apply -f %s &&
		sed '/selector/a address = "auto"' %s/service.hcl >/root/service.hcl && supctl apply -f /root/service.hcl`, e.set, e.definition(), e.dir))
}

func (f *failoverBench) awaitExamples(examples []servedExample) {
	for _, e := range examples {
		f.must(1, "supctl wait sts/"+e.set+" --for=ready --timeout 5m")
	}
}

func (f *failoverBench) startHAProxy(name, config string) {
	file := "/etc/haproxy/" + name + ".cfg"
	f.save(outsideHost, file, config)
	f.must(outsideHost, "haproxy -D -f "+file)
}

// manualBlock returns the code block of a page that contains a text.
func (f *failoverBench) manualBlock(page, text string) string {
	f.b.Helper()
	blocks := manualtest.Blocks(f.b, page)
	i := slices.IndexFunc(blocks, func(b manualtest.Block) bool { return strings.Contains(b.Text, text) })
	if i < 0 {
		f.b.Fatalf("%s has no block with %q", page, text)
	}
	return blocks[i].Text
}

func (f *failoverBench) save(host int, file, text string) {
	f.b.Helper()
	c := f.lab.Command(host, "tee", file)
	c.Stdin = strings.NewReader(text)
	if out, err := c.CombinedOutput(); err != nil {
		f.b.Fatalf("cannot write %s on h%d: %v: %s", file, host, err, out)
	}
}

// get returns the values that a JSON path selects.
func (f *failoverBench) get(object, path string) []string {
	f.b.Helper()
	out, err := f.sh(1, fmt.Sprintf("supctl get %s -o 'jsonpath={%s}'", object, path))
	values := strings.Fields(string(out))
	if err != nil || len(values) == 0 {
		f.b.Fatalf("cannot read %s of %s: got %q and error %v", path, object, out, err)
	}
	return values
}

func (f *failoverBench) primaryOf(e servedExample) string {
	return f.get("sts "+e.set, ".status.replication.primary")[0]
}

// endpoints returns the endpoint of each path. The node port is that of the host entry.
func (f *failoverBench) endpoints(e servedExample, entry int) map[string]endpoint {
	return map[string]endpoint{
		byAddress:  {f.get("service "+e.set+"-rw", ".status.address")[0], e.port},
		byNodePort: {addressOfHost(entry), e.nodePort},
		byHAProxy:  {"127.0.0.1", e.port},
		byName:     {e.primaryName(), e.port},
	}
}

func addressOfHost(host int) string { return "10.77.0." + strconv.Itoa(host) }

// hostAfter returns the next of the three hosts.
func hostAfter(host int) int { return host%3 + 1 }
