package engine_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/test/waittest"
)

// The lease kills a fenced Run in time even while an upgrade has parked its call. A hung start makes the upgrade wait
// for 3 s.
func TestLeaseEndsRunsInAnUpgrade(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		word := uniqueWord()
		fifo := filepath.Join(t.TempDir(), "secret")
		if err := unix.Mkfifo(fifo, 0o600); err != nil {
			t.Fatal(err)
		}
		hanging := r.shell("h", "exec sleep 1000")
		hanging.Secrets = []keeper.SecretEnv{{Name: "X", File: fifo}}
		started := make(chan error, 1)
		go func() { started <- r.Start(t.Context(), hanging) }()
		renew := func() time.Duration { return r.lease(t, 3*time.Second, 3*time.Second) } // lapses in 2 s
		end := renew()
		exec := r.shell("b", stubborn, word).Exec
		run := make(chan error, 1)
		runCommand := func() {
			_, err := r.Run(t.Context(), keeper.Run{Member: "b", Process: "main", Epoch: 1, Exec: exec, Fence: true})
			run <- err
		}
		go runCommand()
		eventually(t, "the command runs", func() bool {
			end = renew()
			select {
			case <-run: // on a busy machine, the lease can lapse between two renewals
				go runCommand()
				return false
			default:
				return len(copies(t, word)) == 2
			}
		})
		upgraded := make(chan error, 1)
		go func() {
			_, err := r.Upgrade(t.Context(), "")
			upgraded <- err
		}()
		killedBy(t, word, end)
		if err := <-run; !errors.Is(err, keeper.ErrNoLease) {
			t.Errorf("got %v, want %v", err, keeper.ErrNoLease)
		}
		if err := <-upgraded; !errors.Is(err, keeper.ErrBusy) {
			t.Errorf("got %v, want %v", err, keeper.ErrBusy)
		}
		if err := os.WriteFile(fifo, []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := <-started; err != nil {
			t.Error(err)
		}
	})
}

// The new binary continues the lease after an upgrade, even if the lease was never saved to a file.
func TestUpgradeKeepsTheLease(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		word := uniqueWord()
		renew := func() time.Duration { return r.lease(t, 7*time.Second, 9*time.Second) } // lapses in 4 s and expires in 6 s
		end := renew()
		if i := r.mustUpgrade(); i.Lease == nil || i.Lease.Deadline != end {
			t.Fatalf("the lease is %+v, want one until %s", i.Lease, end)
		}
		s := r.fenced("a", stubborn, word)
		s.StopTimeout = time.Hour
		run := make(chan error, 1)
		renew() // on a busy machine, each step can take seconds
		st := r.mustStart(s)
		renew()
		go func() {
			_, err := r.Run(t.Context(), keeper.Run{Member: "b", Process: "main", Epoch: 1, Exec: r.shell("b", stubborn, word).Exec, Fence: true})
			run <- err
		}()
		eventually(t, "both run", func() bool { end = renew(); return len(copies(t, word)) == 4 })
		r.mustUpgradeSoon()
		got := r.status("a")
		survived := got.PID == st.PID && (got.State == keeper.Running || got.Fenced)
		leaseExpired := sinceBoot(t) >= end-keeper.KillBefore // on a busy machine, the upgrade can outlast the lease
		expiredMeanwhile := leaseExpired && got.PID == 0 && got.Fenced
		if !survived && !expiredMeanwhile {
			t.Errorf("got %+v, want %+v", got, st)
		}
		if err := <-run; !errors.Is(err, keeper.ErrNoLease) {
			t.Errorf("the init step: got %v, want ErrNoLease", err)
		}
		r.see("a", "its stop", func(s keeper.Status) bool { return s.Fenced })
		r.mustUpgradeSoon()
		killedBy(t, word, end)
		r.seeFenced(t, "a")
	})
}
