package system

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// sabotage is something that an administrator or other software does to a host. Its scripts run on that host. In them,
// $LINKS are the members' interfaces, $IP is the address of one of those members, and $STEP is the number of the step.
type sabotage struct {
	name string
	// managed is set if it needs systemd-networkd or firewalld.
	managed bool
	// byClient is set if the scripts run on the client's host instead.
	byClient bool
	// prepare, if set, runs first. The walk then waits until the status of the node matches warning.
	prepare, warning string
	do               string
	// cause is a pattern for what supctl status must say about a member that fails, with MEMBER for its name. If it is empty, supd must
	// repair the damage, and the client must succeed.
	cause string
	// undo is the operator's repair, and restart is set if the members must then be restarted.
	undo    string
	restart bool
}

const (
	// eachLink repeats a command that fails, because the keeper may still be recreating the link.
	eachLink = "for link in $LINKS; do until %s; do sleep 0.1; done; done"
	// saveConfig keeps a copy of the configuration, for restoreConfig.
	saveConfig    = "cp /etc/supd/supd.yaml /root/supd.yaml; "
	restoreConfig = "cp /root/supd.yaml /etc/supd/supd.yaml; systemctl restart supd"
	// restartFirewalld also restores a table that was flushed, on which a reload fails.
	restartFirewalld = "systemctl restart firewalld; until firewall-cmd --state; do sleep 0.1; done"
	// logOut opens and closes a session of logind, and waits until logind has cleaned up after the user.
	logOut = `systemd-run --quiet --wait runuser --login ann --command 'env | grep ^XDG_SESSION_ID='
		while [ -e /run/systemd/users/1000 ]; do sleep 0.1; done`
)

var sabotages = []sabotage{
	{name: "flush the firewall", do: "nft flush ruleset", undo: "if systemctl is-active firewalld; then " + restartFirewalld + "; fi"},
	{
		name:  "drop forwarded packets",
		do:    "nft 'add table inet filter; add chain inet filter forward { type filter hook forward priority 0; policy drop; }'",
		cause: "the firewall drops connections to members in chain forward of table inet filter",
		undo:  "nft delete table inet filter",
	},
	{name: "reload firewalld", managed: true, do: "firewall-cmd --reload"},
	{name: "restart firewalld", managed: true, do: restartFirewalld},
	{
		name: "delete the policy of firewalld", managed: true,
		do:    "cp /etc/firewalld/policies/to-supd.xml /root; firewall-cmd --permanent --delete-policy=to-supd; firewall-cmd --reload",
		cause: "the firewall drops connections to members in chain filter_FORWARD of table inet firewalld",
		undo:  "cp /root/to-supd.xml /etc/firewalld/policies; firewall-cmd --reload",
	},

	{name: "delete routes", do: fmt.Sprintf(eachLink, "ip route flush dev $link")},
	{name: "delete addresses", do: fmt.Sprintf(eachLink, "ip -4 address flush dev $link")},
	{name: "delete the services' addresses", do: "ip -4 address flush dev eth0 to 10.77.0.128/25"},
	{name: "set links down", do: fmt.Sprintf(eachLink, "ip link set $link down")},
	{name: "delete links", do: fmt.Sprintf(eachLink, "ip link delete $link")},
	{name: "set the uplink down and up", do: "ip link set eth0 down; ip link set eth0 up"},
	{name: "change the MAC address", do: "ip link set eth0 address $(printf 02:77:00:00:%02x:%02x $((STEP / 256)) $((STEP % 256)))"},
	{
		name: "take a member's address", byClient: true,
		do:    "ip address add $IP/32 dev eth0",
		cause: "the device with MAC address [0-9a-f:]+ on eth0 is using",
		undo:  "ip address delete $IP/32 dev eth0",
	},
	{name: "turn forwarding off", do: "sysctl net.ipv4.ip_forward=1 net.ipv4.ip_forward=0"},
	{
		name: "apply a hardening profile",
		do:   "sysctl net.ipv4.conf.all.arp_ignore=2 net.ipv4.conf.all.rp_filter=2; ip neighbor flush all",
		undo: "sysctl net.ipv4.conf.all.arp_ignore=0 net.ipv4.conf.all.rp_filter=0",
	},

	{name: "restart systemd-networkd", managed: true, do: "systemctl restart systemd-networkd; networkctl reconfigure eth0"},
	{
		name: "have systemd-networkd manage all links", managed: true,
		do:    `printf '[Match]\nType=ether\nName=!eth0\n' >/etc/systemd/network/00-all.network; networkctl reload; networkctl reconfigure $LINKS`,
		cause: "systemd-networkd manages the member interface",
		undo:  "rm /etc/systemd/network/00-all.network; systemctl restart systemd-networkd",
	},

	{name: "rename the host", do: "hostname renamed-$STEP; systemctl restart supd", undo: "hostname --file /etc/hostname"},
	{name: "overwrite supd.yaml with a template", do: saveConfig + "echo 'data_dir: /var/lib/supd' >/etc/supd/supd.yaml; systemctl restart supd", undo: restoreConfig},
	{
		name: "reset the configuration to the defaults", // supd refuses to start on loopback, and the members keep running
		do:   saveConfig + "cp /sabotage/supd.yaml /etc/supd/supd.yaml; rm -rf /etc/supd/supd.d; systemctl restart supd || true",
		undo: "supd init",
	},

	{
		name:    "log the members' user out",
		prepare: "useradd --uid 1000 --no-create-home --home-dir / ann", warning: "a user logging out of this host would delete the shared memory of default/bare-",
		do:    logOut,
		cause: "systemd-logind deleted the shared memory of the user that runs default/MEMBER",
		undo:  "sed -i /^ann:/d /etc/passwd /etc/shadow /etc/group /etc/gshadow", restart: true, // userdel refuses while the members run
	},
	{name: "upgrade the program", do: "sh /sabotage/upgrade.sh answer", cause: "changed on disk.* /usr/lib/answer/perl", restart: true},
	{name: "upgrade a library", do: "sh /sabotage/upgrade.sh libanswer", cause: "changed on disk.* /usr/lib/answer/libanswer.so", restart: true},
}

// sabotageStep is one or two sabotages on one host.
type sabotageStep struct {
	host int
	all  []sabotage
}

func (s sabotageStep) String() string {
	var names []string
	for _, x := range s.all {
		names = append(names, x.name)
	}
	return fmt.Sprintf("h%d: %s", s.host, strings.Join(names, ", then "))
}

// sabotageSchedule returns the first steps of a seed's walk. It shuffles the sabotages, so that each occurs before any is repeated. A
// third of the steps add a second sabotage, which supd must repair in the meantime.
func sabotageSchedule(seed uint64, n int, managed bool) (steps []sabotageStep) {
	r := rand.New(rand.NewPCG(seed, 0))
	deck := slices.DeleteFunc(slices.Clone(sabotages), func(s sabotage) bool { return s.managed && !managed })
	extras := slices.DeleteFunc(slices.Clone(deck), func(s sabotage) bool { return s.cause != "" || s.undo != "" })
	for len(steps) < n {
		for _, i := range r.Perm(len(deck)) {
			step := sabotageStep{host: 1 + r.IntN(3), all: []sabotage{deck[i]}}
			if r.IntN(3) == 0 {
				step.all = append(step.all, extras[r.IntN(len(extras))])
			}
			steps = append(steps, step)
		}
	}
	return steps[:n]
}

// TestShortSabotageWalkIsVaried keeps the walk of make test-full meaningful when the list of sabotages changes.
func TestShortSabotageWalkIsVaried(t *testing.T) {
	t.Parallel()
	schedule := fmt.Sprint(sabotageSchedule(shortSabotageSeed, shortSabotageSteps, false))
	for _, want := range []string{
		"flush the firewall", "drop forwarded", "forwarding off", "delete routes", "delete links", "services' addresses",
		"MAC", "rename", "template", "user out", "upgrade",
	} {
		if !strings.Contains(schedule, want) {
			t.Errorf("the short walk has no %q, so choose another seed: %s", want, schedule)
		}
	}
}
