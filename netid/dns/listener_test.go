package dns_test

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"syscall"
	"testing"

	miekg "github.com/miekg/dns"
	"golang.org/x/sys/unix"

	"supd/netid/dns"
	"supd/supervisor/test/waittest"
)

// inOwnNetwork reports whether the test runs in a network namespace of its own. If it does not, inOwnNetwork runs it
// again in one.
func inOwnNetwork(t *testing.T) bool {
	t.Helper()
	const marker = "SUPD_TEST_OWN_NETWORK"
	if os.Getenv(marker) != "" {
		if out, err := exec.Command("ip", "link", "set", "lo", "up").CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return true
	}
	if _, err := exec.LookPath("ip"); err != nil {
		t.Skip("needs iproute2")
	}
	c := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	c.Env, c.SysProcAttr = append(os.Environ(), marker+"=1"), &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	out, err := c.CombinedOutput()
	if errors.Is(err, syscall.EPERM) {
		t.Skip("a network namespace needs root")
	}
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return false
}

func wantAnswers(t *testing.T, addrs ...string) {
	t.Helper()
	for _, addr := range addrs {
		for _, network := range []string{"udp", "tcp"} {
			if r := ask(t, network, addr, question("web-0.web.default.svc.cluster.local.", miekg.TypeA)); len(r.Answer) != 1 {
				t.Errorf("%s %s: got %v, want one answer", network, addr, r)
			}
		}
	}
}

func awaitNoFailures(t *testing.T, s *dns.Server) {
	t.Helper()
	waittest.Until(t, "all addresses are bound", func() error {
		if f := s.Failures(); len(f) > 0 {
			return fmt.Errorf("%v", f)
		}
		return nil
	})
}

func TestWildcardOnPort53(t *testing.T) {
	t.Parallel()
	if !inOwnNetwork(t) {
		return
	}
	const members, gateway = "127.128.0.1:53", "169.254.32.1:53"
	if out, err := exec.Command("ip", "address", "add", "169.254.32.1/32", "dev", "lo").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	stub, err := net.ListenPacket("udp", "127.0.0.53:53")
	if err != nil {
		t.Fatal(err)
	}
	defer stub.Close()
	s := start(t, dns.Options{Listen: []string{"0.0.0.0:53", members, gateway}, Views: serving(story(t).view), Upstreams: those("127.0.0.1:53", gateway)})
	if f := s.Failures(); len(f) != 1 || f[0].Addr.String() != "0.0.0.0:53" || !errors.Is(f[0].Err, syscall.EADDRINUSE) {
		t.Errorf("with a stub resolver on port 53: got the failures %v, want only EADDRINUSE for the wildcard address", f)
	}
	wantAnswers(t, members, gateway)

	stub.Close()
	awaitNoFailures(t, s)
	wantAnswers(t, "127.0.0.1:53", members, gateway)
	if r := ask(t, "udp", members, question("example.com.", miekg.TypeA)); r.Rcode != miekg.RcodeRefused {
		t.Errorf("the server forwards to itself: %v", r)
	}
}

func TestAFailedSocketIsBoundAgain(t *testing.T) {
	t.Parallel()
	if !inOwnNetwork(t) {
		return
	}
	s := start(t, dns.Options{Listen: []string{"127.0.0.1:53"}, Views: serving(story(t).view)})
	<-s.Rebound()
	fds, err := s.Descriptors()
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.Shutdown(fds[1], unix.SHUT_RDWR); err != nil { // this is what ss --kill does to a listener
		t.Fatal(err)
	}
	<-s.Rebound()
	fds.Close()
	awaitNoFailures(t, s)
	wantAnswers(t, s.Addr())
}
