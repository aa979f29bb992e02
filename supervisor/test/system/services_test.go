package system

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
	"supd/supervisor/test/labtest"
	"supd/supervisor/test/waittest"
)

// TestLabServices checks what services promise, with PostgreSQL behind an address and a node port. Its clients have no timeouts.
// They run outside the cluster, behind NAT and on the nodes. The test logs how long they take to recover, but does not judge that.
func TestLabServices(t *testing.T) {
	waittest.Long(t)
	checkServices(t, serviceSetup{variant: "plain", mode: "Node"})
}

// TestSoakServices is the long form of TestLabServices, with the other combinations of the lab's variant and the network mode.
func TestSoakServices(t *testing.T) {
	waittest.Long(t)
	for _, setup := range []serviceSetup{
		{variant: "managed", mode: "Pool", long: true},
		{variant: "managed", mode: "Node", long: true},
		{variant: "plain", mode: "Pool", long: true},
	} {
		t.Run(setup.variant+"-"+setup.mode, func(t *testing.T) { checkServices(t, setup) })
	}
}

// serviceParts run in this order. Each begins with a healthy set.
var serviceParts = []struct {
	name     string
	run      func(*serviceLab)
	longOnly bool
}{
	{name: "the primary sees its clients and its members", run: (*serviceLab).reachPrimary},
	{name: "connections are spread over the replicas", run: (*serviceLab).reachReplicas},
	{name: "nothing else is reachable", run: (*serviceLab).refuseStrangers},
	{name: "the members admit only their clients", run: (*serviceLab).restrictMembers},
	{name: "the status shows how to fix a firewall", run: (*serviceLab).fixFirewall},
	{name: "connections survive supd and the keeper", run: (*serviceLab).stopDaemons},
	{name: "no connection reaches a replica", run: (*serviceLab).switchOver},
	{name: "the clients of a dead primary are released", run: (*serviceLab).losePrimary, longOnly: true},
	{name: "the clients of a rebooted holder are released", run: (*serviceLab).rebootPrimary, longOnly: true},
	{name: "a frozen holder releases its clients and its address", run: (*serviceLab).freezePrimary},
	{name: "a host whose disk hangs stops forwarding to its former primary", run: (*serviceLab).hangPrimaryDisk},
	{name: "the replicas' address leaves a dead holder", run: (*serviceLab).loseReplica, longOnly: true},
	{name: "the services follow the set through its life", run: (*serviceLab).followLife, longOnly: true},
	{name: "deleted services leave nothing behind", run: (*serviceLab).deleteServices},
}

func checkServices(t *testing.T, setup serviceSetup) {
	setup.hasStateDisks = true
	l := newServiceLab(t, setup)
	for _, part := range serviceParts {
		if part.longOnly && !setup.long {
			continue
		}

		passed := t.Run(part.name, func(t *testing.T) {
			l.t = t
			l.awaitHealth()
			part.run(l)
		})
		l.t = t
		if !passed {
			l.diagnose()
			return
		}
	}
}

// reachPrimary checks the client's address as the primary sees it. The primary is also one of the members that use the service's name.
func (l *serviceLab) reachPrimary() {
	got, err := l.addressPath(primaryService, outsideHost).query(waittest.Context(l.t), "SELECT host(inet_client_addr())")
	if want := hostAddress(outsideHost).String(); err != nil || got != want {
		l.t.Errorf("the primary sees the client as %q (%v), want %s", got, err, want)
	}

	address := l.service(primaryService).Address
	l.must(consoleHost, "supctl exec pg-0 -- getent hosts "+primaryService+" | grep -w "+address)
	for ordinal := range 3 {
		l.must(consoleHost, fmt.Sprintf("supctl exec pg-%d -- timeout 60 psql -h %s -c '%s'", ordinal, primaryService, commitStatement))
	}
}

func (l *serviceLab) reachReplicas() {
	want := xslices.Map(l.service(replicaService).Targets, func(target spec.ServiceTarget) string { return target.IP + " true" })
	slices.Sort(want)

	for _, p := range l.paths(replicaService, noHost) {
		reached := map[string]bool{}
		l.await(p.name+" has reached both replicas", func(ctx context.Context) error {
			for range 8 {
				server, err := p.query(ctx, "SELECT host(inet_server_addr()) || ' ' || pg_is_in_recovery()")
				if err != nil {
					return err
				}
				reached[server] = true
			}
			if got := slices.Sorted(maps.Keys(reached)); !slices.Equal(got, want) {
				return fmt.Errorf("got the servers %q, want %q", got, want)
			}
			return nil
		})
	}
}

func (l *serviceLab) refuseStrangers() {
	for _, service := range []string{primaryService, replicaService} {
		paths := []servicePath{l.addressPath(service, outsideHost)}
		for _, node := range nodesExcept(noHost) {
			paths = append(paths, l.nodePortPath(service, outsideHost, node))
		}
		for _, p := range paths {
			p.source = net.IPv4(10, 77, 0, 10)
			l.expectRefusal(p)
		}
	}

	// The holder gets a server on all of its addresses. firewalld allows that port by default.
	const ssh = 22
	status := l.service(primaryService)
	holder := hostNumber(status.Node)
	var server net.Listener
	err := labtest.InNetwork(l.network(holder), func() (err error) {
		server, err = net.ListenTCP("tcp4", &net.TCPAddr{Port: ssh})
		return err
	})
	if err != nil {
		l.t.Fatal(err)
	}
	defer server.Close()

	p := l.addressPath(primaryService, outsideHost)
	for _, port := range []int{ssh, status.Ports[0].NodePort} {
		p.server = netip.AddrPortFrom(p.server.Addr(), uint16(port))
		l.expectRefusal(p)
	}

	p.server = netip.AddrPortFrom(hostAddress(holder), ssh)
	conn, err := p.dial(waittest.Context(l.t))
	if err != nil {
		l.t.Fatalf("the server is unreachable even at the holder's own address: %v", err)
	}
	conn.Close()
}

// expectRefusal fails the test unless a connection is rejected. A firewall's rejection appears as an unreachable host.
func (l *serviceLab) expectRefusal(p servicePath) {
	l.t.Helper()
	conn, err := p.dial(waittest.Context(l.t))
	if err == nil {
		conn.Close()
	}
	if !errors.Is(err, syscall.ECONNREFUSED) && !errors.Is(err, syscall.EHOSTUNREACH) {
		l.t.Errorf("connecting from %v to %s: got the error %v, want a refusal", p.source, p.server, err)
	}
}

// fixFirewall makes the console drop forwarded packets, as Docker and ufw do, and runs the command that the status suggests.
func (l *serviceLab) fixFirewall() {
	const cause = "the firewall drops connections to service"
	p := l.nodePortPath(primaryService, outsideHost, consoleHost)
	l.must(consoleHost, "nft 'add table inet filter; add chain inet filter forward { type filter hook forward priority 0; policy drop; }'")

	ctx, cancel := context.WithTimeout(l.t.Context(), writeLimit)
	defer cancel()
	if _, err := p.query(ctx, commitStatement); err == nil {
		l.t.Fatal("the firewall does not block the service")
	}

	l.until(1, "supctl status | grep '"+cause+"'")
	status := l.must(1, "supctl status || true")
	fix := regexp.MustCompile(`nft '[^']+'`).FindString(status)
	if fix == "" {
		l.t.Fatalf("the status suggests no nft command:\n%s", status)
	}

	l.must(consoleHost, fix)
	l.awaitCommits([]servicePath{p})
	l.until(1, "supctl status >status && ! grep '"+cause+"' status")
	l.must(consoleHost, "nft delete table inet filter")
}

// followLife moves the primary, scales the set, restores it, and deletes and reapplies it. The clients keep their settings throughout.
func (l *serviceLab) followLife() {
	paths, primary := l.paths(primaryService, noHost), l.target(primaryService)
	supctl := func(format string, args ...any) {
		l.until(1, "supctl "+fmt.Sprintf(format, args...)+" --timeout 5m")
	}

	l.must(1, fmt.Sprintf("supctl node uncordon h%d", consoleHost))
	for _, node := range []string{fmt.Sprint("h", consoleHost), primary.Node} {
		supctl("move %s --to %s --wait", primary.Member, node)
		l.awaitHealth()
		supctl("switchover pg --to %s --wait", primary.Member)
		l.awaitCommits(paths)
	}
	l.must(1, fmt.Sprintf("supctl node cordon h%d", consoleHost))

	for _, members := range []int{1, 3} {
		supctl("scale pg --replicas %d --wait", members)
		l.awaitCommits(paths)
	}

	supctl("stop pg")
	l.await("the stopped set refuses connections", func(ctx context.Context) error {
		if _, err := paths[0].query(ctx, commitStatement); !errors.Is(err, syscall.ECONNREFUSED) {
			return fmt.Errorf("got the error %w", err)
		}
		return nil
	})
	supctl("volume snapshot pg --name before --copy")
	supctl("volume restore pg --snapshot before --copy --confirm pg")
	supctl("start pg")
	l.awaitCommits(paths)

	supctl("delete sts pg --wait")
	l.must(consoleHost, "supctl apply -f pg.hcl --wait --timeout 5m")
	l.awaitCommits(paths)
}

func (l *serviceLab) deleteServices() {
	var clients []*blockedClient
	var addresses []string
	for _, service := range []string{primaryService, replicaService} {
		clients = append(clients, l.startWaiting(l.paths(service, noHost))...)
		addresses = append(addresses, l.service(service).Address)
	}
	paths := l.paths(primaryService, noHost)

	// An earlier part may have restricted the members' clients. Those rules must disappear too.
	l.must(consoleHost, "sed -i '/^allow = /d' pg.hcl && supctl apply -f pg.hcl")
	l.must(consoleHost, "supctl delete service "+primaryService+" && supctl delete service "+replicaService)
	l.awaitRelease(clients)

	traces := "supd-services|" + strings.Join(addresses, "|")
	for _, node := range nodesExcept(noHost) {
		l.until(node, "nft list tables >state && ip address >>state && ip route show table all >>state && ! grep -E '"+traces+"' state")
	}
	if l.mode == "Node" {
		for _, node := range nodesExcept(noHost) {
			l.until(node, "grep -x 0 /proc/sys/net/ipv4/conf/eth0/forwarding")
		}
	}
	for _, p := range paths {
		if !slices.Contains(addresses, p.server.Addr().String()) {
			l.expectRefusal(p)
		}
	}
}
