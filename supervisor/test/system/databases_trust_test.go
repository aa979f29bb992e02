package system

import (
	"fmt"
	"strings"

	"supd/supervisor/test/manualtest"
)

// This file has the cells of TestLabDatabases that follow trust.md.

// byManual runs the commands of a section of trust.md on the first host, and returns the last one's output.
func (d *database) byManual(heading string) (out string) {
	d.t.Helper()
	for _, command := range manualtest.Commands(d.t, "../../../configs/docs/guides/trust.md", heading) {
		out = d.must(1, strings.ReplaceAll(command, "node-3", "h3"))
	}
	return out
}

// refused runs a command that must fail with these words in its output.
func (d *database) refused(host int, command, words string) {
	d.t.Helper()
	if out := d.must(host, "! "+command+" 2>&1"); !strings.Contains(out, words) {
		d.t.Errorf("h%d# %s: got %s, want %q", host, command, out, words)
	}
}

// memberOn returns a field of the first member on a host.
func (d *database) memberOn(host int, field string) string {
	d.t.Helper()
	all := strings.Fields(d.must(1, fmt.Sprintf(`supctl get members -o 'jsonpath={.items[?(@.spec.node=="h%d")].%s}'`, host, field)))
	if len(all) == 0 {
		d.t.Fatalf("h%d has no member", host)
	}
	return all[0]
}

// evict evicts h3 while it runs a member and its root user has a shell in a member on h1. It then undoes the eviction.
func (d *database) evict() {
	pid := d.memberOn(3, "status.processes[0].pid")
	d.must(3, "supctl auth create left-behind --role viewer")
	d.must(1, "supctl events -A -o wide | grep left-behind | grep unix:root@h3")
	d.must(3, `systemd-run sh -c "supctl exec `+d.memberOn(1, "metadata.name")+` -- sh -c 'echo open; exec sleep 7777' >/root/shell 2>&1"`)
	d.until("the shell is open", 3, "grep open shell")

	d.byManual("Evict a node")
	d.until("the shell reports why it was closed", 3, "grep 'was evicted' shell")
	d.until("the shell's command has exited", 1, "! pgrep -fx 'sleep 7777'")
	d.until("h3 has stopped its member", 3, "! test -e /proc/"+pid)
	d.refused(3, "supctl auth create x --role admin --request-timeout 2s", "was evicted")
	d.until("h3 says why its answers are old", 3, "supctl get members 2>&1 | grep 'may be out of date.*was evicted' | grep -v recover")
	d.must(1, "supctl node evict h3 --confirm h3 2>&1 | grep left-behind")
	d.until("h3 is Lost, and has no vote", 1, "supctl get node h3 | grep Lost,Evicted | grep -v voter")

	d.byManual("Undo an eviction")
	d.until("h3 is back", 1, "supctl get node h3 | grep -w Ready")
}

// rotate rotates the CA and then the bootstrap secret. No member may restart, and an earlier token must keep working. Another machine must
// be refused, both with the old secret and with an earlier copy of h3.
func (d *database) rotate() {
	const processes = `supctl get members -o 'jsonpath={range .items[*]}{.status.processes[*].pid} {.spec.epoch}{"\n"}{end}'`
	before := d.must(1, processes)
	d.must(1, "supctl auth create ci --role viewer --out ci.token")
	backup := d.must(3, "systemctl stop supd && tar -cz -C /var/lib/supd node.json pki raft && systemctl start supd")
	d.byManual("Rotate the CA")
	d.byManual("Rotate the bootstrap secret")
	d.must(1, "supctl --addr https://10.77.0.2:7950 --token-file ci.token get members")

	other := d.hosts + 1
	d.do(fmt.Sprintf("new %d", other))
	logged := fmt.Sprintf("journalctl -u supd | grep -F 10.77.0.%d | grep ", other)
	d.until("the old secret is refused", 1, logged+"\"not encrypted with any of this cluster's keys\"")
	restore := d.lab.Command(other, "sh", "-ec", `systemctl stop supd; cd /var/lib/supd; rm -r node.json pki raft; tar -xz
		echo 'name: h3' >>/etc/supd/supd.yaml
		supd recover --moved --confirm $(grep -o 'h3\.[0-9a-f]*' node.json); systemctl start supd`)
	restore.Stdin = strings.NewReader(backup)
	if out, err := restore.CombinedOutput(); err != nil {
		d.t.Fatalf("the copy of h3 did not start: %v: %s", err, out)
	}
	d.until("the copy gets no connection", 1, logged+"certificate")
	d.refused(other, "supctl auth create x --role admin --request-timeout 1s", "leader")
	d.must(1, fmt.Sprintf("! supctl get nodes -o json | grep -F 10.77.0.%d", other))
	d.do(fmt.Sprintf("cut %d", other))
	if after := d.must(1, processes); after != before {
		d.t.Errorf("members before the rotation:\n%s\nmembers after it:\n%s", before, after)
	}
}

// worker joins a host as a worker, which may run a fenced member and do nothing else. After its eviction, the member must move.
func (d *database) worker() {
	host := d.hosts + 1
	name := fmt.Sprintf("h%d", host)
	d.do(fmt.Sprintf("new %d", host))
	d.must(host, `systemctl stop supd && rm -r /var/lib/supd/node.json /var/lib/supd/pki /var/lib/supd/raft && sed -i '/^bootstrap_/d; /^join:/d' /etc/supd/supd.yaml`)
	d.must(host, "supd join "+d.byManual("Join a worker"))
	d.must(1, "supctl node label "+name+` pool=edge && cat >edge.hcl <<END && supctl apply -n edge -f edge.hcl --wait
statefulset "edge" {
  on_node_loss = "Fence"
  placement { node_selector = { pool = "edge" } }
  process "main" { command = ["sleep", "8888"] }
}
END`)
	for _, asker := range []int{1, host} {
		d.must(asker, "supctl -n edge exec edge-0 -- true && supctl -n edge logs edge-0 && supctl cluster status")
	}
	d.must(host, "supd upgrade")
	elsewhere := d.memberOn(1, "metadata.name")
	for _, command := range []string{"auth create x --role admin", "restart " + d.set, "logs " + elsewhere, "exec " + elsewhere + " -- true"} {
		d.refused(host, "supctl "+command, "is a worker")
	}
	d.must(1, "supctl node label h1 pool=edge && supctl node evict "+name+" --confirm "+name)
	d.until("the fenced member has moved", 1, "pgrep -f 'slee[p] 8888'")
	d.must(host, "! pgrep -f 'slee[p] 8888'")
}
