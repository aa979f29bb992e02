package system

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// TestLabMoves moves members of the PostgreSQL and etcd examples between three systemd hosts, while a client on a fourth host
// writes to them and to Redis. One fault interrupts each move. An observer that reads only /proc, the disks and the databases checks that:
//
//   - two copies of a member never run at the same time
//   - every member has every acknowledged row, and each file that it has not changed since its move equals the source
//   - no directory disappears until it is released, and a cancelled move leaves no copy behind
//   - every move ends, either on its destination or on its source with a cause
//
// The test then retires a host that runs members of all three sets. SUPD_MOVES is the number of moves (2), and SUPD_MOVES_SEED
// repeats a schedule.
func TestLabMoves(t *testing.T) {
	waittest.Long(t)
	count, err := strconv.Atoi(cmp.Or(os.Getenv("SUPD_MOVES"), "2"))
	if err != nil {
		t.Fatal(err)
	}
	// With the fixed seed, the primary's host loses power during the downtime, and a disk fills up during a first pass.
	seed := seedFrom(t, "SUPD_MOVES_SEED", "SUPD_MOVES", 3657)
	t.Logf("SUPD_MOVES_SEED=%d SUPD_MOVES=%d", seed, count)
	l := newMoveLab(t)
	defer goOn(t.Context(), l.watch.run)()
	defer l.explainFailure()
	for _, name := range []string{"postgres", "etcd", "redis"} {
		l.add(name)
	}
	outcomes := map[spec.MoveStage]int{}
	for i, m := range faultyMoves(seed, count) {
		began := time.Now()
		ended := l.moveWithFault(m)
		t.Logf("move %d of %d, %v: %s after %.0f s %s", i+1, count, m, ended.Stage, time.Since(began).Seconds(), ended.Failure)
		if outcomes[ended.Stage]++; t.Failed() {
			return
		}
	}
	t.Logf("outcomes: %v", outcomes)
	l.retire()
}

// moveClientHost runs the clients, and is not part of the cluster.
const moveClientHost = 4

// poolDir holds a lab host's volumes.
const poolDir = "/var/lib/supd/volumes"

// fillPool is a command that fills the disk of poolDir with the file poolFiller.
const (
	poolFiller = poolDir + "/.filler"
	fillPool   = `for size in 256M 16M 1M 64K 4K; do while fallocate -o "$(stat -c %s ` + poolFiller + ` || echo 0)" -l $size ` + poolFiller + `; do :; done; done`
)

// moveLab is the cluster of TestLabMoves. Members have addresses from a pool, so that they can share a host.
type moveLab struct {
	t     *testing.T
	hosts *walkHosts
	shell *database // only runs commands
	sets  []*database
	watch *observer
}

func newMoveLab(t *testing.T) *moveLab {
	t.Helper()
	useDatabaseImage(t)
	hosts := newDatabaseLab(t, "moves on hosts with systemd")
	l := &moveLab{t: t, hosts: &walkHosts{t: t, hosts: hosts}, shell: &database{t: t, lab: hosts}}
	for n := 1; n <= 3; n++ { // a disk that the test can fill
		l.shell.do(fmt.Sprintf("disk %d volumes %s 4G", n, poolDir))
	}
	l.shell.do("up", fmt.Sprintf("new %d installed", moveClientHost))
	l.shell.must(1, "supctl cluster address-pool 10.77.0.128/25")
	for n := 1; n <= 3; n++ { // Debian's psql takes its default port from the host's own cluster, and the example must not depend on that
		l.shell.must(n, "pg_conftool set port 5433")
	}
	pid, err := os.ReadFile(hosts.Host(1) + "/pid")
	l.check(err)
	network, _, _ := strings.Cut(cgroupOf(strings.TrimSpace(string(pid))), "/h1/")
	l.watch = newObserverOf(func(pid int) (lifeProcess, bool) { return databaseProcess(pid, network) }, 4)
	l.watch.pace = 25 * time.Millisecond
	return l
}

func (l *moveLab) check(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// cgroupOf returns the path of a process's cgroup, or "" if the process has exited.
func cgroupOf(pid string) string {
	b, err := os.ReadFile("/proc/" + pid + "/cgroup")
	if err != nil {
		return ""
	}
	_, path, _ := strings.Cut(string(b), "0::")
	return strings.TrimSpace(path)
}

// databaseTitle finds the member's name in the command line of a database process. Redis shows only its address.
var databaseTitle = regexp.MustCompile(`^(?:\S*/postgres .*cluster_name=|postgres: |\S*/etcd .*--name=|\S*redis-server )(\w+-\d+|[\d.]{7,})`)

// databaseProcess identifies a database process below the lab's cgroup. Its life is the rest of its cgroup's path, which
// begins with the host's name.
func databaseProcess(pid int, labCgroup string) (lifeProcess, bool) {
	title := databaseTitle.FindStringSubmatch(strings.Join(keeper.Arguments(pid), " "))
	if title == nil {
		return lifeProcess{}, false
	}
	life, ok := strings.CutPrefix(cgroupOf(strconv.Itoa(pid)), labCgroup+"/")
	return lifeProcess{pid: pid, word: title[1], role: "database", life: life}, ok
}

// seenOn returns the host on which the observer sees a member's processes, or "".
func (l *moveLab) seenOn(m *spec.Member) string {
	lives := l.watch.now()
	for _, word := range []string{m.Metadata.Name, m.Spec.IP} {
		for life := range lives[word] {
			host, _, _ := strings.Cut(life, "/")
			return host
		}
	}
	return ""
}

// add forms a database of testdata/hosts and starts its client.
func (l *moveLab) add(name string) {
	d := readDatabase(l.t, name)
	d.lab, d.clients = l.shell.lab, []int{moveClientHost}
	l.sets = append(l.sets, d)
	l.t.Cleanup(d.stopWriters)
	d.form()
}

// listOn reads objects through the daemon on host n. It retries while the cluster has no leader.
func listOn[T any](l *moveLab, n int, r client.Resource) (all []T) {
	l.t.Helper()
	waittest.Until(l.t, fmt.Sprintf("list %s on h%d", r, n), func() error {
		return askDaemon(l.hosts, n, func(ctx context.Context, api *client.Client) (err error) {
			all, _, err = client.List[T](ctx, api, r, client.ReadOptions{Consistent: true})
			return err
		})
	})
	return all
}

func (l *moveLab) member(n int, name string) *spec.Member {
	l.t.Helper()
	all := listOn[spec.Member](l, n, client.Members)
	i := slices.IndexFunc(all, func(m spec.Member) bool { return m.Metadata.Name == name })
	if i < 0 {
		l.t.Fatalf("member %s does not exist", name)
	}
	return &all[i]
}

// moveEnded returns an error while a member is being moved or rebuilt.
func moveEnded(m *spec.Member) error {
	if move := m.Status.Move; move != nil {
		return fmt.Errorf("the %s of %s is in stage %s (%s)", move.Noun(), m.Metadata.Name, move.Stage, m.Status.Message)
	}
	return nil
}

// directories lists the directories in the hosts' pools as HOST/NAME.UID8, including partial ones.
func (l *moveLab) directories() (all []string) {
	for n := 1; n <= 3; n++ {
		entries, err := os.ReadDir(filepath.Join(l.hosts.at(n, poolDir), spec.DefaultNS))
		l.check(ignoreGone(err))
		for _, e := range entries {
			all = append(all, l.hosts.name(n)+"/"+e.Name())
		}
	}
	return all
}

// awaitDirectories waits until the hosts have exactly the directories of the volumes in the given phases.
func (l *moveLab) awaitDirectories(phases ...string) {
	l.t.Helper()
	waittest.Until(l.t, "the disks match the volumes", func() error {
		var want []string
		for _, v := range listOn[spec.Volume](l, 1, client.Volumes) {
			if !slices.Contains(phases, v.Status.Phase) {
				return fmt.Errorf("volume %s is %s", v.Metadata.Name, v.Status.Phase)
			}
			want = append(want, v.Spec.Node+"/"+containerOf(&v))
		}
		slices.Sort(want)
		if got := l.directories(); !slices.Equal(got, want) {
			return fmt.Errorf("the hosts have %v, want %v", got, want)
		}
		return nil
	})
}

// judge waits until all sets are ready, and checks their rows and processes, and that the directories in before still exist.
func (l *moveLab) judge(before []string) {
	l.t.Helper()
	for _, d := range l.sets {
		d.well()
	}
	waittest.Until(l.t, "each member runs on its node", func() error {
		for _, m := range listOn[spec.Member](l, 1, client.Members) {
			if host := l.seenOn(&m); host != m.Spec.Node {
				return fmt.Errorf("%s is assigned to %s, but was seen on %q", m.Metadata.Name, m.Spec.Node, host)
			}
		}
		return nil
	})
	for _, b := range l.watch.breaches("") {
		l.t.Errorf("two copies ran: %s", b)
	}
	l.awaitDirectories(spec.VolumeBound, spec.VolumeAbandoned)
	for _, dir := range before {
		host, container, _ := strings.Cut(dir, "/")
		if files, err := os.ReadDir(filepath.Join(l.hosts.at(hostNumber(host), poolDir), spec.DefaultNS, container, "data")); len(files) == 0 {
			l.t.Errorf("directory %s is missing or empty, and was not released: %v", dir, err)
		}
	}
}

// hostNumber returns 2 for "h2".
func hostNumber(name string) int { return int(name[1] - '0') }

// releaseOld deletes the directories that moves have left behind, and returns their number.
func (l *moveLab) releaseOld() (released int) {
	l.t.Helper()
	for _, v := range listOn[spec.Volume](l, 1, client.Volumes) {
		if v.Status.Phase == spec.VolumeAbandoned {
			l.shell.must(1, fmt.Sprintf("supctl volume release %s --now --confirm %[1]s", v.Metadata.Name))
			released++
		}
	}
	l.awaitDirectories(spec.VolumeBound)
	return released
}

// moveWithFault runs one move with its fault, checks the cluster afterwards, and returns the move's outcome.
func (l *moveLab) moveWithFault(f faultyMove) *spec.MoveStatus {
	m, before := l.member(1, f.member), l.directories()
	from := hostNumber(m.Spec.Node)
	to := (from+f.hop)%3 + 1
	witness, struck := 6-from-to, to
	if f.onSource {
		struck = from
	}
	l.shell.until("the move is accepted", witness, fmt.Sprintf("supctl move %s --to h%d --bwlimit %s", f.member, to, moveRate))
	waittest.Until(l.t, "the move reaches its "+string(f.during), func() error {
		if f.during.reached(l.seenOn(m), l.hosts.name(to)) {
			return nil
		}
		if now := l.member(witness, f.member); now.Status.Move != nil || now.Spec.Node != m.Spec.Node {
			return fmt.Errorf("%s is %s (%s)", f.member, now.Status.Phase, now.Status.Message)
		}
		l.t.Errorf("the move of %s failed before its fault", f.member)
		return nil
	})
	pause(l.t.Context(), f.delay)
	l.strike(struck, f.part, f.lasts)

	waittest.Until(l.t, "the move ends", func() error {
		m = l.member(witness, f.member)
		return moveEnded(m)
	})
	ended := m.Status.LastMove
	completed := ended.Stage == spec.MoveCompleted && m.Spec.Node == l.hosts.name(to)
	if !completed && (ended.Stage != spec.MoveFailed || ended.Failure == "" || m.Spec.Node != l.hosts.name(from)) {
		l.t.Errorf("%s is on %s after a move from h%d to h%d that ended as %+v", f.member, m.Spec.Node, from, to, ended)
	}
	l.judge(before)
	if completed {
		l.compareWithOld(m)
	}
	if old := l.releaseOld(); (completed && old != 1) || (!completed && old != 0) {
		l.t.Errorf("a move that ended as %s left %d old directories", ended.Stage, old)
	}
	return ended
}

// strike kills or removes a part of host n, and restores it after a while.
func (l *moveLab) strike(n int, part string, lasts time.Duration) {
	if part == partSpace {
		l.shell.must(n, fillPool)
		pause(l.t.Context(), lasts)
		l.shell.must(n, "rm "+poolFiller)
		return
	}
	l.check(l.hosts.end(n, part, true))
	pause(l.t.Context(), lasts)
	l.check(l.hosts.begin(n, part))
}

// retire removes h3 from the cluster while it runs a member of each of three sets, and checks that the clients keep working.
func (l *moveLab) retire() {
	for _, d := range l.sets {
		// PostgreSQL and Redis have no failover, so an operator moves their primaries at a time when writes may pause.
		if primary := d.set + "-0"; d.name != "etcd" && l.member(1, primary).Spec.Node == "h3" {
			d.until("the primary has moved", 1, "supctl move "+primary+" --to h1 --wait")
		}
		if !slices.ContainsFunc(listOn[spec.Member](l, 1, client.Members), func(m spec.Member) bool { return m.Spec.Set == d.set && m.Spec.Node == "h3" }) {
			d.until("h3 has a member", 1, "supctl move "+d.set+"-2 --to h3 --wait")
		}
	}
	l.judge(nil)
	before, acknowledged := l.directories(), map[*database]int{}
	for _, d := range l.sets {
		acknowledged[d] = len(d.writers[0].all())
	}

	l.t.Log(l.shell.must(1, "supctl node drain h3 --move --wait --timeout "+waittest.Patience.String()))
	l.judge(before)
	l.shell.refused(1, "supctl cluster leave h3", "supctl volume release")
	l.releaseOld()
	l.shell.must(1, "supctl cluster leave h3")
	l.shell.until("h3 has left", 1, "! supctl get node h3")
	l.judge(l.directories())

	for _, d := range l.sets {
		failed, longest := failedWrites(d.writers[0].all()[acknowledged[d]-1:])
		l.t.Logf("%s: %d writes failed during the retirement, at most %d in a row", d.set, failed, longest)
		if longest > toleratedFailures {
			l.t.Errorf("%d writes in a row to %s failed during the retirement", longest, d.set)
		}
	}
}

// toleratedFailures allows for the writes that are in flight when a member of etcd stops or its leader changes.
const toleratedFailures = 2

// failedWrites counts the gaps in a client's acknowledged numbers.
func failedWrites(acknowledged []int) (total, longest int) {
	for i := 1; i < len(acknowledged); i++ {
		gap := acknowledged[i] - acknowledged[i-1] - 1
		total, longest = total+gap, max(longest, gap)
	}
	return total, longest
}

func (l *moveLab) explainFailure() {
	if !l.t.Failed() {
		return
	}
	for n := 1; n <= 3; n++ {
		l.t.Log(l.shell.sh(n, "journalctl -n 30 -o cat -u supd -u supd-keeper"))
	}
	l.t.Log(l.shell.sh(1, "exec 2>&1; supctl status; supctl get members -o wide; supctl volume list; supctl events | tail -n 40"))
}
