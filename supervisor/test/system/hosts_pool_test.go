package system

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"supd/supervisor/test/buildtest"
	"supd/supervisor/test/labtest"
	"supd/supervisor/test/waittest"
)

// TestLabAddressPool runs members with their own addresses on h1 and h2, and calls them from h3. It relies on their answers and on the
// state of the hosts' kernels.
func TestLabAddressPool(t *testing.T) {
	waittest.Long(t)
	h := &manualHosts{t: t, lab: labtest.New(t, "addresses of a pool")}
	set, err := os.ReadFile("testdata/hosts/pool.hcl")
	const call = "#!/bin/sh\nexec timeout 10 bash -c 'cat </dev/tcp/$0/80' \"$1\"\n"
	if err := errors.Join(err, os.WriteFile(h.lab.Layer()+"/pool.hcl", set, 0o644),
		buildtest.WriteProgram(h.lab.Layer()+"/usr/local/bin/call", []byte(call)), h.lab.Do("up")); err != nil {
		t.Fatal(err)
	}
	for n := 1; n <= 3; n++ {
		h.must(n, fmt.Sprintf("ip address add fd77::%d/64 dev eth0 nodad && sysctl -q net.ipv6.conf.all.forwarding=1", n))
		h.until(n, "[ $(supctl get nodes | grep -w Ready | grep -cw voter) = 3 ]")
	}
	h.must(3, "supctl node label h1 members=yes && supctl node label h2 members=yes")
	for _, part := range []struct {
		name string
		run  func(*manualHosts)
	}{
		{"a rollout moves a set into the pool", enterPool},
		{"all hosts and members reach each other", reachMembers},
		{"members reach another network", reachAnotherNetwork},
		{"links survive a new keeper", replaceKeepers},
		{"damaged links are repaired", sabotagePoolHost},
		{"members survive a brief link failure", flapCable},
		{"a cut-off host withdraws its addresses", cutOffPoolHost},
		{"deleting the set leaves nothing behind", leavePool},
	} {
		if !t.Run(part.name, func(t *testing.T) {
			h.t = t
			part.run(h)
		}) {
			h.t = t
			h.must(3, "supctl get members -o wide; supctl events")
			return
		}
	}
}

// poolMembers are the addresses of echo-0, echo-1 and echo-2. They are out of order because a rollout begins with the highest ordinal.
var poolMembers = []string{"10.77.0.130", "10.77.0.129", "10.77.0.131"}

// allAnswer waits until host n reaches each member at its address, and the member sees that host's address as the source.
func (h *manualHosts) allAnswer(n int) {
	h.t.Helper()
	for o, ip := range poolMembers {
		h.until(n, fmt.Sprintf("call %s | grep -x 'echo-%d 10.77.0.%d'", ip, o, n))
	}
}

func enterPool(h *manualHosts) {
	const two = `sed 's/replicas  *= 3/replicas = 2/; /user =/d' /pool.hcl >two.hcl && supctl apply -f two.hcl --wait`
	h.must(3, two)
	h.must(3, "supctl cluster address-pool 10.77.0.0/25 2>&1 | grep 'of node h1'")
	h.must(3, "supctl cluster address-pool 10.78.0.0/25 2>&1 | grep 'is outside the networks'")
	h.typed("concepts/network.md", "An address for each member", 1)
	h.must(3, "supctl cluster address-pool 10.77.0.128/25 fd77::5:0/112")
	h.must(3, two+" | grep unchanged")
	h.must(3, `sed 's/replicas  *= 3/network { mode = "Pool" }/' /pool.hcl >pool.hcl && supctl apply -f pool.hcl --wait`)

	h.must(3, "ip address add 10.77.0.131/24 dev eth0 && supctl scale echo --replicas 3")
	h.until(3, "supctl get member echo-2 -o json | grep AddressInUse")
	h.must(3, "ip address delete 10.77.0.131/24 dev eth0 && supctl wait sts/echo --for=ready")
}

func reachMembers(h *manualHosts) {
	for n := 1; n <= 3; n++ {
		h.allAnswer(n)
	}
	h.until(3, "call fd77::5:82 | grep -x 'echo-0 fd77::3'")
	for o := range poolMembers {
		h.until(3, fmt.Sprintf("supctl exec echo-0 -- call echo-%d.echo | grep -x 'echo-%[1]d %s'", o, poolMembers[0]))
		h.until(3, fmt.Sprintf("supctl exec echo-%d -- getent ahostsv6 echo.default.svc | grep fd77::5:83", o))
	}
}

// reachAnotherNetwork gives h1 a second network, whose machine has a route to h3 and none to the pool.
func reachAnotherNetwork(h *manualHosts) {
	h.must(1, `set -e; ip netns add far; ip link add eth1 up type veth peer name eth0 netns far; ip address add 10.88.0.1/24 dev eth1
		ip -n far address add 10.88.0.2/24 dev eth0; ip -n far link set eth0 up; ip -n far route add 10.77.0.3 via 10.88.0.1`)
	h.until(3, "supctl exec echo-0 -- call 10.88.0.2 2>&1 | grep refused")
	h.must(3, "ip route add 10.88.0.2 via 10.77.0.1 && ! timeout 1 bash -c ': </dev/tcp/10.88.0.2/80' 2>&1 | grep refused")
	h.must(1, "sysctl net.ipv4.ip_forward=1")
	h.until(3, "call 10.88.0.2 2>&1 | grep refused")
	h.must(1, "sysctl net.ipv4.ip_forward=0 && ip netns delete far")
	h.allAnswer(3)
}

func replaceKeepers(h *manualHosts) {
	const link = "supctl exec echo-0 -- ip -o link show eth0" // the output includes the peer's interface index, which is never reused
	before := h.must(1, link)
	for _, replace := range []string{"systemctl kill -s KILL --kill-whom=main supd-keeper", "supctl node upgrade-keeper h1"} {
		h.must(1, replace)
		h.until(1, link)
		pid := strings.TrimSpace(h.must(1, "pgrep -f '^perl.*echo-0'"))
		h.must(1, "kill "+pid)
		h.until(1, "pgrep -f '^perl.*echo-0' | grep -vx "+pid)
		h.allAnswer(3)
		if after := h.must(1, link); after != before {
			h.t.Errorf("after %s and a restart in place, got the link %s, want %s as before", replace, after, before)
		}
	}
}

// sabotagePoolHost damages the links that a new keeper has adopted, and then gives a member's address to h3 too.
func sabotagePoolHost(h *manualHosts) {
	for _, damage := range []string{"ip link set $v down", "ip link delete $v"} {
		h.must(1, "for v in $(ip -brief link | grep -o '^supd[0-9a-f]*'); do "+damage+"; done")
		h.allAnswer(3)
	}
	h.must(3, "ip address add "+poolMembers[0]+"/24 dev eth0")
	h.until(3, "supctl get member echo-0 -o json | grep AddressUnreachable")
	h.until(3, "supctl status | grep 'h1 is reporting an error'")
	h.must(3, "supctl describe node h1 | grep 'is using "+poolMembers[0]+"'")
	h.must(3, "ip address delete "+poolMembers[0]+"/24 dev eth0 && supctl wait sts/echo --for=ready")
	h.allAnswer(3)
}

func flapCable(h *manualHosts) {
	h.must(1, "ip link set eth0 down && ip link set eth0 up && ip address add fd77::1/64 dev eth0 nodad")
	h.must(3, "ip neighbor flush all")
	h.allAnswer(3)
}

// holdsNoAddress succeeds on a host that has no member's link, and answers for no member.
const holdsNoAddress = "! ip link | grep supd && ! ip neighbor show proxy | grep ."

// cutOffPoolHost checks that the guard withdraws the addresses while supd is stopped and the keeper, which holds the namespaces, hangs.
func cutOffPoolHost(h *manualHosts) {
	h.must(1, `mkdir -p /run/systemd/system/supd-keeper.service.d && printf '[Service]\nWatchdogSec=0\n' >/run/systemd/system/supd-keeper.service.d/hang.conf`)
	h.must(1, "systemctl daemon-reload && systemctl restart supd-keeper && systemctl stop supd && systemctl kill -s STOP --kill-whom=main supd-keeper")
	if err := h.lab.Do("unplug", "1"); err != nil {
		h.t.Fatal(err)
	}
	h.allAnswer(3)
	h.must(1, holdsNoAddress)
	h.until(3, "call fd77::5:82 | grep ^echo-0")
	if err := h.lab.Do("plug", "1"); err != nil {
		h.t.Fatal(err)
	}
	h.must(1, "systemctl kill -s CONT --kill-whom=main supd-keeper && systemctl start supd")
	h.until(1, "[ $(supctl get nodes | grep -cw Ready) = 3 ]")
	h.allAnswer(1)
	h.must(1, holdsNoAddress)
}

func leavePool(h *manualHosts) {
	h.must(3, "supctl cluster address-pool none 2>&1 | grep 'can only grow'")
	h.must(3, "supctl delete sts echo --wait")
	h.must(2, holdsNoAddress)
	h.must(3, "supctl cluster address-pool none")
}
