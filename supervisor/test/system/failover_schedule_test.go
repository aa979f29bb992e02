package system

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"supd/supervisor/sys/xslices"
)

// failoverFault is something that happens to one host. strike returns its repair.
type failoverFault struct {
	name   string
	strike func(d *database, host int) (repair func())
	// fatal means that the host can no longer run a primary, so that writes resume only through a failover.
	fatal bool
}

// These faults strike the disk that holds the volumes. On a full one, a member may drop WAL that is not archived.
const (
	frozenDisk = "has a frozen disk"
	fullDisk   = "has a full disk"
	slowDisk   = "has a slow disk"
)

const (
	twoShutDown = "shuts down with the next host"
	allShutDown = "shuts down with both other hosts"
)

var supdOutage = commandFault("systemctl stop supd", "systemctl start --no-block supd")

var failoverFaults = []failoverFault{
	{"loses power", loseHost, true},
	{"is cut off from the other nodes", partitionHost, true},
	{"is unplugged", labFault("plug", "unplug"), true},
	{"is frozen", labFault("thaw", "freeze"), true},
	{"shuts down", labFault("boot", "off"), true},
	{twoShutDown, shutDownTogether(2), false},
	{allShutDown, shutDownTogether(3), false},
	{"leads the cluster and loses power", loseLeader, true},
	{fullDisk, keepFull, true},
	{fillingDisk, fillGradually, true},
	{frozenDisk, freezeVolumes, true},
	{"has stopped servers", stopProcesses(serverPIDs), true},
	{"has a frozen disk under supd's state", freezeState, false},
	{failingSyncs, failSyncs, false},
	{slowDisk, slowVolumes, false},
	{"has a stopped sender", stopProcesses(oneSenderPID), false},
	{"has stopped receivers", stopProcesses(receiverPIDs), false},
	{"loses supd", commandFault("systemctl kill -s KILL supd", "systemctl start supd"), false},
	{"loses its databases' processes", commandFault("for pid in $("+ownMemberPID+"); do kill -KILL $pid; done; true", "true"), false},
	{"is drained", commandFault("supctl node drain $(hostname)", "supctl node uncordon $(hostname)"), false},
	{"restarts supd and its keeper", commandFault("systemctl restart supd", "supctl node upgrade-keeper $(hostname)"), false},
	{"freezes the cluster", commandFault("supctl cluster freeze", "supctl cluster unfreeze"), false},
	{"rotates the cluster's CA", commandFault("supctl cluster rotate-ca", "true"), false},
	{"loses power and is forgotten", forgetHost, false},
}

// fixedFaults occur only in fixed schedules. They keep the status from seeing an outage that an action might cause, or do nothing.
var fixedFaults = []failoverFault{
	{"stops supd", supdOutage, false},
	{"stops supd, as do the others", onMemberHosts(supdOutage), false},
	{"has stopped managers", stopManagers, false},
	{"has stopped managers, as do the others", onMemberHosts(stopManagers), false},
	{"stays up", commandFault("true", "true"), false},
}

// commandFault returns a fault that is a command on the host.
func commandFault(strike, repair string) func(*database, int) func() {
	return func(d *database, host int) func() {
		d.until("struck", host, strike)
		return func() { d.until("repaired", host, repair) }
	}
}

// shutDownTogether returns a fault in which that many hosts begin their shutdowns at the same moment.
func shutDownTogether(count int) func(*database, int) func() {
	return func(d *database, host int) func() {
		var shutdowns errgroup.Group
		var boots []string
		for _, next := range []int{host, hostAfter(host), hostAfter(hostAfter(host))}[:count] {
			shutdowns.Go(func() error { return d.lab.Do("off", fmt.Sprint(next)) })
			boots = append(boots, fmt.Sprint("boot ", next))
		}
		if err := shutdowns.Wait(); err != nil {
			d.t.Fatal(err)
		}
		return func() { d.do(boots...) }
	}
}

// forgetHost removes a dead host's node from the cluster. The host then turns out to be repairable, and its node is restored.
func forgetHost(d *database, host int) (repair func()) {
	boot := loseHost(d, host)
	d.until("forgotten", consoleHost, fmt.Sprintf("supctl node forget h%d --confirm h%[1]d", host))

	return func() {
		d.until("restored", consoleHost, fmt.Sprintf("supctl node unforget h%d", host))
		boot()
	}
}

// partitionHost cuts a host off from the other nodes. The client can still reach the host, and uses it as its first name server.
func partitionHost(d *database, host int) (repair func()) {
	route := func(verb string) {
		others := ""
		for other := 1; other <= consoleHost; other++ {
			if other != host {
				others += fmt.Sprint(" ", other)
			}
		}
		d.must(host, fmt.Sprintf("for n in%s; do ip route %s blackhole 10.77.0.$n; done", others, verb))
		for other := 1; other <= consoleHost; other++ {
			if other != host {
				d.must(other, fmt.Sprintf("ip route %s blackhole 10.77.0.%d", verb, host))
			}
		}
	}

	useNameServers(d, host, consoleHost)
	route("add")
	return func() {
		route("delete")
		useNameServers(d, consoleHost)
	}
}

// useNameServers makes the outside host ask these nodes, in this order.
func useNameServers(d *database, hosts ...int) {
	lines := xslices.Map(hosts, func(host int) string { return fmt.Sprintf("'nameserver 10.77.0.%d'", host) })
	d.must(outsideHost, `printf '%s\n' 'options timeout:1 attempts:1' `+strings.Join(lines, " ")+" >/etc/resolv.new && mv /etc/resolv.new /etc/resolv.conf")
}

func loseLeader(d *database, host int) (repair func()) {
	makeLeader(d, host)
	return loseHost(d, host)
}

func makeLeader(d *database, host int) {
	if _, err := d.sh(host, fmt.Sprintf("supctl cluster transfer-leader h%d", host)); err != nil {
		d.t.Logf("h%d does not lead, for example because it is no voter: %v", host, err)
	}
}

// failoverRound is one host fault, and one action for each set.
type failoverRound struct {
	actions []adminAction
	choice  int
	fault   failoverFault
	// The fault strikes the host of the primary of the set with the index focus, or the next host if sparesPrimary is set.
	focus         int
	sparesPrimary bool
	// host, if set, is where the primaries are when the round begins.
	host int
	// harmless means that the actions must succeed, that each primary must keep its role and its process, and that no member may be rebuilt.
	harmless bool
	// A round with a promise strikes when the actions are done, and repairs the host only when writes have resumed. Other rounds
	// strike after delay, and repair the host after duration.
	promise         bool
	delay, duration time.Duration
	// managerSignal, if set, goes to the managers on the other hosts just before the fault.
	managerSignal string
}

func (r failoverRound) String() string {
	actions := strings.Join(xslices.Map(r.actions, func(action adminAction) string { return action.name }), ", ")
	host := fmt.Sprintf("the host of primary %d", r.focus)
	if r.sparesPrimary {
		host = "the host after " + host
	}
	if r.managerSignal != "" {
		host = "the other managers get SIG" + r.managerSignal + ", and " + host
	}
	if r.promise {
		return fmt.Sprintf("%s (choice %d). Then %s %s until writes resume", actions, r.choice, host, r.fault.name)
	}
	return fmt.Sprintf("%s (choice %d). After %v, %s %s for %v", actions, r.choice, r.delay, host, r.fault.name, r.duration)
}

// directedRound returns a round with a promise. Its actions are for PostgreSQL, MariaDB and Redis, and take their first choice.
func directedRound(t *testing.T, fault string, actions ...string) failoverRound {
	t.Helper()
	round := failoverRound{promise: true}

	var found bool
	if round.fault, found = xslices.Find(slices.Concat(failoverFaults, fixedFaults), func(f failoverFault) bool { return f.name == fault }); !found {
		t.Fatalf("there is no fault %q", fault)
	}
	for _, name := range actions {
		action, found := xslices.Find(slices.Concat(adminActions, fixedActions, archiveActions, archiveHazards), func(d adminAction) bool { return d.name == name })
		if !found {
			t.Fatalf("there is no action %q", name)
		}
		round.actions = append(round.actions, action)
	}
	return round
}

// shortFailoverWalk returns the rounds that CI plays: two in which an earlier release fails, one in which a host fails
// during changes of primary, and one with a frozen disk.
func shortFailoverWalk(t *testing.T) (rounds []failoverRound) {
	t.Helper()
	overlapping := directedRound(t, "is unplugged", "switch over", "restart", "fail over")
	overlapping.promise, overlapping.delay, overlapping.duration = false, time.Second, 5*time.Second

	frozen := directedRound(t, frozenDisk, doNothing, doNothing, doNothing)
	frozen.host = oneDiskHost

	for i, fault := range []string{fullDisk, "loses power"} {
		rounds = append(rounds, directedRound(t, fault, failoverMutations[i].actions...))
	}
	rounds[0].managerSignal, rounds[1].managerSignal = "STOP", "KILL"
	return append(rounds, overlapping, frozen)
}

// failoverSchedule shuffles the actions and the faults, so that each occurs once before any is repeated.
type failoverSchedule struct {
	random    *rand.Rand
	databases []string
	long      bool

	dealt         int
	actions       [][]adminAction // the remaining ones of each database
	fatal, others []failoverFault
}

func newFailoverSchedule(seed uint64, databases []string, long bool) *failoverSchedule {
	return &failoverSchedule{random: rand.New(rand.NewPCG(seed, 1)), databases: databases, long: long, actions: make([][]adminAction, len(databases))}
}

// next returns the next round. Every second round has a promise, and every third an outage of the repository, beginning with the first.
func (s *failoverSchedule) next() failoverRound {
	round := failoverRound{choice: s.random.IntN(1000), focus: s.random.IntN(len(s.databases)), promise: s.dealt%2 == 0}
	hasOutage := s.dealt%3 == 0
	round.managerSignal = []string{"", "KILL", "STOP", "STOP", "KILL"}[s.dealt%5]
	s.dealt++

	for i, database := range s.databases {
		if hasOutage && database == archivedDatabase {
			round.actions = append(round.actions, archiveActions[s.random.IntN(len(archiveActions))])
			continue
		}
		if len(s.actions[i]) == 0 {
			s.actions[i] = s.shuffleActions(database)
		}
		round.actions = append(round.actions, s.actions[i][0])
		s.actions[i] = s.actions[i][1:]
	}

	if round.promise {
		round.fault = dealFault(s.random, &s.fatal, func(f failoverFault) bool { return f.fatal })
		return round
	}
	round.fault = dealFault(s.random, &s.others, func(failoverFault) bool { return true })
	round.sparesPrimary = s.random.IntN(3) == 0
	round.delay = time.Duration(s.random.IntN(80)) * 100 * time.Millisecond
	round.duration = time.Duration(1+s.random.IntN(int(hangTime.Seconds()))) * time.Second
	return round
}

// shuffleActions returns a database's actions in random order. In a long walk, the slow ones take the third, fifth and seventh
// place. The sets then wait for them together, and no fault cuts them short the first time. Mistakes recur, because there are many.
func (s *failoverSchedule) shuffleActions(database string) []adminAction {
	actions := xslices.Filter(adminActions, func(action adminAction) bool { return action.appliesTo(database) })
	slow := xslices.Filter(actions, func(action adminAction) bool { return action.slow && s.long })
	actions = slices.DeleteFunc(actions, func(action adminAction) bool { return action.slow })

	s.random.Shuffle(len(actions), func(i, j int) { actions[i], actions[j] = actions[j], actions[i] })
	const mistakePeriod = 5 // odd, so that they occur in both kinds of round
	for i := 1; i < len(actions); i += mistakePeriod {
		actions = slices.Insert(actions, i, mistakeAction)
	}
	for i, action := range slow {
		actions = slices.Insert(actions, 2+2*i, action)
	}
	return actions
}

func dealFault(random *rand.Rand, remaining *[]failoverFault, fits func(failoverFault) bool) failoverFault {
	if len(*remaining) == 0 {
		*remaining = xslices.Filter(failoverFaults, fits)
	}
	i := random.IntN(len(*remaining))
	fault := (*remaining)[i]
	*remaining = slices.Delete(*remaining, i, i+1)
	return fault
}

func TestFailoverScheduleIsCompleteAndRepeatable(t *testing.T) {
	t.Parallel()
	deal := func(seed uint64) (rounds string) {
		schedule := newFailoverSchedule(seed, []string{"postgres-ha", "mariadb-ha", "redis-ha"}, true)
		for range 2 * max(len(adminActions), len(failoverFaults)) {
			rounds += schedule.next().String() + "\n"
		}
		return rounds
	}

	rounds := deal(1)
	if rounds != deal(1) || rounds == deal(2) {
		t.Errorf("the seed does not determine the schedule:\n%s", rounds)
	}

	actions := xslices.Map(adminActions, func(action adminAction) string { return action.name })
	faults := xslices.Map(failoverFaults, func(fault failoverFault) string { return fault.name })
	for _, name := range append(actions, faults...) {
		if !strings.Contains(rounds, name) {
			t.Errorf("the schedule lacks %q:\n%s", name, rounds)
		}
	}
}
