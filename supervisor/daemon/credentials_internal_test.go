package daemon

import (
	"log/slog"
	"strings"
	"testing"

	"supd/configs"
)

// A handshake can arrive at any time. No node is trusted before the store is open, and a check does not race with opening
// it.
func TestNoNodeIsTrustedWhileStarting(t *testing.T) {
	t.Parallel()
	c := configs.DefaultDaemon()
	c.Name, c.DataDir, c.Raft = "node-1", t.TempDir(), "127.0.0.1:0"
	c.BootstrapSecret = "the secret of all daemons in these tests"
	d := &Daemon{opts: Options{Config: c}, log: slog.New(slog.DiscardHandler)}
	defer func() {
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	}()
	for _, step := range []func() error{d.openDir, d.openCredentials} {
		if err := step(); err != nil {
			t.Fatal(err)
		}
	}
	if err := d.creds.Check("node-2.00000002"); err == nil || !strings.Contains(err.Error(), "still starting") {
		t.Errorf("before the store is open, Check returned %v, want a refusal", err)
	}
	asked, opened := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(asked)
		for d.creds.Check("node-2.00000002") != nil {
			select {
			case <-opened:
				return
			default:
			}
		}
	}()
	err := d.openStore()
	close(opened)
	<-asked
	if err != nil {
		t.Fatal(err)
	}
	if err := d.creds.Check("node-2.00000002"); err != nil {
		t.Errorf("after the store is open, Check returned %v, want nil", err)
	}
}
