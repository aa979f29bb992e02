package daemon

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
)

// An exiting supd leaves the PID file and the socket alone if another supd has replaced them.
func TestRemoveOwn(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		pid     int
		another bool
	}{
		"the daemon's own files": {os.Getpid(), false},
		"another daemon's files": {os.Getpid() + 1, true},
	} {
		dir := t.TempDir()
		pid, socket := filepath.Join(dir, "pid"), filepath.Join(dir, "s")
		l, err := net.ListenUnix("unix", &net.UnixAddr{Name: socket, Net: "unix"})
		if err == nil {
			err = os.WriteFile(pid, []byte(strconv.Itoa(c.pid)+"\n"), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		if !c.another {
			l.SetUnlinkOnClose(false)
			l.Close()
		}
		if err := removeOwn(pid, socket); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		for _, path := range []string{pid, socket} {
			if _, err := os.Lstat(path); errors.Is(err, os.ErrNotExist) == c.another {
				t.Errorf("%s: %s: %v", name, path, err)
			}
		}
	}
}

func TestListenRetry(t *testing.T) {
	t.Parallel()
	before, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	tries := 0
	l, err := listenRetry(func() (net.Listener, error) {
		if tries++; tries == 3 {
			if err := before.Close(); err != nil {
				t.Error(err)
			}
		}
		return net.Listen("tcp", before.Addr().String())
	})
	if err != nil || tries < 3 {
		t.Fatalf("listenRetry made %d attempts and returned %v, want success after at least 3", tries, err)
	}
	defer l.Close()
	tries = 0
	other := errors.New("another reason")
	if _, err := listenRetry(func() (int, error) { tries++; return 0, other }); !errors.Is(err, other) || tries != 1 {
		t.Errorf("listenRetry made %d attempts and returned %v, want one attempt and its error", tries, err)
	}
	if !errors.Is(&net.OpError{Err: syscall.EADDRINUSE}, syscall.EADDRINUSE) {
		t.Error("an address in use is not recognized")
	}
}
