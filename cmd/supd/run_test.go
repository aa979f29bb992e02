package main

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"supd/supervisor/node/identity"
)

// TestRefusalsAreNotRestarted also covers a renamed host: no name is configured, and the stored one is not the host's.
func TestRefusalsAreNotRestarted(t *testing.T) {
	unit, err := os.ReadFile("../../configs/systemd/supd.service")
	if want := fmt.Sprintf("\nRestartPreventExitStatus=%d\n", exitNoRestart); err != nil || !strings.Contains(string(unit), want) {
		t.Errorf("supd.service lacks %q: %v", want, err)
	}
	notify, err := net.ListenPacket("unixgram", filepath.Join(t.TempDir(), "n"))
	if err != nil {
		t.Fatal(err)
	}
	defer notify.Close()
	config := filepath.Join(t.TempDir(), "supd.yaml")
	if err := os.WriteFile(config, []byte("api: 127.0.0.1:0\nraft: 127.0.0.1:0\ngossip: 127.0.0.1:0\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, x := range []struct {
		says            string
		change          func(*identity.Node)
		flag            string
		byHand, service int
	}{
		{"has left its cluster", func(n *identity.Node) { n.Left = true }, "", exitFailed, exitNoRestart},
		{"the cluster rejected this host", func(n *identity.Node) { n.Copy = "a copy" }, "", exitFailed, exitNoRestart},
		{"Raft store is empty", func(n *identity.Node) { n.Member = true }, "", exitFailed, exitNoRestart},
		{"Run supd init", func(n *identity.Node) { n.Peers = []string{"h1.invalid:7952"} }, "", exitFailed, exitNoRestart},
		{"set name: stored", func(*identity.Node) {}, "--name=other", exitFailed, exitNoRestart},
		{"is too short", func(*identity.Node) {}, "--lease=1s", exitUsage, exitNoRestart},
		{"cannot assign requested address", func(*identity.Node) {}, "--raft=203.0.113.77:0", exitFailed, exitFailed},
	} {
		for socket, want := range map[string]int{"": x.byHand, notify.LocalAddr().String(): x.service} {
			t.Setenv("NOTIFY_SOCKET", socket)
			dir := t.TempDir()
			id, err := identity.Open(dir, "stored")
			if err != nil {
				t.Fatal(err)
			}
			x.change(id)
			if err := id.Save(); err != nil {
				t.Fatal(err)
			}
			args := append([]string{"run", "--config", config, "--data-dir", dir, "--socket", filepath.Join(dir, "s")}, strings.Fields(x.flag)...)
			var out bytes.Buffer
			if got := run(args, &out, &out); got != want || !strings.Contains(out.String(), x.says) {
				t.Errorf("NOTIFY_SOCKET=%s: got status %d, %s; want %d, %q", socket, got, &out, want, x.says)
			}
		}
	}
}
