package obstacle

import (
	"net/netip"
	"testing"
	"testing/fstest"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

func TestOnlyTheServersOwnSocketCounts(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		socket, user        string
		ownNetwork, listens bool
	}{
		"the member's address":                 {"0A00000A:18EB 0:0 0A", "99", false, true},
		"all IPv6 addresses":                   {"00000000000000000000000000000000:18EB 0:0 0A", "99", false, true},
		"an undeclared port at a pool address": {"00000000:1B58 0:0 0A", "99", true, true},
		"another set's port":                   {"00000000:1B58 0:0 0A", "99", false, false},
		"the host's own service":               {"7F00007F:18EB 0:0 0A", "99", false, false},
		"a sidecar's port":                     {"00000000:670B 0:0 0A", "99", true, false},
		"another user":                         {"00000000:18EB 0:0 0A", "0", false, false},
		"an established connection":            {"0A00000A:18EB 0:0 01", "99", true, false},
	} {
		m := member{
			Member: &state.Member{Seen: state.Observation{Processes: []spec.ProcessStatus{{PID: 7}}}},
			template: spec.Template{Processes: []spec.Process{
				{Ports: []spec.Port{{Name: "redis", Port: 6379}}}, {Ports: []spec.Port{{Name: "sentinel", Port: 26379}}},
			}},
			ip: netip.MustParseAddr("10.0.0.10"), ownNetwork: c.ownNetwork,
		}
		got := m.checkListening(fstest.MapFS{
			"proc/7/status":  {Data: []byte("Name:\tsh\nUid:\t99\t99\t99\t99\n")},
			"proc/7/net/tcp": {Data: []byte("0: " + c.socket + " 0:0 0:0 0 " + c.user + " 0 1\n")},
		})
		if (len(got) == 0) != c.listens {
			t.Errorf("%s: got %v, want listening = %t", name, got, c.listens)
		}
	}
}

func TestCommandsAreReportedWhileTheyCannotRun(t *testing.T) {
	t.Parallel()
	f := Finder{Root: fstest.MapFS{"usr/bin/ping": {}, "usr/bin/curl": {}, "proc/sys/net/ipv4/ping_group_range": {Data: []byte("1\t0\n")}}}
	for script, want := range map[string]string{
		"until ncat -z db 1; do sleep 1; done": "apt-get install ncat",
		"curl db | jq .":                       "apt-get install jq",
		"curl db":                              "",
		"if command -v wget; then wget db; fi": "",
		"ping db":                              "sysctl net.ipv4.ping_group_range='0 2147483647'",
	} {
		processes := []spec.Process{{Exec: spec.Exec{Image: "redis", User: "redis", Command: []string{"sh", "-c", script}}}}
		got := ""
		for _, o := range f.toolObstacles(&spec.StatefulSetSpec{Processes: processes}, spec.Template{Processes: processes}) {
			got += o.Command
		}
		if got != want {
			t.Errorf("%s: got the remedy %q, want %q", script, got, want)
		}
	}
}
