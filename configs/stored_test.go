package configs

import (
	"errors"
	"net/netip"
	"os"
	"strings"
	"testing"
)

func TestStoredNameIsUsedUnlessOneIsConfigured(t *testing.T) {
	t.Parallel()
	for _, x := range []struct{ text, stored, want string }{
		{"", "h2", "h2"},
		{"name: other\n", "h2", "other"},
		{"", "", DefaultDaemon().Name},
	} {
		dir := t.TempDir()
		d, _ := LoadDaemon(DaemonSources{ // the host name may not be a valid node name
			File:       writeDaemonFile(t, "x.yaml", x.text+"data_dir: "+dir+"\n"),
			StoredName: func(asked string) string { return map[string]string{dir: x.stored}[asked] },
		})
		if d.Name != x.want {
			t.Errorf("%q with the stored name %q: got %q, want %q", x.text, x.stored, d.Name, x.want)
		}
	}
}

func TestStoredAddressesOutlastTheConfigurationFile(t *testing.T) {
	t.Parallel()
	joined := Daemon{DataDir: t.TempDir(), API: "10.0.0.3:1", Raft: "10.0.0.3:2", Gossip: "10.0.0.3:3", HostIP: "10.1.0.3"}
	b, err := joined.AddressesJSON()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(joined.AddressesFile(), b, 0o644); err != nil {
		t.Fatal(err)
	}
	load := func(text string) (Daemon, error) {
		return LoadDaemon(DaemonSources{File: writeDaemonFile(t, "x.yaml", text+"name: h3\ndata_dir: "+joined.DataDir+"\n")})
	}
	for text, want := range map[string]string{
		"":                    "10.0.0.3:1 10.0.0.3:2 10.0.0.3:3 10.1.0.3",
		"api: 127.0.0.1:9\n":  "127.0.0.1:9 10.0.0.3:2 10.0.0.3:3 10.1.0.3",
		"raft: 10.0.0.4:2\n":  "10.0.0.3:1 10.0.0.4:2 10.0.0.3:3 10.0.0.4",
		"host_ip: 10.2.0.3\n": "10.0.0.3:1 10.0.0.3:2 10.0.0.3:3 10.2.0.3",
	} {
		d, err := load(text)
		if got := strings.Join([]string{d.API, d.Raft, d.Gossip, d.MemberIP()}, " "); err != nil || got != want {
			t.Errorf("%q: got %s, %v; want %s", text, got, err, want)
		}
	}
	if err := os.WriteFile(joined.AddressesFile(), []byte("{"), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := load(""); err == nil || !strings.Contains(err.Error(), joined.AddressesFile()) {
		t.Errorf("a damaged file: got %v, want an error that names it", err)
	}
}

func TestStoredAddressMustStillBeOnThisHost(t *testing.T) {
	t.Parallel()
	own, _, err := HostAddress()
	if err != nil || !own.IsValid() {
		t.Skipf("this host has no address that other machines reach: %v", err)
	}
	for stored, want := range map[netip.Addr]netip.Addr{own: own, netip.MustParseAddr("203.0.113.77"): {}, netip.IPv6Loopback(): {}} {
		d := Daemon{DataDir: t.TempDir(), Raft: netip.AddrPortFrom(stored, 2).String()}
		b, err := d.AddressesJSON()
		if err := errors.Join(err, os.WriteFile(d.AddressesFile(), b, 0o644)); err != nil {
			t.Fatal(err)
		}
		d.Raft = "127.0.0.1:7951" // as in the sample file
		if got, err := d.StoredAddress(); err != nil || got != want {
			t.Errorf("stored %s: got %s, %v; want %s", stored, got, err, want)
		}
	}
}
