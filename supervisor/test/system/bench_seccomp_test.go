package system

import (
	"regexp"
	"strconv"
	"testing"

	"supd/supervisor/test/benchtest"
	"supd/supervisor/test/labtest"
)

var requestRate = regexp.MustCompile(`"GET","([\d.]+)"`)

// BenchmarkSeccompRedis measures a request to Debian's Redis under its own unit, and as a converted set with and without the
// filter. Each iteration is one round of all three. BenchmarkCrashToRestart in the keeper measures the cost of a start.
func BenchmarkSeccompRedis(b *testing.B) {
	lab := labtest.New(b, "the cost of the system call filter")
	if err := lab.Do("new", "1", "installed"); err != nil {
		b.Fatal(err)
	}
	run := func(script string) string {
		out, err := lab.Command(1, "sh", "-ec", "cd /root; "+script).CombinedOutput()
		if err != nil {
			b.Fatalf("%s: %v: %s", script, err, out)
		}
		return string(out)
	}

	lab.Unpack(1, "redis-server")
	run(`useradd --system redis; install -d -o redis /var/lib/redis /var/log/redis; chown -R redis /etc/redis
		systemctl daemon-reload; supd init
		systemctl cat redis-server | supctl convert -f - --volume /var/lib/redis -o hcl >filtered.hcl
		grep -q 'seccomp =' filtered.hcl; grep -v 'seccomp =' filtered.hcl >unfiltered.hcl`)

	microseconds := func(start, stop string) float64 {
		out := run(start + "; redis-benchmark --csv -t get -n 300000; " + stop)
		match := requestRate.FindStringSubmatch(out)
		if match == nil {
			b.Fatalf("redis-benchmark printed no rate: %s", out)
		}
		rate, err := strconv.ParseFloat(match[1], 64)
		if err != nil {
			b.Fatal(err)
		}
		return 1e6 / rate
	}

	const deleteSet = "supctl delete sts redis-server --wait"
	var filtered, unfiltered, unit []float64
	for b.Loop() {
		unit = append(unit, microseconds("systemctl start redis-server", "systemctl stop redis-server"))
		filtered = append(filtered, microseconds("supctl apply -f filtered.hcl --wait", deleteSet))
		unfiltered = append(unfiltered, microseconds("supctl apply -f unfiltered.hcl --wait", deleteSet))
	}
	benchtest.CompareIn(b, "seccomp", "A GET of Redis with the filter", "µs", filtered,
		benchtest.Series{Name: "Debian's unit", Values: unit}, benchtest.Series{Name: "no filter", Values: unfiltered})
}
