package network

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"supd/supervisor/test/waittest"
)

// BenchmarkOwnNetwork runs a database in a member's namespace and one in its host's, and loads them in turn from a
// second host. It reports the median ratio of requests a second, member to host. With one client that is the inverse
// ratio of the latency.
func BenchmarkOwnNetwork(b *testing.B) {
	for _, db := range []struct{ name, needs, serve, ready, load string }{
		{
			"redis", "redis-server", "exec redis-server --save '' --protected-mode no", "redis-cli -h $IP ping",
			`redis-benchmark -h $IP -c $CLIENTS -n 30000 -t set --csv | tail -n 1 | cut -d'"' -f4`,
		},
		{
			"postgres", "initdb", "initdb -N . && echo 'host all all all trust' >pg_hba.conf && exec postgres -D . -h '*' -k ''",
			"pgbench -h $IP -i postgres", "pgbench -h $IP -c $CLIENTS -S -n -T 1 postgres | awk '/^tps/ { print $3 }'",
		},
	} {
		b.Run(db.name, func(b *testing.B) {
			if err := errors.Join(PossibleIn(netip.Prefix{}), shell("command -v ip && command -v "+db.needs).Run()); err != nil {
				b.Skipf("NOT MEASURED: it needs root, ip and %s: %v", db.needs, err)
			}
			client, host, member := twoHosts(b)
			for ip, ns := range map[string]*os.File{hostIP: host, memberIP: member} {
				serve(b, ns, db.serve)
				waittest.Until(b, db.name+" answers", func() error { return Inside(client, shell(db.ready, "IP="+ip).Run) })
			}
			for _, clients := range []string{"1", "16"} {
				b.Run("clients="+clients, func(b *testing.B) {
					var ratios []float64
					for range 9 * b.N {
						rate := func(ip string) float64 { return number(b, client, shell(db.load, "IP="+ip, "CLIENTS="+clients)) }
						ratios = append(ratios, rate(memberIP)/rate(hostIP))
					}
					slices.Sort(ratios)
					b.ReportMetric(ratios[len(ratios)/2], "own/host")
					b.ReportMetric(ratios[0], "least")
					b.ReportMetric(ratios[len(ratios)-1], "most")
				})
			}
		})
	}
}

const hostIP, memberIP = "10.9.0.1", "10.9.0.129"

// twoHosts creates the namespaces of two hosts on one cable, and of a member on the second.
func twoHosts(b *testing.B) (client, host, member *os.File) {
	b.Helper()
	for _, ns := range []**os.File{&client, &host, &member} {
		var err error
		if *ns, err = NewNamespace(); err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { (*ns).Close() })
	}
	up := func(ip string) func() error {
		return exec.Command("sh", "-ec", "ip link set lo up; ip link set eth0 up; ip address add "+ip+"/24 dev eth0").Run
	}
	cable := exec.Command("ip", "link", "add", "eth0", "type", "veth", "peer", "name", "eth0", "netns", fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), client.Fd()))
	link := NewLink("bench", Address{
		IP: netip.MustParseAddr(memberIP), Gateway: netip.MustParseAddr("169.254.1.1"), Pool: netip.MustParsePrefix("10.9.0.128/25"),
	})
	connect := func() error { return NewHost(slog.Default()).Connect(link, member) }
	if err := errors.Join(Inside(host, cable.Run), Inside(client, up("10.9.0.2")), Inside(host, up(hostIP)), Inside(host, connect)); err != nil {
		b.Fatal(err)
	}
	return client, host, member
}

const nobody = 65534

// shell returns a command that runs a script as a user that PostgreSQL accepts, with Debian's PostgreSQL programs in its PATH.
func shell(script string, env ...string) *exec.Cmd {
	dirs, _ := filepath.Glob("/usr/lib/postgresql/*/bin") // the pattern is well-formed
	c := exec.Command("sh", "-c", script)
	c.Dir, c.Env = "/", append(env, "PATH="+strings.Join(append(dirs, os.Getenv("PATH")), ":"))
	c.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	return c
}

func serve(b *testing.B, ns *os.File, script string) {
	b.Helper()
	c := shell(script)
	c.Dir = b.TempDir()
	if err := errors.Join(os.Chmod(filepath.Dir(c.Dir), 0o755), os.Chown(c.Dir, nobody, nobody), Inside(ns, c.Start)); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		if err := errors.Join(c.Process.Signal(syscall.SIGINT), c.Wait()); err != nil {
			b.Error(err)
		}
	})
}

// number runs a command and returns the number that it prints.
func number(b *testing.B, ns *os.File, c *exec.Cmd) float64 {
	b.Helper()
	var out strings.Builder
	c.Stdout = &out
	err := Inside(ns, c.Run)
	n, parseErr := strconv.ParseFloat(strings.TrimSpace(out.String()), 64)
	if err = errors.Join(err, parseErr); err != nil {
		b.Fatal(err)
	}
	return n
}
