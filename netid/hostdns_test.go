package netid_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"supd/netid"
)

// TestHostDNSFollowsTheFile checks that the upstreams follow resolv.conf when it is created after the first lookup,
// rewritten in place, replaced and removed.
func TestHostDNSFollowsTheFile(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "resolv.conf")
	h := netid.NewHostDNS(path)
	want := func(when string, servers ...string) {
		t.Helper()
		for range 2 { // the second call may use the cache
			if got := h.Upstreams(); !slices.Equal(got, servers) {
				t.Errorf("%s: got %v, want %v", when, got, servers)
			}
		}
	}
	write := func(path, server string, age time.Duration) {
		t.Helper()
		if err := os.WriteFile(path, []byte("nameserver "+server+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		at := time.Now().Add(-age)
		if err := os.Chtimes(path, at, at); err != nil {
			t.Fatal(err)
		}
	}
	want("no file")
	write(path, "192.0.2.1", time.Hour)
	want("file created", "192.0.2.1:53")
	write(path, "192.0.2.2", time.Minute)
	want("file rewritten in place", "192.0.2.2:53")
	write(path, "192.0.2.3", 0)
	want("file rewritten just now", "192.0.2.3:53")
	write(path, "192.0.2.4", 0)
	want("file rewritten again immediately", "192.0.2.4:53")
	write(path+".new", "192.0.2.5", time.Minute)
	if err := os.Rename(path+".new", path); err != nil {
		t.Fatal(err)
	}
	want("file replaced", "192.0.2.5:53")
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	want("file removed")
}
