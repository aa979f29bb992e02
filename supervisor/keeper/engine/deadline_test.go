package engine

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"supd/supervisor/keeper"
)

func TestLeaseTermLapsesAndExpires(t *testing.T) {
	const s = time.Second
	var m leaseTerm
	m.advance(100 * s)
	if !m.lapsed || m.lastExpiredLapse != m.lastLapse || m.next() != 0 {
		t.Fatalf("without any lease: got %+v, want an expired term", m)
	}
	none := m.lastLapse
	if err := m.renew(100*s, 110*s, 10*s); err != nil || m.lapsed || m.next() != 110*s-10*s/3 {
		t.Fatalf("after the first renewal: got %+v, %v, want a valid term that lapses with a third left", m, err)
	}
	for name, c := range map[string]struct{ deadline, length time.Duration }{
		"more time left than the length": {120*s + 1, 10 * s},
		"zero length":                    {105 * s, 0},
		"length of one second":           {101 * s, s},
		"negative length":                {105 * s, -10 * s},
		"excessive length":               {1 << 62, 1 << 62},
	} {
		before := m
		if err := m.renew(110*s-10*s/3-1, c.deadline, c.length); !errors.Is(err, keeper.ErrInvalid) || m != before {
			t.Errorf("%s: got %v, %+v, want ErrInvalid and an unchanged term", name, err, m)
		}
	}
	if err := m.renew(101*s, 105*s, 10*s); err != nil || m.deadline != 110*s {
		t.Errorf("after a delayed renewal: got %+v, %v, want the deadline unchanged", m, err)
	}
	if err := m.renew(102*s, 109*s, 20*s); err != nil || m.length != 10*s {
		t.Errorf("after a delayed renewal with a longer length: got %+v, %v, want the length unchanged", m, err)
	}
	m.advance(110*s - 10*s/3 - 1)
	if m.lapsed {
		t.Error("the lease lapsed with more than a third left")
	}
	shorter := leaseTerm{}
	for now := 100 * s; now < 300*s; now += s { // renewed each second, once with 90 s, then with 9 s
		length := 9 * s
		if now == 100*s {
			length = 90 * s
		}
		if err := shorter.renew(now, now+length, length); err != nil || shorter.lapsed || shorter.lastLapse != 100*s {
			t.Fatalf("after the change to a shorter lease, at %s: got %+v, %v, want no lapse", now, shorter, err)
		}
	}
	m.advance(110*s - 10*s/3)
	if !m.lapsed || m.lastLapse <= none || m.lastExpiredLapse >= m.lastLapse || m.next() != 109*s {
		t.Errorf("with a third left: got %+v, want a term that has lapsed but not expired", m)
	}
	lapse := m.lastLapse
	if err := m.renew(108*s, 118*s, 10*s); err != nil || m.lapsed || m.lastLapse != lapse || m.lastExpiredLapse >= lapse {
		t.Errorf("renewed after a lapse: got %+v, %v, want a valid term that remembers the lapse", m, err)
	}
	// The keeper does not notice the expiry before the next renewal, as when it was stopped or the host was suspended.
	if err := m.renew(300*s, 310*s, 10*s); err != nil || m.lapsed || m.lastLapse <= lapse || m.lastExpiredLapse != m.lastLapse {
		t.Errorf("renewed after the expiry: got %+v, %v, want a valid term that remembers the expiry", m, err)
	}
	if err := m.renew(302*s, 310*s+1, 20*s); err != nil {
		t.Error(err)
	}
	m.advance(310*s + 1 - s)
	if m.lastExpiredLapse != m.lastLapse {
		t.Errorf("one second before the deadline: got %+v, want an expired term", m)
	}
	// Two lapses at the same instant are still distinct.
	was := m.lastLapse
	m.lapsed = false
	m.deadline = 0
	m.advance(was)
	if m.lastLapse <= was {
		t.Errorf("got %+v, want a new lapse", m)
	}
}

// testClock is a fake CLOCK_BOOTTIME.
type testClock struct{ now time.Duration }

func (c *testClock) read() time.Duration { return c.now }

// The next keeper reads the saved deadline, which is a time since boot and independent of the date.
func TestSavedLeaseIsRead(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "lease.json")
	clock := &testClock{now: time.Hour}
	open := func(boot string) *lease {
		l, err := openLease(path, boot, clock.read, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(l.close)
		return l
	}
	k := &Keeper{files: files{t.TempDir()}}
	l := open("b1")
	p := &process{keeper: k, key: key{"a", "main"}}
	if err := l.join(p, 0); !errors.Is(err, keeper.ErrNoLease) {
		t.Fatalf("join without a lease: got %v, want ErrNoLease", err)
	}
	w := keeper.Lease{Boot: "b1", Deadline: clock.now + 10*time.Second, Length: 10 * time.Second}
	if err := l.renew(w); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the lease was saved although nothing is fenced: %v", err)
	}
	if err := l.join(p, 0); err != nil {
		t.Fatal(err)
	}
	if err := l.renew(keeper.Lease{Boot: "b2", Deadline: clock.now + 10*time.Second, Length: 10 * time.Second}); !errors.Is(err, keeper.ErrInvalid) {
		t.Errorf("renewal from another boot: got %v, want ErrInvalid", err)
	}

	// The next keeper starts while the lease is valid.
	clock.now += 2 * time.Second
	next := open("b1")
	next.adopt(p)
	if stop, kill := next.dueFor(p); stop || kill {
		t.Errorf("with a valid lease: got stop %v, kill %v, want neither", stop, kill)
	}
	if err := next.join(p, clock.now-1); !errors.Is(err, keeper.ErrNoLease) {
		t.Errorf("join that was decided before this keeper started: got %v, want ErrNoLease", err)
	}
	clock.now += 5 * time.Second
	if stop, kill := next.dueFor(p); !stop || kill {
		t.Errorf("with less than a third left: got stop %v, kill %v, want only the stop", stop, kill)
	}
	// Another keeper starts after the lease has expired, or in another boot.
	for boot, deadline := range map[string]time.Duration{"b1": 2 * time.Second, "b2": 0} {
		clock.now = w.Deadline - time.Second + deadline
		late := open(boot)
		late.adopt(p)
		if stop, kill := late.dueFor(p); !stop || !kill {
			t.Errorf("boot %s: got stop %v, kill %v, want both", boot, stop, kill)
		}
		// The lease is renewed only after the process is killed and its stop is saved.
		again := keeper.Lease{Boot: boot, Deadline: clock.now + 10*time.Second, Length: 10 * time.Second}
		if err := late.renew(again); !errors.Is(err, keeper.ErrBusy) {
			t.Errorf("boot %s, renewal before the kill: got %v, want ErrBusy", boot, err)
		}
		if v := late.takeDue(); len(v.kill) != 1 || len(v.stop) != 1 {
			t.Errorf("boot %s: got %+v, want one kill and one stop", boot, v)
		}
		if v := late.takeDue(); len(v.kill) != 0 || len(v.stop) != 0 {
			t.Errorf("boot %s, second call of takeDue: got %+v, want no actions", boot, v)
		}
		if err := late.renew(again); !errors.Is(err, keeper.ErrBusy) {
			t.Errorf("boot %s, renewal before the stop is saved: got %v, want ErrBusy", boot, err)
		}
		late.markStopSaved(p)
		if err := late.renew(again); err != nil {
			t.Errorf("boot %s: %v", boot, err)
		}
		if stop, kill := late.dueFor(p); !stop || !kill {
			t.Errorf("boot %s, after the renewal: got stop %v, kill %v, want both", boot, stop, kill)
		}
	}
	// A file that is damaged or has an impossible deadline counts as an expired lease.
	for _, text := range []string{"", "{", `{"version":9,"boot":"b1"}` + "\n", `{"version":1,"boot":"b1","deadline":99999999999999999,"length":10000000000}` + "\n"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		l := open("b1")
		l.adopt(p)
		if _, kill := l.dueFor(p); !kill {
			t.Errorf("%q was accepted as a valid lease", text)
		}
	}
}
