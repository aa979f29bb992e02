package system

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"supd/supervisor/test/labtest"
	"supd/supervisor/test/waittest"
)

const wireGuardPage = "guides/wireguard.md"

// createTunDevice stands in for udev, which the lab's hosts lack.
const createTunDevice = "mkdir -p /dev/net && mknod /dev/net/tun c 10 200"

// TestSoakWireGuard follows the guide on three nodes with a round trip of 20 ms, and counts the elections while PostgreSQL
// takes writes. The fourth host is first the application, and then the laptop.
func TestSoakWireGuard(t *testing.T) {
	waittest.Long(t)
	const client = 4
	useDatabaseImage(t)
	h := &manualHosts{t: t, lab: labtest.New(t, "WireGuard")}
	h.lab.UnpackEverywhere("iputils-ping", "wireguard-go", "wireguard-tools")
	h.doInLab("up", "installed")
	h.doInLab("new", strconv.Itoa(client), "installed")
	for n := 1; n <= 3; n++ {
		h.lab.Delay(n, 5*time.Millisecond) // a round trip crosses two links twice
	}
	h.connectWithWireGuard(client)
	h.must(1, "ping -q -c 20 -i 0.1 100.64.0.2 | awk -F '[=/]' '/^rtt/ { print; least = $5 } END { exit least < 19 }'")

	cluster := h.commands(wireGuardPage, "Create the cluster", 2)
	join := h.replace(cluster[1], "TOKEN", printedToken.FindString(h.must(1, cluster[0])))
	h.must(2, join)
	h.must(3, h.replace(join, "--ip 100.64.0.2", "--ip 100.64.0.3"))
	h.startProductionPostgres("100.64.0.0/24")
	h.makeClient(client)

	const app = "PGPASSWORD=$(cat app-password) PGUSER=app PGSSLMODE=verify-full PGSSLROOTCERT=ca.crt PGHOST=100.64.0.2 PGPORT=30432 "
	before := h.raftTerm()
	h.must(client, app+"pgbench --initialize --quiet && "+app+"pgbench --client 4 --skip-some-updates --time 120")
	after := h.raftTerm()
	t.Logf("%d elections during two minutes of writes, which began in term %d", after-before, before)
	if after != before {
		t.Errorf("got %d elections, want none", after-before)
	}

	// Without allow, the service refuses the addresses of the tunnel.
	h.must(1, "grep -vF 100.64.0.0/24 postgres.hcl | supctl apply -f -")
	h.until(client, app+"psql -c '' 2>&1 | grep 'Connection refused'")

	h.must(client, "systemctl stop wg-quick@wg0")
	h.admitWithSSH(client)
	laptop := h.commands(wireGuardPage, "Connect from a laptop", 2)
	h.must(client, h.replace(laptop[0], "PUBLIC_ADDRESS", "10.77.0.1")+" >ssh.log 2>&1")
	h.must(client, laptop[1])
	h.must(client, app+"psql -h localhost -p 15432 -c 'SELECT count(*) FROM pgbench_history'")

	// The tunnel outlasts the handover. After this reboot, the address appears later than the daemon.
	h.until(1, "supctl get sts pg -o 'jsonpath={.status.replication.node}' | grep -x h3 || "+
		"{ supctl switchover pg --wait --to $(supctl get members | awk '$1 ~ /^pg-/ && / h3 / { print $1 }'); false; }")
	h.until(1, "supctl wait sts/pg --for=healthy --timeout 5s && supctl get sts pg -o json | grep '\"possible\": true'")
	h.doInLab("off", "3")
	h.must(1, "supctl events -A >events && grep HostShutdown events && ! grep PrimaryFailed events")
	h.must(1, "supctl get sts pg -o 'jsonpath={.status.replication.node}' | grep -x 'h[12]'")
	h.doInLab("boot", "3")
	h.must(3, createTunDevice+" && systemctl restart wg-quick@wg0")
	h.until(3, "pg_isready -h 100.64.0.3 && supctl wait sts/pg --for=ready --timeout 5s")
}

// connectWithWireGuard gives host N the address 100.64.0.N.
func (h *manualHosts) connectWithWireGuard(hosts int) {
	commands := h.commands(wireGuardPage, "Connect the hosts", 4)
	own, peer, _ := strings.Cut(textBlock(h.t, wireGuardPage, "Connect the hosts", "text"), "\n\n")
	address := func(n int) string { return fmt.Sprint("100.64.0.", n) }

	peers := make([]string, hosts+1)
	for n := 1; n <= hosts; n++ {
		key := strings.TrimSpace(h.must(n, commands[0]))
		peers[n] = strings.NewReplacer("PUBLIC_KEY", key, "PUBLIC_ADDRESS", hostAddress(n).String(), address(2), address(n)).Replace(peer)
	}

	for n := 1; n <= hosts; n++ {
		sections := slices.Concat([]string{h.replace(own, address(1), address(n))}, peers[1:n], peers[n+1:])
		h.write(n, "/etc/wireguard/wg0.conf", strings.Join(sections, "\n")+"\n")
		h.must(n, createTunDevice+" && "+strings.Join(commands[1:], " && "))
	}
	for n := 2; n <= hosts; n++ {
		h.until(1, "ping -c 1 -W 1 "+address(n))
	}
}

// admitWithSSH lets a host's root log in to the first host.
func (h *manualHosts) admitWithSSH(client int) {
	key := h.must(client, "mkdir -p .ssh && ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519 && cat .ssh/id_ed25519.pub")
	h.must(1, "mkdir -p .ssh && systemctl -q unmask ssh && systemctl start ssh")
	h.write(1, ".ssh/authorized_keys", key)
	h.write(client, ".ssh/known_hosts", "10.77.0.1 "+h.must(1, "cat /etc/ssh/ssh_host_ed25519_key.pub"))
}

// raftTerm grows with each election.
func (h *manualHosts) raftTerm() int {
	term, err := strconv.Atoi(strings.TrimSpace(h.must(1, "supctl cluster status -o 'jsonpath={.term}'")))
	if err != nil {
		h.t.Fatal(err)
	}
	return term
}
