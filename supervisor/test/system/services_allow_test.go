package system

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"syscall"
)

// memberPaths returns the paths from a host to each member's own address.
func (l *serviceLab) memberPaths(host int, source net.IP) (paths []servicePath) {
	for _, target := range append(l.service(replicaService).Targets, l.target(primaryService)) {
		server := netip.AddrPortFrom(netip.MustParseAddr(target.IP), 5432)
		paths = append(paths, servicePath{name: fmt.Sprintf("h%d to %s", host, target.Member), network: l.network(host), source: source, server: server})
	}
	return paths
}

func (l *serviceLab) awaitAnswers(paths []servicePath) {
	l.t.Helper()
	for _, p := range paths {
		l.await(p.name+" is answered", func(ctx context.Context) error {
			_, err := p.query(ctx, "SELECT 1")
			return err
		})
	}
}

// awaitResets waits for supd's own refusal. That of a firewall would be another error.
func (l *serviceLab) awaitResets(paths []servicePath) {
	l.t.Helper()
	for _, p := range paths {
		l.await(p.name+" is refused", func(ctx context.Context) error {
			if _, err := p.query(ctx, "SELECT 1"); !errors.Is(err, syscall.ECONNREFUSED) {
				return fmt.Errorf("got the error %v", err)
			}
			return nil
		})
	}
}

// restrictMembers leaves the set with network.allow, so the later parts also show that it does not disturb services.
func (l *serviceLab) restrictMembers() {
	allow := func(clients string) string {
		const edit = `sed 's|network { mode = .*|network {\nmode = "%s"\nallow = [%s]\n}|' /services/pg.hcl >pg.hcl && supctl apply -f pg.hcl --wait`
		return l.must(consoleHost, fmt.Sprintf(edit, l.mode, clients))
	}
	application, stranger := l.memberPaths(outsideHost, nil), l.memberPaths(outsideHost, net.IPv4(10, 77, 0, 10))
	l.awaitAnswers(stranger)
	forwarded, direct := l.open(l.addressPath(primaryService, outsideHost)), l.open(stranger[0])

	allow(`"10.77.0.9"`)
	l.awaitResets(stranger)
	l.awaitAnswers(application)
	if _, err := direct.query("SELECT 1"); err == nil {
		l.t.Error("the stranger has kept its connection")
	}
	if out := l.must(consoleHost, "supctl describe sts pg"); !strings.Contains(out, "10.77.0.9/32, all nodes and members") {
		l.t.Errorf("describe does not show the clients:\n%s", out)
	}

	allow(`"cluster"`)
	l.awaitResets(application)
	for _, node := range nodesExcept(noHost) {
		l.awaitAnswers(l.memberPaths(node, nil))
	}
	if _, err := forwarded.query(commitStatement); err != nil {
		l.t.Errorf("the connection through the service broke: %v", err)
	}

	replica := hostNumber(l.target(replicaService).Node)
	l.must(replica, "systemctl stop supd && nft flush ruleset && if systemctl is-active firewalld; then "+restartFirewalld+"; fi")
	l.awaitResets(stranger)
	l.must(replica, "systemctl start supd")

	// Stopping the members removes the rules, although supd has not changed what it wants.
	l.awaitHealth()
	l.must(replica, "systemctl restart supd-members")
	l.awaitHealth()
	for _, p := range stranger {
		l.expectRefusal(p)
	}
}
