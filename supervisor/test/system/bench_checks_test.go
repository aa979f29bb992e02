package system

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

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
	f.onAllHosts("systemctl stop supd-names supd-keeper") // their time would count for Patroni
	f.must(1, patronictl+" edit-config bench --force -s ttl=20 -s loop_wait=1 -s retry_timeout=3")
	theirs := f.measureIdle("patroni")

	// The two systems may have their leaders and primaries on different hosts.
	compare := func(what, unit string, ours, theirs []float64) {
		slices.Sort(ours)
		slices.Sort(theirs)
		benchtest.CompareIn(b, "checks", what, unit, ours, benchtest.Series{Name: "Patroni", Values: theirs})
	}
	compare("Manager, commands and server", "ms of CPU time each second", ours.checks, theirs.checks)
	compare("Of that, the manager", "ms of CPU time each second", ours.manager, theirs.manager)
	benchtest.CompareIn(b, "checks", "Of that, the check for data outside the volume", "ms of CPU time each second", ours.commands)
	compare("The first row with daemon and keeper, or with etcd", "ms of CPU time each second", ours.all, theirs.all)
	total := func(hosts []float64) []float64 { return []float64{hosts[0] + hosts[1] + hosts[2]} }
	compare("The same for all three hosts together", "ms of CPU time each second", total(ours.all), total(theirs.all))
	benchtest.CompareIn(b, "checks", "Processes started", "each second", ours.started)
	compare("Private memory of the manager", "MiB", ours.memory, theirs.memory)
}

// BenchmarkChecksOfOthers measures the first row of BenchmarkChecks for MariaDB and Redis.
func BenchmarkChecksOfOthers(b *testing.B) {
	useDatabaseImage(b)
	f := &failoverBench{b: b, lab: newDatabaseLab(b, "idle sets with failover")}
	f.do("up")

	measure := func(name string, e servedExample) {
		f.must(1, "supctl secret create "+e.set+" --from-literal password=bench")
		f.must(1, "supctl apply -f /root/configs/examples/"+e.definition()+" --wait --timeout 10m")
		benchtest.CompareIn(b, "checks", "The first row for "+name, "ms of CPU time each second", f.measureIdle("supd-db").checks)
		f.must(1, "supctl stop "+e.set+" --wait")
	}
	measure("MariaDB", servedMariaDB)
	measure("Redis", servedRedis)
}

// idleHosts has a measurement for each host.
type idleHosts struct{ checks, all, manager, commands, started, memory []float64 }

// idleScript prints the ticks of CPU time that a host's processes use in $2 seconds: without the coordinator's own, with them, those of
// the process named $1, and those of the keeper's commands. It then prints the IDs that the kernel has assigned meanwhile, and the private
// KiB of that process.
const idleScript = `manager=$1
ticks() {
	cat /proc/[0-9]*/stat 2>/dev/null | awk -v manager="($manager)" '
		{ name = $2; sub(/.*\) /, ""); own = $12 + $13; children = $14 + $15; all += own + children }
		name ~ /^\((supd|supd-keeper|etcd)\)$/ { coordinator += own; commands += children }
		name == manager { managing += own }
		END { print all - coordinator, all, managing + 0, commands + 0 }'
}
before=$(ticks)
first=$(cat /proc/sys/kernel/ns_last_pid)
sleep "$2"
last=$(cat /proc/sys/kernel/ns_last_pid)
echo "$before $(ticks)" | awk -v started=$((last - first - 2)) '{ print $5 - $1, $6 - $2, $7 - $3, $8 - $4, started }'
awk '/^Anonymous:/ { print $2 }' "/proc/$(pgrep -ox "$manager")/smaps_rollup"`

func (f *failoverBench) measureIdle(manager string) (costs idleHosts) {
	const settle, seconds, msPerTick = 20 * time.Second, 60.0, 10 // the slowest check runs once a minute
	pause(f.b.Context(), settle)

	var outputs [3][]byte
	var hosts errgroup.Group
	for i := range outputs {
		hosts.Go(func() (err error) {
			outputs[i], err = f.sh(i+1, fmt.Sprintf("set -- %s %.0f\n%s", manager, seconds, idleScript))
			return err
		})
	}
	if err := hosts.Wait(); err != nil {
		f.b.Fatal(err)
	}

	for _, output := range outputs {
		var checks, all, managing, commands, started, kib float64
		if _, err := fmt.Sscan(string(output), &checks, &all, &managing, &commands, &started, &kib); err != nil {
			f.b.Fatal(err)
		}

		costs.checks = append(costs.checks, checks*msPerTick/seconds)
		costs.all = append(costs.all, all*msPerTick/seconds)
		costs.manager = append(costs.manager, managing*msPerTick/seconds)
		costs.commands = append(costs.commands, commands*msPerTick/seconds)
		costs.started = append(costs.started, started/seconds)
		costs.memory = append(costs.memory, kib/1024)
	}
	return costs
}
