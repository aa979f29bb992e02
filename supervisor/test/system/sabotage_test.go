package system

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"supd/supervisor/api"
	"supd/supervisor/test/labtest"
	"supd/supervisor/test/manualtest"
	"supd/supervisor/test/waittest"
)

const (
	// sabotageDeadline is how long a member may fail its client before supctl status must say why.
	sabotageDeadline = 30 * time.Second
	// The walk polls at most once per sabotagePace, and ignores the first results, because a sabotage may take effect late.
	sabotagePace         = 500 * time.Millisecond
	sabotageIgnoredLooks = 2
	// sabotageClient is the host outside the cluster.
	sabotageClient = 4

	// These are the settings without SUPD_WALK_FOR. A slow machine skips the steps that it has not begun in time.
	shortSabotageSeed   = 2227014
	shortSabotageSteps  = 9
	shortSabotageLength = 2 * time.Minute
)

// TestLabSabotage changes the hosts of a cluster as administrators and other software do, while a client on a fourth host calls each
// member at its pool address, and half of them also through a service. Within 30 s, either the client succeeds, or supctl status names
// the member or a node on the way, and the real cause.
// After the operator's repair, the client must succeed and the status must no longer show the cause.
//
// SUPD_WALK_FOR makes it a long walk with a random seed. SUPD_WALK_SEED and SUPD_WALK_BIN are as for TestLongWalk.
func TestLabSabotage(t *testing.T) {
	waittest.Long(t)
	t.Setenv("LAB_VARIANT", "plain")
	t.Setenv("LAB_PACKAGES", "firewalld,libpam-systemd,netbase,nftables") // those of the managed variant, so that one image serves both
	walkSabotage(t, false)
}

// TestSoakSabotageManaged is TestLabSabotage on hosts that run systemd-networkd and firewalld.
func TestSoakSabotageManaged(t *testing.T) {
	waittest.Long(t)
	t.Setenv("LAB_VARIANT", "managed")
	walkSabotage(t, true)
}

func walkSabotage(t *testing.T, managed bool) {
	length := durationFrom(t, "SUPD_WALK_FOR", shortSabotageLength)
	seed := seedFrom(t, "SUPD_WALK_SEED", "SUPD_WALK_FOR", shortSabotageSeed)
	steps := shortSabotageSteps
	if os.Getenv("SUPD_WALK_FOR") != "" {
		steps = int(length / sabotagePace)
	}

	t.Logf("SUPD_WALK_SEED=%d, for at most %s", seed, length)
	w := newSabotageWalk(t, managed)
	began := time.Now()
	for i, step := range sabotageSchedule(seed, steps, managed) {
		if time.Since(began) > length {
			break
		}
		t.Logf("step %d, %s", i+1, step)
		w.take(i+1, step)
	}
}

// sabotageWalk is a cluster on h1 to h3 with the sets of testdata/sabotage.
type sabotageWalk struct {
	*manualHosts
	members []calledMember
	// calls has the members again, and those with a service once more for its address and once for its node port.
	calls []calledMember
}

// calledMember is a member and the address and port at which the client calls it. entry is the node that forwards the call, if any.
type calledMember struct{ name, node, ip, at, entry string }

func newSabotageWalk(t *testing.T, managed bool) *sabotageWalk {
	t.Helper()
	w := &sabotageWalk{manualHosts: &manualHosts{t: t, lab: labtest.New(t, "sabotage of hosts")}}
	layer := w.lab.Layer()
	if bin := os.Getenv("SUPD_WALK_BIN"); bin != "" {
		if out, err := exec.Command("install", bin+"/supd", bin+"/supd-keeper", bin+"/supctl", layer+"/usr/local/bin").CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	logind := layer + "/etc/systemd/logind.conf.d/lab.conf"
	if err := errors.Join(
		os.CopyFS(layer+"/sabotage", os.DirFS("testdata/sabotage")), exec.Command("cp", layer+"/etc/supd/supd.yaml", layer+"/sabotage").Run(),
		os.MkdirAll(filepath.Dir(logind), 0o755), os.WriteFile(logind, []byte("[Login]\nUserStopDelaySec=0\n"), 0o644),
		w.lab.Do("up", "installed"), w.lab.Do("boot", strconv.Itoa(sabotageClient)),
	); err != nil {
		t.Fatal(err)
	}
	// Like a router, the client keeps what it has learned by ARP for minutes.
	w.must(sabotageClient, "sysctl -q net.ipv4.neigh.eth0.base_reachable_time_ms=600000")
	join := regexp.MustCompile(`supd join supd-join-\S+`).FindString(w.must(1, "supd init"))
	w.must(2, join)
	w.must(3, join)
	setup := []string{"sh /sabotage/upgrade.sh answer", "sh /sabotage/upgrade.sh libanswer"}
	if managed {
		firewalls := manualtest.Section(t, "../../../configs/docs/concepts/network.md", "Firewalls")
		setup = append(setup, regexp.MustCompile(`(?m)^firewall-cmd .*`).FindAllString(firewalls, -1)...)
	}
	for n := 1; n <= 3; n++ {
		w.script(n, strings.Join(setup, "\n"))
		if managed {
			w.until(n, "networkctl list eth0 | grep -w configured")
		}
	}
	w.awaitNodes()
	w.until(1, "supctl cluster address-pool 10.77.0.128/25")
	w.until(1, "supctl apply -f /sabotage/sets.hcl --wait")
	for line := range strings.Lines(w.must(1, `supctl get members -o 'jsonpath={range .items[*]}{.metadata.name} {.spec.node} {.spec.ip}{"\n"}{end}'`)) {
		var m calledMember
		if _, err := fmt.Sscan(line, &m.name, &m.node, &m.ip); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		m.at = m.ip + ":80"
		w.members = append(w.members, m)
		w.calls = append(w.calls, m)
		if strings.HasPrefix(m.name, "boxed-") {
			w.calls = append(w.calls, w.throughService(m)...)
		}
	}
	if len(w.members) != 6 {
		t.Fatalf("got the members %v, want 6", w.members)
	}
	w.awaitRecovery(1, "")
	return w
}

// throughService returns the calls of a member at its service's address, and at its node port on the next host.
func (w *sabotageWalk) throughService(m calledMember) []calledMember {
	var address, nodePort string
	status := w.must(1, "supctl get service to-"+m.name+" -o 'jsonpath={.status.address} {.status.ports[0].nodePort}'")
	if _, err := fmt.Sscan(status, &address, &nodePort); err != nil {
		w.t.Fatalf("%q: %v", status, err)
	}

	atAddress, atNodePort, next := m, m, hostNumber(m.node)%3+1
	atAddress.at = address + ":80"
	atNodePort.at, atNodePort.entry = fmt.Sprintf("%s:%s", hostAddress(next), nodePort), fmt.Sprint("h", next)
	return []calledMember{atAddress, atNodePort}
}

func (w *sabotageWalk) awaitNodes() {
	for n := 1; n <= 3; n++ {
		w.until(n, "[ $(supctl get nodes | grep -w Ready | grep -cw voter) = 3 ]")
	}
}

// take sabotages a host, checks the invariant, and repairs the host.
func (w *sabotageWalk) take(number int, step sabotageStep) {
	first, witness := step.all[0], step.host%3+1
	local := slices.DeleteFunc(slices.Clone(w.members), func(m calledMember) bool { return m.node != fmt.Sprint("h", step.host) })
	links := strings.Fields(w.script(step.host, "ip -brief link | grep -o '^supd[0-9a-f]*'"))
	run := func(s sabotage, script string) {
		host := step.host
		if s.byClient {
			host = sabotageClient
		}
		w.script(host, fmt.Sprintf("STEP=%d IP=%s LINKS='%s'\n%s", number, local[number%len(local)].ip, strings.Join(links, " "), script))
	}
	if first.prepare != "" {
		run(first, first.prepare)
		w.await(witness, "no warning", func(l sabotageLook) error {
			if l.explanation(local[0], first.warning) == "" {
				return fmt.Errorf("the status does not say %q", first.warning)
			}
			return nil
		})
	}
	for _, s := range step.all {
		run(s, s.do)
	}
	w.awaitTruth(witness, first.cause)
	run(first, first.undo)
	if first.restart {
		for _, m := range local {
			w.until(witness, "supctl restart "+m.name+" --wait")
		}
	}
	w.awaitNodes()
	w.awaitRecovery(witness, first.cause)
}

// script runs a shell script on a host, and ends the test at the first command that fails.
func (w *sabotageWalk) script(n int, text string) string {
	w.t.Helper()
	out, err := w.lab.Command(n, "timeout", fmt.Sprint(waittest.Patience.Seconds()), "sh", "-ec", text).CombinedOutput()
	if err != nil {
		w.t.Fatalf("h%d# %s: %v: %s", n, text, err, out)
	}
	return string(out)
}

// awaitTruth checks the invariant: each member answers the client, or the status names it and the cause.
func (w *sabotageWalk) awaitTruth(witness int, cause string) {
	began, pending, looks := time.Now(), slices.Clone(w.calls), 0
	w.await(witness, "unexplained failure", func(l sabotageLook) error {
		if looks++; looks <= sabotageIgnoredLooks {
			return errors.New("too early to tell")
		}
		pending = slices.DeleteFunc(pending, func(m calledMember) bool {
			if l.failure(m) == nil {
				return true
			}
			said := l.explanation(m, cause)
			if said != "" {
				w.t.Logf("after %s, %v, and the status says: %s", time.Since(began).Round(time.Second), l.failure(m), said)
			}
			return said != ""
		})
		var failures []error
		for _, m := range pending {
			failures = append(failures, l.failure(m))
		}
		return errors.Join(failures...)
	})
}

// awaitRecovery waits until all members answer in the same poll, and the status no longer shows the cause.
func (w *sabotageWalk) awaitRecovery(witness int, cause string) {
	w.await(witness, "no recovery", func(l sabotageLook) (err error) {
		for _, m := range w.calls {
			if err = errors.Join(err, l.failure(m)); l.explanation(m, cause) != "" {
				err = errors.Join(err, fmt.Errorf("the status still blames %s", m.name))
			}
		}
		return err
	})
}

// await polls until judge returns nil, and fails the test after sabotageDeadline. The time of a poll does not count if supctl took more
// than a second, because the machine is then too busy for the daemons as well.
func (w *sabotageWalk) await(witness int, verdict string, judge func(sabotageLook) error) {
	w.t.Helper()
	pace := time.NewTicker(sabotagePace)
	defer pace.Stop()
	var counted time.Duration
	for began := time.Now(); ; {
		lookBegan := time.Now()
		l := w.look(witness)
		err := judge(l)
		if err == nil {
			return
		}
		if counted > sabotageDeadline || time.Since(began) > waittest.Patience {
			w.must(witness, "supctl status; supctl get members -o wide; supctl events | tail -n 30")
			for n := 1; n <= 3; n++ {
				w.must(n, "journalctl -n 30 -u supd -u supd-keeper; ip -brief address; ip route; ip neighbor show proxy")
			}
			w.t.Fatalf("%s after %s: %v", verdict, time.Since(began).Round(time.Second), errors.Join(err, l.statusErr))
		}
		if <-pace.C; l.statusTook < time.Second {
			counted += min(time.Since(lookBegan), 2*time.Second)
		}
	}
}

// sabotageLook is what the client and an operator see at one moment.
type sabotageLook struct {
	answers    map[string]string // by address and port
	problems   api.Problems
	statusErr  error
	statusTook time.Duration
}

// look calls all members, and runs supctl status on the witness.
func (w *sabotageWalk) look(witness int) sabotageLook {
	l, call := sabotageLook{answers: map[string]string{}}, "perl /sabotage/call.pl"
	for _, m := range w.calls {
		call += " " + m.at
	}
	for line := range strings.Lines(w.script(sabotageClient, call)) {
		at, answer, _ := strings.Cut(strings.TrimSpace(line), " ")
		l.answers[at] = answer
	}
	began := time.Now()
	out, err := w.lab.Command(witness, "supctl", "status", "-o", "json").Output()
	if l.statusTook = time.Since(began); err == nil {
		err = json.Unmarshal(out, &l.problems)
	}
	if err != nil {
		l.statusErr = fmt.Errorf("supctl status: %w", err)
	}
	return l
}

// failure returns what the client got instead of the member's answer, or nil.
func (l sabotageLook) failure(m calledMember) error {
	if answer := l.answers[m.at]; answer != m.name+" ok" {
		return fmt.Errorf("%s on %s fails at %s (%s)", m.name, m.node, m.at, answer)
	}
	return nil
}

// explanation returns the problem that needs attention, names the member, its node or the entry node, and gives the cause.
// It returns "" if there is none.
func (l sabotageLook) explanation(m calledMember, cause string) string {
	if cause == "" {
		return ""
	}
	pattern := regexp.MustCompile(strings.ReplaceAll(cause, "MEMBER", m.name))
	names := func(r api.Ref) bool {
		return r.Name != "" && slices.Contains([]string{m.name, m.node, m.entry}, r.Name)
	}
	for _, p := range l.problems.Items {
		if text := p.Title + ": " + p.Message; p.NeedsAttention() && (names(p.Object) || slices.ContainsFunc(p.Members, names)) && pattern.MatchString(text) {
			return text
		}
	}
	return ""
}
