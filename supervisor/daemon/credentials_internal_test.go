package daemon

import (
	"log/slog"
	"strings"
	"testing"

	"supd/configs"
)

// TestTrustedWhileStarting: handshakes come when they like; before the store is open nobody is trusted, and asking is
// no race.
func TestTrustedWhileStarting(t *testing.T) {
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
		t.Errorf("before the store is open: %v, want nobody trusted", err)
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
		t.Errorf("after the store is open: %v", err)
	}
}
