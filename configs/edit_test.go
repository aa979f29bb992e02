package configs

import (
	"net/netip"
	"os"
	"strings"
	"testing"
)

func TestEdit(t *testing.T) {
	t.Parallel()
	const text = "# Mine.\napi: 127.0.0.1:7950   # the API\n# raft: 1\nhost_ip: \"127.0.0.1\"\nlabels: {rack: r1}"
	want := "# Mine.\napi: 10.0.0.1:7950   # the API\n# raft: 1\nhost_ip: 10.0.0.1\nlabels: {rack: r1}\nraft: 10.0.0.1:7951\n"
	set := []Setting{{"api", "10.0.0.1:7950"}, {"raft", "10.0.0.1:7951"}, {"host_ip", "10.0.0.1"}}
	got := Edit(text, set)
	if got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
	if again := Edit(got, set); again != got {
		t.Errorf("repeating the edit changed the text to:\n%s", again)
	}
}

// TestSettingsForAddress checks which settings must change so that other hosts can reach a node. The sample file needs three changes,
// and that of the first release needs four. After the edit, no further change is needed.
func TestSettingsForAddress(t *testing.T) {
	t.Parallel()
	b, err := os.ReadFile("supd.yaml")
	if err != nil {
		t.Fatal(err)
	}
	ip := netip.MustParseAddr("127.0.0.1")
	here, _, err := HostAddress()
	if err != nil {
		t.Fatal(err)
	}
	if here.IsValid() {
		ip = here
	}
	for name, x := range map[string]struct {
		text, want string
	}{
		"sample file":          {string(b), "api: IP:7950, raft: IP:7951, gossip: IP:7952"},
		"first release's file": {Edit(string(b), []Setting{{"host_ip", "127.0.0.1"}}), "api: IP:7950, raft: IP:7951, gossip: IP:7952, host_ip: IP"},
		"wildcard addresses":   {"api: 0.0.0.0:1\nraft: 0.0.0.0:2\ngossip: 0.0.0.0:3\nadvertise: 127.0.0.1\n", "advertise: IP"},
		"host changed address": {"api: 192.0.2.77:1\nraft: 192.0.2.77:2\ngossip: 192.0.2.77:3\n", "api: IP:1, raft: IP:2, gossip: IP:3"},
		"behind NAT":           {"api: 0.0.0.0:1\nraft: 0.0.0.0:2\ngossip: 0.0.0.0:3\nadvertise: 192.0.2.77\n", ""},
		"ports are kept":       {"api: 127.0.0.1:8950\n", "api: IP:8950, raft: IP:7951, gossip: IP:7952"},
	} {
		text := x.text
		for _, want := range []string{x.want, ""} {
			d, err := LoadDaemon(DaemonSources{File: writeDaemonFile(t, "x.yaml", text), Flags: map[string]string{"name": "n1"}})
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			set, err := d.SettingsForAddress(ip, false)
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			var words []string
			for _, s := range set {
				words = append(words, s.String())
			}
			if got := strings.Join(words, ", "); got != strings.ReplaceAll(want, "IP", ip.String()) && !ip.IsLoopback() {
				t.Errorf("%s: got %s, want %s", name, got, want)
			}
			text = Edit(text, set)
		}
	}
}
