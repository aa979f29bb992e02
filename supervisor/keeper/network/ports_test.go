package network

import (
	"errors"
	"net/netip"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"supd/supervisor/test/waittest"
)

func TestFirewallThatDropsEveryPortIsFound(t *testing.T) {
	t.Parallel()
	nft := func(hook string) string {
		return "nft 'table inet fw { chain c { type filter hook " + hook + " priority 0; policy drop; ct state established,related accept; tcp dport 443 accept; }; }'"
	}
	iptables := func(chain string) string {
		return "$T -P " + chain + " DROP; $T -A " + chain + " -p tcp -m multiport --dports 22,400:500 -j ACCEPT"
	}
	for name, c := range map[string]struct{ program, rules, ip string }{
		"pool address with nftables":        {"nft", nft("forward"), "10.9.0.129"},
		"host address with nftables":        {"nft", nft("input"), "10.9.0.1"},
		"pool address with iptables":        {"iptables", iptables("FORWARD"), "10.9.0.129"},
		"host address with iptables-legacy": {"iptables-legacy", iptables("INPUT"), "10.9.0.1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if _, err := exec.LookPath(c.program); err != nil {
				t.Skipf("needs %s", c.program)
			}
			h, ip := newLAN(t).host(1), netip.MustParseAddr(c.ip)
			h.connect(h.member(129))
			h.listen(h.ns)
			check := func() (faults map[string]Fault) {
				h.must(h.ns, func() (err error) {
					faults, err = BlockedPorts(map[string]Endpoint{
						"closed": {ip, []Port{{Number: 80}, {Number: 443, UDP: true}}},
						"open":   {ip, []Port{{Number: 80}, {Number: 443}}},
						"none":   {IP: ip},
					})
					return err
				})
				return faults
			}

			setup := "export XTABLES_LOCKFILE=" + filepath.Join(t.TempDir(), "lock") + " T=" + c.program + "; "
			h.run(h.ns, setup+c.rules)
			faults := check()
			if len(faults) != 1 || faults["closed"].Command == "" || dial(h.client, ip) == nil {
				t.Fatalf("got %v, want a fault only for the closed endpoint, and no connection", faults)
			}

			if cause := faults["closed"].Cause; !strings.Contains(cause, "admits every source") {
				t.Errorf("got the cause %q, want a warning about every source", cause)
			}

			h.run(h.ns, setup+faults["closed"].Command)
			if faults := check(); len(faults) > 0 {
				t.Errorf("after the recommended command: got %v, want no fault", faults)
			}
			waittest.Until(t, "the client connects", func() error { return dial(h.client, ip) })
		})
	}
}

func TestClientsDroppedByOwnRulesAreReported(t *testing.T) {
	t.Parallel()
	h := newLAN(t).host(1)
	far := h.secondNetwork()
	m := h.connect(h.member(129))
	h.start(byPatrol())
	h.awaitHealthy(m)

	waittest.Until(t, "the dropped connections are reported", func() error {
		if dial(far, m.IP) == nil || len(h.reported()) == 0 {
			return errors.New("no fault is reported")
		}
		return nil
	})
	h.run(h.ns, h.awaitFault("from clients on eth1").Command)
	waittest.Until(t, "the client connects", func() error { return dial(far, m.IP) })
	h.awaitHealthy(m)
}

func TestOnlyRecentDropsAreReported(t *testing.T) {
	t.Parallel()
	r, now := &reconciler{}, time.Now()
	for i, step := range []struct {
		packets uint64
		faults  int
	}{{5, 0}, {6, 1}, {6, 1}, {6, 0}, {0, 0}, {1, 1}} {
		now = now.Add(refusalMemory / 2)
		r.refused = r.refused.updated(map[string]uint64{"eth1": step.packets}, now)

		present := faultList{}
		r.addRefusals(present, now)
		if len(present) != step.faults {
			t.Errorf("reading %d: got %d faults, want %d", i, len(present), step.faults)
		}
	}
}
