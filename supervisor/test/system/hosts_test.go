package system

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/supervisor/test/labtest"
	"supd/supervisor/test/manualtest"
	"supd/supervisor/test/waittest"
)

// TestManualHosts installs supd on three hosts with systemd and makes them a cluster by nothing but the commands that the
// manual has for it, word for word.
func TestManualHosts(t *testing.T) {
	waittest.Long(t)
	h := newManualHosts(t)
	commands := manualtest.Commands(t, "../../../configs/docs/guides/cluster.md", "A cluster of several machines")
	if got := strings.Join(commands, "\n"); !strings.HasPrefix(got, "supd init\nsupd join TOKEN\nsupctl get nodes\nsupctl apply ") {
		t.Fatalf("the manual has other commands than this test knows the hosts of:\n%s", got)
	}
	out := h.must(1, commands[0])
	join := regexp.MustCompile(`(?m)^ +(supd join supd-join-\S+)$`).FindStringSubmatch(out)
	if join == nil {
		t.Fatalf("%s prints no command for the other hosts:\n%s", commands[0], out)
	}
	if out, err := h.run(2, join[1][:len(join[1])-8]+"00000000"); err == nil {
		t.Errorf("a wrong token is taken: %s", out)
	}
	if out := h.must(2, "systemctl is-enabled supd; ls -A /var/lib/supd; grep -c 10.77 /etc/supd/supd.yaml; true"); strings.TrimSpace(out) != "disabled\n0" {
		t.Errorf("a refused token has changed the host: %s", out)
	}
	for _, n := range []int{2, 3, 3} { // and once more, which changes nothing
		h.must(n, strings.Replace(commands[1], "supd join TOKEN", join[1], 1))
	}
	for _, command := range commands[2:] {
		h.must(3, command)
	}
	const address = "10.77.0."
	for member := range 3 {
		ip := h.must(1, fmt.Sprintf("supctl get member web-%d -o 'jsonpath={.spec.ip}'", member))
		if !strings.HasPrefix(ip, address) {
			t.Errorf("web-%d has the address %s", member, ip)
		}
		for asker := range 3 { // each on a host of its own
			name := fmt.Sprintf("web-%d.web.default.svc.cluster.local", member)
			out := h.must(asker+1, fmt.Sprintf("supctl exec web-%d -- getent hosts %s", asker, name))
			if !strings.HasPrefix(out, strings.TrimSpace(ip)+" ") {
				t.Errorf("web-%d finds %s at %q; want %s", asker, name, out, ip)
			}
		}
	}
	if ips := h.must(1, "supctl get members -o 'jsonpath={.items[*].spec.ip}'"); len(strings.Fields(ips)) != 3 ||
		!strings.Contains(ips, address+"1") || !strings.Contains(ips, address+"2") || !strings.Contains(ips, address+"3") {
		t.Errorf("the members have the addresses %s", ips)
	}
	for _, part := range []struct {
		name string
		run  func(*manualHosts)
	}{
		{"upgrade", upgradeByManual},
		{"node loss", loseNodeByManual},
		{"undo", undoByManual},
		{"repair", repairByManual},
	} {
		if !t.Run(part.name, func(t *testing.T) {
			h.t = t
			part.run(h)
		}) {
			return
		}
	}
}

// upgradeByManual has one host's keeper and daemon become the installed ones. No member notices it.
func upgradeByManual(h *manualHosts) {
	before := h.members()
	h.typed("guides/install.md", "Upgrade", 1)
	h.well()
	if after := h.members(); after != before {
		h.t.Errorf("members were\n%s\nand are after an upgrade\n%s", before, after)
	}
}

// loseNodeByManual takes a host out for maintenance, and then cuts the power of one. What its member has is given up, then the
// machine; and both come back.
func loseNodeByManual(h *manualHosts) {
	const page = "concepts/node-loss.md"
	h.typed(page, "Take a node out for maintenance", 1, 1)
	h.well()
	lost := strings.TrimSpace(h.must(1, `supctl get members -o 'jsonpath={range .items[?(@.spec.node=="h3")]}{.metadata.name}{end}'`))
	if err := h.lab.Do("cut", "3"); err != nil {
		h.t.Fatal(err)
	}
	h.until(1, "supctl get nodes | grep -w h3 | grep -w Lost")
	h.names["data-web-2"] = "data-" + lost
	h.typed(page, "The machine never comes back", 1, 1, 1)
	delete(h.names, "data-web-2")
	if err := h.lab.Do("boot", "3"); err != nil {
		h.t.Fatal(err)
	}
	h.well()
}

// undoByManual deletes a set and releases a directory, and has them back.
func undoByManual(h *manualHosts) {
	h.must(1, "supctl scale web --replicas 2 --wait && supctl volume release data-web-2 && supctl delete sts/web --wait")
	h.typed("runbooks/repair.md", "Undo a deletion", 1, 1, 1)
	h.must(1, "supctl scale web --replicas 3 --wait")
	h.typed("runbooks/repair.md", "Snapshots", 1, 1, 1)
}

// repairByManual has a node join again with an empty store, and the cluster go on from the best one that is left. Members run on.
func repairByManual(h *manualHosts) {
	const page = "runbooks/repair.md"
	before := h.members()
	h.typed(page, "An old or copied data directory", 2, 2, 2, 2)
	h.well()
	h.typed(page, "A node's state differs", 3, 3, 3)
	h.well()

	commands := h.commands(page, "The quorum is lost", 9)
	var positions []string
	for n := 1; n <= 3; n++ {
		h.must(n, commands[0]) // while supd runs
	}
	for n := 1; n <= 3; n++ { // this cluster still has its quorum, so positions hold only when all have stopped
		h.must(n, commands[1])
		positions = append(positions, recovered(h.t, h.must(n, commands[0]), "position"))
	}
	h.must(1, "grep -q ':1F11 ' /proc/net/udp") // supd-names has port 7953
	best, others := furthest(h.t, positions)
	commands[2] = h.replace(commands[2], "4:1022", others)
	h.must(best, h.own(best, commands[2]))
	h.must(best, commands[3])
	for n := 1; n <= 3; n++ {
		if n != best {
			h.must(n, commands[4])
			h.must(n, h.own(n, commands[5]))
			h.must(n, commands[6])
		}
	}
	h.until(best, "[ $(supctl get nodes | grep -cw Ready) = 3 ]")
	h.must(best, commands[7])
	h.must(best, commands[8])
	h.well()
	if after := h.members(); after != before {
		h.t.Errorf("members were\n%s\nand are after the repair\n%s", before, after)
	}
}

// manualHosts are three hosts with supd installed, and nothing more.
type manualHosts struct {
	t     *testing.T
	lab   *labtest.Lab
	names map[string]string // those of the manual that are other ones here
	ids   [4]string         // of nodes, by host
}

func newManualHosts(t *testing.T) *manualHosts {
	t.Helper()
	h := &manualHosts{t: t, lab: labtest.New(t, "the manual's cluster of several machines"), names: map[string]string{"node-3": "h3"}}
	// The commands name files of the source.
	if err := os.CopyFS(h.lab.Layer()+"/root/configs/examples/web", os.DirFS("../../../configs/examples/web")); err != nil {
		t.Fatal(err)
	}
	if err := h.lab.Do("up", "installed"); err != nil {
		t.Fatal(err)
	}
	return h
}

// run types a command on a host.
func (h *manualHosts) run(n int, command string) (string, error) {
	began := time.Now()
	out, err := h.lab.Command(n, "sh", "-c", "cd /root && "+command).CombinedOutput()
	h.t.Logf("h%d# %.60s (%s)\n%s", n, command, time.Since(began).Round(time.Millisecond), out)
	return string(out), err
}

func (h *manualHosts) must(n int, command string) string {
	h.t.Helper()
	out, err := h.run(n, command)
	if err != nil {
		h.t.Fatalf("h%d# %s: %v: %s", n, command, err, out)
	}
	return out
}

// until types a command again until it succeeds.
func (h *manualHosts) until(n int, command string) {
	h.t.Helper()
	waittest.Until(h.t, command, func() error {
		out, err := h.lab.Command(n, "sh", "-c", "cd /root && "+command).CombinedOutput()
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
}

// well waits until all members are ready, and all nodes vote: one that is taken out of two voters takes the quorum along.
func (h *manualHosts) well() {
	h.t.Helper()
	for n := 1; n <= 3; n++ { // each daemon by what it knows itself
		h.until(n, "[ $(supctl get nodes | grep -w Ready | grep -cw voter) = 3 ] && supctl wait sts/web --for=ready --timeout 5s")
	}
}

// members are the processes that run: a node, a number and an epoch for each.
func (h *manualHosts) members() string {
	h.t.Helper()
	return h.must(1, `supctl get members -o 'jsonpath={range .items[*]}{.spec.node} {.status.processes[0].pid} {.spec.epoch}{"\n"}{end}'`)
}

// commands are those of a section of the manual, so many.
func (h *manualHosts) commands(page, heading string, n int) []string {
	h.t.Helper()
	commands := manualtest.Commands(h.t, "../../../configs/docs/"+page, heading)
	commands = slices.DeleteFunc(commands, func(c string) bool { return c == "make install" }) // which the laboratory has done
	if len(commands) != n {
		h.t.Fatalf("%s has other commands below %q than this test knows the hosts of: %q", page, heading, commands)
	}
	return commands
}

// typed types a section's commands, each on its host.
func (h *manualHosts) typed(page, heading string, hosts ...int) {
	h.t.Helper()
	for i, command := range h.commands(page, heading, len(hosts)) {
		for is, here := range h.names {
			command = strings.ReplaceAll(command, is, here)
		}
		h.must(hosts[i], h.own(hosts[i], confirmed(command)))
	}
}

// confirmed adds to a command what one types when it asks for a name.
func confirmed(command string) string {
	if words := strings.Fields(command); strings.Contains(command, " abandon ") || strings.Contains(command, " forget ") {
		return command + " --confirm " + words[len(words)-1]
	}
	return command
}

var nodeID = regexp.MustCompile(`\bn\d\.[0-9a-f]{8}\b`)

// own puts the host's id in the place of the manual's.
func (h *manualHosts) own(n int, command string) string {
	h.t.Helper()
	if !nodeID.MatchString(command) {
		return command
	}
	if h.ids[n] == "" {
		h.ids[n] = recovered(h.t, h.must(n, "supd recover"), "node")
	}
	return nodeID.ReplaceAllString(command, h.ids[n])
}

// recovered is what a line of supd recover says.
func recovered(t *testing.T, out, line string) string {
	t.Helper()
	m := regexp.MustCompile(`(?m)^` + line + `: +(\S+)`).FindStringSubmatch(out)
	if m == nil {
		t.Fatalf("supd recover does not tell the %s", line)
	}
	return m[1]
}

// furthest finds the host, from 1, that has the greatest position, and what the others have, as --seen takes it.
func furthest(t *testing.T, positions []string) (best int, others string) {
	t.Helper()
	var most [2]int
	for i, position := range positions {
		var at [2]int
		if _, err := fmt.Sscanf(position, "%d:%d", &at[0], &at[1]); err != nil {
			t.Fatal(err)
		}
		if best == 0 || slices.Compare(at[:], most[:]) > 0 {
			best, most = i+1, at
		}
	}
	return best, strings.Join(slices.Delete(slices.Clone(positions), best-1, best), ",")
}

func (h *manualHosts) replace(command, is, here string) string {
	h.t.Helper()
	if !strings.Contains(command, is) {
		h.t.Fatalf("%q has no %s", command, is)
	}
	return strings.ReplaceAll(command, is, here)
}
