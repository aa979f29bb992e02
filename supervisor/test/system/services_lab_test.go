package system

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
	"supd/supervisor/test/labtest"
	"supd/supervisor/test/manualtest"
)

// The services of testdata/services/pg.hcl.
const (
	primaryService = "pg-rw"
	replicaService = "pg-ro"
)

// serviceLimit bounds each wait, on the stallClock. It is shorter than the time after which Linux gives up on a connection.
const serviceLimit = 100 * time.Second

// serviceLab has PostgreSQL on h1 to h3, a console that is a node without members, and an outside host.
type serviceLab struct {
	*manualHosts
	serviceSetup
	api   *client.Client
	clock *stallClock
}

// serviceSetup is the lab's variant, the set's network mode, and the length of the test.
type serviceSetup struct {
	variant, mode string
	long          bool
	// hasStateDisks gives each host of the set a disk for supd and its volumes, which a test can freeze.
	hasStateDisks bool
}

func newServiceLab(t *testing.T, setup serviceSetup) *serviceLab {
	t.Helper()
	useDatabaseImage(t)
	t.Setenv("LAB_VARIANT", setup.variant)
	l := &serviceLab{manualHosts: &manualHosts{t: t, lab: labtest.New(t, "services")}, serviceSetup: setup}
	l.lab.Lend("nft")
	if err := os.CopyFS(l.lab.Layer()+"/services", os.DirFS("testdata/services")); err != nil {
		t.Fatal(err)
	}

	if setup.hasStateDisks {
		for _, host := range nodesExcept(consoleHost) {
			l.doInLab("disk", strconv.Itoa(host), "state", stateDir, "4G")
		}
	}
	l.doInLab("up")
	l.until(1, "[ $(supctl get nodes | grep -w Ready | grep -cw voter) = 3 ]")
	l.doInLab("new", strconv.Itoa(consoleHost))
	l.doInLab("boot", strconv.Itoa(outsideHost))
	l.must(outsideHost, "sh /services/outside.sh")
	if setup.variant == "managed" {
		l.openFirewalld()
	}

	api, err := client.New("unix://"+l.path(consoleHost, "/run/supd/supd.sock"), client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(api.Close)
	l.api, l.clock = api, startStallClock(t)

	l.until(consoleHost, "supctl get node $(hostname) | grep -w Ready && supctl node cordon $(hostname)")
	l.must(consoleHost, "supctl cluster address-pool 10.77.0.128/25")
	l.must(consoleHost, "sed 's/\"MODE\"/\""+setup.mode+"\"/' /services/pg.hcl >pg.hcl && supctl apply -f pg.hcl --wait")
	l.must(consoleHost, "supctl exec "+l.target(primaryService).Member+" -- psql -c 'CREATE TABLE writes (at timestamptz DEFAULT now())'")
	return l
}

// openFirewalld allows replication, as the manual says for the mode. It opens no port for the services.
func (l *serviceLab) openFirewalld() {
	commands := []string{"firewall-cmd --permanent --add-port=5432/tcp", "firewall-cmd --reload"}
	if l.mode == "Pool" {
		firewalls := manualtest.Section(l.t, "../../../configs/docs/concepts/network.md", "Firewalls")
		commands = regexp.MustCompile(`(?m)^firewall-cmd .*`).FindAllString(firewalls, -1)
	}
	for host := 1; host <= consoleHost; host++ {
		l.must(host, strings.Join(commands, " && "))
	}
}

// path returns where this process sees a file of a host.
func (l *serviceLab) path(host int, file string) string {
	return (&walkHosts{hosts: l.lab}).at(host, file)
}

func (l *serviceLab) network(host int) string { return l.path(host, "/proc/1/ns/net") }

func hostAddress(host int) netip.Addr { return netip.AddrFrom4([4]byte{10, 77, 0, byte(host)}) }

// await repeats try until it succeeds. Each attempt has a deadline, so that a lost packet does not use up the whole limit.
func (l *serviceLab) await(what string, try func(context.Context) error) {
	l.t.Helper()
	err := l.clock.await(l.t.Context(), serviceLimit, func() error {
		ctx, cancel := context.WithTimeout(l.t.Context(), 20*time.Second)
		defer cancel()
		return try(ctx)
	})
	if err != nil {
		l.t.Fatalf("waiting until %s: %v", what, err)
	}
}

func (l *serviceLab) readService(ctx context.Context, name string) (*spec.ServiceStatus, error) {
	service, _, err := client.Get[spec.Service](ctx, l.api, client.Services, spec.DefaultNS, name, client.ReadOptions{})
	if err != nil {
		return nil, err
	}
	if service.Status == nil || len(service.Status.Targets) == 0 {
		return nil, fmt.Errorf("service %s has no target: %+v", name, service.Status)
	}
	return service.Status, nil
}

// service waits until a service has a target, and returns its status.
func (l *serviceLab) service(name string) (status *spec.ServiceStatus) {
	l.t.Helper()
	l.await("the service has a target", func(ctx context.Context) (err error) {
		status, err = l.readService(ctx, name)
		return err
	})
	return status
}

func (l *serviceLab) target(service string) spec.ServiceTarget { return l.service(service).Targets[0] }

// addressPath returns the path from a host to a service's address.
func (l *serviceLab) addressPath(service string, host int) servicePath {
	status := l.service(service)
	server := netip.AddrPortFrom(netip.MustParseAddr(status.Address), uint16(status.Ports[0].Port))
	return servicePath{name: fmt.Sprintf("h%d to the address", host), network: l.network(host), server: server}
}

// nodePortPath returns the path from a host to a service's node port on the node entry.
func (l *serviceLab) nodePortPath(service string, host, entry int) servicePath {
	server := netip.AddrPortFrom(hostAddress(entry), uint16(l.service(service).Ports[0].NodePort))
	return servicePath{name: fmt.Sprintf("h%d to the port of h%d", host, entry), network: l.network(host), server: server}
}

// behindNAT moves the client of a path from the outside host into its container.
func (l *serviceLab) behindNAT(p servicePath) servicePath {
	p.name, p.network = "NAT on "+p.name, l.path(outsideHost, "/run/netns/container")
	return p
}

// paths returns all kinds of paths to a service whose client and entry are not on the host avoided.
func (l *serviceLab) paths(service string, avoided int) []servicePath {
	outside := l.addressPath(service, outsideHost)
	paths := []servicePath{outside, l.behindNAT(outside), l.behindNAT(l.nodePortPath(service, outsideHost, consoleHost))}
	for _, node := range nodesExcept(avoided) {
		paths = append(paths, l.addressPath(service, node), l.nodePortPath(service, node, node), l.nodePortPath(service, outsideHost, node))
	}
	return paths
}

// noHost is the host to avoid if all are up.
const noHost = 0

func nodesExcept(host int) []int {
	return slices.DeleteFunc([]int{1, 2, 3, consoleHost}, func(node int) bool { return node == host })
}

const commitStatement = "INSERT INTO writes DEFAULT VALUES"

// awaitCommits waits until a new connection commits on each path.
func (l *serviceLab) awaitCommits(paths []servicePath) {
	l.t.Helper()
	for _, p := range paths {
		l.await(p.name+" commits", func(ctx context.Context) error {
			_, err := p.query(ctx, commitStatement)
			return err
		})
	}
}

// awaitHealth waits until a failover is possible, both replicas are served, and all paths lead to the primary.
func (l *serviceLab) awaitHealth() {
	l.t.Helper()
	l.until(consoleHost, "[ $(supctl get nodes | grep -cw Ready) = 4 ]")
	l.await("the set is healthy", func(ctx context.Context) error {
		set, _, setErr := client.Get[spec.StatefulSet](ctx, l.api, client.StatefulSets, spec.DefaultNS, "pg", client.ReadOptions{})
		replicas, serviceErr := l.readService(ctx, replicaService)
		if err := errors.Join(setErr, serviceErr); err != nil {
			return err
		}

		r := set.Status.Replication
		streaming := xslices.Count(r.Replicas, func(replica spec.ReplicaStatus) bool { return replica.Streaming })
		if !r.Possible || streaming < 2 || len(replicas.Targets) < 2 {
			return fmt.Errorf("%s. %s leads to %v", describeReplication(r), replicaService, replicas.Targets)
		}
		return nil
	})
	l.awaitCommits(l.paths(primaryService, noHost))
}

// diagnose logs the state of the cluster and of each host's kernel. Some hosts may be off.
func (l *serviceLab) diagnose() {
	const overview = "supctl status; supctl get services; supctl get members -o wide; supctl events | tail -n 40; "
	const kernel = "ip -brief address; nft list ruleset | sed -n '/^table.*supd/,/^}/p'; timeout 5 journalctl -n 20 -u supd-keeper"
	for _, host := range nodesExcept(noHost) {
		command := kernel
		if host == consoleHost {
			command = overview + kernel
		}
		if _, err := l.run(host, command); err != nil {
			l.t.Logf("cannot inspect h%d: %v", host, err)
		}
	}
}
