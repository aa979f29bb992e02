package system

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	redigo "github.com/gomodule/redigo/redis"

	"supd/supervisor/test/waittest"
)

// The ports of redis-peer.sh.
const redisPeerPort, sentinelPort = 6380, 26379

// redisBench has a Redis set with failover, and the same servers under systemd on the same hosts.
type redisBench struct {
	*failoverBench
	// outsidePID is a process of the outside host, from whose network the clients connect.
	outsidePID int
}

// newRedisBench starts only the servers under systemd.
func newRedisBench(b *testing.B) *redisBench {
	useDatabaseImage(b)
	r := &redisBench{failoverBench: &failoverBench{b: b, lab: newDatabaseLab(b, "Redis beside its peers")}}
	r.do("up")
	r.do("new", strconv.Itoa(outsideHost), "installed")
	r.startPeers("server")

	pid, err := os.ReadFile(r.lab.Host(outsideHost) + "/pid")
	r.check(err)
	r.outsidePID, err = strconv.Atoi(strings.TrimSpace(string(pid)))
	r.check(err)
	return r
}

func (r *redisBench) check(err error) {
	r.b.Helper()
	if err != nil {
		r.b.Fatal(err)
	}
}

func (r *redisBench) startPeers(kind string) {
	for host := 1; host <= 3; host++ {
		r.must(host, fmt.Sprintf("sh /root/hosts/shared/redis-peer.sh %d %s", host, kind))
	}
}

// dial waits up to patience for each reply, and a fifth of that for the connection.
func (r *redisBench) dial(at endpoint, patience time.Duration) (redigo.Conn, error) {
	fromOutside := func(_, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(r.b.Context(), patience/5)
		defer cancel()
		return dialIn(ctx, r.outsidePID, address)
	}
	return redigo.Dial("tcp", net.JoinHostPort(at.host, strconv.Itoa(at.port)),
		redigo.DialNetDial(fromOutside), redigo.DialPassword("bench"), redigo.DialReadTimeout(patience))
}

// ask runs a command in a new connection.
func (r *redisBench) ask(at endpoint, command string, args ...any) (any, error) {
	conn, err := r.dial(at, time.Minute)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return conn.Do(command, args...)
}

// info returns the fields of INFO.
func (r *redisBench) info(at endpoint) (map[string]string, error) {
	text, err := redigo.String(r.ask(at, "INFO"))
	fields := map[string]string{}
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		fields[name] = value
	}
	return fields, err
}

// poll waits until a condition returns no error.
func (r *redisBench) poll(condition func() error) {
	r.b.Helper()
	r.check(waittest.RetryOften(waittest.Patience, func() error {
		err := condition()
		if err != nil {
			pause(r.b.Context(), 500*time.Millisecond)
		}
		return err
	}))
}

// awaitSet returns the host and the endpoint of the set's primary, once all members have recovered.
func (r *redisBench) awaitSet() (host int, primary endpoint) {
	r.awaitExamples([]servedExample{servedRedis})
	var servers []endpoint
	for _, ip := range r.get("members", ".items[*].spec.ip") {
		servers = append(servers, endpoint{ip, servedRedis.port})
	}
	primary = servers[r.awaitServers(servers)]
	return r.primaryHostOf(servedRedis), primary
}

// awaitPeers is awaitSet for the servers under systemd.
func (r *redisBench) awaitPeers() (host int, primary endpoint) {
	servers := []endpoint{{addressOfHost(1), redisPeerPort}, {addressOfHost(2), redisPeerPort}, {addressOfHost(3), redisPeerPort}}
	i := r.awaitServers(servers)
	return i + 1, servers[i]
}

// awaitServers returns the index of the primary, once both replicas stream from it and no server is saving its data.
func (r *redisBench) awaitServers(servers []endpoint) (primary int) {
	r.poll(func() error {
		for i, server := range servers {
			seen, err := r.info(server)
			isSaving := seen["aof_rewrite_in_progress"] != "0" || seen["aof_rewrite_scheduled"] != "0" || seen["rdb_bgsave_in_progress"] != "0"

			switch {
			case err != nil:
				return err
			case isSaving:
				return fmt.Errorf("%v is saving its data", server)
			case seen["role"] == "master" && seen["min_slaves_good_slaves"] == "2":
				primary = i
			case seen["master_link_status"] != "up":
				return fmt.Errorf("%v has neither a primary nor two replicas", server)
			}
		}
		return nil
	})
	return primary
}

// awaitSentinels is awaitPeers, but also waits until each Sentinel could perform a failover.
func (r *redisBench) awaitSentinels() (host int, primary endpoint) {
	host, primary = r.awaitPeers()
	for n := 1; n <= 3; n++ {
		at := endpoint{addressOfHost(n), sentinelPort}
		r.poll(func() error {
			return errors.Join(
				r.sentinelLists(at, "MASTERS", 1, map[string]string{"flags": "master", "ip": primary.host}),
				r.sentinelLists(at, "SENTINELS bench", 2, map[string]string{"flags": "sentinel"}),
				r.sentinelLists(at, "REPLICAS bench", 2, map[string]string{"flags": "slave", "master-link-status": "ok"}))
		})
	}
	return host, primary
}

// sentinelLists fails unless a subcommand of SENTINEL returns that many entries, all with the wanted fields.
func (r *redisBench) sentinelLists(at endpoint, subcommand string, count int, want map[string]string) error {
	entries, err := redigo.Values(r.ask(at, "SENTINEL", redigo.Args{}.AddFlat(strings.Fields(subcommand))...))
	if err != nil || len(entries) != count {
		return fmt.Errorf("SENTINEL %s on %v: got %d entries and error %v, want %d entries", subcommand, at, len(entries), err, count)
	}

	for _, entry := range entries {
		got, err := redigo.StringMap(entry, nil)
		for name, value := range want {
			if got[name] != value {
				return fmt.Errorf("SENTINEL %s on %v: got %v and error %v, want %v", subcommand, at, got, err, want)
			}
		}
	}
	return nil
}

// requireSameDurability compares the settings of the two primaries.
func (r *redisBench) requireSameDurability() {
	_, ours := r.awaitSet()
	_, theirs := r.awaitPeers()
	settings := func(at endpoint) string {
		values, err := redigo.StringMap(r.ask(at, "CONFIG", "GET", "append*", "no-append*", "auto-aof-*", "save", "min-replicas-*"))
		r.check(err)
		return fmt.Sprint(values)
	}

	if got, want := settings(theirs), settings(ours); got != want {
		r.b.Fatalf("the server under systemd has %s, want the set's %s", got, want)
	}
}
