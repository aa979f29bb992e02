package hostcheck

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/network"
	"supd/supervisor/spec"
)

const healthyMounts = `1 0 8:1 / / rw - ext4 /dev/sda1 rw
2 1 0:20 / /dev/shm rw,noexec - tmpfs tmpfs rw
3 1 0:21 / /sys/fs/cgroup rw,noexec - cgroup2 cgroup2 rw
4 1 8:2 / /var/lib/sup rw,noexec - ext4 /dev/sda2 rw
`

type files = map[string]string

// hostWith is a healthy host with systemd and one member, after some files were changed.
func hostWith(changed files) Subject {
	all := files{
		"proc/sys/kernel/osrelease":        "6.1.0-18-amd64\n",
		"proc/self/mountinfo":              healthyMounts,
		"sys/fs/cgroup/cgroup.controllers": "cpuset cpu io memory pids\n",
		"usr/bin/rsync":                    "",
		"run/systemd/system/x":             "",
		"etc/passwd":                       "postgres:x:104:104\nann:x:1000:1000\n",
		"proc/7/status":                    "Name:\tdb\nUid:\t1000\t1000\t1000\t1000\n",
		"proc/7/mountinfo":                 healthyMounts,
		"sys/class/net/supd1a/ifindex":     "9\n",
	}
	maps.Copy(all, changed)
	root := fstest.MapFS{}
	for name, text := range all {
		root[name] = &fstest.MapFile{Data: []byte(text)}
		if text == "/dev/null" {
			root[name].Mode = fs.ModeSymlink
		}
	}
	member := Member{Name: "default/db-0", Processes: []spec.ProcessStatus{{PID: 7}}, HasScripts: true}
	return Subject{Root: root, MountsOf: "self", RunDir: "/var/lib/supd/run", Members: []Member{member}}
}

// summary lists all but the passed checks, and marks those that the daemon reports. It also checks the fixes.
func summary(t *testing.T, all []Finding) string {
	t.Helper()
	r := NewReport(all)
	var out []string
	for _, f := range append(r.Findings, r.Skipped...) {
		line := fmt.Sprint(f.Severity, " ", f.Check)
		if f.FixOn != "" {
			line += " on " + f.FixOn
		}
		if len(Troubles([]Finding{f})) > 0 {
			line += " harms"
		}
		out = append(out, line)
	}
	for _, f := range r.Findings {
		if said, err := exec.Command("sh", "-n", "-c", f.Fix).CombinedOutput(); f.Fix == "" || err != nil {
			t.Errorf("%s: the fix %q is not a command: %s", f.Message, f.Fix, said)
		}
	}
	return strings.Join(out, ", ")
}

func TestHost(t *testing.T) {
	t.Parallel()
	const (
		logind   = "usr/lib/systemd/systemd-logind"
		conf     = "etc/systemd/logind.conf"
		shm      = "proc/sysvipc/shm"
		annsShm  = "key shmid perms size cpid lpid nattch uid gid\n1 2 600 56 7 7 1 1000 1000\n"
		networkd = "run/systemd/netif/state"
		noexec   = healthyMounts + "5 1 8:3 / /var rw,nosuid,noexec - ext4 /dev/sda3 rw\n"
		hybrid   = "1 0 8:1 / / rw - ext4 /dev/sda1 rw\n3 1 0:21 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw\n"
	)
	for name, x := range map[string]struct {
		changed files
		want    string
	}{
		"healthy":              {nil, ""},
		"old kernel":           {files{"proc/sys/kernel/osrelease": "5.4.0-150-generic"}, "error kernel"},
		"oldest kernel":        {files{"proc/sys/kernel/osrelease": "5.10.0"}, ""},
		"unknown kernel":       {files{"proc/sys/kernel/osrelease": "new"}, "skipped kernel"},
		"hybrid cgroups":       {files{"proc/self/mountinfo": hybrid, "sys/fs/cgroup/unified/cgroup.controllers": "", "etc/debian_version": "12"}, "error cgroups"},
		"unreadable cgroups":   {files{"proc/self/mountinfo": hybrid}, "skipped cgroups"},
		"no memory controller": {files{"sys/fs/cgroup/cgroup.controllers": "cpu pids"}, "warning cgroups"},
		"noexec":               {files{"proc/self/mountinfo": noexec}, "error noexec harms"},
		"noexec, lifted":       {files{"proc/self/mountinfo": noexec + "6 5 8:3 /x /var/lib/supd/run rw - ext4 /dev/sda3 rw\n"}, ""},

		"logind's default":            {files{logind: ""}, "warning remove-ipc"},
		"a distribution's default":    {files{logind: "", conf: "[Login]\n#RemoveIPC=no\n"}, ""},
		"masked logind":               {files{logind: "", "etc/systemd/system/systemd-logind.service": "/dev/null"}, ""},
		"the last drop-in wins":       {files{conf: "RemoveIPC=yes", conf + ".d/a.conf": "RemoveIPC=yes", "usr/lib/systemd/logind.conf.d/b.conf": "RemoveIPC = no"}, ""},
		"/etc hides /usr":             {files{conf + ".d/a.conf": "RemoveIPC=true", "usr/lib/systemd/logind.conf.d/a.conf": "RemoveIPC=no"}, "warning remove-ipc"},
		"an exposed member":           {files{logind: "", shm: annsShm}, "error remove-ipc harms"},
		"a lingering user":            {files{logind: "", shm: annsShm, "var/lib/systemd/linger/ann": ""}, "warning remove-ipc"},
		"a system user":               {files{logind: "", shm: strings.ReplaceAll(annsShm, "1000", "104"), "proc/7/status": "Name:\tdb\nUid:\t104\t104\n"}, "warning remove-ipc"},
		"a private /dev/shm":          {files{logind: "", shm: annsShm, "proc/7/mountinfo": healthyMounts + "9 2 0:99 / /dev/shm rw - tmpfs tmpfs rw\n"}, "warning remove-ipc"},
		"networkd":                    {files{networkd: ""}, "warning network-manager"},
		"networkd with the exclusion": {files{networkd: "", "usr/local/lib/systemd/network/00-supd.network": "", "run/systemd/netif/links/9": "ADMIN_STATE=unmanaged\n"}, ""},
		"networkd, not reloaded":      {files{networkd: "", "usr/lib/systemd/network/00-supd.network": "", "run/systemd/netif/links/9": "#\nADMIN_STATE=configured\n"}, "error network-manager harms"},
		"NetworkManager":              {files{"run/NetworkManager/devices/9": "[device]\nmanaged=true\n"}, "error network-manager harms"},
	} {
		if got := summary(t, JudgeHost(ReadHost(hostWith(x.changed)))); got != x.want {
			t.Errorf("%s: got %q, want %q", name, got, x.want)
		}
	}
}

func TestMissingRsync(t *testing.T) {
	t.Parallel()
	host := hostWith(nil)
	delete(host.Root.(fstest.MapFS), "usr/bin/rsync")
	if got := summary(t, JudgeHost(ReadHost(host))); got != "warning rsync" {
		t.Errorf("got %q, want a warning about rsync", got)
	}
}

func TestForwarding(t *testing.T) {
	t.Parallel()
	v4, both := spec.AddressPool{IPv4: "10.0.0.128/25"}, spec.AddressPool{IPv4: "10.0.0.128/25", IPv6: "fd00::/112"}
	for _, x := range []struct {
		pool spec.AddressPool
		f    forwarding
		want string
	}{
		{v4, forwarding{writable: true}, ""},
		{spec.AddressPool{}, forwarding{}, "warning forwarding"},
		{v4, forwarding{}, "error forwarding"},
		{v4, forwarding{writable: true, off: []string{"eth0"}}, "error forwarding"},
		{both, forwarding{writable: true}, "error forwarding"},
		{both, forwarding{writable: true, ipv6: true}, ""},
	} {
		if got := summary(t, JudgePoolSupport(PoolSupport{pool: x.pool, forwarding: observe(x.f, nil)})); got != x.want {
			t.Errorf("%+v with the pool %v: got %q, want %q", x.f, x.pool, got, x.want)
		}
	}
}

func TestFirewallAndKeeper(t *testing.T) {
	t.Parallel()
	for obstacle, want := range map[error]string{nil: "", syscall.EPERM: "skipped firewall", syscall.EOPNOTSUPP: "warning firewall"} {
		if got := summary(t, judgeObstacle(obstacle, Warning)); got != want {
			t.Errorf("%v: got %q, want %q", obstacle, got, want)
		}
	}
	faults := []network.Fault{{Cause: "dropped", Command: "ufw allow"}, {Cause: "no route", Command: "ip rule"}}
	texts := []string{faults[0].String(), faults[1].String()}
	if got := judgeFaults(faultsOf(keeper.Table{NetworkFaults: texts}), ""); len(got) != 2 || got[1].Severity != Error || !strings.Contains(got[1].Message, texts[1]) {
		t.Errorf("got %+v, want both faults of an older keeper, with their commands", got)
	}
	if got := judgeFaults(faultsOf(keeper.Table{NetworkFaults: texts, FaultDetails: faults}), "ufw allow"); len(got) != 1 || got[0].Fix != "ip rule" || !strings.HasSuffix(got[0].Message, ": no route.") {
		t.Errorf("got %+v, want only the fault of the route", got)
	}
}

func TestClock(t *testing.T) {
	t.Parallel()
	for _, x := range []struct {
		synchronized observed[bool]
		skew         time.Duration
		want         string
	}{
		{observe(true, nil), time.Second, ""},
		{observe(false, errors.New("denied")), 0, "skipped clock"},
		{observe(true, nil), -time.Minute, "warning clock on h2"},
		{observe(false, nil), 25 * time.Hour, "error clock, warning clock"},
	} {
		if got := summary(t, JudgeClock(ClockState{x.synchronized}, []ProbedNode{{Node: Node{Name: "h2"}, skew: x.skew}})); got != x.want {
			t.Errorf("%+v: got %q, want %q", x, got, x.want)
		}
	}
}

func TestProbes(t *testing.T) {
	t.Parallel()
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Date", time.Now().Add(48*time.Hour).UTC().Format(http.TimeFormat))
	}))
	defer server.Close()
	at := server.Listener.Addr().(*net.TCPAddr)
	nodes := ProbeNodes(t.Context(), []Node{{Name: "h2", API: at.String()}})
	if n := nodes[0]; len(n.failed) > 0 || n.skew.Round(time.Hour) != 48*time.Hour {
		t.Errorf("got %+v, want a reachable node that is two days ahead", n)
	}
	// Port 0 is always refused.
	members := ProbeMembers(t.Context(), []Endpoint{{Node: "h2", IP: at.IP.String(), Ports: []int{0, at.Port}}, {Node: "h3", IP: at.IP.String(), Ports: []int{0}}})
	if got, want := summary(t, JudgeMembers(members)), "warning members on h3"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestUnreachableNodesGetTheRightCommand(t *testing.T) {
	t.Parallel()
	n := Node{Name: "h2", API: "10.0.0.2:7950", Raft: "10.0.0.2:7951", Gossip: "10.0.0.2:7952"}
	for want, failed := range map[string]map[string]error{
		"systemctl start supd":                     {n.API: syscall.ECONNREFUSED, n.Raft: syscall.ECONNREFUSED, n.Gossip: syscall.ECONNREFUSED},
		"ufw allow 7951/tcp":                       {n.Raft: syscall.ECONNREFUSED},
		"ufw allow 7952/tcp && ufw allow 7952/udp": {n.Gossip: context.DeadlineExceeded},
	} {
		kind := ReadFirewallKind(hostWith(files{"etc/ufw/ufw.conf": "ENABLED=yes\n"}).Root)
		if got := JudgeNodes([]ProbedNode{{Node: n, failed: failed}}, kind); len(got) != 1 || got[0].Fix != want || got[0].FixOn != "h2" {
			t.Errorf("%v: got %+v, want %q", failed, got, want)
		}
	}
}

func TestUnreachableMembersAreGroupedByNode(t *testing.T) {
	t.Parallel()
	got := summary(t, JudgeMembers([]ProbedMember{
		{Endpoint: Endpoint{Node: "h2", Ports: []int{80}}, err: context.DeadlineExceeded},
		{Endpoint: Endpoint{Node: "h2"}, err: syscall.EHOSTUNREACH},
		{Endpoint: Endpoint{Node: "h3"}, err: syscall.ECONNREFUSED}, // it declares no port
	}))
	if want := "error members on h2"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
