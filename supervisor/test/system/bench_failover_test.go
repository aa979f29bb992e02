package system

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"supd/supervisor/spec"
	"supd/supervisor/test/benchtest"
	"supd/supervisor/test/labtest"
	"supd/supervisor/test/waittest"
)

// BenchmarkFailover measures the gap in writes when the host of a PostgreSQL primary dies, when its process is killed, and in
// a switchover. supd runs first, and then Patroni with etcd on the same hosts, with its default and its fastest timing.
func BenchmarkFailover(b *testing.B) {
	useDatabaseImage(b, &database{packages: []string{"patroni", "python3-etcd"}})
	f := &failoverBench{b: b, lab: newDatabaseLab(b, "failover beside Patroni")}
	f.do("up")
	f.do("new", strconv.Itoa(outsideHost), "installed")

	const example = "postgres-ha/pg.hcl"
	f.must(1, "supctl secret create pg --generate password && supctl apply -f /root/configs/examples/"+example+" --wait --timeout 5m")
	f.must(1, "sh /root/hosts/client.sh postgres-ha setup")
	w := startDatabaseWriter(&database{lab: f.lab, name: "shared/gaps"}, outsideHost)
	defer w.stop()
	f.measure(w, failoverSystem{
		name: "supd", primary: f.supdPrimary, pid: ownMemberPID, reset: recreateSet("pg", example),
		settle: 10 * time.Second, period: time.Second,
		switchover: func(int) string { return "supctl switchover pg --wait" },
	})
	f.must(1, "supctl stop pg")

	for host := 1; host <= 3; host++ {
		f.must(host, fmt.Sprintf("systemctl -q disable --now supd && sh /root/hosts/shared/patroni.sh %d", host))
	}
	patroni := failoverSystem{
		name: "Patroni, default timing", primary: f.patroniPrimary, pid: "head -n 1 /var/lib/bench-patroni/data/postmaster.pid",
		settle: 2 * time.Second, period: 10 * time.Second,
		switchover: func(from int) string {
			return fmt.Sprintf("%s switchover bench --leader h%d --force", patronictl, from)
		},
	}
	f.must(f.await(patroni), `psql -h /tmp -U postgres -c "CREATE TABLE numbers (n bigint PRIMARY KEY); CREATE ROLE app LOGIN PASSWORD 'app'; GRANT ALL ON numbers TO app"`)
	f.measure(w, patroni)
	f.must(1, patronictl+" edit-config bench --force -s ttl=20 -s loop_wait=1 -s retry_timeout=3")
	patroni.name, patroni.period = "Patroni, fastest timing", time.Second
	f.measure(w, patroni)
}

const patronictl = "patronictl -c /etc/bench-patroni.yml"

type failoverBench struct {
	b   *testing.B
	lab *labtest.Lab
}

// failoverSystem manages PostgreSQL on three hosts.
type failoverSystem struct {
	name string
	// primary returns the primary's node, or an error unless all members are up and a failover is possible.
	primary    func() (string, error)
	switchover func(from int) string
	// pid is a command that prints the PID of the server on its host.
	pid string
	// reset is a command to run after a host has died, or "".
	reset string
	// settle is how long a recovered system needs to count as stable, and period is how often it checks the servers.
	// The rounds are spread evenly over one period.
	settle, period time.Duration
}

func (f *failoverBench) do(args ...string) {
	f.b.Helper()
	if err := f.lab.Do(args...); err != nil {
		f.b.Fatal(err)
	}
}

func (f *failoverBench) sh(host int, command string) ([]byte, error) {
	out, err := f.lab.Command(host, "sh", "-c", command).Output()
	if err != nil {
		err = fmt.Errorf("h%d# %s: %w: %s%s", host, command, err, out, errorOutput(err))
	}
	return out, err
}

func (f *failoverBench) must(host int, command string) {
	f.b.Helper()
	if _, err := f.sh(host, command); err != nil {
		f.b.Fatal(err)
	}
}

func (f *failoverBench) supdPrimary() (string, error) {
	var set spec.StatefulSet
	out, err := f.sh(1, "supctl wait sts/pg --for=ready --timeout 10s >&2 && supctl get sts pg -o json")
	if err == nil {
		err = json.Unmarshal(out, &set)
	}
	if err != nil {
		return "", err
	}
	return set.Status.Replication.Node, nil
}

func (f *failoverBench) patroniPrimary() (string, error) {
	var members []struct{ Member, Role, State string }
	out, err := f.sh(1, patronictl+" list bench -f json")
	if err == nil {
		err = json.Unmarshal(out, &members)
	}
	if err != nil {
		return "", err
	}
	roles := map[string]string{}
	for _, m := range members {
		if m.State == "running" || m.State == "streaming" {
			roles[m.Role] = m.Member
		}
	}
	if roles["Leader"] == "" || roles["Sync Standby"] == "" || roles["Replica"] == "" {
		return "", fmt.Errorf("the members are %+v", members)
	}
	return roles["Leader"], nil
}

// await returns the primary's host once the system has recovered.
func (f *failoverBench) await(s failoverSystem) (host int) {
	f.b.Helper()
	err := waitFor(waittest.Patience, func() error {
		node, err := s.primary()
		if err != nil {
			pause(f.b.Context(), time.Second)
			return err
		}
		host, err = strconv.Atoi(strings.TrimPrefix(node, "h"))
		return err
	})
	if err != nil {
		f.b.Fatalf("%s has not recovered: %v", s.name, err)
	}
	return host
}

// measure adds a row for each event to the table "failover".
func (f *failoverBench) measure(w *databaseWriter, s failoverSystem) {
	const rounds = 10
	for _, event := range []struct {
		name  string
		cause func(host int) (repair func())
	}{
		{"The primary's host dies", func(host int) func() {
			f.do("unplug", strconv.Itoa(host)) // a dead host resets no connection
			f.do("cut", strconv.Itoa(host))
			return func() {
				f.do("boot", strconv.Itoa(host))
				if f.await(s); s.reset != "" {
					f.must(1, s.reset)
				}
			}
		}},
		{"The primary's process is killed", func(host int) func() {
			f.must(host, "kill -KILL $("+s.pid+")")
			return func() {}
		}},
		{"Switchover", func(host int) func() {
			f.must(host, s.switchover(host))
			return func() {}
		}},
	} {
		var gaps []float64
		for round := range rounds {
			f.await(s)
			pause(f.b.Context(), s.settle+s.period*time.Duration(round)/rounds)
			host := f.await(s)
			w.awaitMore(f.b)
			began := time.Now()
			repair := event.cause(host)
			w.awaitMore(f.b)
			gaps = append(gaps, w.longestGap(began).Seconds())
			f.b.Logf("%s, %s (h%d): %.1f s", s.name, event.name, host, gaps[round])
			repair()
		}
		benchtest.Row(f.b, "failover", event.name, s.name, fmt.Sprintf("%.1f", benchtest.Median(gaps)), fmt.Sprintf("%.1f", slices.Max(gaps)))
	}
	f.await(s)
}
