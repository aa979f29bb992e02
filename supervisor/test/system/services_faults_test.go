package system

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"supd/supervisor/test/waittest"
)

// clientPace is the time between a client's statements, and between its attempts to connect.
const clientPace = 100 * time.Millisecond

// inBackground runs do until the part ends or stop is called. stop waits for it.
func (l *serviceLab) inBackground(do func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(l.t.Context())
	var running sync.WaitGroup
	running.Go(func() { do(ctx) })

	stop = func() {
		cancel()
		running.Wait()
	}
	l.t.Cleanup(stop)
	return stop
}

// open returns a session that lasts until the part ends.
func (l *serviceLab) open(p servicePath) (session *postgresSession) {
	l.t.Helper()
	lifetime, cancel := context.WithTimeout(l.t.Context(), 3*waittest.Patience) // a part has several waits
	l.t.Cleanup(cancel)
	l.await(p.name+" connects", func(context.Context) (err error) {
		session, err = p.connect(lifetime)
		return err
	})
	return session
}

// stopDaemons keeps a busy and an idle connection on each path, while supd and the keepers are stopped and replaced.
func (l *serviceLab) stopDaemons() {
	t, paths := l.t, l.paths(primaryService, noHost)
	primary := hostNumber(l.target(primaryService).Node)
	var sessions []*postgresSession
	var stops []func()
	for _, p := range paths {
		idle, busy := l.open(p), l.open(p)
		sessions = append(sessions, idle, busy)
		stops = append(stops, l.inBackground(func(ctx context.Context) {
			for pause(ctx, 5*clientPace) {
				if _, err := busy.query(commitStatement); err != nil {
					t.Errorf("the connection from %s broke: %v", p.name, err)
					return
				}
			}
		}))
	}

	began := time.Now()
	l.must(primary, "systemctl stop supd")
	l.until(consoleHost, fmt.Sprintf("supctl get node h%d | grep -w Lost", primary))
	outage := time.Since(began)
	if l.long {
		outage = max(outage, time.Minute)
	}
	pause(t.Context(), outage-time.Since(began))
	l.awaitCommits(paths)

	for _, node := range nodesExcept(primary) {
		l.must(node, "systemctl stop supd")
	}
	began = time.Now()
	l.must(primary, "systemctl kill -s KILL --kill-whom=main supd-keeper")
	pause(t.Context(), outage-time.Since(began))
	l.awaitCommits(paths)

	for _, node := range nodesExcept(noHost) {
		l.must(node, "systemctl start --no-block supd")
	}
	l.awaitHealth()
	for _, node := range []int{primary, consoleHost} {
		l.must(node, "systemctl restart supd-keeper")
		l.until(node, "supctl node upgrade-keeper $(hostname)")
	}
	l.awaitHealth()

	for _, stop := range stops {
		stop()
	}
	for i, session := range sessions {
		if _, err := session.query(commitStatement); err != nil {
			t.Errorf("a connection from %s broke: %v", paths[i/2].name, err)
		}
	}
}

// switchOver changes the primary while clients keep connecting. supd is down on the console, whose rules therefore still
// lead to the first primary's node after that member has become a replica.
func (l *serviceLab) switchOver() {
	t, paths := l.t, l.paths(primaryService, noHost)
	var answers atomic.Int64
	for _, p := range paths {
		l.inBackground(func(ctx context.Context) {
			for pause(ctx, 2*clientPace) {
				attempt, cancel := context.WithTimeout(ctx, writeLimit)
				isReplica, err := p.query(attempt, "SELECT pg_is_in_recovery()")
				cancel()
				if err != nil { // a switchover ends connections
					continue
				}

				answers.Add(1)
				if isReplica != "f" {
					t.Errorf("%s has reached a replica", p.name)
					return
				}
			}
		})
	}

	throughConsole := l.nodePortPath(primaryService, outsideHost, consoleHost)
	switchovers := 1
	if l.long {
		switchovers = 2
	}
	l.must(consoleHost, "systemctl stop supd")
	for range switchovers {
		l.until(1, "supctl wait sts/pg --for=ready && supctl switchover pg --wait")
		l.must(1, "supctl wait sts/pg --for=ready")
		l.awaitCommits(paths)
	}
	t.Logf("%d connections were answered", answers.Load())

	primaryNode := strings.TrimSpace(l.must(1, "supctl get service "+primaryService+" -o 'jsonpath={.status.node}'"))
	detour := l.open(throughConsole)
	l.must(consoleHost, "systemctl start supd")
	l.until(consoleHost, "nft list ruleset | grep 'dnat to "+l.nodePortPath(primaryService, consoleHost, hostNumber(primaryNode)).server.String()+"'")

	// Nothing shows when the console's keeper has checked its connections.
	l.clock.sleep(t.Context(), 2*time.Second)
	if _, err := detour.query(commitStatement); err != nil {
		t.Errorf("a connection through the former primary's node broke when supd returned: %v", err)
	}
}

// blockedClient is in a call that does not return unless its connection is reset or refused.
type blockedClient struct {
	path servicePath
	kind string
	// returned is closed when the next two fields are set.
	returned   chan struct{}
	returnedAt time.Time
	err        error
}

func (l *serviceLab) startCall(p servicePath, kind string, call func(context.Context) (string, error)) *blockedClient {
	c := &blockedClient{path: p, kind: kind, returned: make(chan struct{})}
	l.inBackground(func(ctx context.Context) {
		_, c.err = call(ctx)
		c.returnedAt = time.Now()
		close(c.returned)
	})
	return c
}

// startWaiting returns a client on each path that awaits a reply.
func (l *serviceLab) startWaiting(paths []servicePath) (clients []*blockedClient) {
	for _, p := range paths {
		session := l.open(p)
		clients = append(clients, l.startCall(p, "awaiting a reply", func(context.Context) (string, error) {
			return session.query("SET client_connection_check_interval = '1s'; SELECT pg_sleep(3600)")
		}))
	}

	// Nothing shows when the other nodes have learned of these connections.
	l.clock.sleep(l.t.Context(), 2*time.Second)
	for _, c := range clients {
		if c.hasReturned() {
			l.t.Fatalf("%s has stopped waiting too early: %v", c.path.name, c.err)
		}
	}
	return clients
}

func (c *blockedClient) hasReturned() bool {
	select {
	case <-c.returned:
		return true
	default:
		return false
	}
}

func (l *serviceLab) awaitRelease(clients []*blockedClient) {
	l.t.Helper()
	l.await("all clients are released", func(context.Context) (err error) {
		for _, c := range clients {
			if !c.hasReturned() {
				err = errors.Join(err, fmt.Errorf("%s is still %s", c.path.name, c.kind))
			}
		}
		return err
	})

	for _, c := range clients {
		if errors.Is(c.err, net.ErrClosed) || errors.Is(c.err, syscall.ETIMEDOUT) {
			l.t.Errorf("%s has timed out while %s, want a reset or a refusal: %v", c.path.name, c.kind, c.err)
		}
	}
}

// retry makes a client reconnect as soon as its call has returned. The channel receives the time of its first commit.
func (l *serviceLab) retry(c *blockedClient) <-chan time.Time {
	committed := make(chan time.Time, 1)
	l.inBackground(func(ctx context.Context) {
		select {
		case <-ctx.Done():
			return
		case <-c.returned:
		}

		for {
			if _, err := c.path.query(ctx, commitStatement); err == nil {
				committed <- time.Now()
				return
			}
			if !pause(ctx, clientPace) {
				return
			}
		}
	})
	return committed
}

// watchPromotion returns a channel that receives the time at which the console first sees a serving primary on another host.
func (l *serviceLab) watchPromotion(former int) <-chan time.Time {
	promoted := make(chan time.Time, 1)
	l.inBackground(func(ctx context.Context) {
		for pause(ctx, 25*time.Millisecond) {
			status, err := l.readService(ctx, primaryService)
			if err == nil && hostNumber(status.Targets[0].Node) != former {
				promoted <- time.Now()
				return
			}
		}
	})
	return promoted
}

func (l *serviceLab) awaitTime(what string, event <-chan time.Time) (at time.Time) {
	l.t.Helper()
	l.await(what, func(context.Context) error {
		select {
		case at = <-event:
			return nil
		default:
			return errors.New("that has not happened")
		}
	})
	return at
}

// failOver applies commands of lab.sh to the primary's host, none of which lets its kernel close a connection. Clients of all
// kinds must be released and commit again while the host stays away.
func (l *serviceLab) failOver(host int, faults ...string) {
	paths := l.paths(primaryService, host)
	var idle []*postgresSession
	for _, p := range paths {
		idle = append(idle, l.open(p))
	}
	clients := l.startWaiting(paths)
	promotion := l.watchPromotion(host)

	failedAt := time.Now()
	for _, fault := range faults {
		l.doInLab(fault, strconv.Itoa(host))
	}
	for i, p := range paths {
		clients = append(clients,
			l.startCall(p, "sending", func(context.Context) (string, error) { return idle[i].query(commitStatement) }),
			l.startCall(p, "connecting", func(ctx context.Context) (string, error) { return p.query(ctx, commitStatement) }),
		)
	}
	var commits []<-chan time.Time
	for _, c := range clients {
		commits = append(commits, l.retry(c))
	}

	promotedAt := l.awaitTime("a replica is promoted", promotion)
	l.awaitRelease(clients)

	var table []string
	for i, c := range clients {
		committedAt := l.awaitTime(c.path.name+" commits again after "+c.kind, commits[i])
		table = append(table, fmt.Sprintf("%-16s  %-28s  released %+5.1f  committed %+5.1f  %v",
			c.kind, c.path.name, c.returnedAt.Sub(promotedAt).Seconds(), committedAt.Sub(promotedAt).Seconds(), c.err))
	}
	slices.Sort(table)
	l.t.Logf("The promotion took place %.1f s after h%d failed. Seconds from the promotion:\n%s",
		promotedAt.Sub(failedAt).Seconds(), host, strings.Join(table, "\n"))
}

func (l *serviceLab) losePrimary() {
	host := hostNumber(l.target(primaryService).Node)
	l.failOver(host, "cut")
	l.doInLab("boot", strconv.Itoa(host))
}

// rebootPrimary boots the primary's host again immediately. Unless the machine is busy, the host keeps the address and the role.
func (l *serviceLab) rebootPrimary() {
	before := l.service(primaryService)
	host := hostNumber(before.Node)
	clients := l.startWaiting(l.paths(primaryService, host))

	for _, verb := range []string{"cut", "boot"} {
		l.doInLab(verb, strconv.Itoa(host))
	}
	bootedAt := time.Now()
	l.awaitRelease(clients)
	l.t.Logf("the clients were released %.1f s after h%d had booted. The holder is %s",
		time.Since(bootedAt).Seconds(), host, l.service(primaryService).Node)
}

// freezePrimary reconnects a former holder whose processes are frozen, so that only its kernel can yield the address.
func (l *serviceLab) freezePrimary() {
	before := l.service(primaryService)
	host, address := hostNumber(before.Node), netip.MustParseAddr(before.Address)
	l.failOver(host, "freeze", "unplug") // in the other order, systemd-networkd would remove the addresses

	holder := hostNumber(l.service(primaryService).Node)
	holderMAC := strings.TrimSpace(l.must(holder, "cat /sys/class/net/eth0/address"))
	onlyHolderAnswers := func(context.Context) error {
		got, err := askARP(l.network(outsideHost), address)
		if err == nil && !slices.Equal(got, []string{holderMAC}) {
			err = fmt.Errorf("got answers from %v, want one from h%d at %s", got, holder, holderMAC)
		}
		return err
	}

	l.doInLab("plug", strconv.Itoa(host))
	pluggedAt := time.Now()
	l.await("the frozen host is on the network", func(context.Context) error {
		got, err := askARP(l.network(outsideHost), hostAddress(host))
		if err == nil && len(got) == 0 {
			err = errors.New("it does not answer for its own address")
		}
		return err
	})
	l.await("only the new holder answers ARP", onlyHolderAnswers)
	l.t.Logf("only the new holder answers %.1f s after the partition has healed", time.Since(pluggedAt).Seconds())

	for range 10 {
		if err := onlyHolderAnswers(l.t.Context()); err != nil {
			l.t.Fatal(err)
		}
	}
	l.must(outsideHost, "ip neighbor flush all")
	l.awaitCommits(l.paths(primaryService, host))

	hasAddress := "ip -brief address | grep -F " + address.String() + "/"
	l.must(host, hasAddress)
	l.doInLab("thaw", strconv.Itoa(host))
	l.until(host, "! "+hasAddress)
}

// hangPrimaryDisk freezes the disk that has both the primary's volume and supd's state, so that the node cannot follow the log.
// A load balancer's TCP check would keep choosing that host for as long as its node port accepted connections.
func (l *serviceLab) hangPrimaryDisk() {
	host := hostNumber(l.target(primaryService).Node)
	entrances := []servicePath{l.nodePortPath(primaryService, outsideHost, host), l.nodePortPath(primaryService, host, host)}
	clients := l.startWaiting(entrances)
	promotion := l.watchPromotion(host)
	l.doInLab("hang", strconv.Itoa(host), "state")
	defer l.doInLab("resume", strconv.Itoa(host))

	l.awaitTime("a replica is promoted", promotion)
	l.awaitRelease(clients)
	for _, p := range entrances {
		l.expectRefusal(p)
	}
	l.awaitCommits(l.paths(primaryService, host))
}

// loseReplica cuts off the node that holds the replicas' address. That may be the primary's node, because a holder keeps the address.
func (l *serviceLab) loseReplica() {
	host := hostNumber(l.service(replicaService).Node)
	outside := l.addressPath(replicaService, outsideHost)
	clients := l.startWaiting([]servicePath{outside, l.behindNAT(outside), l.addressPath(replicaService, consoleHost)})

	cutAt := time.Now()
	l.doInLab("cut", strconv.Itoa(host))
	l.awaitRelease(clients)
	l.t.Logf("the clients were released %.1f s after h%d lost power", time.Since(cutAt).Seconds(), host)

	for _, p := range l.paths(replicaService, host) {
		l.await(p.name+" reaches only a live replica", func(ctx context.Context) error {
			for range 8 {
				if isReplica, err := p.query(ctx, "SELECT pg_is_in_recovery()"); err != nil || isReplica != "t" {
					return errors.Join(err, fmt.Errorf("pg_is_in_recovery() returned %q", isReplica))
				}
			}
			return nil
		})
	}
	l.doInLab("boot", strconv.Itoa(host))
}
