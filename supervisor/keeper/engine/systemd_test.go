package engine

import (
	"context"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/launch"
	"supd/supervisor/sys/sdnotify"
	"supd/supervisor/test/waittest"
)

// The keeper sends READY to systemd, and withholds WATCHDOG while one of its loops does not respond.
func TestSystemdReports(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, "notify")
	l, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if err := l.SetReadDeadline(time.Now().Add(waittest.Patience)); err != nil {
		t.Fatal(err)
	}
	hear := func() string {
		b := make([]byte, 4096)
		n, err := l.Read(b)
		if err != nil {
			t.Fatal(err)
		}
		return string(b[:n])
	}
	k, err := New(Options{Dir: filepath.Join(dir, "keeper"), systemd: sdnotify.Manager{Socket: path, Watchdog: 2 * time.Second}})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	// The keeper's loops do not run here, because the reaper would take the children of other tests.
	k.launch = &launch.Launcher{Reaper: launch.NewReaper(k.task, func() {}, k.log)}
	done := make(chan struct{})
	go func() { defer close(done); k.reportToSystemd(ctx, k.opts.systemd) }()
	close(k.ready)
	if got := hear(); got != "READY=1" {
		t.Fatalf("the first message is %q, want READY=1", got)
	}
	err = k.alive(ctx, 50*time.Millisecond)
	if err == nil || !strings.Contains(err.Error(), "the child reaper is not responding") {
		t.Errorf("without a reaper: got %v, want an error about the reaper", err)
	}
	if err := l.SetReadDeadline(time.Now().Add(3 * time.Second)); err != nil {
		t.Fatal(err)
	}
	if n, err := l.Read(make([]byte, 99)); err == nil {
		t.Errorf("a keeper without a reaper sent a watchdog message (%d bytes)", n)
	}
	cancel()
	<-done
}

func TestWatcherPing(t *testing.T) {
	t.Parallel()
	w, err := newWatcher(func(f func()) { f() })
	if err != nil {
		t.Fatal(err)
	}
	short, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if w.ping(short) == nil {
		t.Error("ping succeeded although the watcher's loop does not run")
	}
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- w.loop(ctx) }()
	for range 3 {
		if err := w.ping(t.Context()); err != nil {
			t.Error(err)
		}
	}
	if len(w.by) != 0 {
		t.Errorf("%d descriptors are still watched", len(w.by))
	}
	stop()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func TestStopNext(t *testing.T) {
	left := []keeper.Status{
		{Member: "a/db-0", Process: "main", Epoch: 9}, // rolled out last
		{Member: "a/db-10", Process: "main", Epoch: 3},
		{Member: "a/db-10", Process: "side", Epoch: 3},
		{Member: "a/db-9", Process: "main", Epoch: 4},
		{Member: "a/web-0", Process: "main", Epoch: 5},
		{Member: "b/db-2", Process: "main", Epoch: 6},
		{Member: "odd", Process: "main", Epoch: 7},
	}
	want := "odd main, b/db-2 main, a/web-0 main, a/db-10 main, a/db-10 side"
	if got := nameList(stopNext(left)); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if got := stopNext(nil); len(got) != 0 {
		t.Errorf("without processes: got %v, want none", got)
	}
}
