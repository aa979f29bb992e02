package e2e

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"supd/supervisor/test/manualtest"
	"supd/supervisor/test/waittest"
)

const (
	delegated = "/sys/fs/cgroup/system.slice/supd-cgroup.service"
	webPIDs   = `for i in 0 1 2; do supctl get member web-$i -o 'jsonpath={.status.processes[0].pid}'; echo; done`
	webReady  = `supctl wait sts/web --for=ready --timeout 300s`
	data      = `$(echo /var/lib/supd/volumes/default/data-web-%d.*/data)`
)

// part is one stage of a test of a machine. Each stage depends on the earlier ones.
type part struct {
	name string
	run  func(*testing.T, *machine)
}

func (m *machine) through(t *testing.T, parts []part) {
	t.Helper()
	for _, part := range parts {
		ok := t.Run(part.name, func(t *testing.T) {
			m.t = t
			part.run(t, m)
		})
		if !ok {
			return
		}
	}
}

// TestLabHostsUnits installs supd on a host as the manual describes, and then kills, restarts and stops its units and the host.
func TestLabHostsUnits(t *testing.T) {
	waittest.Long(t)
	m := &machine{computer: newLabHost(t)}
	m.through(t, []part{
		{"install", install},
		{"units", checkUnits},
		{"members", startMembers},
		{"supd and keeper killed and restarted", killDaemons},
		{"both stopped", stopDaemons},
		{"stop of all members", stopMembers},
		{"shutdown", shutDown},
		{"holder of the cgroup killed", killHolder},
	})
}

// TestLabVM tests the features that need their own kernel: project quotas, resource limits and recovery from a power cut.
func TestLabVM(t *testing.T) {
	q := newQEMU(t, guest{board: amd64Board, suite: "bookworm", packages: []string{"linux-image-amd64"}, memoryMiB: 1280})
	q.addSource()
	m := &machine{computer: q}
	m.through(t, []part{
		{"install", func(t *testing.T, m *machine) { q.install(t, m) }},
		{"sizes", enforceSizes},
		{"members", startMembers},
		{"limits", runLimits},
		{"shutdown", shutDown},
		{"power cut", func(t *testing.T, m *machine) { powerCut(t, m, q.cut) }},
	})
}

// keepLogs saves the machine's console output if the test has failed.
func (m *qemu) keepLogs(t *testing.T) {
	if !t.Failed() {
		return
	}
	for boot := 1; boot <= m.boots; boot++ {
		b, err := os.ReadFile(filepath.Join(m.dir, fmt.Sprintf("serial-%d.log", boot)))
		if err != nil {
			t.Error(err)
			continue
		}
		kept := filepath.Join(os.TempDir(), fmt.Sprintf("supd-vm-serial-%d.log", boot))
		if err := os.WriteFile(kept, b, 0o644); err != nil {
			t.Error(err)
		}
		lines := strings.Split(string(b), "\n")
		t.Logf("%s ends with:\n%s", kept, strings.Join(lines[max(0, len(lines)-60):], "\n"))
	}
}

func install(t *testing.T, m *machine) {
	m.boot()
	for _, c := range manualtest.Commands(t, "../../../configs/docs/guides/install.md", "On a host") {
		if c != "make install" { // the lab has already installed the programs
			t.Log(c, "\n", m.do(c))
		}
	}
	m.until(`supctl get nodes | grep -w Ready`)
	if got := m.do(`stat -c %a:%G /run/supd/supd.sock`); got != "660:supd" {
		t.Errorf("the socket's mode and group are %s, want 660:supd", got)
	}
}

// install starts supd without supd init.
func (q *qemu) install(t *testing.T, m *machine) {
	m.boot()
	m.do(`systemd-sysusers && systemd-tmpfiles --create supd.conf && sed -i 's/^bootstrap_expect: 0$/bootstrap_expect: 1/' /etc/supd/supd.yaml &&
		systemctl daemon-reload && systemctl enable --now supd-members supd-keeper supd`)
	m.until(`supctl get nodes | grep -w Ready`)
	q.keepInstallation(t, m)
}

// keepInstallation turns the files that the installation has created into a layer, because each boot recreates the root file system.
func (q *qemu) keepInstallation(t *testing.T, m *machine) {
	tar, err := base64.StdEncoding.DecodeString(m.do(`tar -C / -c etc/group etc/gshadow etc/supd $(cd / && find etc/systemd/system -name 'supd*' -type l) | base64 -w0`))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(q.dir, "installed.tar"), tar, 0o600); err != nil {
		t.Fatal(err)
	}
	q.t = t
	q.host(`mkdir installed && tar -C installed -xf installed.tar`)
	q.layer("installed")
}

func checkUnits(t *testing.T, m *machine) {
	if out, err := m.try(`cd /usr/local/lib/systemd/system && systemd-analyze verify ./supd*.service`); err != nil || out != "" {
		t.Errorf("systemd-analyze verify: %v\n%s", err, out)
	}
	t.Log(m.do(`systemd-analyze security --offline=yes /usr/local/lib/systemd/system/supd.service | tail -1`))
	for _, u := range []string{"supd", "supd-keeper", "supd-members", "supd-names", "supd-cgroup"} {
		if got := m.do(`systemctl show -P ActiveState ` + u); got != "active" {
			t.Errorf("unit %s is %s, want active", u, got)
		}
	}
	if _, err := m.try(`systemctl stop supd-cgroup`); err == nil {
		t.Error("systemctl stop supd-cgroup succeeded, want a refusal")
	}
}

func startMembers(t *testing.T, m *machine) {
	m.until(`supctl apply -f /vm/web.hcl --wait --timeout 300s`)
	for pid := range strings.FieldsSeq(m.do(webPIDs)) {
		if at := m.do(`sed -n 's/^0:://p' /proc/` + pid + `/cgroup`); !strings.HasPrefix("/sys/fs/cgroup"+at, delegated+"/") {
			t.Errorf("process %s is in the cgroup %s, want one below %s", pid, at, delegated)
		}
		if env := m.do(`tr '\0' '\n' </proc/` + pid + `/environ`); strings.Contains(env, "NOTIFY_SOCKET") || strings.Contains(env, "WATCHDOG") {
			t.Errorf("a member inherited the variables that systemd sets for the keeper:\n%s", env)
		}
		if got := m.do(`cat /proc/` + pid + `/oom_score_adj`); got != "0" {
			t.Errorf("a member's oom_score_adj is %s, want 0", got)
		}
	}
}

func killDaemons(t *testing.T, m *machine) {
	pids := m.do(webPIDs)
	for _, c := range []struct {
		name, unit, script string
		same               bool // the unit keeps its main process
	}{
		{"kill -9 supd", "supd", `systemctl kill -s KILL supd`, false},
		{"kill -9 keeper", "supd-keeper", `systemctl kill -s KILL supd-keeper`, false},
		{"restart supd", "supd", `systemctl restart supd`, false},
		{"restart keeper", "supd-keeper", `systemctl restart supd-keeper`, false},
		{"reload keeper", "supd-keeper", `systemctl reload supd-keeper`, true},
		{"hung keeper", "supd-keeper", `kill -STOP $(systemctl show -P MainPID supd-keeper)`, false},
		{"hung supd", "supd", `systemctl kill -s STOP supd`, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			m.t = t
			before := m.do(`systemctl show -P MainPID ` + c.unit)
			m.do(c.script)
			if c.same {
				m.until(`[ $(systemctl show -P MainPID ` + c.unit + `) = ` + before + ` ] && systemctl is-active ` + c.unit)
			} else {
				m.until(`p=$(systemctl show -P MainPID ` + c.unit + `); [ $p != 0 ] && [ $p != ` + before + ` ] && systemctl is-active ` + c.unit)
			}
			m.until(webReady)
			if now := m.do(webPIDs); now != pids {
				t.Errorf("the members' PIDs are\n%s\nwant the earlier ones\n%s", now, pids)
			}
		})
	}
	m.t = t
	if got := m.do(`wc -l < ` + fmt.Sprintf(data, 0) + `/epochs`); got != "1" {
		t.Errorf("web-0 was started %s times, want 1", got)
	}
}

func stopDaemons(t *testing.T, m *machine) {
	pids := m.do(webPIDs)
	m.do(`systemctl stop supd supd-keeper`)
	for pid := range strings.FieldsSeq(pids) {
		if _, err := m.try(`kill -0 ` + pid); err != nil {
			t.Errorf("systemctl stop supd supd-keeper has stopped process %s", pid)
		}
	}
	m.do(`systemctl start supd`) // this also starts the keeper
	m.until(webReady)
	if now := m.do(webPIDs); now != pids {
		t.Errorf("the members' PIDs are\n%s\nwant the earlier ones\n%s", now, pids)
	}
}

func runLimits(t *testing.T, m *machine) {
	m.until(`supctl apply -f /vm/hog.hcl`)
	m.until(`supctl get member hog-0 -o yaml | grep OOMKilled`)
	m.until(`supctl get sts hog || exit 0; supctl delete sts hog --wait --timeout 300s`)
	// The keeper of each test gets its own cgroup below the delegated one, with all controllers enabled.
	out, err := m.run(t, 4*waittest.Patience, `echo "+memory +cpu +pids +io" >`+delegated+`/cgroup.subtree_control && KEEPER_TEST_NEED_LIMITS=1 KEEPER_TEST_CGROUP_ROOT=`+delegated+` TMPDIR=/tmp /vm/keeper.test -test.v -test.parallel 1 -test.run '^TestLimits'`)
	if err != nil {
		t.Error(err)
	}
	for line := range strings.Lines(out) {
		if strings.HasPrefix(strings.TrimSpace(line), "--- ") {
			t.Log(strings.TrimSpace(line))
		}
	}
}

// stops reads the events that the members recorded during their latest stop. It returns them in order, with their times in nanoseconds.
func stops(t *testing.T, m *machine) (order []string, at map[string]int) {
	t.Helper()
	at = map[string]int{}
	for i := range 3 {
		for line := range strings.Lines(m.do(`tail -n 2 ` + fmt.Sprintf(data, i) + `/stops`)) {
			f := strings.Fields(line)
			if len(f) != 3 {
				t.Fatalf("web-%d recorded %q, want three fields", i, line)
			}
			n, err := strconv.Atoi(f[2])
			if err != nil {
				t.Fatal(err)
			}
			what := f[0] + " " + f[1]
			order, at[what] = append(order, what), n
		}
	}
	slices.SortFunc(order, func(a, b string) int { return at[a] - at[b] })
	return order, at
}

// checkStops checks that the members stopped from the highest ordinal down, and that the slow member had enough time.
func checkStops(t *testing.T, m *machine) {
	t.Helper()
	order, at := stops(t, m)
	want := "term web-2, done web-2, term web-1, done web-1, term web-0, done web-0"
	if got := strings.Join(order, ", "); got != want {
		t.Errorf("the members stopped in the order %q, want %q", got, want)
	}
	if slow := at["done web-1"] - at["term web-1"]; slow < 5e9 {
		t.Errorf("web-1 had %d ms to stop, want at least 5000", slow/1e6)
	}
}

func stopMembers(t *testing.T, m *machine) {
	m.do(`systemctl stop supd-members`)
	checkStops(t, m)
	if got := m.do(`systemctl is-active supd supd-keeper || true`); got != "inactive\nactive" {
		t.Errorf("supd and its keeper are %q, want inactive and active", got)
	}
	m.do(`systemctl start supd`)
	m.until(webReady)
}

func shutDown(t *testing.T, m *machine) {
	epoch := m.number(`tail -n 1 ` + fmt.Sprintf(data, 0) + `/epochs`)
	dirs := m.do(`ls -d /var/lib/supd/volumes/default/*`)
	m.tell(`systemctl poweroff`)
	m.off()
	m.boot()
	checkStops(t, m)
	m.comeBack(0, epoch)
	m.until(webReady)
	if now := m.do(`ls -d /var/lib/supd/volumes/default/*`); now != dirs {
		t.Errorf("the volumes' directories are\n%s\nwant the earlier ones\n%s", now, dirs)
	}
}

// comeBack waits until a member has started in a higher epoch. It reads the member's file, because the cluster shows the
// state from before the boot until the node's agent has reported.
func (m *machine) comeBack(ordinal, epoch int) {
	m.t.Helper()
	m.until(fmt.Sprintf(`[ "$(tail -n 1 `+data+`/epochs)" -gt %d ]`, ordinal, epoch))
}

func powerCut(t *testing.T, m *machine, cut func(testing.TB)) {
	var epochs, synced [3]int
	dirs := m.do(`ls -d /var/lib/supd/volumes/default/*`)
	const writes = 8
	put := `printf 'apiVersion: supd/v1\nkind: Program\nmetadata: {name: "p%d"}\nspec: {command: [/bin/true]}\n' | supctl apply -f -`
	for i := range writes {
		m.until(fmt.Sprintf(put, i))
	}
	for i := range 3 {
		epochs[i] = m.number(`tail -n 1 ` + fmt.Sprintf(data, i) + `/epochs`)
		synced[i] = m.number(`cat ` + fmt.Sprintf(data, i) + `/synced`)
	}
	// One more write is in progress when the power is cut.
	m.tell(fmt.Sprintf(put, writes))
	cut(t)
	m.boot()
	for i := range 3 {
		m.comeBack(i, epochs[i])
	}
	m.until(webReady)
	for i := range writes {
		if _, err := m.try(fmt.Sprintf(`supctl get program p%d`, i)); err != nil {
			t.Errorf("an acknowledged write is lost: %v", err)
		}
	}
	if now := m.do(`ls -d /var/lib/supd/volumes/default/*`); now != dirs {
		t.Errorf("the volumes' directories are\n%s\nwant the earlier ones\n%s", now, dirs)
	}
	for i := range 3 {
		if _, err := m.try(fmt.Sprintf(`[ "$(sed -n %dp `+data+`/numbers)" = %d ]`, synced[i], i, synced[i])); err != nil {
			t.Errorf("web-%d has lost data that it had synced, up to number %d", i, synced[i])
		}
	}
}

// killHolder kills the process that holds the members' cgroup. systemd must restart only that unit.
func killHolder(t *testing.T, m *machine) {
	pids := m.do(webPIDs)
	m.do(`systemctl kill -s KILL --kill-who=main supd-cgroup`)
	m.until(`[ $(systemctl show -P NRestarts supd-cgroup) -ge 1 ]`)
	m.do(`systemctl restart supd`)
	m.until(webReady)
	if now := m.do(webPIDs); now != pids {
		t.Errorf("the members' PIDs are\n%s\nwant the earlier ones\n%s", now, pids)
	}
	if got := m.do(`systemctl is-active supd-keeper`); got != "active" {
		t.Errorf("the keeper is %s, want active", got)
	}
	m.do(`systemctl stop supd-members`)
	checkStops(t, m)
	m.do(`systemctl start supd`)
	m.until(`systemctl is-active supd-cgroup`)
	m.until(webReady)
	m.tell(`systemctl poweroff`)
	m.off()
}
