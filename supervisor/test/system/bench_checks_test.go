package system

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"supd/supervisor/test/benchtest"
)

// BenchmarkChecks measures what the checks of an idle PostgreSQL set cost on each host, including the server's part. Patroni then
// runs on the same hosts, and checks each second too.
func BenchmarkChecks(b *testing.B) {
	f := newPatroniBench(b)
	f.createPostgres("", "")
	f.await(f.supd())
	ours := f.measureIdle("supd-db")

	f.startPatroni("")
	f.must(1, patronictl+" edit-config bench --force -s ttl=20 -s loop_wait=1 -s retry_timeout=3")
	theirs := f.measureIdle("patroni")

	compare := func(what, unit string, ours, theirs []float64) {
		benchtest.CompareIn(b, "checks", what, unit, ours, benchtest.Series{Name: "Patroni", Values: theirs})
	}
	compare("Manager, commands and server", "ms of CPU time each second", ours.checks, theirs.checks)
	compare("The same with daemon and keeper, or with etcd", "ms of CPU time each second", ours.all, theirs.all)
	compare("Processes started", "each second", ours.started, theirs.started)
	compare("Private memory of the manager", "MiB", ours.memory, theirs.memory)
}

// idleHosts has a measurement for each host.
type idleHosts struct{ checks, all, started, memory []float64 }

// idleScript prints the ticks of CPU time that a host's processes use in $2 seconds, first without and then with the coordinator's
// own. It also prints the IDs that the kernel has assigned meanwhile, and the private KiB of the process named $1.
const idleScript = `ticks() {
	cat /proc/[0-9]*/stat 2>/dev/null | awk '{ name = $2; sub(/.*\) /, ""); own = $12 + $13; all += own + $14 + $15 }
		name ~ /^\((supd|supd-keeper|etcd)\)$/ { coordinator += own } END { print all - coordinator, all }'
}
before=$(ticks)
read -r first </proc/sys/kernel/ns_last_pid
sleep "$2"
read -r last </proc/sys/kernel/ns_last_pid
echo "$before $(ticks)" | awk -v started=$((last - first - 1)) '{ print $3 - $1, $4 - $2, started }'
awk '/^Anonymous:/ { print $2 }' "/proc/$(pgrep -ox "$1")/smaps_rollup"`

func (f *failoverBench) measureIdle(manager string) (costs idleHosts) {
	const settle, seconds, msPerTick = 20 * time.Second, 30.0, 10
	pause(f.b.Context(), settle)

	for host := 1; host <= 3; host++ {
		output, err := f.sh(host, fmt.Sprintf("set -- %s %.0f\n%s", manager, seconds, idleScript))
		var checks, all, started, kib float64
		if err == nil {
			_, err = fmt.Fscan(strings.NewReader(string(output)), &checks, &all, &started, &kib)
		}
		if err != nil {
			f.b.Fatal(err)
		}

		costs.checks = append(costs.checks, checks*msPerTick/seconds)
		costs.all = append(costs.all, all*msPerTick/seconds)
		costs.started = append(costs.started, started/seconds)
		costs.memory = append(costs.memory, kib/1024)
	}
	return costs
}
