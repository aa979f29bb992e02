package engine

import (
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"

	"golang.org/x/sys/unix"
)

// An upgrade that times out on a hung task does not disconnect a client that has already received its response.
func TestSlowUpgradeSparesIdleClients(t *testing.T) {
	t.Parallel()
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fds[1])
	file := os.NewFile(uintptr(fds[0]), "client")
	defer file.Close()
	client, err := net.FileConn(file)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	synctest.Test(t, func(t *testing.T) {
		g := newQuiescer()
		g.start(t.Context())
		w := g.enter(&conn{UnixConn: client.(*net.UnixConn)})
		g.answering(w)
		period := g.untilQuiesce()
		g.task(func() { <-t.Context().Done() })
		go func() {
			<-period.Done()
			g.park(w, &handedConn{})
		}()
		if g.quiesce(nil) == nil {
			t.Error("quiesce succeeded while a task was running")
		}
	})
	if _, err := io.WriteString(client, "the next answer"); err != nil {
		t.Error(err)
	}
}
