package network

import (
	"errors"
	"net/netip"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"

	"supd/supervisor/test/waittest"
)

func TestFirewallNeedsToAdmitOnlyThePool(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("nft"); err != nil {
		t.Skip("needs nft")
	}
	h := newLAN(t).host(1)
	expect := func(pool netip.Prefix, wantBlocked bool) {
		t.Helper()
		var obstacle error
		h.must(h.ns, func() error {
			f, err := readFirewall()
			if err == nil {
				obstacle = f.checkPool(pool)
			}
			return err
		})
		if (obstacle != nil) != wantBlocked {
			t.Errorf("pool %v: got the obstacle %v, want one: %t", pool, obstacle, wantBlocked)
		}
	}

	h.run(h.ns, "nft 'table inet fw { chain c { type filter hook forward priority 0; policy drop; }; }'")
	expect(netip.Prefix{}, true)

	h.run(h.ns, "nft add rule inet fw c ip saddr 10.9.0.128/28 accept")
	expect(netip.Prefix{}, false)
	expect(netip.MustParsePrefix("10.9.0.128/28"), false)
	expect(netip.MustParsePrefix("10.9.0.192/28"), true)
}

// TestLongFirewallVerdicts loads rules with the real programs. It compares each verdict with a real connection, and runs
// the command that a fault recommends.
func TestLongFirewallVerdicts(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	nft := func(hook, policy, rules, rest string) string {
		return "nft 'table inet fw { " + rest + "\nchain c { type filter hook " + hook + " priority 0; policy " + policy + "; " + rules + "\n}\n}'"
	}
	const docker = `$T -P FORWARD DROP; $T -N DOCKER-USER; $T -A DOCKER-USER -j RETURN; $T -A FORWARD -j DOCKER-USER
		$T -A FORWARD -o docker0 -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT; $T -A FORWARD -i docker0 ! -o docker0 -j ACCEPT`
	const toMembers, replies, dns = "connections to members", "replies from members", "DNS queries from members"
	type firewallCase struct{ program, rules, drops string }
	cases := []firewallCase{
		{"nft", nft("forward", "accept", "ip saddr 203.0.113.0/24 drop", ""), ""},
		{"nft", nft("forward", "drop", "ct state established accept; tcp dport 80 accept; iifname != eth0 accept", ""), ""},
		{"nft", nft("forward", "drop", "ip daddr { 10.9.0.128/26, 10.1.0.0/16 } accept; ip saddr 10.9.0.128-10.9.0.200 accept", ""), ""},
		{"nft", nft("forward", "drop", "ip daddr { 10.9.0.0/25, 10.9.0.130-10.9.0.140 } accept", ""), toMembers},
		{"nft", nft("forward", "drop", "ct state vmap { established : accept, invalid : drop }; icmp type echo-request accept", ""), toMembers},
		{"nft", nft("forward", "accept", "iifname vmap { lo : accept, eth0 : jump zone }", "chain zone { limit rate 1/second log; reject; }"), toMembers},
		{"nft", nft("forward", "drop", `oifname "supd*" accept`, ""), replies},
		{"nft", nft("forward", "drop", `ct state established accept; oifname "supd*" accept`, ""), "connections from members"},
		{"nft", nft("forward", "drop", "ct state established,untracked accept", "chain raw { type filter hook prerouting priority raw; notrack; }"), ""},
		{"nft", nft("forward", "drop", "ct status dnat accept", ""), toMembers},
		{"nft", nft("forward", "drop", "", "flags dormant"), ""},
		{"nft", nft("input", "drop", "iif lo accept; ct state established accept; udp dport { 67, 123 } accept", ""), dns},
	}
	for _, program := range []string{"iptables", "iptables-legacy"} {
		cases = append(cases,
			firewallCase{program, docker, toMembers},
			firewallCase{program, docker + "; $T -I DOCKER-USER -s 10.9.0.0/24 -m comment --comment lan -j ACCEPT", ""},
			firewallCase{program, "$T -A FORWARD -m state --state ESTABLISHED -j ACCEPT; $T -A FORWARD -i eth0; $T -A FORWARD -j REJECT", toMembers},
			firewallCase{program, "$T -t raw -A PREROUTING -j CT --notrack; $T -P FORWARD DROP; $T -A FORWARD -m conntrack --ctstate UNTRACKED -j ACCEPT", ""},
			firewallCase{program, "$T -P INPUT DROP; $T -A INPUT -p udp --dport 68 -j ACCEPT", dns},
		)
	}
	for _, c := range cases {
		t.Run(c.program, func(t *testing.T) {
			t.Parallel()
			if _, err := exec.LookPath(c.program); err != nil {
				t.Skipf("needs %s", c.program)
			}
			h := newLAN(t).host(1)
			m := h.member(129)
			m.Address = Address{IP: m.IP, Gateway: m.Gateway, Pool: m.Pool}
			h.connect(m)
			check := func() (v *verdicts) {
				h.must(h.ns, func() error {
					f, err := readFirewall()
					uplink, linkErr := netlink.LinkByName("eth0")
					if err = errors.Join(err, linkErr); err != nil {
						return err
					}
					v = f.check(m.Link, anyLink().index, uplink.Attrs())
					return f.failure()
				})
				return v
			}
			setup := "export XTABLES_LOCKFILE=" + filepath.Join(t.TempDir(), "lock") + " T=" + c.program + "; "
			h.run(h.ns, setup+c.rules)
			v := check()
			found := errors.Join(append(v.hindered, v.cutOff)...)
			if (found == nil) != (c.drops == "") || (found != nil && !strings.Contains(found.Error(), c.drops)) || (v.cutOff != nil) != (c.drops == toMembers || c.drops == replies) {
				t.Fatalf("%s: got %+v, want it to drop %q", c.rules, v, c.drops)
			}
			if v.cutOff != nil && dial(h.client, m.IP) == nil {
				t.Errorf("%s: the client connects despite %v", c.rules, v.cutOff)
			}
			h.run(h.ns, setup+CommandFor(found))
			if v := check(); v.cutOff != nil || len(v.hindered) > 0 {
				t.Errorf("%s: after the recommended command: got %+v, want nothing dropped", c.rules, v)
			}
			waittest.Until(t, "the client connects", func() error { return dial(h.client, m.IP) })
		})
	}
}

func TestAdviceFitsTheFirewallAndAdmitsWhatItOpens(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("nft"); err != nil {
		t.Skip("needs the program nft")
	}
	const (
		forward = "chain FORWARD { type filter hook forward priority 0; policy drop; jump ufw-before-forward; }"
		input   = "chain INPUT { type filter hook input priority 0; policy drop; jump ufw-before-forward; }"
		enabled = "chain ufw-before-forward { ct state established accept; }"
		emptied = "chain ufw-before-forward { }"
	)
	h := newLAN(t).host(1)
	link := h.member(129).Link
	link.Address = Address{IP: link.IP, Gateway: link.Gateway, Pool: link.Pool}

	for title, c := range map[string]struct {
		ufwChain, baseChain, program string
		everySource                  bool
	}{
		"ufw drops forwarded packets":                  {enabled, forward, "ufw ", true},
		"ufw drops DNS queries":                        {enabled, input, "ufw ", true},
		"ufw is disabled, and forwarding is dropped":   {emptied, forward, "iptables ", true},
		"ufw is disabled, and DNS queries are dropped": {emptied, input, "iptables ", false},
	} {
		h.run(h.ns, "nft 'flush ruleset; table ip filter {\n"+c.ufwChain+"\n"+c.baseChain+"\n}'")
		var found error
		h.must(h.ns, func() error {
			f, err := readFirewall()
			if err != nil {
				return err
			}
			v := f.check(link, anyLink().index, &netlink.LinkAttrs{Name: "eth0", Index: 2})
			found = errors.Join(append(v.hindered, v.cutOff)...)
			return f.failure()
		})

		if command := CommandFor(found); !strings.HasPrefix(command, c.program) {
			t.Fatalf("%s: got the command %q, want one for %s", title, command, c.program)
		}
		if got := strings.Contains(found.Error(), "admits every source"); got != c.everySource {
			t.Errorf("%s: got %q, want a warning about every source: %t", title, found, c.everySource)
		}
	}
}
