package trust

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"supd/configs"
)

// A node that has a new address and no seed must ask until a voter answers.
func TestRenewalForNewHostsIsRetried(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	c, err := Open(Options{Config: configs.Daemon{DataDir: t.TempDir(), HostIP: "127.0.0.2"}, ID: "n1.00000001", Logger: slog.New(slog.DiscardHandler)})
	check(err)
	check(c.NewCluster())
	check(os.Remove(filepath.Join(c.opts.Config.DataDir, "pki", "seed")))

	c.opts.Config.HostIP = "127.0.0.3"
	c, err = Open(c.opts)
	check(err)
	c.Attach(nil, func() []string { return nil })
	c.cluster = &Cluster{}
	for attempt := range 2 {
		if wait, err := c.renew(t.Context(), time.Now()); err == nil || wait != renewRetry {
			t.Errorf("attempt %d: waits %s with error %v; want a failure, and %s", attempt, wait, err, renewRetry)
		}
	}
}
