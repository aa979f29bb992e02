package daemon

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/test/waittest"
)

func scheduled(t *testing.T, said *bytes.Buffer) *snapshots {
	v := state.New()
	v.Index, v.Cluster.ID = 7, "c1"
	return &snapshots{
		dir: filepath.Join(t.TempDir(), "snapshots"), every: 24 * time.Hour, keep: 3, node: "n-1",
		view: func() (*state.View, state.SnapshotMeta) { return v, state.SnapshotMeta{Node: "n-1"} },
		log:  slog.New(slog.NewTextHandler(said, nil)),
	}
}

// files returns the number of the node's scheduled snapshots, and the names of all files in their directory.
func files(t *testing.T, s *snapshots) (own int, all []string) {
	t.Helper()
	entries, err := os.ReadDir(s.dir)
	if err != nil && !os.IsNotExist(err) {
		t.Fatal(err)
	}
	for _, e := range entries {
		all = append(all, e.Name())
	}
	list, err := ownSnapshots(s.dir, snapshotPrefix("c1", "n-1"))
	if err != nil {
		t.Fatal(err)
	}
	return len(list), all
}

func TestLongSnapshotsAreScheduled(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := scheduled(t, new(bytes.Buffer))
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- s.run(ctx) }()
		after := func(d time.Duration, want int) {
			t.Helper()
			<-time.After(d)
			synctest.Wait()
			if n, all := files(t, s); n != want {
				t.Fatalf("there are %d snapshots, want %d: %q", n, want, all)
			}
		}
		after(2*time.Minute, 1)
		after(23*time.Hour, 1)
		after(4*time.Hour, 2) // a day and at most a tenth
		t.Log("a restarted daemon writes no snapshot before one is due")
		cancel()
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
		ctx, cancel = context.WithCancel(t.Context())
		defer cancel()
		go func() { ended <- s.run(ctx) }()
		after(18*time.Hour, 2)
		after(10*time.Hour, 3)
		t.Log("surplus snapshots are removed, and other files are kept")
		for _, other := range []string{"supd-c1-n-1-x-20000101T000000Z-1.snapshot", "supd-c2-n-1-20000101T000000Z-1.snapshot", "mine.snapshot", "supd-c1-n-1-20000101T000000Z-1.snapshot.bak"} {
			if err := os.WriteFile(filepath.Join(s.dir, other), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		after(10*27*time.Hour, 3)
		if _, all := files(t, s); len(all) != 7 {
			t.Errorf("the directory has %q, want 3 snapshots and the 4 other files", all)
		}
		if age := time.Since(s.newest()); age > 27*time.Hour {
			t.Errorf("the newest snapshot is %s old, want at most 27h", age)
		}
		cancel()
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
	})
}

// A scheduled snapshot is complete, private and readable by a restore.
func TestScheduledSnapshotIsWhole(t *testing.T) {
	t.Parallel()
	s := scheduled(t, new(bytes.Buffer))
	v, meta := s.view()
	now := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	if err := s.round(v, meta, now, 0); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(s.dir, "supd-c1-n-1-20260301T000000Z-7.snapshot")
	info, err := os.Stat(path)
	if err != nil || info.Mode() != 0o600 {
		t.Fatalf("the snapshot file is %v, %v, want mode 0600", info, err)
	}
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	back, m, err := state.ReadFile(bytes.NewReader(b))
	if err != nil || back.Hash() != v.Hash() || !m.Time.Equal(now) {
		t.Errorf("the snapshot has the metadata %+v, %v, want the saved View and its time", m, err)
	}
	t.Log("after the clock is set back, snapshots are still written, and those dated in the future are removed first")
	for i := range 3 {
		if err := s.round(v, meta, now.Add(time.Duration(i-5)*48*time.Hour), 0); err != nil {
			t.Fatal(err)
		}
	}
	if n, all := files(t, s); n != 3 || strings.Contains(fmt.Sprint(all), "20260301") {
		t.Errorf("the directory has %q, want 3 snapshots and none from the future", all)
	}
}

// A failing snapshot is logged once, and is reported with its directory until a snapshot succeeds.
func TestFailedSnapshotsAreReported(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		said := new(bytes.Buffer)
		s := scheduled(t, said)
		if err := os.WriteFile(s.dir, nil, 0o600); err != nil { // a file in place of the directory also blocks root
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- s.run(ctx) }()
		<-time.After(10 * time.Minute)
		synctest.Wait()
		if got := s.trouble(); !strings.Contains(got, s.dir) {
			t.Errorf("the trouble is %q, want it to name the directory", got)
		}
		if err := os.Remove(s.dir); err != nil {
			t.Fatal(err)
		}
		<-time.After(2 * time.Minute)
		synctest.Wait()
		if n, all := files(t, s); n != 1 || s.trouble() != "" {
			t.Errorf("the directory has %q and the trouble is %q, want one snapshot and no trouble", all, s.trouble())
		}
		cancel()
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
		if n := strings.Count(said.String(), "scheduled snapshot failed"); n != 1 {
			t.Errorf("the failure was logged %d times, want 1: %s", n, said)
		}
	})
}

// The snapshots that are saved before a restore have their own limit, and do not count as scheduled ones.
func TestStateBeforeARestoreIsKept(t *testing.T) {
	t.Parallel()
	s := scheduled(t, new(bytes.Buffer))
	v, meta := s.view()
	meta.Time = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	var last string
	for range keepBefore + 3 {
		meta.Time = meta.Time.Add(time.Second)
		var err error
		if last, err = s.before(v, meta); err != nil {
			t.Fatal(err)
		}
	}
	b, err := os.ReadFile(last)
	if err != nil {
		t.Fatal(err)
	}
	if got, _, err := state.ReadFile(bytes.NewReader(b)); err != nil || got.Index != v.Index {
		t.Errorf("the last file has %+v, %v, want the saved View", got, err)
	}
	if own, all := files(t, s); own != 0 || len(all) != keepBefore {
		t.Errorf("the directory has %d scheduled snapshots among %q, want only the kept snapshots from before restores", own, all)
	}
}

// The shipped unit makes all but two directories read-only, including the example of snapshot_dir in supd.yaml.
func TestSnapshotsSayWhatTheUnitLacks(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	s := scheduled(t, new(bytes.Buffer))
	if err := os.Mkdir(s.dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mount("none", s.dir, "tmpfs", syscall.MS_RDONLY, ""); err != nil {
		t.Skip("needs mounts: ", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(s.dir, 0); err != nil {
			t.Error(err)
		}
	})
	v, meta := s.view()
	if err := s.round(v, meta, time.Now(), 0); err == nil || !strings.Contains(err.Error(), "ReadWritePaths. To add "+s.dir) {
		t.Errorf("round returned %v, want advice about ReadWritePaths", err)
	}
}
