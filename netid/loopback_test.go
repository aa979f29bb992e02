package netid_test

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"supd/netid"
	"supd/supervisor/test/waittest"
)

func opts(cluster, dir string) netid.LoopbackOptions {
	return netid.LoopbackOptions{ClusterID: cluster, LockDir: dir}
}

func closed(t *testing.T, h *netid.Hold) {
	t.Helper()
	if err := h.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestAllocatedPlansAreDistinct(t *testing.T) {
	t.Parallel()
	dir, seen := t.TempDir(), map[netip.Prefix]bool{}
	for i := range 50 {
		h, err := netid.AllocateLoopback(waittest.Context(t), opts(fmt.Sprint("c", i), dir))
		if err != nil {
			t.Fatal(err)
		}
		defer h.Close()
		p := h.Prefix
		if p.Bits() != 20 || p != p.Masked() || !netid.LoopbackNet.Contains(p.Addr()) || seen[p] {
			t.Fatalf("got %v, want an unused /20 in the loopback range", p)
		}
		seen[p] = true
	}
}

func TestAllocationFollowsItsSeed(t *testing.T) {
	t.Parallel()
	draw := func(dir string) netip.Prefix {
		o := opts("c", dir)
		o.Rand = bytes.NewReader([]byte("0123456789abcdef"))
		h, err := netid.AllocateLoopback(waittest.Context(t), o)
		if err != nil {
			t.Fatal(err)
		}
		closed(t, h)
		return h.Prefix
	}
	if a, b := draw(t.TempDir()), draw(t.TempDir()); a != b {
		t.Errorf("got %v and %v from the same seed, want equal plans", a, b)
	}
}

func TestPlanIsSharedOnlyWithinACluster(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	first, err := netid.AllocateLoopback(waittest.Context(t), opts("mine", dir))
	if err != nil {
		t.Fatal(err)
	}
	second, err := netid.HoldLoopback(waittest.Context(t), first.Prefix, opts("mine", dir))
	if err != nil {
		t.Fatal(err)
	}
	refused := func() {
		t.Helper()
		if h, err := netid.HoldLoopback(waittest.Context(t), first.Prefix, opts("other", dir)); !errors.Is(err, netid.ErrPlanTaken) {
			t.Fatalf("another cluster got %v, %v; want ErrPlanTaken", h, err)
		}
	}
	refused()
	closed(t, first)
	refused() // the second daemon still holds the plan
	closed(t, second)
	// No daemon holds the plan now, so another cluster that was assigned the same plan earlier can take it.
	other, err := netid.HoldLoopback(waittest.Context(t), first.Prefix, opts("other", dir))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := netid.HoldLoopback(waittest.Context(t), first.Prefix, opts("mine", dir)); !errors.Is(err, netid.ErrPlanTaken) {
		t.Fatalf("the first cluster got %v, want ErrPlanTaken", err)
	}
	closed(t, other)
}

func TestAllocationAvoidsStoppedClusters(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	seeded := func(cluster string) netid.LoopbackOptions {
		o := opts(cluster, dir)
		o.Rand = bytes.NewReader([]byte("0123456789abcdef"))
		return o
	}
	a, err := netid.AllocateLoopback(waittest.Context(t), seeded("a"))
	if err != nil {
		t.Fatal(err)
	}
	closed(t, a)
	b, err := netid.AllocateLoopback(waittest.Context(t), seeded("b"))
	if err != nil {
		t.Fatal(err)
	}
	closed(t, b)
	if a.Prefix == b.Prefix {
		t.Error("got the plan of a stopped cluster, whose members may still use it")
	}
	again, err := netid.AllocateLoopback(waittest.Context(t), seeded("a"))
	if err != nil {
		t.Fatal(err)
	}
	closed(t, again)
	if again.Prefix != a.Prefix {
		t.Errorf("got %v, want the cluster's earlier plan %v", again.Prefix, a.Prefix)
	}
}

func TestAllocationAvoidsAddressesInUse(t *testing.T) {
	t.Parallel()
	o := opts("c", t.TempDir())
	o.Rand = bytes.NewReader([]byte("fedcba9876543210"))
	h, err := netid.AllocateLoopback(waittest.Context(t), o)
	if err != nil {
		t.Fatal(err)
	}
	closed(t, h)
	addr := h.Prefix.Addr().Next().Next()
	l, err := net.Listen("tcp", netip.AddrPortFrom(addr, 0).String())
	if err != nil {
		t.Skipf("cannot listen on %v: %v", addr, err)
	}
	defer l.Close()
	o = opts("c", t.TempDir())
	o.Rand = bytes.NewReader([]byte("fedcba9876543210"))
	h2, err := netid.AllocateLoopback(waittest.Context(t), o)
	if err != nil {
		t.Fatal(err)
	}
	closed(t, h2)
	if h2.Prefix == h.Prefix {
		t.Errorf("got %v, although it contains the listener %v", h.Prefix, l.Addr())
	}
}

// TestOneClusterWinsAStalePlan checks that at most one cluster gets a stale plan when the daemons of two clusters race for it.
func TestOneClusterWinsAStalePlan(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	h, err := netid.AllocateLoopback(waittest.Context(t), opts("old", dir))
	if err != nil {
		t.Fatal(err)
	}
	closed(t, h)
	var mu sync.Mutex
	got := map[string]int{}
	var wg sync.WaitGroup
	for i := range 12 {
		wg.Go(func() {
			cluster := []string{"red", "blue"}[i%2]
			share, err := netid.HoldLoopback(waittest.Context(t), h.Prefix, opts(cluster, dir))
			if err != nil && !errors.Is(err, netid.ErrPlanTaken) {
				t.Errorf("%s: %v", cluster, err)
			}
			if err == nil {
				t.Cleanup(func() { _ = share.Close() })
				mu.Lock()
				got[cluster]++
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	if len(got) > 1 {
		t.Errorf("two clusters hold %v: %v", h.Prefix, got)
	}
}

func TestLockFileMustNotBeALink(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	h, err := netid.AllocateLoopback(waittest.Context(t), opts("c", dir))
	if err != nil {
		t.Fatal(err)
	}
	closed(t, h)
	files, err := filepath.Glob(dir + "/*")
	if err != nil || len(files) != 1 {
		t.Fatalf("got the lock files %q and %v, want one file", files, err)
	}
	target := filepath.Join(t.TempDir(), "precious")
	for _, err := range []error{os.WriteFile(target, []byte("1"), 0o600), os.Remove(files[0]), os.Symlink(target, files[0])} {
		if err != nil {
			t.Fatal(err)
		}
	}
	if _, err := netid.HoldLoopback(waittest.Context(t), h.Prefix, opts("c", dir)); err == nil {
		t.Error("HoldLoopback followed a symbolic link, want an error")
	}
	if b, _ := os.ReadFile(target); string(b) != "1" {
		t.Error("HoldLoopback overwrote the target of a symbolic link")
	}
}

func TestOnlyLoopbackPlansAreHeld(t *testing.T) {
	t.Parallel()
	for _, p := range []string{"10.0.0.0/20", "127.64.0.0/16", "127.64.0.1/20", "127.0.0.0/20"} {
		if _, err := netid.HoldLoopback(waittest.Context(t), netip.MustParsePrefix(p), opts("c", t.TempDir())); err == nil {
			t.Errorf("HoldLoopback accepted %s, want an error", p)
		}
	}
	if _, err := netid.AllocateLoopback(waittest.Context(t), opts("", t.TempDir())); err == nil {
		t.Error("AllocateLoopback accepted an empty cluster ID, want an error")
	}
}

func TestMachineIDIsStable(t *testing.T) {
	t.Parallel()
	a, err := netid.MachineID()
	if err != nil {
		t.Fatal(err)
	}
	if b, _ := netid.MachineID(); a != b || len(a) != 32 {
		t.Errorf("got %q and then %q, want the same ID of 32 characters", a, b)
	}
}

// TestAllocationUnlocksSkippedPlans checks that AllocateLoopback keeps no lock on a plan that it skips.
func TestAllocationUnlocksSkippedPlans(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	draw := func(cluster string) netip.Prefix {
		o := opts(cluster, dir)
		o.Rand = bytes.NewReader([]byte("the same for all"))
		h, err := netid.AllocateLoopback(waittest.Context(t), o)
		if err != nil {
			t.Fatal(err)
		}
		closed(t, h)
		return h.Prefix
	}
	skipped := draw("first")
	draw("second")
	h, err := netid.HoldLoopback(waittest.Context(t), skipped, opts("third", dir))
	if err != nil {
		t.Fatalf("cannot hold %v, although no cluster holds it: %v", skipped, err)
	}
	defer closed(t, h)
	_, err = netid.HoldLoopback(waittest.Context(t), skipped, opts("fourth", dir))
	if !errors.Is(err, netid.ErrPlanTaken) || errors.Is(err, os.ErrInvalid) {
		t.Errorf("holding another cluster's plan: got %v, want only ErrPlanTaken", err)
	}
}
