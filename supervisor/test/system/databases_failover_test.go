package system

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"supd/supervisor/sys/xslices"
	"supd/supervisor/test/waittest"
)

// outsideHost runs no supd. Its client writes through the name primary.
const outsideHost = 9

// failoverCells are the scenarios for an example with failover, in the order in which they run. DESIGN.md describes each.
var failoverCells = []databaseCell{
	{"formed", (*database).form, true},
	{"supd", (*database).stopSupd, false},
	{"cold", (*database).coldStarts, false},
	{"forced", (*database).force, false},
	{"sizes", (*database).sizes, false},
}

func (d *database) failsOver() bool { return strings.HasSuffix(d.name, "-ha") }

// bootForFailover boots three nodes with disks that can be filled, and the outside client's host.
func (d *database) bootForFailover() {
	for host := 1; host <= d.hosts; host++ {
		d.do(fmt.Sprintf("disk %d volumes %s 4G", host, poolDir))
	}
	d.do("up dns=0.0.0.0:53", fmt.Sprintf("new %d installed", outsideHost))
	d.clients = append(d.clients, outsideHost)
}

func (d *database) writerOn(host int) *databaseWriter {
	return d.writers[slices.Index(d.clients, host)]
}

// field reads a field of an object on a host.
func (d *database) field(host int, object, path string) string {
	d.t.Helper()
	value := strings.TrimSpace(d.must(host, fmt.Sprintf("supctl get %s -o 'jsonpath={%s}'", object, path)))
	if value == "" {
		d.t.Fatalf("%s has no %s", object, path)
	}
	return value
}

// primary returns the primary and its host.
func (d *database) primary() (member string, host int) {
	d.t.Helper()
	host, err := strconv.Atoi(strings.TrimPrefix(d.field(1, "sts "+d.set, ".status.replication.node"), "h"))
	if err != nil {
		d.t.Fatal(err)
	}
	return d.field(1, "sts "+d.set, ".status.replication.primary"), host
}

// awaitProtection waits until a failover is possible and the outside client writes. It releases the directories that automatic
// rebuilds leave behind, because the next rebuild would wait for that.
func (d *database) awaitProtection() {
	d.t.Helper()
	const release = `for v in $(supctl get volumes -o 'jsonpath={.items[?(@.status.phase=="Abandoned")].metadata.name}'); do supctl volume release "$v"; done; `
	ready := release + "supctl wait sts/" + d.set + " --for=ready --timeout 10s"
	d.until("protected", 1, ready)
	d.writerOn(outsideHost).awaitMore(d.t)
	d.until("still protected", 1, ready) // the first answer may have been older than the latest fault
	if d.name == "redis-ha" {
		d.acceptLoss()
	}
}

// compareChecksums checks that all members have the same realistic database. The clients do not write to it.
func (d *database) compareChecksums() {
	d.t.Helper()
	members := d.members()
	err := waittest.Retry(waittest.Patience, func() error {
		want, err := d.sh(1, d.client("checksums", members[0].name))
		for _, m := range members[1:] {
			got, readErr := d.sh(1, d.client("checksums", m.name))
			if err = errors.Join(err, readErr); err == nil && got != want {
				err = fmt.Errorf("%s has the checksums:\n%s\n%s has:\n%s", m.name, got, members[0].name, want)
			}
		}
		return err
	})
	if err != nil {
		d.t.Error(err)
	}
}

// acceptLoss reports the acknowledged numbers that the primary lacks, and stops expecting them.
func (d *database) acceptLoss() {
	d.t.Helper()
	name, _ := d.primary()
	lost, err := d.missing(databaseMember{name, d.field(1, "member "+name, ".spec.ip")})
	if err != nil {
		d.t.Fatal(err)
	}
	for _, w := range d.writers {
		all := w.all()
		if count := xslices.Count(all, func(n int) bool { return slices.Contains(lost, n) }); count > 0 {
			d.t.Logf("LOST: %d of the %d numbers that were acknowledged to the client on h%d", count, len(all), w.host)
		}
		w.forget(lost...)
	}
}

// recreateSet is a command that deletes a set and creates it again on its retained volumes. Each automatic failover doubles the
// time until the next one, and this resets that time.
func recreateSet(set, example string) string {
	return fmt.Sprintf("supctl delete sts %s --wait --timeout 5m && supctl apply -f /root/configs/examples/%s", set, example)
}

func (d *database) recreate() {
	d.must(1, recreateSet(d.set, d.example))
	d.well()
}

// labFault returns a fault that consists of verbs of lab.sh.
func labFault(repair string, verbs ...string) func(*database, int) func() {
	return func(d *database, host int) func() {
		for _, verb := range verbs {
			d.do(fmt.Sprintf("%s %d", verb, host))
		}
		return func() { d.do(fmt.Sprintf("%s %d", repair, host)) }
	}
}

func loseHost(d *database, host int) (repair func()) {
	return labFault("boot", "cut")(d, host)
}

// ownMemberPID is a command that prints the PID of each member on the host where it runs.
const ownMemberPID = `supctl get members -o "jsonpath={.items[?(@.spec.node==\"$(hostname)\")].status.processes[0].pid}"`

// stopSupd stops supd for a minute on the primary's host, and then on all hosts. The outside client cannot resolve names then, so
// the writes of the client on the primary's own host are checked.
func (d *database) stopSupd() {
	member, own := d.primary()
	identity := func() string {
		return d.field(1, "sts "+d.set, ".status.replication.term") + " " + d.field(1, "member "+member, ".status.processes[0].pid")
	}
	w := d.writerOn(own)
	w.awaitMore(d.t)
	before, earlier := identity(), len(w.all())
	for _, hosts := range [][]int{{own}, {1, 2, 3}} {
		for _, host := range hosts {
			d.must(host, "systemctl stop supd")
		}
		pause(d.t.Context(), time.Minute)
		for _, host := range hosts {
			d.must(host, "systemctl start --no-block supd")
		}
		d.well()
	}
	if after := identity(); after != before {
		d.t.Errorf("the term and the primary's PID changed from %s to %s", before, after)
	}
	numbers := w.all()[earlier-1:]
	if failed := numbers[len(numbers)-1] - numbers[0] + 1 - len(numbers); failed != 0 || len(numbers) < 100 {
		d.t.Errorf("%d writes failed and %d succeeded while supd was down", failed, len(numbers))
	}
}

// coldStarts cuts the power of all hosts, and boots them with each one missing in turn.
func (d *database) coldStarts() {
	d.recreate()
	for missing := 1; missing <= d.hosts; missing++ {
		_, own := d.primary()
		others := slices.DeleteFunc([]int{1, 2, 3}, func(host int) bool { return host == missing })
		d.do("cut 1", "cut 2", "cut 3", fmt.Sprintf("boot %d", others[0]), fmt.Sprintf("boot %d", others[1]))
		if missing != own || d.name == "postgres-ha" {
			d.writerOn(outsideHost).awaitMore(d.t)
		} else { // the replicas may have lost commits in the restart
			d.until("the set waits for an operator", others[0], "supctl explain "+d.set+" | grep -e --accept-data-loss")
		}
		d.do(fmt.Sprintf("boot %d", missing))
		d.well()
	}
}

// force loses the host of a set's only member, and promotes an outdated copy from before the set was scaled down. Unlike the loss
// of two hosts, that leaves the cluster its quorum.
func (d *database) force() {
	d.resize(1)
	old, host := d.primary()
	witness, chosen := host%d.hosts+1, d.set+"-1"
	checksums := fmt.Sprintf("cd %s && find . -type f -exec sha256sum {} + | sort", d.field(1, "volume data-"+old, ".status.path"))
	d.must(host, "systemctl -q disable supd") // so that the files can be read before supd sees them
	boot := loseHost(d, host)
	d.until("scaled up", witness, "supctl scale "+d.set+" --replicas 3")
	d.until("the primary's node is lost", witness, fmt.Sprintf("supctl get node h%d -o 'jsonpath={.status.state}' | grep Lost", host))
	if _, err := d.sh(witness, "supctl failover "+d.set); !isRefusal(err) {
		d.t.Fatalf("a failover that would lose commits: got %v, want a refusal", err)
	}
	d.until("forced", witness, fmt.Sprintf("supctl failover %[1]s --to %[2]s --accept-data-loss --confirm %[1]s", d.set, chosen))
	d.writerOn(outsideHost).awaitMore(d.t)
	boot()
	before := d.must(host, "! systemctl -q is-active supd && "+checksums)
	d.must(host, "systemctl -q enable --now supd")
	d.until("the old primary stays down", witness, "supctl get member "+old+" -o 'jsonpath={.status.reason}' | grep Diverged")
	if after := d.must(host, checksums); after != before || before == "" {
		d.t.Errorf("the files of %s were:\n%s\nThey are now:\n%s", old, before, after)
	}
	for _, member := range []string{old, d.set + "-2"} {
		d.until("rebuilt", witness, fmt.Sprintf("supctl rebuild %[1]s --confirm %[1]s --wait --timeout 5m", member))
	}
	d.acceptLoss()
}

func (d *database) resize(members int) {
	d.until("scaled", 1, fmt.Sprintf("supctl scale %s --replicas %d --wait --timeout 5m", d.set, members))
	d.well()
}

// sizes scales the set up and down, and fails over at the sizes that no other cell covers.
func (d *database) sizes() {
	d.recreate()
	d.must(1, "supctl switchover "+d.set+" --wait") // so that scaling down may have to switch over
	d.well()
	for _, members := range []int{1, 3, 1, 2, d.more} {
		if members > d.hosts {
			d.addHosts()
		}
		d.resize(members)
		if members == 2 || members == d.more {
			_, host := d.primary()
			boot := loseHost(d, host)
			d.writerOn(outsideHost).awaitMore(d.t)
			boot()
			d.well()
		}
	}
}
